//! Commands on the connection itself: who the client is, and in which protocol it is answered.

use super::Connection;
use crate::actors::redis::transaction::Transaction;
use crate::actors::redis::{clients, functions};
use crate::actors::rounds::await_peers;
use crate::kv::parse::{ClientCommand, ConnectionCommand, Hello, Kill, KillFilter, ReplyMode};
use crate::kv::{Reply, ReplyError};
use crate::net::resp::RespVersion;

const NO_REPLICAS: &str = "replication is Raft, which no Redis can follow: `eraftctl backup` \
    writes the keys as a dump file, MONITOR and key events show what changes";

impl Connection {
    /// Commands on the connection itself; `None` is answered with silence.
    pub(super) async fn connection(&mut self, command: ConnectionCommand) -> Option<Reply> {
        Some(match command {
            ConnectionCommand::Hello(hello) => self.hello(hello),
            ConnectionCommand::Auth { user, password } => {
                match self.authenticate(user.as_deref(), &password) {
                    Ok(()) => Reply::Ok,
                    Err(error) => error.into(),
                }
            }
            ConnectionCommand::Quit => {
                self.closing = true;
                Reply::Ok
            }
            ConnectionCommand::Reset => {
                self.caller.version = RespVersion::Resp2;
                self.caller.login.reset();
                self.silence.reset();
                (self.readonly, self.no_touch, self.wants_functions) = (false, false, false);
                self.transaction = Transaction::default();
                self.stop_listening();
                self.show_user();
                self.caller.entry.change(|about| {
                    (about.is_read_only, about.no_evict, about.no_touch) = (false, false, false)
                });
                self.use_database(0);
                self.caller.entry.set_name(b"");
                Reply::Status("RESET".into())
            }
            // On the plain port reads may be answered anywhere in any case.
            ConnectionCommand::ReadOnly(readonly) => {
                self.readonly = readonly;
                self.caller.entry.change(|about| about.is_read_only = readonly);
                Reply::Ok
            }
            ConnectionCommand::Asking => Reply::Ok,
            ConnectionCommand::Multi => self.transaction.begin(self.caller.database),
            ConnectionCommand::Discard => self.transaction.discard(),
            ConnectionCommand::Unwatch => {
                self.transaction.unwatch();
                Reply::Ok
            }
            // Within a transaction, whose commands have one reply each.
            ConnectionCommand::Listen(topic, names) => {
                await_peers(&self.shared).await;
                // Rights may have changed since EXEC judged them.
                self.revision = None;
                self.listen(topic, names).pop()?
            }
            ConnectionCommand::Leave(topic, names) => self.leave_within(topic, names)?,
            ConnectionCommand::Exec | ConnectionCommand::Watch(_) => {
                unreachable!("they are answered in another way")
            }
            ConnectionCommand::Select(number) => self.select(number),
            ConnectionCommand::Client(command) => return self.client(command).await,
            ConnectionCommand::OnlyFunctions => {
                self.wants_functions = true;
                Reply::Ok
            }
            ConnectionCommand::Sync if self.wants_functions => {
                Box::pin(functions::dump_file(&self.caller)).await
            }
            ConnectionCommand::Sync => ReplyError::err(NO_REPLICAS).into(),
            ConnectionCommand::Monitor => {
                self.set_monitor(true);
                Reply::Ok
            }
        })
    }

