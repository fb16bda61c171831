//! Certificates are renewed while a node runs: it looks at their files now and then, and at once
//! when it gets a SIGHUP, and takes what is new for the connections that begin from then on.
//!
//! Must always hold: what cannot be used, or has ended, does not replace what can. SIGHUP, which is
//! also sent to programs whose terminal has gone, never ends a node.

use super::settings::RedisTls;
use crate::actors::metrics;
use crate::net::tls::{Credentials, Life, RedisAcceptor};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::sleep;

/// Between two looks at the files.
const LOOK: Duration = Duration::from_secs(20);
/// Files that do not fit are looked at again after this: people and programs replace them one by
/// one.
const HALF_WAY: Duration = Duration::from_secs(2);

/// Certificates in use, and how to renew them.
pub(super) struct Renewal<T, L, S> {
    /// Whose they are, for people.
    pub(super) whose: &'static str,
    /// What is in use.
    pub(super) current: T,
    /// Reads the files.
    pub(super) load: L,
    /// Takes them into use.
    pub(super) serve: S,
}

impl<T, L, S> Renewal<T, L, S>
where
    T: AsRef<Credentials> + Send + 'static,
    L: Fn() -> Result<T, String> + Clone + Send + 'static,
    S: Fn(&T) -> Result<(), String>,
{
    /// Keeps them new for as long as the node runs.
    pub(super) async fn follow(mut self, mut hangup: Signal) {
        let (mut calendar, mut told) = (Calendar::default(), None);
        let whose = self.whose;
        loop {
            calendar.look(self.current.as_ref().lives(), now());
            let asked = tokio::select! {
                _ = hangup.recv() => true,
                () = sleep(LOOK) => false,
            };
            let mut renewed = self.renew().await;
            if renewed.is_err() && !asked {
                sleep(HALF_WAY).await;
                renewed = self.renew().await;
            }
            match renewed {
                Ok(true) => tracing::info!("new certificates for {whose} are in use from now on"),
                Ok(false) if asked => tracing::info!("SIGHUP: nothing new for {whose}"),
                Ok(false) => {}
                Err(ref why) if asked || told.as_ref() != Some(why) => {
                    tracing::error!("the certificates of {whose} stay as they were: {why}");
                }
                Err(_) => {}
            }
            told = renewed.err();
        }
    }

    /// Answers whether there was something new.
    async fn renew(&mut self) -> Result<bool, String> {
        // The disk may keep it waiting.
        let loaded = tokio::task::spawn_blocking(self.load.clone()).await;
        let loaded = loaded.map_err(|error| error.to_string())??;
        let (new, old) = (loaded.as_ref(), self.current.as_ref());
        if new == old {
            return Ok(false);
        }
        if old.is_good(now()) && !new.is_good(now()) {
            let file = new.lives().first().map(|life| life.file.display().to_string());
            let file = file.unwrap_or_default();
            return Err(format!("the one in {file} has ended, or is not good yet"));
        }
        (self.serve)(&loaded)?;
        self.current = loaded;
        Ok(true)
    }
}

/// TLS for a TCP port, with the certificates that are in these files now and later.
pub(super) fn acceptor(whose: &'static str, files: RedisTls) -> Result<RedisAcceptor, String> {
    let hangup = signal(SignalKind::hangup()).map_err(|error| error.to_string())?;
    let load = move || {
        let loaded = Credentials::load(&files.certificate, &files.key, files.client_ca.as_deref());
        loaded.map_err(|error| error.to_string())
    };
    let current = load()?;
    let acceptor = RedisAcceptor::new(&current).map_err(|error| error.to_string())?;
    let renewed = acceptor.clone();
    let serve = move |new: &Credentials| renewed.renew(new).map_err(|error| error.to_string());
    actix_rt::spawn(Renewal { whose, current, load, serve }.follow(hangup));
    Ok(acceptor)
}

/// Seconds since 1970.
fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// What was said of each certificate, by its file and place: the days that it had left, once it was
/// due.
#[derive(Debug, Default)]
struct Calendar(BTreeMap<(PathBuf, usize), Option<i64>>);

impl Calendar {
    /// Measures them, and warns once a day of those that ought to have been renewed. Answers how
    /// many warnings there were.
    fn look(&mut self, lives: &[Life], now: i64) -> usize {
        let mut said = std::mem::take(&mut self.0);
        let mut warnings = 0;
        for life in lives {
            let left = life.days_left(now);
            metrics::certificate(&life.file, life.number, Some((left, life.is_due(now))));
            let place = (life.file.clone(), life.number);
            let due = life.is_due(now).then_some(left.floor() as i64);
            if due.is_some() && said.get(&place).copied().flatten() != due {
                warnings += 1;
                warn(life, left);
            }
            said.remove(&place);
            self.0.insert(place, due);
        }
        for (file, number) in said.into_keys() {
            metrics::certificate(&file, number, None);
        }
        warnings
    }
}

fn warn(life: &Life, left: f64) {
    let (file, number) = (life.file.display(), life.number);
    let next = "replace it; the node need not be restarted";
    if left < 0.0 {
        tracing::error!("certificate {number} in {file} has ended, and others refuse it: {next}");
    } else {
        tracing::warn!("certificate {number} in {file} ends in {left:.1} days: {next}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whoever_is_due_is_told_of_once_a_day() {
        const DAY: i64 = 24 * 3600;
        let life = |number, days: i64| Life {
            file: "cert.pem".into(),
            number,
            from: 0,
            until: days * DAY,
        };
        let (both, mut calendar) = ([life(1, 100), life(2, 5_000)], Calendar::default());
        let mut look = |hours: i64| calendar.look(&both, hours * 3600);
        assert_eq!([look(0), look(79 * 24), look(81 * 24 + 1)], [0, 0, 1]);
        assert_eq!([look(81 * 24 + 20), look(82 * 24 + 1), look(101 * 24)], [0, 1, 1]);
        // Renewed, and the second one is gone.
        assert_eq!(calendar.look(&[life(1, 200)], 101 * DAY), 0);
        assert_eq!(calendar.0.len(), 1);
    }
}
