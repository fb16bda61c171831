//! The settings that CONFIG SET changes, with Redis' names, defaults and errors.

use super::{EventClasses, number};
use crate::limits;

/// The longest value, bytes.
const VALUE_BYTES_MAX: usize = 1024;
/// What a log in memory may be asked to keep.
const LOG_ENTRIES_MAX: i64 = 10_000;
const INT_MAX: i64 = i32::MAX as i64;
/// The name of [`Tuning::value_limit`].
pub const VALUE_LIMIT: &str = "proto-max-bulk-len";
/// As in Redis.
const VALUE_LIMIT_MIN: i64 = 1024 * 1024;

/// See the module's first line.
#[derive(Clone, Debug, PartialEq)]
pub struct Tuning {
    /// Which key events are published.
    pub events: EventClasses,
    /// From how many microseconds on a command is slow; -1: never.
    pub slow_micros: i64,
    /// How many slow ones are kept.
    pub slow_kept: usize,
    /// From how many milliseconds on LATENCY keeps a sample; 0: never.
    pub spike_millis: u64,
    /// Each command has a histogram.
    pub tracks_latency: bool,
    /// What INFO tells of those.
    pub percentiles: Vec<f64>,
    /// Entries of ACL LOG.
    pub denials_kept: usize,
    /// New users may use all channels.
    pub opens_channels: bool,
    /// Keys that one node tracks; 0: as many as fit.
    pub tracked_keys_max: usize,
    /// After so many idle seconds a client is let go; 0: never.
    pub idle_seconds: u64,
    /// What clients in Sentinel mode call the cluster.
    pub master_names: Vec<String>,
    /// Bytes of the largest value, if they were set.
    pub value_limit: Option<u32>,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            events: EventClasses::default(),
            slow_micros: 10_000,
            slow_kept: 128,
            spike_millis: 0,
            tracks_latency: true,
            percentiles: vec![50.0, 99.0, 99.9],
            denials_kept: 128,
            opens_channels: false,
            tracked_keys_max: 1_000_000,
            idle_seconds: 0,
            master_names: vec!["mymaster".into()],
            value_limit: None,
        }
    }
}

impl Tuning {
    /// Names and values, as CONFIG GET tells them.
    #[must_use]
    pub fn shown(&self) -> Vec<(&'static str, String)> {
        let percentiles: Vec<_> = self.percentiles.iter().map(f64::to_string).collect();
        let channels = if self.opens_channels { "allchannels" } else { "resetchannels" };
        let value_bytes =
            self.value_limit.map_or(limits::VALUE_BYTES_MAX_DEFAULT, |it| it as usize);
        vec![
            ("notify-keyspace-events", self.events.to_string()),
            ("slowlog-log-slower-than", self.slow_micros.to_string()),
            ("slowlog-max-len", self.slow_kept.to_string()),
            ("latency-monitor-threshold", self.spike_millis.to_string()),
            ("latency-tracking", if self.tracks_latency { "yes" } else { "no" }.into()),
            ("latency-tracking-info-percentiles", percentiles.join(" ")),
            ("acllog-max-len", self.denials_kept.to_string()),
            ("acl-pubsub-default", channels.into()),
            ("tracking-table-max-keys", self.tracked_keys_max.to_string()),
            ("timeout", self.idle_seconds.to_string()),
            ("sentinel-master-names", self.master_names.join(" ")),
            (VALUE_LIMIT, value_bytes.to_string()),
        ]
    }

