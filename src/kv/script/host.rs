//! `redis`, as a script finds it.

use super::info::{self, INFO_LEVEL};
use super::offers::{REDIS, REDIS_OF_CALLS, REDIS_OF_FUNCTIONS, is_variable, variables};
use super::registry::Registry;
use super::values::Maker;
use super::{Keeper, logging, name_of};
use crate::chance::Chance;
use crate::effort::Cost;
use crate::kv::acl::Rights;
use crate::kv::answer::{DamagedRow, Fault};
use crate::kv::audience::Audience;
use crate::kv::calls::{Call, End};
use crate::kv::command::Command;
use crate::kv::eval::{Digest, Eval, Prepared, grammar_of};
use crate::kv::parse::{self, ConnectionCommand, Parsed, ServerCommand, across, chosen};
use crate::kv::reply::{Reply, ReplyError};
use crate::kv::spec::{Found, Name, Spec, flag, lacks_subcommand, lookup, lookup_subcommand};
use crate::kv::{News, decimal, exceeded, number};
use crate::lua::{Grammar, Host, Library, Meter, Text, Trouble, Value, show_number};
use bytes::Bytes;
use std::cell::Cell;
use std::rc::Rc;

/// Commands up to this level are known to every script: its entries look like those of the level before it.
const LEVEL_ALWAYS_KNOWN: u32 = 6;
/// From this feature level on scripts are refused what Redis 7.2 refuses them, which WAIT is not.
const REFUSALS_LEVEL: u32 = 8;
/// From this one on a function that is called finds [`REDIS_OF_CALLS`].
const CALLS_LEVEL: u32 = 9;
/// From this one on INCRBYFLOAT adds as it does for clients.
const RENEWED_LEVEL: u32 = 11;
/// From this one on its messages, and the parts of an MGET, need room as a reply does.
const ROOM_LEVEL: u32 = 13;
/// From this one on a message counts as a write, as in Redis: a read may be repeated.
const QUIET_LEVEL: u32 = 14;
/// From this one on a script that clears up may run for longer: its limits count once more for each so many keys
/// that the group has less, up to so many times. Job queues remove all old jobs in one script and their list last, so
/// one that is ended never gets anywhere. And keys run out, so no endless loop earns much.
const CLEARING_LEVEL: u32 = 17;
const CLEARED_KEYS: u64 = 10_000;
const TIMES_MAX: u64 = 10;
/// From this one on `redis.call` raises the error of a command on keys of several slots, as that of any other.
const RAISING_LEVEL: u32 = 23;
/// From this one on five steps of its commands' work count as two of its own, so that such work may take about three
/// seconds, as effort may.
const WORK_LEVEL: u32 = 26;

/// See the module's first lines.
pub(super) struct Redis<'a> {
    keeper: &'a mut dyn Keeper,
    /// See [`Keeper::level`].
    level: u32,
    is_read_only: bool,
    /// There is room for more data, or it has written: as in Redis, a full disk leaves no script half done.
    may_grow: bool,
    /// Of its user, if they are limited.
    rights: Option<&'a Rights>,
    eval: &'a Eval,
    audience: Option<&'a Audience>,
    /// The function that is called, if it is one.
    function: Option<&'a Bytes>,
    /// While that function's library runs.
    registry: Option<Registry>,
    /// SELECT changes it until the script is over.
    database: u8,
    chance: Chance,
    /// Its time, which stands still as in Redis, once it has asked.
    micros: Option<u64>,
    /// Of the group, when it began.
    keys: u64,
    pub(super) speaks_resp3: Rc<Cell<bool>>,
    /// Messages for those who listen: sent when the script is over.
    pub(super) news: Vec<News>,
    /// Their bytes.
    published: usize,
    /// A row could not be read: whatever the script says, the replica has failed.
    pub(super) damage: Option<DamagedRow>,
    /// Units that it has taken, once it is over.
    pub(super) effort: u64,
    pub(super) has_written: bool,
    /// The text of the last error by which a command has met [a limit](exceeded).
    pub(super) limit: Option<String>,
}

