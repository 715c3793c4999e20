//! Keeps the jobs of an external Prometheus in a directory that may also have the user's own files.
//!
//! A name proves nothing, because `etcd-platform.yml` looks like the job of an instance. A job is cetcd's if it gets its
//! targets from cetcd's service discovery, and the files that such a job refers to are cetcd's too.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use cetcd_core::{InstanceId, PrometheusId};
use cetcd_host::files;
use cetcd_runtime::Files;
use serde_json::Value;

use crate::{
    Error, Result,
    config::{SERVICE_CA_FILE, TOKEN_FILE, job_file, tls_files},
};

/// A larger file is not cetcd's.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// A job that cetcd wrote.
struct OwnJob {
    instance: InstanceId,
    /// The files that it refers to, and then its own.
    files: Vec<PathBuf>,
}

/// The instances that have a job in `dir`.
pub fn configured_instances(dir: &Path) -> BTreeSet<InstanceId> {
    own_jobs(dir).into_iter().map(|job| job.instance).collect()
}

/// Writes the `wanted` files, and deletes those of cetcd's other jobs. Returns whether anything changed.
pub fn update(dir: &Path, mut wanted: Files) -> Result<bool> {
    let failed = || cetcd_runtime::Error::io(format!("write the files of {}", dir.display()));
    let mut own: Vec<PathBuf> = own_jobs(dir).into_iter().flat_map(|job| job.files).collect();
    let identical = wanted.iter().filter(|(name, content)| read(&dir.join(name)).as_ref() == Some(*content));
    own.extend(identical.map(|(name, _)| name.clone()));

    // Without a job that refers to it, the CA could not be recognised after its next renewal.
    let has_jobs = wanted.keys().any(|name| name.extension().is_some_and(|extension| extension == "yml"));
    if !has_jobs {
        wanted.remove(Path::new(SERVICE_CA_FILE));
    }

    // Delete first, so that a foreign file cannot hold up the deletion of an instance.
    let outdated: Vec<&PathBuf> = own.iter().filter(|name| !wanted.contains_key(*name)).collect();
    outdated.iter().try_for_each(|name| remove(dir, name)).map_err(failed())?;

    let is_foreign = |name: &&PathBuf| !own.contains(*name) && dir.join(name).symlink_metadata().is_ok();
    match wanted.keys().find(is_foreign) {
        Some(name) if has_jobs => Err(Error::ForeignFile { path: dir.join(name) }),
        Some(_) => Ok(!outdated.is_empty()),
        None => {
            let written = cetcd_host::write_files(dir, &wanted).map_err(failed())?;
            Ok(!written.is_empty() || !outdated.is_empty())
        }
    }
}

fn own_jobs(dir: &Path) -> Vec<OwnJob> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let instances = entries.filter_map(|entry| InstanceId::parse(entry.file_name().to_str()?.strip_suffix(".yml")?));
    instances.filter_map(|instance| read_own_job(dir, instance)).collect()
}

/// Returns `None` if the file is unreadable, or somebody else wrote it.
fn read_own_job(dir: &Path, instance: InstanceId) -> Option<OwnJob> {
    let file = job_file(&instance);
    let config: Value = cetcd_core::base::yaml::from_slice(&read(&dir.join(&file))?)?;
    let [job] = config["scrape_configs"].as_array()?.as_slice() else { return None };

    let discovery = &job["http_sd_configs"][0];
    let (_, path) = discovery["url"].as_str()?.rsplit_once("/sd/")?;
    let (prometheus, discovered) = path.split_once('/')?;
    if PrometheusId::parse(prometheus).is_none() || discovered != instance.as_str() {
        return None;
    }

    let mut files = vec![PathBuf::from(TOKEN_FILE)];
    if discovery.get("tls_config").is_some() {
        files.push(SERVICE_CA_FILE.into());
    }
    if job.get("tls_config").is_some() {
        files.extend(tls_files(&instance));
    }
    // The job is deleted last, because it identifies the others after a crash.
    files.push(file);
    Some(OwnJob { instance, files })
}

fn read(path: &Path) -> Option<Vec<u8>> {
    path.symlink_metadata().ok().filter(|found| found.is_file() && found.len() <= MAX_FILE_BYTES)?;
    fs::read(path).ok()
}

/// Deletes a file, and the folders within `dir` that it leaves empty.
fn remove(dir: &Path, name: &Path) -> io::Result<()> {
    files::remove(&dir.join(name))?;

    let mut folders = name.ancestors().skip(1).filter(|folder| !folder.as_os_str().is_empty());
    folders.try_for_each(|folder| files::remove_empty_dir(&dir.join(folder)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::{ApiTarget, DesiredPrometheus, Job, config::files_for_external};

    const INSTANCE: &str = "etcd-aaaaaaaa";

    /// The files for these instances. `secret` is both the token and the service's CA.
    fn files_for(dir: &Path, instances: &[&str], secret: &str) -> Files {
        let job = |id: &&str| Job { instance: InstanceId::parse(id).unwrap(), tls: None };
        let wanted = DesiredPrometheus {
            id: PrometheusId::parse("prom-abcd1234").unwrap(),
            token: secret.to_owned(),
            jobs: instances.iter().map(job).collect(),
            ours: None,
        };
        let service = ApiTarget { url: "https://cetcd.example".to_owned(), ca: Some(secret.to_owned()), name: None };
        files_for_external(&wanted, &service, dir)
    }

    #[test]
    fn foreign_file_is_not_replaced() {
        for name in [TOKEN_FILE, SERVICE_CA_FILE, "etcd-aaaaaaaa.yml"] {
            let dir = tempfile::tempdir().unwrap();
            let dir = dir.path();
            fs::write(dir.join(name), "mine").unwrap();

            update(dir, files_for(dir, &[], "secret")).unwrap();
            let error = update(dir, files_for(dir, &[INSTANCE], "secret")).unwrap_err();
            assert!(matches!(error, Error::ForeignFile { path } if path == dir.join(name)), "{name}");
            assert_eq!(fs::read_to_string(dir.join(name)).unwrap(), "mine");
            assert!(configured_instances(dir).is_empty());
        }
    }

    #[test]
    fn files_of_an_own_job_are_replaced_and_removed() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        assert!(update(dir, files_for(dir, &[INSTANCE], "old")).unwrap());
        assert!(update(dir, files_for(dir, &[INSTANCE], "new")).unwrap());
        assert!(!update(dir, files_for(dir, &[INSTANCE], "new")).unwrap());
        assert_eq!(configured_instances(dir).len(), 1);

        assert!(update(dir, files_for(dir, &[], "new")).unwrap());
        assert!(!update(dir, files_for(dir, &[], "new")).unwrap());
        let left: Vec<_> = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(left, [TOKEN_FILE]);
    }
}
