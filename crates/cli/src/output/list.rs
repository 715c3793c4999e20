//! Prints a list for programs while it is being read, so that its length does not decide the memory.

use anyhow::Result;
use serde_json::Value;

use super::{Format, Ui, say};

/// The most items that are formatted at once.
const CHUNK_ITEMS: usize = 1000;

/// Prints the same JSON or YAML as [`Ui::print_data`] does for the whole list.
pub struct ListPrinter<'a> {
    ui: &'a Ui,
    has_items: bool,
}

impl<'a> ListPrinter<'a> {
    /// Returns `None` unless the format is JSON or YAML.
    pub fn for_data(ui: &'a Ui) -> Option<Self> {
        matches!(ui.format, Format::Json | Format::Yaml).then_some(Self { ui, has_items: false })
    }

    /// Prints the next items.
    pub fn print(&mut self, mut items: impl Iterator<Item = Value>) -> Result<()> {
        loop {
            let chunk: Vec<Value> = items.by_ref().take(CHUNK_ITEMS).collect();
            if chunk.is_empty() {
                return Ok(());
            }

            if self.ui.format == Format::Yaml {
                self.ui.print_data(&Value::Array(chunk))?;
            } else {
                let list = serde_json::to_string_pretty(&chunk)?;
                let inner = &list["[".len()..list.len() - "\n]".len()];
                self.ui.write(format_args!("{}{inner}", if self.has_items { ',' } else { '[' }))?;
            }
            self.has_items = true;
        }
    }

    /// Ends the list.
    pub fn finish(self) -> Result<()> {
        match self.ui.format {
            _ if !self.has_items => self.ui.print_data(&Value::Array(Vec::new())),
            Format::Yaml => Ok(()),
            _ => say!(self.ui, "\n]"),
        }
    }
}
