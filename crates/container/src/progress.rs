//! Records how far the first start has come, so that no later start creates the instance again.

use std::path::PathBuf;

use anyhow::{Context, Result};
use cetcd_host::files::write_private;
use cetcd_server::settings::Settings;

const STAGE_FILE: &str = "container-instance";

/// The stages of the first start, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Nothing is recorded.
    New,
    /// An empty instance is getting the limits of etcd's variables. No client has reached it.
    Creating,
    /// An import has begun. No client has reached its instance, so it may be replaced.
    Importing,
    /// The instance has its data and its limits, and its address is being opened.
    Imported,
    /// Clients may have used the instance.
    Served,
}

impl Stage {
    fn as_str(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Creating => "creating",
            Self::Importing => "importing",
            Self::Imported => "imported",
            Self::Served => "served",
        }
    }

    /// An unknown text counts as the last stage, in which nothing is created or deleted.
    fn parse(text: &str) -> Self {
        let earlier = [Self::Creating, Self::Importing, Self::Imported];
        earlier.into_iter().find(|stage| stage.as_str() == text.trim()).unwrap_or(Self::Served)
    }
}

/// The recorded stage. It is kept in the data directory and beside the key's copy, because either may be lost.
pub struct FirstStartProgress {
    files: [PathBuf; 2],
}

impl FirstStartProgress {
    pub fn from_settings(settings: &Settings) -> Self {
        Self { files: [settings.container.key_dir.join(STAGE_FILE), settings.data_dir.join(STAGE_FILE)] }
    }

    /// Returns the later of the recorded stages.
    pub fn read(&self) -> Result<Stage> {
        let mut latest = Stage::New;
        for file in &self.files {
            match cetcd_text::read(file, cetcd_text::limits::SECRET) {
                Ok(text) => latest = latest.max(Stage::parse(&text)),
                Err(error) if error.is_not_found() => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(latest)
    }

    /// Records `stage` durably.
    pub fn write(&self, stage: Stage) -> Result<()> {
        for file in &self.files {
            let written = write_private(file, format!("{}\n", stage.as_str()).as_bytes());
            written.with_context(|| format!("cannot write {}", file.display()))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_stage_wins_and_damage_counts_as_served() -> Result<()> {
        let dir = tempfile::tempdir()?;
        let progress = FirstStartProgress { files: ["outside", "inside"].map(|name| dir.path().join(name)) };
        assert_eq!(progress.read()?, Stage::New);

        progress.write(Stage::Importing)?;
        assert_eq!(progress.read()?, Stage::Importing);

        std::fs::write(&progress.files[0], "imp")?;
        assert_eq!(progress.read()?, Stage::Served);
        Ok(())
    }
}
