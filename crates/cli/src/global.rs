//! The global options, and the data directory and settings that they select on this machine.

use std::{
    fmt,
    path::{Path, PathBuf},
};

use anyhow::{Result, ensure};
use cetcd_server::{
    command::{DATA_DIRS, Installation, Output},
    settings::Settings,
};
use clap::{ArgMatches, FromArgMatches, parser::ValueSource};

use super::{
    arguments,
    output::{Format, Ui},
};

/// The global options, and what else every command gets.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// The server's data directory, which provides the API address and the initial key pair
    #[arg(long, global = true, env = "CETCD_DATA_DIR", value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// URL of the API [default: read from the data directory]
    #[arg(long, global = true, env = "CETCD_ENDPOINT", value_name = "URL", value_parser = arguments::parse_trimmed)]
    pub endpoint: Option<String>,
    /// Region [default: the region stored with the credentials]
    #[arg(long, global = true, env = "TENCENTCLOUD_REGION", value_parser = arguments::parse_trimmed)]
    pub region: Option<String>,
    /// PEM file with the CA certificate for verifying an HTTPS API
    #[arg(long, global = true, env = "CETCD_CA_FILE", value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Context to use, as shown by `cetcd context list`
    #[arg(long, global = true, env = "CETCD_CONTEXT", value_name = "NAME", value_parser = arguments::parse_trimmed)]
    pub context: Option<String>,
    /// Language of messages from the server
    #[arg(long, global = true, env = "CETCD_LANGUAGE", value_parser = ["en-US", "zh-CN"])]
    pub language: Option<String>,
    /// Skip the confirmation for destructive commands
    #[arg(long, short, global = true)]
    pub yes: bool,
    /// Check whether a change would succeed without making it
    #[arg(long, global = true)]
    pub dry_run: bool,
    /// Output format
    #[arg(long, short, global = true, value_enum, default_value_t = Format::Table)]
    pub output: Format,
    #[arg(skip)]
    pub ui: Ui,
    /// The whole command line, as parsed.
    #[arg(skip)]
    pub matches: ArgMatches,
    /// The commit of this build, if it is known.
    #[arg(skip)]
    pub commit: Option<&'static str>,
}

impl Global {
    /// Reads the global options of a parsed command line.
    pub fn from_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut global = Self::from_arg_matches(matches)?;
        let is_format_chosen = matches.value_source("output") == Some(ValueSource::CommandLine);
        global.ui = Ui::new(global.output, is_format_chosen);
        global.matches = matches.clone();
        Ok(global)
    }

    /// Whether a flag or a variable selects a service.
    pub fn selects_service(&self) -> bool {
        self.endpoint.is_some() || self.data_dir.is_some()
    }

    /// The context that a flag or a variable selects. An empty variable selects none.
    pub fn context_name(&self) -> Option<&str> {
        let is_unset =
            |name: &str| name.is_empty() && std::env::var_os("CETCD_CONTEXT").is_some_and(|set| set.is_empty());
        self.context.as_deref().filter(|name| !is_unset(name))
    }

    /// For a command that works on this machine's files: refuses the options that it would ignore.
    pub fn reject_api_only_options(&self) -> Result<()> {
        ensure!(
            !self.dry_run,
            "`--dry-run` applies only to changes made through the API. This command works directly on the service's files"
        );
        ensure!(
            self.context_name().is_none(),
            "`--context` applies only to API requests. This command works on files on this machine"
        );
        Ok(())
    }

    /// The installation on this machine.
    pub fn installation(&self) -> Installation<'_> {
        Installation { dir: self.data_dir(), ui: &self.ui }
    }

    /// See [`Installation::settings`].
    pub fn settings(&self, config: Option<&Path>) -> Result<Settings> {
        self.installation().settings(config)
    }

    /// See [`Installation::settings_from`].
    pub fn settings_from(&self, config: Option<&Path>) -> Result<Settings> {
        self.installation().settings_from(config)
    }

    /// The data directory that was given, or else the first default that exists, or else `.cetcd`.
    pub fn data_dir(&self) -> PathBuf {
        let there = || DATA_DIRS.iter().map(PathBuf::from).find(|dir| dir.exists());
        self.data_dir.clone().or_else(there).unwrap_or_else(|| DATA_DIRS[0].into())
    }
}

impl Output for Ui {
    fn note(&self, text: fmt::Arguments<'_>) {
        Ui::note(self, text);
    }

    fn write(&self, text: fmt::Arguments<'_>) -> Result<()> {
        Ui::write(self, text)
    }
}
