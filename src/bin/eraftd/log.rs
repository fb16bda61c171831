//! What goes to stderr.

use crate::trouble::Trouble;
use eraft::actors::node::LogFilter;
use eraft::text::{Lines, printable};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::fmt;
use std::io::IsTerminal;
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::field::MakeExt;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, Registry, reload};

/// The filter, unless another is given.
pub(crate) const DEFAULT: &str = "info";
/// The longest filter that a running node takes.
const FILTER_BYTES_MAX: usize = 4096;

/// How a line looks.
#[derive(Clone, Copy, Debug, Default, PartialEq, clap::ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    #[default]
    Text,
    Json,
}

/// Logs what passes this filter from now on.
pub(crate) fn start(filter: &str, format: Format) -> Result<Box<dyn LogFilter>, Trouble> {
    let (filter, mistyped) = at_start(filter)?;
    // Peers and clients have a say in some fields: addresses, the last words of a connection.
    let fields = debug_fn(|writer, field, value| {
        let text = printable(format!("{value:?}").as_bytes(), Lines::Joined);
        match field.name() {
            "message" => write!(writer, "{text}"),
            name => write!(writer, "{name}={text}"),
        }
    });
    let lines = tracing_subscriber::fmt::layer()
        .fmt_fields(fields.delimited(" "))
        .with_writer(std::io::stderr);
    let lines = match format {
        Format::Text => lines.with_ansi(std::io::stderr().is_terminal()).boxed(),
        Format::Json => lines.event_format(Json).boxed(),
    };
    let (filter, handle) = reload::Layer::new(filter);
    tracing_subscriber::registry().with(lines.with_filter(filter)).init();
    if log::set_logger(&StoreErrors).is_ok() {
        log::set_max_level(log::LevelFilter::Error);
    }
    if let Some(word) = mistyped {
        tracing::warn!("--log: {word:?} is none of error, warn, info, debug, trace; info is taken");
    }
    Ok(Box::new(Live(handle)))
}

/// The filter, and a word of it that would have silenced the log. That keeps no node from starting.
fn at_start(given: &str) -> Result<(Targets, Option<&str>), Trouble> {
    // An empty part would be taken for the level `error`.
    let parts = Vec::from_iter(given.split(',').map(str::trim).filter(|part| !part.is_empty()));
    let parts = if parts.is_empty() { vec![DEFAULT] } else { parts };
    let filter: Targets = parts.join(",").parse().map_err(|error| {
        Trouble::new(format!("--log {given:?} is no filter ({error}); try \"info\" or \"debug\""))
    })?;
    let mistyped = parts.into_iter().find(|part| !has_level(part) && !part.starts_with("eraft"));
    Ok(match mistyped.filter(|_| filter.default_level().is_none()) {
        Some(word) => (filter.with_default(LevelFilter::INFO), Some(word)),
        None => (filter, None),
    })
}

/// A mistyped level would be taken for a module, and silence all others.
fn has_level(part: &str) -> bool {
    part.contains('=') || !part.is_empty() && part.parse::<LevelFilter>().is_ok()
}

/// What the state store's own threads meet is told only here: its callers learn no more than "poisoned". Other
/// crates that use `log` would tell what strangers send.
struct StoreErrors;

impl log::Log for StoreErrors {
    fn enabled(&self, about: &log::Metadata<'_>) -> bool {
        ["fjall", "lsm_tree"].iter().any(|name| about.target().starts_with(name))
    }

    fn log(&self, record: &log::Record<'_>) {
        let told = self.enabled(record.metadata()).then(|| record.args().to_string());
        // The thread that compacts is ours and gets that error itself. Mostly it is a stop, and no fault.
        if let Some(told) = told.filter(|told| !told.starts_with("Compaction failed: ")) {
            tracing::error!("the state store: {told}");
        }
    }

    fn flush(&self) {}
}

struct Live(reload::Handle<Targets, Registry>);

impl LogFilter for Live {
    fn get(&self) -> String {
        self.0.with_current(ToString::to_string).unwrap_or_default()
    }

    fn set(&self, filter: &str) -> Result<(), String> {
        let wrong = || "that is no filter; try \"debug\" or \"info,eraft::raft=debug\"".to_owned();
        if filter.len() > FILTER_BYTES_MAX || !filter.split(',').all(has_level) {
            return Err(wrong());
        }
        let filter: Targets = filter.parse().map_err(|_| wrong())?;
        self.0.reload(filter).map_err(|error| error.to_string())
    }
}

/// One object a line: `time`, `level`, `target`, `message`, and the event's other fields.
struct Json;

impl<S, N> FormatEvent<S, N> for Json
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let (mut fields, mut time) = (Fields::default(), String::new());
        event.record(&mut fields);
        SystemTime.format_time(&mut Writer::new(&mut time))?;
        fields.put("time", time);
        fields.put("level", event.metadata().level().as_str());
        fields.put("target", event.metadata().target());
        let line = Value::Object(fields.0).to_string();
        writeln!(writer, "{}", printable(line.as_bytes(), Lines::Joined))
    }
}

#[derive(Default)]
struct Fields(Map<String, Value>);

impl Fields {
    fn put(&mut self, name: &str, value: impl Into<Value>) {
        self.0.insert(name.to_owned(), value.into());
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.put(field.name(), format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.put(field.name(), value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.put(field.name(), value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.put(field.name(), value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.put(field.name(), value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_slip_silences_the_log() {
        for (given, level, mistyped) in [
            ("", Some(LevelFilter::INFO), None),
            ("warn,", Some(LevelFilter::WARN), None),
            ("eraft::raft=debug, info,,", Some(LevelFilter::INFO), None),
            ("warning", Some(LevelFilter::INFO), Some("warning")),
            ("eraft::raft=debug,debgu", Some(LevelFilter::INFO), Some("debgu")),
            ("warn,quinn", Some(LevelFilter::WARN), None),
            ("eraft::raft", None, None),
        ] {
            let (filter, word) = at_start(given).unwrap();
            assert_eq!((filter.default_level(), word), (level, mistyped), "{given}");
        }
    }
}