impl<'a> Redis<'a> {
    pub(super) fn new(
        keeper: &'a mut dyn Keeper,
        prepared: &'a Prepared,
        eval: &'a Eval,
        rights: Option<&'a Rights>,
        audience: Option<&'a Audience>,
    ) -> Self {
        let speaks_resp3 = Rc::new(Cell::new(false));
        let (database, chance) = (eval.database, Chance::new(eval.random, 1));
        Self {
            keys: keeper.keys(),
            may_grow: keeper.may_grow(),
            level: keeper.level(),
            keeper,
            is_read_only: eval.is_read_only || prepared.is_read_only,
            rights,
            eval,
            audience,
            function: prepared.function.as_ref(),
            registry: prepared.function.as_ref().map(|_| Registry::default()),
            database,
            chance,
            micros: None,
            speaks_resp3,
            news: Vec::new(),
            published: 0,
            damage: None,
            effort: 0,
            has_written: false,
            limit: None,
        }
    }

    /// What a replica with an older program does not know, none knows.
    fn knows(&self, spec: &Spec) -> bool {
        spec.level <= self.level_known()
    }

    fn level_known(&self) -> u32 {
        self.level.max(LEVEL_ALWAYS_KNOWN)
    }

    /// Carries out a command: its reply, or why the script may not ask for it.
    fn ask(&mut self, words: &[Bytes], catches: bool) -> Result<Reply, ReplyError> {
        let (found, end, reply) = match self.admit(words) {
            Ok(found) => {
                let reply = self.carry(found, words);
                let has_failed = matches!(reply, Err(_) | Ok(Reply::Error(_)));
                (Some(found), if has_failed { End::Failed } else { End::Done }, reply)
            }
            Err(error) => (Found::named_by(words), End::Rejected, Err(error)),
        };
        if let Err(error) = &reply
            && (self.is_limit(error) || exceeded::is_of_words(&error.text))
        {
            self.limit = Some(error.text.clone());
        }
        let caught = reply.as_ref().err().filter(|_| catches).map(|error| error.code.as_str());
        self.keeper.note(&Call { found, words, database: self.database, end, caught });
        reply
    }

    fn is_limit(&self, error: &ReplyError) -> bool {
        exceeded::is_one(&error.code, &error.text, self.level)
    }

    fn admit(&mut self, words: &[Bytes]) -> Result<Found, ReplyError> {
        let Some(spec) =
            words.first().and_then(|name| lookup(name)).filter(|spec| self.knows(spec))
        else {
            return Err(ReplyError::err("Unknown Redis command called from script"));
        };
        if !spec.takes(words.len()) {
            return Err(ReplyError::err("Wrong number of args calling Redis command from script"));
        }
        let subcommand = words.get(1).and_then(|word| lookup_subcommand(spec, word));
        if subcommand.is_some_and(|subcommand| !self.knows(subcommand)) {
            return Err(parse::unknown_subcommand(spec, &words[1]));
        }
        let is_as_redis = self.level >= REFUSALS_LEVEL;
        if is_as_redis && words.get(1).is_some_and(|word| lacks_subcommand(spec, word)) {
            return Err(not_allowed());
        }
        let found = parse::resolve_as(spec, words)?;
        if found.spec().is(flag::NOSCRIPT) && !(is_as_redis && spec.id == Name::Wait) {
            return Err(not_allowed());
        }
        if let Some(rights) = self.rights {
            let checked = rights.check_at(self.level, found, words);
            checked.map_err(|denial| denial.in_script(rights.user()))?;
        }
        let is_message = matches!(spec.id, Name::Publish | Name::SPublish);
        let writes = found.spec().is(flag::WRITE) || is_message && self.level >= QUIET_LEVEL;
        if self.is_read_only && writes {
            return Err(ReplyError::err("Write commands are not allowed from read-only scripts."));
        }
        if found.spec().is(flag::WRITE) {
            if !self.may_grow && found.spec().is(flag::DENYOOM) {
                return Err(ReplyError::no_room());
            }
            self.may_grow = true;
        }
        Ok(found)
    }

