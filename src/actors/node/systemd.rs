//! Tells systemd how the node is, if that asks for it: datagrams as in sd_notify(3).

use crate::net::http::Readiness;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;

/// Between two reports, unless the watchdog wants more of them.
const REPORT: Duration = Duration::from_secs(2);

/// The way to systemd.
pub(super) struct Systemd(UnixDatagram, SocketAddr);

impl Systemd {
    /// `None` if it did not start this process with `Type=notify`.
    pub(super) fn find() -> io::Result<Option<Arc<Self>>> {
        let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return Ok(None) };
        let address = match path.as_bytes() {
            [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
            _ => SocketAddr::from_pathname(path)?,
        };
        let socket = UnixDatagram::unbound()?;
        socket.set_nonblocking(true)?;
        Ok(Some(Arc::new(Self(socket, address))))
    }

    /// Says that the ports are open, and then again and again that the thread which runs this does not hang.
    pub(super) async fn report(
        self: Arc<Self>,
        readiness: Arc<dyn Fn() -> Readiness + Send + Sync>,
    ) {
        let watchdog = std::env::var("WATCHDOG_USEC").ok().and_then(|text| text.parse().ok());
        let watchdog = watchdog.filter(|micros| *micros > 0).map(Duration::from_micros);
        let pause = watchdog.map_or(REPORT, |limit| REPORT.min(limit / 4));
        let mut ready = "READY=1\n";
        loop {
            let Readiness { reasons, notes, .. } = readiness();
            let status = reasons.first().or(notes.first()).map_or("serving", String::as_str);
            if self.tell(&format!("{ready}WATCHDOG=1\nSTATUS={}", status.replace('\n', " "))) {
                ready = "";
            }
            tokio::time::sleep(pause).await;
        }
    }

    pub(super) fn stopping(&self) {
        self.tell("STOPPING=1\nSTATUS=handing over");
    }

    fn tell(&self, text: &str) -> bool {
        let sent = self.0.send_to_addr(text.as_bytes(), &self.1);
        sent.inspect_err(|error| tracing::debug!("systemd was not told: {error}")).is_ok()
    }
}
