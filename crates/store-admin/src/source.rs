//! The value of `--from`: a store ID, a location, or both as `STORE_ID@LOCATION`.

use std::path::Path;

use anyhow::{Context, Result, bail};
use cetcd_backup::{DATA_DIR_PLACEHOLDER, Location};
use cetcd_core::{InstanceId, recorded::backup::clone_prefix};
use cetcd_recovery::recover::choice::StoreHints;
use cetcd_server::{settings::Settings, storage};

/// The store and the location that a person has named.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct StoreSelector {
    pub id: Option<String>,
    /// The prefix of a clone, or empty for `backup.url` itself.
    pub prefix: Option<String>,
}

impl StoreSelector {
    pub fn from_flag(text: Option<&str>, settings: &Settings, dir: &Path) -> Result<Self> {
        let Some(text) = text else { return Ok(Self::default()) };
        Self::parse(text, &storage::identity(settings, dir)?, &std::path::absolute(dir)?).context("--from")
    }

    /// `main` is the identity of `backup.url`.
    fn parse(text: &str, main: &str, dir: &Path) -> Result<Self> {
        let (id, location) = match text.split_once('@') {
            _ if !text.contains('/') => (Some(text), None),
            Some((id, location)) if id.starts_with("store-") => (Some(id), Some(location)),
            _ => (None, Some(text)),
        };
        let prefix = location.map(|location| prefix_for_location(location, main, dir)).transpose()?;
        Ok(Self { id: id.map(str::to_owned), prefix })
    }

    pub fn clues<'a>(&'a self, volumes: &'a [InstanceId]) -> StoreHints<'a> {
        StoreHints { id: self.id.as_deref(), prefix: self.prefix.as_deref(), volumes }
    }
}

/// The prefix of the clone at `location`, or an empty one for `main` itself.
pub(super) fn prefix_for_location(location: &str, main: &str, dir: &Path) -> Result<String> {
    let identity = if location.starts_with(DATA_DIR_PLACEHOLDER) {
        location.to_owned()
    } else {
        Location::parse(location)?.identity(dir)
    };
    match clone_prefix::parse_clone_id(&identity) {
        _ if identity == main => Ok(String::new()),
        Some(id) if clone_prefix::location_below(main, id) == identity => Ok(clone_prefix::for_clone(id)),
        _ => {
            bail!("{identity} is neither `backup.url` ({main}) nor the location of a clone in it. Nothing was changed")
        }
    }
}

/// The location that has `prefix`.
pub(super) fn location_for_prefix(prefix: &str, main: &str) -> String {
    clone_prefix::parse_clone_id(prefix).map_or_else(|| main.to_owned(), |id| clone_prefix::location_below(main, id))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<(Option<String>, Option<String>)> {
        let named = StoreSelector::parse(text, "s3://one/p?endpoint=https://a", Path::new("/data")).ok()?;
        Some((named.id, named.prefix))
    }

    #[test]
    fn from_takes_an_id_a_location_or_both() {
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(parse("store-1"), Some((some("store-1"), None)));
        assert_eq!(parse("s3://one/p/?region=x&endpoint=https://a"), Some((None, some(""))));
        assert_eq!(
            parse("store-1@s3://one/p/_clones/7f?endpoint=https://a"),
            Some((some("store-1"), some("_clones/7f/")))
        );
    }

    #[test]
    fn other_locations_are_refused() {
        for text in ["s3://one/p", "s3://two/p/_clones/7f?endpoint=https://a", "s3://one/p/_clones?endpoint=https://a"]
        {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