    fn carry(&mut self, found: Found, words: &[Bytes]) -> Result<Reply, ReplyError> {
        if found.command.id == Name::Command {
            return parse::introspect(found, words, self.level_known());
        }
        match parse::parse_at(self.level, found, words)? {
            Parsed::Data(Command::Words(words))
                if words.spec().group == "stream" && words.patience().is_some() =>
            {
                let name = words.spec().name;
                let text = format!("{name} command is not allowed with BLOCK option from scripts");
                Err(ReplyError::err(text))
            }
            Parsed::Data(mut command) => {
                command.place_in(self.database);
                self.one(command)
            }
            Parsed::Across(command, other) => self.one(across(command, self.database, other)?),
            Parsed::Split(split) => {
                let (mut replies, mut bytes) = (Vec::new(), 0);
                for part in &split.parts {
                    let mut command = part.command.clone();
                    command.place_in(self.database);
                    let reply = match self.one(command) {
                        Err(error) if self.level >= RAISING_LEVEL => return Err(error),
                        reply => reply.unwrap_or_else(Reply::from),
                    };
                    bytes += reply.bytes();
                    if bytes > self.room() && !split.writes {
                        return Err(ReplyError::reply_too_large());
                    }
                    replies.push(reply);
                }
                Ok(split.join(replies))
            }
            Parsed::Answer(reply) => Ok(reply),
            Parsed::Publish(news) => {
                let bytes = self.published + news.channel.len() + news.payload.len();
                if bytes > self.room() {
                    return Err(ReplyError::err(exceeded::SCRIPT_MESSAGES));
                }
                self.published = bytes;
                let listeners = self.audience.map_or(0, |it| it.count(self.eval, &news));
                self.news.push(news);
                Ok(Reply::Integer(listeners.into()))
            }
            Parsed::Cluster(what) => {
                self.one(Command::Whole { what, database: self.database, random: 0 })
            }
            Parsed::Server(ServerCommand::Time) => {
                let micros = self.micros.map_or_else(|| self.keeper.micros(), Ok);
                let micros = micros.map_err(|row| self.damaged(row))?;
                self.micros = Some(micros);
                Ok(Reply::time(micros))
            }
            Parsed::Server(ServerCommand::Info(sections)) if self.level >= INFO_LEVEL => {
                Ok(info::reply(&sections, self.keeper.run_id()))
            }
            // Nothing is waited for: whoever asks gets the answer when all of it is on a majority.
            Parsed::Server(ServerCommand::Wait { .. }) => Ok(Reply::Integer(0)),
            Parsed::Connection(ConnectionCommand::Select(number)) => {
                self.database = chosen(number)?;
                Ok(Reply::Ok)
            }
            Parsed::Script(_) | Parsed::Connection(_) | Parsed::Server(_) => Err(not_allowed()),
        }
    }

    /// Bytes that the parts of a reply may have together, and all messages.
    fn room(&self) -> usize {
        if self.level >= ROOM_LEVEL { self.keeper.room() } else { usize::MAX }
    }

    /// Whether the user may send this command.
    fn is_allowed(&self, words: &[Bytes]) -> bool {
        let Some(rights) = self.rights else { return true };
        parse::resolve(words).is_ok_and(|found| rights.check_at(self.level, found, words).is_ok())
    }

    fn one(&mut self, mut command: Command) -> Result<Reply, ReplyError> {
        command.draw(&mut || self.chance.next());
        if self.level >= RENEWED_LEVEL {
            command.renew(self.level);
        }
        if let Some(rights) = self.rights {
            command = command.limited(rights);
        }
        let reply = match self.keeper.carry(&command) {
            Ok(Reply::Error(error)) | Err(Fault::Refused(error)) => Err(error),
            Ok(reply) => Ok(reply),
            Err(Fault::Elsewhere(_)) => Err(ReplyError::torn()),
            Err(Fault::Damaged(row)) => Err(self.damaged(row)),
        };
        // Other errors may come halfway.
        self.has_written |=
            command.is_write() && !reply.as_ref().is_err_and(|error| self.is_limit(error));
        reply
    }

    fn damaged(&mut self, row: DamagedRow) -> ReplyError {
        self.damage = Some(row);
        ReplyError::not_done(row)
    }

