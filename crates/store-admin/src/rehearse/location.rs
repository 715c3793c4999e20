//! Chooses the service whose backups a rehearsal tests, if clones have written below `backup.url`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use cetcd_recovery::{
    files::{DiskFiles, HostFiles},
    recover::{Refusal, writers},
};
use cetcd_server::{command::Output, inform, settings::Settings, state::members, storage};
use cetcd_store::state::recover;

use crate::{
    source::{StoreSelector, location_for_prefix},
    wording::{self, format_utc},
};

/// The inputs for choosing a location.
pub(super) struct LocationSearch<'a> {
    pub settings: &'a Settings,
    /// The service's data directory, which need not exist.
    pub dir: &'a Path,
    pub keys: &'a [PathBuf],
    /// A private folder for decrypted copies of the store.
    pub work: &'a Path,
}

impl LocationSearch<'_> {
    /// Returns the prefix to test, and warns of the others.
    ///
    /// Saved data may replace production data. If `saves` is set, this therefore fails whenever a recovery would ask
    /// the user to choose. Otherwise it tests this host's own location, so that a scheduled rehearsal still passes
    /// after a drill.
    pub async fn choose_prefix(&self, ui: &dyn Output, named: &StoreSelector, saves: bool) -> Result<String> {
        let Self { settings, dir, keys, work } = *self;
        let main = storage::identity(settings, dir)?;
        let files = DiskFiles { keys, work };
        let own = files.find_recoverable_stores(&[recover::local_copy_path(dir)]).sources.pop();
        let own = own.map(|source| (writers::clone_prefix_of(&files, &source, &main), source));

        let found = writers::find(storage::open_object_store(settings, dir)?.as_ref(), &files).await;
        let (prefix, all) = if saves {
            let all = found.with_context(|| format!("cannot read the copies of the store in {main}"))?;
            let used = own.as_ref().filter(|(_, source)| source.is_used);
            let used = used.map(|(prefix, source)| (source.identity.as_str(), prefix.as_str()));
            let chosen = writers::choose_prefix(&all, used, named.clues(&members::instances_in(dir)));
            (chosen.map_err(|several| self.refusal_error(Refusal::SeveralWriters(several)))?, all)
        } else {
            let prefix = named.prefix.clone().or(own.map(|(prefix, _)| prefix));
            // The rehearsal itself reports a storage that cannot be read.
            (prefix.unwrap_or_default(), found.unwrap_or_default())
        };

        for other in all.iter().filter(|other| !other.prefix.is_empty() && other.prefix != prefix) {
            inform!(
                ui,
                "warning: a possible clone stored backups in {} until {}. They are not tested, unless you pass that location \
                 to --from",
                location_for_prefix(&other.prefix, &main),
                format_utc(other.written.1)
            );
        }
        Ok(prefix)
    }

    /// The error that `store recover` gives for the same cause.
    pub fn refusal_error(&self, refusal: Refusal) -> anyhow::Error {
        match storage::location(self.settings, self.dir) {
            Ok(location) => anyhow!(wording::refusal_message(refusal, self.dir, &location, None)),
            Err(error) => error,
        }
    }
}
