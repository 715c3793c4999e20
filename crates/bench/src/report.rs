//! The results of a run, as a table and as JSON.

use std::{fs, io, path::Path, slice};

use comfy_table::{Table, presets::ASCII_MARKDOWN};
use serde::Serialize;

use crate::machine::Machine;

/// The target for a ratio or a figure.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// No more than this.
    AtMost(f64),
    /// No less than this.
    AtLeast(f64),
}

impl Target {
    fn is_met_by(self, value: f64) -> bool {
        match self {
            Self::AtMost(limit) => value <= limit,
            Self::AtLeast(limit) => value >= limit,
        }
    }
}

/// One line of the table.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    /// What was measured.
    pub measure: String,
    /// The result of cetcd.
    pub cetcd: String,
    /// The result of the baseline. Empty if there is none.
    pub compared: String,
    /// The result of cetcd divided by that of the baseline.
    pub ratio: Option<f64>,
    /// The figure that the target applies to, with its unit, if that is not the ratio.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub figure: Option<(f64, &'static str)>,
    /// The target.
    pub target: Option<Target>,
    /// Whether the target is met.
    pub holds: Option<bool>,
}

impl Row {
    /// A line without a target.
    pub fn new(measure: impl Into<String>, cetcd: impl Into<String>) -> Self {
        Self {
            measure: measure.into(),
            cetcd: cetcd.into(),
            compared: String::new(),
            ratio: None,
            figure: None,
            target: None,
            holds: None,
        }
    }

    /// Sets the result of the baseline.
    pub fn with_baseline(mut self, compared: impl Into<String>) -> Self {
        self.compared = compared.into();
        self
    }

    /// The ratio, without a target.
    pub fn with_ratio(mut self, ratio: f64) -> Self {
        self.ratio = Some(ratio);
        self
    }

    /// Sets the ratio and its target.
    pub fn with_ratio_target(mut self, ratio: f64, target: Target) -> Self {
        self.ratio = Some(ratio);
        self.holds = Some(ratio.is_finite() && target.is_met_by(ratio));
        self.target = Some(target);
        self
    }

    /// Sets a figure and its target.
    pub fn with_figure_target(mut self, figure: f64, unit: &'static str, target: Target) -> Self {
        self.figure = Some((figure, unit));
        self.holds = Some(target.is_met_by(figure));
        self.target = Some(target);
        self
    }

    fn target_text(&self) -> String {
        let unit = self.figure.map_or_else(String::new, |(_, unit)| format!(" {unit}"));
        let digits = usize::from(self.figure.is_none()) * 2;
        match self.target {
            None => String::new(),
            Some(Target::AtMost(limit)) => format!("at most {limit:.digits$}{unit}"),
            Some(Target::AtLeast(limit)) => format!("at least {limit:.digits$}{unit}"),
        }
    }
}

/// One part of the benchmark.
#[derive(Debug, Serialize)]
pub struct Section {
    /// Its name, as `--only` takes it.
    pub name: &'static str,
    /// Its rows. Empty if it could not be measured.
    pub rows: Vec<Row>,
    /// The raw samples of each series, whose name includes the unit.
    pub samples: serde_json::Map<String, serde_json::Value>,
    /// Why it could not be measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
}

impl Section {
    /// An empty section.
    pub fn new(name: &'static str) -> Self {
        Self { name, rows: Vec::new(), samples: serde_json::Map::new(), failed: None }
    }

    /// A section that could not be measured.
    pub fn failed(name: &'static str, error: &anyhow::Error) -> Self {
        Self { failed: Some(format!("{error:#}")), ..Self::new(name) }
    }

    /// Keeps the samples of one series.
    pub fn add_samples(&mut self, name: &str, values: &[f64]) {
        self.samples.insert(name.to_owned(), values.into());
    }
}

/// The results of one run.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The machine and the date.
    pub machine: Machine,
    /// Whether it ran fewer and shorter rounds.
    pub quick: bool,
    /// The parts that were asked for.
    pub sections: Vec<Section>,
}

impl Report {
    /// The results as Markdown, which also reads well in a terminal.
    pub fn markdown(&self) -> String {
        let quick = if self.quick { "A quick run, with fewer and shorter rounds.\n\n" } else { "" };
        format!("{quick}{}\n\n{}\n", table(&self.sections), self.machine)
    }

    /// Writes one file for each part that was measured, named after the part.
    pub fn write_tables(&self, folder: &Path) -> io::Result<()> {
        for section in self.sections.iter().filter(|section| section.failed.is_none()) {
            let text = format!("{}\n\n{}\n", table(slice::from_ref(section)), self.machine);
            fs::write(folder.join(section.name), text)?;
        }
        Ok(())
    }

    /// Whether every part that was asked for has figures.
    pub fn is_complete(&self) -> bool {
        self.sections.iter().all(|section| section.failed.is_none())
    }

    /// The rows whose target is missed.
    pub fn missed_targets(&self) -> impl Iterator<Item = &Row> {
        self.sections.iter().flat_map(|section| &section.rows).filter(|row| row.holds == Some(false))
    }
}

fn table(sections: &[Section]) -> Table {
    let mut table = Table::new();
    table.load_style(ASCII_MARKDOWN);
    table.set_header(["measured", "cetcd", "compared with", "ratio", "target", ""]);
    for section in sections {
        for row in &section.rows {
            let ratio = row.ratio.map_or_else(String::new, |ratio| format!("{ratio:.2}"));
            let verdict = row.holds.map_or("", |holds| if holds { "met" } else { "**missed**" });
            table.add_row([&row.measure, &row.cetcd, &row.compared, &ratio, &row.target_text(), verdict]);
        }
        if let Some(why) = &section.failed {
            table.add_row([section.name, &format!("could not be measured: {}", why.replace('\n', " "))]);
        }
    }
    table
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn a_line_says_its_target_and_whether_it_holds() {
        let missed = Row::new("a", "1").with_ratio_target(1.21, Target::AtMost(1.2));
        assert_eq!((missed.target_text().as_str(), missed.holds), ("at most 1.20", Some(false)));
        let held = Row::new("a", "1").with_figure_target(39.0, "MiB", Target::AtMost(40.0));
        assert_eq!((held.target_text().as_str(), held.holds), ("at most 40 MiB", Some(true)));
    }

    #[test]
    fn only_measured_parts_get_a_table() {
        let folder = tempfile::tempdir().unwrap();
        let measured = |name| Section { rows: vec![Row::new(name, "1")], ..Section::new(name) };
        let sections =
            vec![measured("undo"), measured("defrag"), Section::failed("backup", &anyhow::anyhow!("no disk"))];
        let report = Report { machine: Machine::detect(folder.path(), None).unwrap(), quick: false, sections };
        report.write_tables(folder.path()).unwrap();

        let undo = fs::read_to_string(folder.path().join("undo")).unwrap();
        assert!(undo.contains("| undo") && !undo.contains("defrag"));
        assert!(!folder.path().join("backup").exists());
    }

    #[test]
    fn a_ratio_that_is_no_number_holds_nothing() {
        assert_eq!(Row::new("a", "1").with_ratio_target(f64::INFINITY, Target::AtLeast(0.6)).holds, Some(false));
        assert_eq!(Row::new("a", "1").with_ratio_target(f64::NAN, Target::AtMost(1.2)).holds, Some(false));
    }
}