    fn call(
        &mut self,
        maker: &Maker<'_>,
        arguments: &[Value],
        catches: bool,
    ) -> Result<Result<Value, Value>, Trouble> {
        let refuse = |text| Ok(Err(maker.error(&ReplyError::err(text))?));
        if arguments.is_empty() {
            return refuse("Please specify at least one argument for this redis lib call");
        }
        let mut words = Vec::with_capacity(arguments.len());
        words.extend(arguments.iter().map_while(|it| word(maker.meter, it)));
        if words.len() < arguments.len() {
            maker.meter.toil(Cost::Elements(arguments.len()));
            return refuse("Lua redis lib command arguments must be strings or integers");
        }
        maker.meter.step(20)?;
        maker.meter.walk(words.iter().map(Bytes::len).sum())?;
        // Its amount is worked out while it is parsed.
        if let [name, _, amount] = &words[..]
            && name.eq_ignore_ascii_case(b"incrbyfloat")
        {
            maker.meter.spend(decimal::cost(amount));
        }
        let reply = self.ask(&words, catches);
        let cleared = self.keys.saturating_sub(self.keeper.keys());
        if cleared >= CLEARED_KEYS && self.level >= CLEARING_LEVEL {
            maker.meter.prolong((1 + cleared / CLEARED_KEYS).min(TIMES_MAX));
        }
        // An element of a reply is made twice: for the reply, and for Lua.
        let elements = words.len() + 2 * reply.as_ref().map_or(0, Reply::elements);
        maker.meter.spend(Cost::Elements(elements));
        maker.meter.spend(Cost::Units(self.keeper.effort()));
        let work = self.keeper.work();
        maker.meter.step(if self.level >= WORK_LEVEL { work / 5 * 2 } else { work })?;
        if let Some(row) = self.damage {
            return Err(row.into());
        }
        Ok(match reply {
            Ok(reply) => {
                maker.meter.walk(reply.bytes())?;
                Ok(maker.value(&reply)?)
            }
            Err(error) => Err(maker.error(&error)?),
        })
    }
}

fn not_allowed() -> ReplyError {
    ReplyError::err("This Redis command is not allowed from script")
}

/// A word of a command, as a script gives it.
fn word(meter: &Meter, value: &Value) -> Option<Bytes> {
    /// Beyond, not all whole numbers are told apart.
    const WHOLE_MAX: f64 = 9.2e18;
    match value {
        Value::Text(text) => Some(text.bytes().clone()),
        #[expect(clippy::cast_possible_truncation, reason = "it is whole, and fits")]
        Value::Number(number) if number.fract() == 0.0 && number.abs() < WHOLE_MAX => {
            Some(Bytes::copy_from_slice(itoa::Buffer::new().format(*number as i64).as_bytes()))
        }
        Value::Number(number) => {
            let text = number::score(*number);
            meter.toil(Cost::Digits(text.len()));
            Some(text.into())
        }
        _ => None,
    }
}

/// As Redis wants errors: with a code in front.
fn error_line(text: &Text) -> Vec<u8> {
    let text = text.bytes().strip_prefix(b"-").unwrap_or(text.bytes());
    let text = text.trim_ascii_end();
    if text.contains(&b' ') { text.to_vec() } else { [b"ERR ", text].concat() }
}

