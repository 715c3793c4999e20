//! What the commands that work on a server's own files share. They run below the command line, which parses their
//! arguments, prompts, and prints for them.

pub mod audit;
pub mod password;
pub mod signals;

use std::{
    fmt,
    path::{Path, PathBuf},
};

use anyhow::Result;

use crate::{
    serve,
    settings::{Flags, Settings, load_with_overrides, record},
};

/// The default data directories: one in the working directory, and that of the installed service.
pub const DATA_DIRS: [&str; 2] = [".cetcd", "/var/lib/cetcd"];

/// The settings of the installed service.
pub const INSTALLED_CONFIG: &str = "/etc/cetcd/cetcd.toml";

/// Prints for a command while it works.
pub trait Output: Send + Sync {
    /// Prints a line of progress or a warning.
    fn note(&self, text: fmt::Arguments<'_>);

    /// Prints data, without adding a newline.
    fn write(&self, text: fmt::Arguments<'_>) -> Result<()>;
}

/// Prints a message with [`Output::note`].
#[macro_export]
macro_rules! inform {
    ($ui:expr, $($text:tt)*) => { $ui.note(format_args!($($text)*)) };
}

/// The installation that a command works on.
pub struct Installation<'a> {
    /// Its data directory, which need not exist.
    pub dir: PathBuf,
    /// Prints the command's messages.
    pub ui: &'a dyn Output,
}

impl Installation<'_> {
    /// The settings of the service on this machine: from `config` if given, otherwise those that it last started with.
    /// This command's own `CETCD_…` variables override both.
    pub fn settings(&self, config: Option<&Path>) -> Result<Settings> {
        let dir = self.dir.clone();
        let problem = match config.map_or_else(|| record::read(&dir), |_| Ok(None)) {
            Ok(Some(recorded)) => {
                return load_with_overrides(
                    recorded,
                    std::env::vars_os(),
                    Flags { data_dir: Some(dir), ..Flags::default() },
                );
            }
            Ok(None) if config.is_some() || !dir.join(serve::ADDRESS_FILE).exists() => None,
            Ok(None) => Some("the service records them when it starts, and has not done so yet".to_owned()),
            Err(error) => Some(format!("{error:#}")),
        };
        if let Some(problem) = problem {
            inform!(
                self.ui,
                "warning: the service's settings are unknown: {problem}. Using {} and this shell's CETCD_… variables, \
                 which may name another backup location. Pass --config FILE to choose the settings.",
                self.installed_config().map_or("the defaults", |_| INSTALLED_CONFIG)
            );
        }
        self.settings_from(config)
    }

    /// The settings from `config`, or from the package's file if the data directory is the package's.
    pub fn settings_from(&self, config: Option<&Path>) -> Result<Settings> {
        let flags = Flags { data_dir: Some(self.dir.clone()), ..Flags::default() };
        serve::load_settings(config.or(self.installed_config()), flags)
    }

    fn installed_config(&self) -> Option<&'static Path> {
        Some(Path::new(INSTALLED_CONFIG)).filter(|file| self.dir == Path::new(DATA_DIRS[1]) && file.exists())
    }
}
