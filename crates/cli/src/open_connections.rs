//! Says what happens to the open connections after a command has narrowed access.

use cetcd_api::values::OpenConnections;
use cetcd_text::command;

use crate::output::{Ui, inform};

const REMAIN: &str = "warning: open watches remain, because a plain Kubernetes Service cannot close connections.";

/// Prints how the open connections end. `None` means that they need not.
pub fn report(ui: &Ui, id: &str, open: Option<OpenConnections>) {
    match open {
        None => {}
        Some(OpenConnections::Closing) => {
            inform!(ui, "The endpoint closes all client connections within seconds, which ends open watches.");
        }
        Some(OpenConnections::RollingRestart) => inform!(
            ui,
            "{REMAIN} cetcd ends them with a rolling restart, once all members are healthy. `{}` reports \
             them until then.",
            command!("status", id)
        ),
        Some(OpenConnections::NeedsResume) => {
            inform!(ui, "{REMAIN} The rolling restart that ends them waits for `{}`.", command!("resume", id));
        }
        Some(OpenConnections::NeedsRestart) => {
            inform!(ui, "{REMAIN} To end them, run `{}`, which interrupts all clients.", command!("restart", id));
        }
    }
}
