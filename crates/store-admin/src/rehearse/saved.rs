//! The directory of `store rehearse --save`. A snapshot gets its name there only when it is complete.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result};
use cetcd_backup::jobs::{self, JobFolder};
use cetcd_core::Instance;
use cetcd_host::files::{private_dir, remove};
use cetcd_server::{
    command::{Output, audit},
    serve::AUDIT_FILE,
};
use serde_json::json;

const DRAFTS_PREFIX: &str = ".cetcd-unfinished-";

pub(super) struct SaveDir {
    dir: PathBuf,
    drafts: JobFolder,
    data_dir: PathBuf,
}

impl SaveDir {
    /// Creates `dir`, and removes the drafts of a run that was killed.
    pub(super) fn open(dir: &Path, data_dir: &Path) -> Result<Self> {
        let unusable = || format!("cannot write to {}. Choose another directory with --save", dir.display());
        private_dir(dir).with_context(unusable)?;
        jobs::remove_abandoned(dir, DRAFTS_PREFIX).with_context(unusable)?;

        let drafts = JobFolder::create_with_prefix(dir, DRAFTS_PREFIX).with_context(unusable)?;
        Ok(Self { dir: dir.to_owned(), drafts, data_dir: data_dir.to_owned() })
    }

    /// Returns the file to write the instance's data to. On a service's host, the audit log records that.
    pub(super) fn begin_draft(&self, ui: &dyn Output, instance: &Instance) -> PathBuf {
        if self.data_dir.join(AUDIT_FILE).exists() {
            let parameters = json!({ "InstanceId": instance.id, "Save": true });
            audit::record(ui, &self.data_dir, "store rehearse", &instance.account, parameters);
        }
        self.draft_path(instance)
    }

    fn draft_path(&self, instance: &Instance) -> PathBuf {
        self.drafts.path().join(instance.id.as_str())
    }

    /// Gives the draft its final name, if it was written. The name includes the revision, so that a run on older
    /// backups cannot replace newer data.
    pub(super) fn finalize_draft(&self, instance: &Instance, revision: i64) -> io::Result<Option<PathBuf>> {
        let draft = self.draft_path(instance);
        if !draft.try_exists()? {
            return Ok(None);
        }

        let file = self.dir.join(format!("{}-{revision}.db", instance.id));
        fs::rename(&draft, &file).inspect_err(|_| drop(remove(&draft)))?;
        fs::File::open(&self.dir)?.sync_all()?;
        Ok(Some(file))
    }

    /// Removes the remaining drafts.
    pub(super) async fn close(self) {
        self.drafts.remove().await;
    }
}