    fn hello(&mut self, hello: Hello) -> Reply {
        if let Some((user, password)) = &hello.auth
            && let Err(error) = self.authenticate(Some(user), password)
        {
            return error.into();
        }
        if !self.caller.login.is_in() {
            return ReplyError::new(
                "NOAUTH",
                "HELLO must be called with the client already authenticated, otherwise the HELLO \
                 AUTH <user> <pass> option can be used to authenticate the client and select the RESP \
                 protocol version at the same time",
            )
            .into();
        }
        if let Some(name) = &hello.name {
            self.caller.entry.set_name(name);
        }
        match hello.version {
            Some(3) => self.caller.version = RespVersion::Resp3,
            Some(_) => self.caller.version = RespVersion::Resp2,
            None => {}
        }
        let text = |text: &str| Reply::text(text);
        let version = if self.caller.version == RespVersion::Resp3 { 3 } else { 2 };
        Reply::Map(vec![
            (text("server"), text("redis")),
            (text("version"), text(crate::kv::REDIS_VERSION)),
            (text("proto"), Reply::Integer(version)),
            (text("id"), Reply::Integer(self.caller.entry.id.cast_signed())),
            (text("mode"), text(self.caller.server_mode())),
            (text("role"), text("master")),
            (text("modules"), Reply::Array(Vec::new())),
        ])
    }

    async fn client(&mut self, command: ClientCommand) -> Option<Reply> {
        let registry = &self.caller.port.registry;
        Some(match command {
            ClientCommand::GetName => match self.caller.entry.name() {
                name if name.is_empty() => Reply::Nil,
                name => Reply::text(name),
            },
            ClientCommand::SetName(name) => {
                self.caller.entry.set_name(&name);
                Reply::Ok
            }
            ClientCommand::Id => Reply::Integer(self.caller.entry.id.cast_signed()),
            ClientCommand::Info => Reply::Verbatim(self.caller.entry.line()),
            ClientCommand::List(filter) => {
                Reply::Verbatim(Box::pin(clients::list(&self.caller, &filter)).await)
            }
            ClientCommand::Kill(Kill::Address(address)) => {
                let filter = KillFilter { address: Some(address), ..KillFilter::default() };
                match Box::pin(clients::kill(&self.caller, filter)).await {
                    0 => ReplyError::err("No such client").into(),
                    _ => Reply::Ok,
                }
            }
            ClientCommand::Kill(Kill::Filter(KillFilter { user: Some(user), .. }))
                if self.caller.login.user(&user).is_none() =>
            {
                ReplyError::err(format!("No such user '{}'", String::from_utf8_lossy(&user))).into()
            }
            ClientCommand::Kill(Kill::Filter(filter)) => {
                Reply::Integer(Box::pin(clients::kill(&self.caller, filter)).await.cast_signed())
            }
            ClientCommand::Unblock { id, with_error } => {
                Reply::flag(Box::pin(clients::unblock(&self.caller, id, with_error)).await)
            }
            ClientCommand::SetLibraryName(name) => {
                self.caller.entry.set_library(&name);
                Reply::Ok
            }
            ClientCommand::SetLibraryVersion(version) => {
                self.caller.entry.set_library_version(&version);
                Reply::Ok
            }
            ClientCommand::NoEvict(on) => {
                self.caller.entry.change(|about| about.no_evict = on);
                Reply::Ok
            }
            ClientCommand::NoTouch(on) => {
                self.no_touch = on;
                self.caller.entry.change(|about| about.no_touch = on);
                Reply::Ok
            }
            ClientCommand::Pause { millis, all } => {
                registry.pause.begin(self.shared.mono(), millis, all);
                Reply::Ok
            }
            ClientCommand::Unpause => {
                registry.pause.end();
                registry.stir_all();
                Reply::Ok
            }
            ClientCommand::Tracking(Some(options)) => Box::pin(self.start_tracking(options))
                .await
                .map_or_else(Reply::from, |()| Reply::Ok),
            ClientCommand::Tracking(None) => {
                self.stop_tracking();
                Reply::Ok
            }
            ClientCommand::Caching(yes) => self.caching(yes),
            ClientCommand::GetRedirect => Reply::Integer(self.caller.entry.about().redirect()),
            ClientCommand::TrackingInfo => self.tracking_info(),
            ClientCommand::Reply(mode) => {
                self.silence.set(mode);
                return (mode == ReplyMode::On).then_some(Reply::Ok);
            }
        })
    }
}