impl Host for Redis<'_> {
    fn global(&mut self, name: &[u8]) -> Option<Value> {
        let redis = if self.function.is_some() { &REDIS_OF_FUNCTIONS } else { &REDIS };
        is_variable(name, self.level).then_some(Value::Library(redis))
    }

    fn names(&self) -> &'static [&'static str] {
        variables(self.level)
    }

    fn grammar(&self) -> Grammar {
        grammar_of(self.level)
    }

    fn ended(&mut self, effort: u64) {
        self.effort = effort;
    }

    fn runs_library(&self) -> bool {
        self.function.is_some()
    }

    fn library_of_callee(&self) -> Option<(&'static [&'static str], &'static Library)> {
        (self.level >= CALLS_LEVEL).then_some((variables(self.level), &REDIS_OF_CALLS))
    }

    fn callee(&mut self) -> Option<Value> {
        let name = self.function?.to_ascii_lowercase();
        self.registry.take()?.functions.remove(&name).map(|(_, callback)| callback)
    }

    fn call(
        &mut self,
        meter: &Rc<Meter>,
        name: &str,
        mut arguments: Vec<Value>,
    ) -> Result<Vec<Value>, Trouble> {
        if let Some(registry) = &mut self.registry {
            return registry.answer(meter, name, &arguments);
        }
        let maker = Maker { meter, is_resp3: self.speaks_resp3.get(), level: self.level };
        let refuse = |text| Err(Trouble::Error(maker.error(&ReplyError::err(text))?, None));
        // Redis reads these by `lua_tonumber`, so they may come from ARGV.
        if let ("log" | "setresp" | "set_repl", [first, ..]) = (name, arguments.as_mut_slice())
            && meter.follows_lua()
            && let Some(number) = first.as_number()
        {
            *first = Value::Number(number.trunc());
        }
        let result = match (name, arguments.as_slice()) {
            ("call", words) => match Self::call(self, &maker, words, false)? {
                Ok(value) => value,
                Err(error) => return Err(Trouble::Error(error, None)),
            },
            ("pcall", words) => {
                Self::call(self, &maker, words, true)?.unwrap_or_else(|error| error)
            }
            ("error_reply", [Value::Text(text)]) => {
                meter.toil(Cost::Search(text.bytes().len()));
                maker.field("err", maker.text(error_line(text))?)?
            }
            ("status_reply", [text @ Value::Text(_)]) => maker.field("ok", text.clone())?,
            ("error_reply" | "status_reply", _) => {
                maker.error(&ReplyError::err("wrong number or type of arguments"))?
            }
            ("sha1hex", [value]) => {
                let text = match value {
                    Value::Number(number) if !meter.has_quirks() => show_number(*number).into(),
                    value => word(meter, value).unwrap_or_default(),
                };
                meter.walk(text.len() * 16)?;
                maker.text(Digest::of(&text).to_string())?
            }
            ("sha1hex", _) => return refuse("wrong number of arguments"),
            ("setresp", [Value::Number(version)]) if [2.0, 3.0].contains(version) => {
                self.speaks_resp3.set(*version > 2.0);
                return Ok(Vec::new());
            }
            ("setresp", [_]) => return refuse("RESP version must be 2 or 3."),
            ("setresp", _) => return refuse("redis.setresp() requires one argument."),
            ("log", [] | [_]) => return refuse("redis.log() requires two arguments or more."),
            ("log", [Value::Number(level), words @ ..]) if (0.0..=3.0).contains(level) => {
                logging::log(self.keeper, || name_of(self.function, self.eval), *level, words);
                return Ok(Vec::new());
            }
            ("log", _) => return refuse("Invalid debug level."),
            ("set_repl", [Value::Number(what)]) if (0.0..=3.0).contains(what) => {
                return Ok(Vec::new());
            }
            ("set_repl", _) => {
                return refuse(
                    "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
                );
            }
            ("register_function", _) => {
                return refuse(
                    "redis.register_function can only be called on FUNCTION LOAD command",
                );
            }
            ("replicate_commands", _) => Value::Bool(true),
            ("acl_check_cmd", [name, ..]) => {
                let words = Vec::from_iter(arguments.iter().filter_map(|it| word(meter, it)));
                meter.toil(Cost::Elements(arguments.len()));
                meter.toil(Cost::Scan(words.iter().map(Bytes::len).sum()));
                let spec = word(meter, name).and_then(|name| lookup(&name));
                if spec.is_none_or(|spec| !self.knows(spec)) {
                    return refuse("Invalid command passed to redis.acl_check_cmd()");
                }
                Value::Bool(self.is_allowed(&words))
            }
            ("acl_check_cmd", _) => {
                return refuse(
                    "Please specify at least one argument for this redis.acl_check_cmd() call",
                );
            }
            // `breakpoint` and `debug` are for a debugger that is never there.
            _ => Value::Bool(false),
        };
        arguments.clear();
        arguments.push(result);
        Ok(arguments)
    }
}
