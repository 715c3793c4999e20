//! `cetcd context`: manages saved contexts, each of which has an API endpoint and a key pair.

use anyhow::{Context as _, Result, ensure};
use cetcd_text::command;
use serde_json::{Value, json};

use crate::{
    Global, connect,
    context::{Context, Saved, unknown_context_message},
    declaration::Works,
    output::{inform, target::Reach},
};

/// Save connections to cetcd servers and switch between them
#[derive(Debug, Clone, clap::Subcommand)]
#[command(add = Works(Reach::Contexts))]
pub enum Contexts {
    /// Test the current API address and key pair (from flags, environment or data directory) and save them as a context
    Add {
        /// Name of the context
        name: String,
    },
    /// Select the context that commands use by default
    Use {
        /// Name of the context. Omit it to stop using a context
        name: Option<String>,
    },
    /// List contexts
    List,
    /// Delete a context and its saved key pair
    Delete {
        /// Name of the context
        name: String,
    },
}

pub fn run(global: &Global, command: &Contexts) -> Result<()> {
    let ui = &global.ui;
    ensure!(!global.dry_run, "`--dry-run` applies only to changes made through the API");
    let mut saved = Saved::read()?;
    match command.clone() {
        Contexts::Add { name } => {
            ensure!(
                !saved.contexts.contains_key(&name),
                "context {name} already exists. Remove it first with `{}`",
                command!("context delete", name)
            );
            let mut context = Context::from_flags_and_env(global)?;
            context.ca_file = context.ca_file.map(std::path::absolute).transpose()?;
            connect::test_credentials(&context, global)?;
            inform!(
                ui,
                "Added context {name} for {}. Make it the default with `{}`.",
                context.endpoint,
                command!("context use", name)
            );
            saved.contexts.insert(name, context);
        }
        Contexts::Use { name } => {
            if let Some(name) = &name {
                ensure!(saved.contexts.contains_key(name), unknown_context_message(name));
                if global.selects_service() {
                    inform!(
                        ui,
                        "CETCD_ENDPOINT and CETCD_DATA_DIR override the default context. Unset them, or pass --context {name}."
                    );
                }
            }
            saved.current = name;
        }
        Contexts::Delete { name } => {
            saved.contexts.remove(&name).with_context(|| unknown_context_message(&name))?;
            saved.current.take_if(|current| *current == name);
        }
        Contexts::List => {
            let shown = |(name, Context { endpoint, region, .. }): (&String, &Context)| {
                let is_current = saved.current.as_ref() == Some(name);
                let row =
                    [name.as_str(), endpoint, region, if is_current { "*" } else { "" }].map(str::to_owned).to_vec();
                (json!({ "Name": name, "Endpoint": endpoint, "Region": region, "Current": is_current }), row)
            };
            let (data, rows) = saved.contexts.iter().map(shown).unzip();
            return ui.print(&Value::Array(data), &["name", "endpoint", "region", "current"], rows);
        }
    }
    saved.write()
}
