//! What an earlier comparison found, and whether a new one falls behind it. Figures are ratios to the Redis of the
//! same run, so that the machine's form of the day counts little.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

/// By workload.
#[derive(Default, Serialize, Deserialize)]
pub struct Baseline(pub BTreeMap<String, Ratios>);

/// eraft's figures, divided by those of Redis. One that is left out is not judged.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ratios {
    /// Requests per second.
    pub rate: Option<f64>,
    /// Processor time for each request.
    pub cpu: Option<f64>,
}

impl Baseline {
    /// Reads what [`Baseline::save`] wrote.
    pub fn read(file: &Path) -> Result<Baseline> {
        let read = || {
            let text = std::fs::read_to_string(file)?;
            anyhow::Ok(serde_json::from_str(text.trim_start_matches('\u{feff}'))?)
        };
        read().with_context(|| format!("{} is not what `compare --save` writes", file.display()))
    }

    /// Writes it as JSON.
    pub fn save(&self, file: &Path) -> Result<()> {
        std::fs::write(file, serde_json::to_string_pretty(self)? + "\n")
            .with_context(|| format!("cannot write {}", file.display()))
    }

    /// A line for each figure that is worse than before by more than this share.
    pub fn falls(&self, before: &Baseline, tolerance: f64) -> Result<Vec<String>> {
        let (mut falls, mut judged) = (Vec::new(), 0);
        for (name, now) in &self.0 {
            let Some(before) = before.0.get(name) else { continue };
            let figures =
                [("rate", now.rate.zip(before.rate), -1.0), ("CPU", now.cpu.zip(before.cpu), 1.0)];
            for (what, both, worse) in figures {
                let Some((now, before)) = both else { continue };
                judged += 1;
                if (now / before - 1.0) * worse > tolerance {
                    falls.push(format!("{name}: {what} is {now:.2} x Redis', and was {before:.2}"));
                }
            }
        }
        ensure!(judged > 0, "the file has no figure of the workloads that ran");
        Ok(falls)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_worse_by_enough_falls() {
        let of = |text: &str| serde_json::from_str::<Baseline>(text).unwrap();
        let before = of(r#"{"a": {"rate": 1.0, "cpu": 2.0}, "b": {"cpu": 2.0}}"#);
        let falls = |text| of(text).falls(&before, 0.1).map(|falls| falls.len()).ok();
        assert_eq!(falls(r#"{"a": {"rate": 0.91, "cpu": 2.19}}"#), Some(0));
        assert_eq!(falls(r#"{"a": {"rate": 0.89, "cpu": 2.21}}"#), Some(2));
        assert_eq!(falls(r#"{"a": {"rate": 9, "cpu": 1}, "b": {"rate": 0, "cpu": 2}}"#), Some(0));
        assert_eq!(falls(r#"{"c": {"rate": 1, "cpu": 1}}"#), None);
    }
}