    /// Changes one, by its name in lower case.
    ///
    /// # Errors
    /// Why it cannot have this value.
    pub fn set(&mut self, name: &str, value: &[u8]) -> Result<(), String> {
        let text = std::str::from_utf8(value).ok().filter(|text| text.len() <= VALUE_BYTES_MAX);
        let text = text.ok_or(format!("argument must be text of up to {VALUE_BYTES_MAX} bytes"))?;
        let words = text.split_whitespace();
        match name {
            "notify-keyspace-events" => {
                let wrong = "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";
                self.events = EventClasses::parse(value).ok_or(wrong)?;
            }
            "slowlog-log-slower-than" => self.slow_micros = between(value, -1, i64::MAX)?,
            "slowlog-max-len" => self.slow_kept = between(value, 0, LOG_ENTRIES_MAX)?,
            "latency-monitor-threshold" => self.spike_millis = between(value, 0, i64::MAX)?,
            "latency-tracking" => self.tracks_latency = either(text, "yes", "no")?,
            "latency-tracking-info-percentiles" => {
                self.percentiles = words.map(percentile).collect::<Result<_, _>>()?
            }
            "acllog-max-len" => self.denials_kept = between(value, 0, LOG_ENTRIES_MAX)?,
            "acl-pubsub-default" => {
                self.opens_channels = either(text, "allchannels", "resetchannels")?
            }
            "tracking-table-max-keys" => self.tracked_keys_max = between(value, 0, i64::MAX)?,
            "timeout" => self.idle_seconds = between(value, 0, INT_MAX)?,
            "sentinel-master-names" => self.master_names = words.map(str::to_owned).collect(),
            VALUE_LIMIT => {
                let most = limits::VALUE_BYTES_MAX as i64;
                self.value_limit = Some(within(bytes(text)?, VALUE_LIMIT_MIN, most)?);
            }
            _ => return Err("can't set immutable config".into()),
        }
        Ok(())
    }
}

fn between<T: TryFrom<i64>>(value: &[u8], least: i64, most: i64) -> Result<T, String> {
    let number = number::integer(value).ok_or("argument couldn't be parsed into an integer")?;
    within(number, least, most)
}

fn within<T: TryFrom<i64>>(number: i64, least: i64, most: i64) -> Result<T, String> {
    let fitting = T::try_from(number).ok().filter(|_| (least..=most).contains(&number));
    fitting.ok_or(format!("argument must be between {least} and {most} inclusive"))
}

/// A size with the units of Redis' `memtoull`.
pub(crate) fn bytes(text: &str) -> Result<i64, &'static str> {
    const WRONG: &str = "argument must be a memory value";
    let unit = text.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let number: i64 = text[..text.len() - unit.len()].parse().map_err(|_| WRONG)?;
    Ok(number.saturating_mul(match &*unit.to_ascii_lowercase() {
        "" | "b" => 1,
        "k" => 1_000,
        "kb" => 1 << 10,
        "m" => 1_000_000,
        "mb" => 1 << 20,
        "g" => 1_000_000_000,
        "gb" => 1 << 30,
        _ => return Err(WRONG),
    }))
}

fn either(text: &str, yes: &str, no: &str) -> Result<bool, String> {
    let known = [yes, no].into_iter().find(|known| text.eq_ignore_ascii_case(known));
    known.map(|known| known == yes).ok_or(format!("argument must be '{yes}' or '{no}'"))
}

fn percentile(word: &str) -> Result<f64, &'static str> {
    match word.parse() {
        Ok(number) if (0.0..=100.0).contains(&number) => Ok(number),
        Ok(_) => Err("latency-tracking-info-percentiles parameters should sit between [0.0,100.0]"),
        Err(_) => Err("Invalid latency-tracking-info-percentiles parameters"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_setting_takes_what_it_shows_and_changes_nothing_else() {
        let first = Tuning::default().shown();
        for (name, _) in &first {
            let mut changes = 0;
            for value in ["7", "no", "allchannels", "xE", "-2", "nan", "2000000"] {
                let mut tuning = Tuning::default();
                let is_set = tuning.set(name, value.as_bytes()).is_ok();
                let changed: Vec<_> =
                    tuning.shown().into_iter().filter(|it| !first.contains(it)).collect();
                assert_eq!(changed, Vec::from_iter(is_set.then(|| (*name, value.to_owned()))));
                changes += changed.len();
            }
            assert!(changes > 0, "{name}");
        }
    }

    #[test]
    fn the_limit_of_values_takes_units() {
        let limit = |text: &str| {
            let mut tuning = Tuning::default();
            tuning.set(VALUE_LIMIT, text.as_bytes()).map(|()| tuning.value_limit)
        };
        assert_eq!(limit("64MB"), Ok(Some(64 << 20)));
        assert_eq!(limit("2m"), Ok(Some(2_000_000)));
        for text in ["512mb", "1m", "9223372036854775807gb"] {
            assert!(limit(text).unwrap_err().contains("between 1048576 and 67108864"), "{text}");
        }
        for text in ["", "mb", "-9mb", "9 mb", "9mib", "1.5gb"] {
            assert!(limit(text).unwrap_err().contains("a memory value"), "{text}");
        }
    }
}
