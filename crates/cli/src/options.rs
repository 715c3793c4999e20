//! `--option`, which the commands that create or configure an instance share.

use cetcd_api::structures::EtcdOption;
use cetcd_core::options::{EtcdOptions, OPTIONS};

use super::output::inform;

/// Options of etcd.
#[derive(Debug, clap::Args)]
pub struct OptionFlags {
    #[arg(id = "options", long = "option", value_name = "NAME=VALUE", value_parser = pair, help = help())]
    all: Vec<EtcdOption>,
}

fn help() -> String {
    let names = OPTIONS.iter().map(|option| option.name).collect::<Vec<_>>().join(", ");
    format!("Set an option of etcd, or remove it with an empty value (repeatable): {names}")
}

/// Only the form is checked here, because the server may know other options than this program.
fn pair(text: &str) -> Result<EtcdOption, &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE, such as tls-min-version=TLS1.3")?;
    Ok((cetcd_text::trim(name), cetcd_text::trim(value)).into())
}

impl OptionFlags {
    /// Returns the request's parameter, and prints the risks of the options.
    pub fn parameter(&self) -> Option<Vec<EtcdOption>> {
        warn(self.all.iter().map(EtcdOption::pair));
        Some(self.all.clone()).filter(|all| !all.is_empty())
    }
}

/// Prints the risks of setting these options.
pub fn warn<'a>(changes: impl IntoIterator<Item = (&'a str, &'a str)>) {
    if let Some([warning, _]) = EtcdOptions::default().with(changes).ok().and_then(|options| options.warning()) {
        inform!("warning: {warning}");
    }
}
