//! What the process knows of itself.

use crate::limits;
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Resident memory, bytes; 0 where the system does not tell.
#[must_use]
pub(super) fn resident_bytes() -> u64 {
    let Ok(text) = std::fs::read_to_string("/proc/self/statm") else { return 0 };
    let pages = text.split(' ').nth(1).and_then(|pages| pages.parse::<u64>().ok()).unwrap_or(0);
    let page = nix::unistd::sysconf(nix::unistd::SysconfVar::PAGE_SIZE).ok().flatten();
    pages * page.and_then(|page| u64::try_from(page).ok()).unwrap_or(4096)
}

/// Seconds that the first thread has worked, in the system and in the program.
pub(super) fn main_thread_seconds() -> Option<[f64; 2]> {
    let text =
        std::fs::read_to_string(format!("/proc/self/task/{}/stat", std::process::id())).ok()?;
    let per_second = nix::unistd::sysconf(nix::unistd::SysconfVar::CLK_TCK).ok()?? as f64;
    // Counted from the end of its name, which may have blanks; see proc_pid_stat(5).
    let field = |place| text.rsplit_once(") ")?.1.split(' ').nth(place)?.parse::<f64>().ok();
    Some([field(12)? / per_second, field(11)? / per_second])
}

/// How many file descriptors this process may have, and who gets them.
///
/// Clients must never take what the log and the store need: a file that cannot be opened ends the node, and
/// then its clients go to the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Descriptors {
    /// Tables of the state store that are kept open.
    pub(super) tables: usize,
    /// Client connections.
    pub(super) clients: usize,
}

impl Descriptors {
    /// Shares out so many. A quarter is for the log's segments, tables that are being merged, the other
    /// ports and the threads.
    pub(super) fn share(limit: u64) -> Self {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        // fjall panics below ten.
        let tables = (limit / 8).clamp(10, limits::OPEN_TABLES_MAX);
        let clients = (limit - limit / 4).saturating_sub(tables);
        Self { tables, clients: clients.clamp(1, limits::CONNECTIONS_MAX) }
    }

    /// Takes all that the system allows, shares it out, and says so if clients get less than they might.
    ///
    /// The soft limit is low by default for the sake of programs that use select(2), which knows no
    /// descriptor beyond 1,023. Nothing here uses it.
    pub(super) fn take() -> Self {
        let limit = match getrlimit(Resource::RLIMIT_NOFILE) {
            Ok((soft, hard)) if soft < hard => {
                match setrlimit(Resource::RLIMIT_NOFILE, hard, hard) {
                    Ok(()) => hard,
                    Err(error) => {
                        tracing::warn!("the limit on open files stays at {soft}: {error}");
                        soft
                    }
                }
            }
            Ok((soft, _)) => soft,
            Err(error) => {
                tracing::warn!("the limit on open files is not known: {error}");
                1_024
            }
        };
        let shares = Self::share(limit);
        if shares.clients < limits::CONNECTIONS_MAX {
            tracing::warn!(
                "at most {} clients can connect, since this process may have {limit} open files; for {} clients \
                 raise the hard limit (ulimit -Hn, LimitNOFILE= of systemd)",
                shares.clients,
                limits::CONNECTIONS_MAX
            );
        }
        shares
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_what_files_do_not_need() {
        assert_eq!(Descriptors::share(1_024), Descriptors { tables: 128, clients: 640 });
        let many =
            Descriptors { tables: limits::OPEN_TABLES_MAX, clients: limits::CONNECTIONS_MAX };
        assert_eq!(Descriptors::share(20_000), many);
        assert_eq!(Descriptors::share(u64::MAX), many);
        for limit in [0, 1, 64, 256, 1_024, 4_096, 10_000, 65_536] {
            let shares = Descriptors::share(limit);
            assert!(shares.tables >= 10 && shares.clients >= 1, "{limit}: {shares:?}");
            let files = limit.saturating_sub(shares.clients as u64);
            assert!(limit < 64 || files >= limit / 4 + shares.tables as u64, "{limit}: {shares:?}");
        }
    }
}
