//! The settings that `serve` last started with, sealed with the master key, for commands that run on its host.
//!
//! ```text
//! DIR/settings.sealed                    written at every start
//! DIR/runtime/recovery/settings.sealed   the same, beside the copies of the store and of the key
//! ```

use std::{
    fmt, fs, io,
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, anyhow, bail};
use cetcd_backup::{Location, store::Credentials};
use cetcd_host::files::{private_dir, write_private};
use cetcd_store::{
    seal::{MasterKey, Sealer},
    state::recover::{COPY_DIR, key_paths_in},
};
use clap::ValueEnum;
use toml::{Table, Value};

use super::{Settings, spelling::make_absolute};

/// The name of the file, and the context that it is sealed for.
const FILE: &str = "settings.sealed";

/// Settings as TOML, merged from the file and the environment. They may contain secrets.
#[derive(Clone, Default)]
pub struct MergedToml(pub(super) Table);

impl fmt::Debug for MergedToml {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Source([redacted])")
    }
}

fn record_paths(dir: &Path) -> [PathBuf; 2] {
    [dir.join(FILE), dir.join(COPY_DIR).join(FILE)]
}

/// Records the settings of the service in `dir`. `variable` reads its environment.
pub fn write(
    dir: &Path,
    sealer: &Sealer,
    settings: &Settings,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<()> {
    let record = sealer.seal(FILE, toml::to_string(&to_portable_table(settings, variable)?)?.as_bytes());
    for file in record_paths(dir) {
        let written = file.parent().map_or(Ok(()), private_dir).and_then(|()| write_private(&file, &record));
        written.with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(())
}

/// The settings in a form that means the same for another user, working directory and environment.
fn to_portable_table(settings: &Settings, variable: impl Fn(&str) -> Option<String>) -> Result<Table> {
    let mut table = settings.source.0.clone();
    // Loading the `prometheus` table checks that its binary exists, but no command on the host runs that binary.
    table.remove("prometheus");
    table.insert("store".to_owned(), Value::try_from(&settings.store)?);
    if let Some(policy) = settings.recovery.policy.to_possible_value() {
        set(&mut table, "recovery", "policy", policy.get_name());
    }
    if let Ok(dir) = settings.etcd.dir() {
        set(&mut table, "etcd", "versions_dir", &dir.to_string_lossy());
    }
    make_absolute(&mut table)?;
    // The directory may exist only while the service runs, as systemd's credentials do.
    if let Some(Ok(Some(found))) = settings.backup.credentials_dir.as_deref().map(Credentials::read) {
        set(&mut table, "backup", "access_key_id", &found.access_key_id);
        set(&mut table, "backup", "secret_access_key", &found.secret_access_key);
        if let Some(token) = &found.session_token {
            set(&mut table, "backup", "session_token", token);
        }
    } else if uses_aws_variables(settings, &variable)
        && let (Some(id), Some(secret)) = (variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"))
    {
        set(&mut table, "backup", "access_key_id", &id);
        set(&mut table, "backup", "secret_access_key", &secret);
        if let Some(token) = variable("AWS_SESSION_TOKEN") {
            set(&mut table, "backup", "session_token", &token);
        }
    }
    Ok(table)
}

/// Whether the bucket's credentials come from `AWS_…` variables, and are for the server that `backup.url` names.
fn uses_aws_variables(settings: &Settings, variable: impl Fn(&str) -> Option<String>) -> bool {
    let Some(Ok(location)) = settings.backup.url.as_deref().map(Location::parse) else { return false };
    let Some(bucket) = location.bucket().filter(|_| location.falls_back_to_aws_credentials()) else { return false };
    let is_redirected =
        ["AWS_ENDPOINT_URL", "AWS_ENDPOINT", "AWS_S3_ENDPOINT"].into_iter().any(|n| variable(n).is_some());
    settings.backup.access_key_id.is_none() && (bucket.endpoint.is_some() || !is_redirected)
}

fn set(table: &mut Table, section: &str, key: &str, value: &str) {
    if let Value::Table(section) = table.entry(section).or_insert_with(|| Table::new().into()) {
        section.insert(key.to_owned(), value.into());
    }
}

/// Reads the record in `dir`, or its copy. Returns `None` if neither exists.
pub fn read(dir: &Path) -> Result<Option<MergedToml>> {
    let mut failure = None;
    for file in record_paths(dir) {
        let opened = match fs::read(&file) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => continue,
            Err(error) => Err(error.into()),
            Ok(sealed) => unseal(dir, &sealed),
        };
        match opened {
            Ok(source) => return Ok(Some(source)),
            Err(error) => failure = failure.or(Some(error.context(format!("cannot open {}", file.display())))),
        }
    }
    failure.map_or(Ok(None), Err)
}

fn unseal(dir: &Path, sealed: &[u8]) -> Result<MergedToml> {
    let (keys, failures): (Vec<_>, Vec<_>) =
        key_paths_in(dir).into_iter().map(MasterKey::load_existing).partition(Result::is_ok);
    if keys.is_empty()
        && let Some(Err(error)) = failures.into_iter().next()
    {
        return Err(error.into());
    }
    let Some(plain) = keys.iter().flatten().find_map(|key| Sealer::new(key).open(FILE, sealed).ok()) else {
        bail!("it is damaged, or was encrypted with another master key");
    };
    // The parser's full message quotes the line, which may contain a secret.
    let unreadable = |error: toml::de::Error| anyhow!("another release of cetcd wrote it: {}", error.message());
    let mut table: Table = std::str::from_utf8(&plain)?.parse().map_err(unreadable)?;
    super::upgrade::drop_adopt_defaults(&mut table);
    table.clone().try_into::<Settings>().map_err(unreadable)?;
    Ok(MergedToml(table))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use cetcd_store::state::KEY_FILE;
    use secrecy::ExposeSecret;

    use super::*;
    use crate::settings::{Flags, RecoveryPolicy, load, load_with_overrides};

    const URL: &str = "s3://backups/cetcd?endpoint=http://127.0.0.1:9000";

    fn pairs(all: &[(&str, &str)]) -> impl Iterator<Item = (String, String)> {
        all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
    }

    /// A data directory whose service started with this environment and these flags.
    fn served(environment: &[(&str, &str)], flags: Flags) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let sealer = Sealer::new(&MasterKey::load_or_create(dir.path().join(KEY_FILE)).unwrap());
        let settings = load(None, pairs(environment), flags).unwrap();
        let variable = |wanted: &str| pairs(environment).find(|(name, _)| name == wanted).map(|(_, value)| value);
        write(dir.path(), &sealer, &settings, variable).unwrap();
        dir
    }

    fn recorded(dir: &Path, environment: &[(&str, &str)]) -> Settings {
        load_with_overrides(read(dir).unwrap().unwrap(), pairs(environment), Flags::default()).unwrap()
    }

    #[test]
    fn adopt_defaults_in_a_record_or_a_file_is_ignored() {
        let text = "[upgrade]\nadopt_defaults = true\nconcurrency = 4\n";
        let dir = served(&[], Flags::default());
        let sealer = Sealer::new(&MasterKey::load_existing(dir.path().join(KEY_FILE)).unwrap());
        let mut settings = load(None, pairs(&[]), Flags::default()).unwrap();
        settings.source = MergedToml(text.parse().unwrap());
        write(dir.path(), &sealer, &settings, |_| None).unwrap();
        assert_eq!(recorded(dir.path(), &[]).upgrade.concurrency.get(), 4);

        let file = dir.path().join("cetcd.toml");
        fs::write(&file, text).unwrap();
        assert_eq!(load(Some(&file), pairs(&[]), Flags::default()).unwrap().upgrade.concurrency.get(), 4);
    }

    #[test]
    fn variables_and_flags_are_recorded_and_secrets_are_sealed() {
        let environment = [
            ("CETCD_BACKUP_URL", URL),
            ("CETCD_BACKUP_ACCESS_KEY_ID", "0012"),
            ("CETCD_BACKUP_SECRET_ACCESS_KEY", "hunter2"),
            ("CETCD_ETCD_VERSIONS_DIR", "versions"),
        ];
        let listen = "127.0.0.1:9".parse().unwrap();
        let flags =
            Flags { listen: Some(listen), recovery_policy: Some(RecoveryPolicy::Automatic), ..Flags::default() };
        let dir = served(&environment, flags);
        let settings = recorded(dir.path(), &[]);
        assert_eq!(settings.backup.url.as_deref(), Some(URL));
        assert_eq!(settings.backup.access_key_id.as_deref(), Some("0012"));
        assert_eq!(settings.backup.secret_access_key.as_ref().unwrap().expose_secret(), "hunter2");
        assert_eq!((settings.listen, settings.recovery.policy), (listen, RecoveryPolicy::Automatic));
        assert_eq!(settings.etcd.versions_dir, Some(std::path::absolute("versions").unwrap()));
        assert!(!format!("{settings:?}").contains("hunter2"));
        for file in record_paths(dir.path()) {
            assert!(!String::from_utf8_lossy(&fs::read(file).unwrap()).contains("hunter2"));
        }
    }

    #[test]
    fn a_variable_of_the_command_overrides_the_record() {
        let dir = served(&[("CETCD_BACKUP_URL", URL)], Flags::default());
        assert_eq!(recorded(dir.path(), &[("CETCD_BACKUP_URL", "/mnt")]).backup.url.as_deref(), Some("/mnt"));
    }

    #[test]
    fn aws_credentials_are_recorded_only_for_the_server_in_the_url() {
        let keys = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")];
        let key_id = |more: &[(&str, &str)]| {
            let dir = served(&[&keys[..], more].concat(), Flags::default());
            recorded(dir.path(), &[]).backup.access_key_id
        };
        assert_eq!(key_id(&[("CETCD_BACKUP_URL", URL)]).as_deref(), Some("id"));
        assert_eq!(key_id(&[("CETCD_BACKUP_URL", "s3://backups"), ("AWS_ENDPOINT_URL", "http://127.0.0.1:9")]), None);
        assert_eq!(key_id(&[]), None);
    }

    #[test]
    fn the_recovery_folder_alone_is_enough() {
        let dir = served(&[("CETCD_BACKUP_URL", URL)], Flags::default());
        fs::rename(dir.path().join(KEY_FILE), dir.path().join(COPY_DIR).join(KEY_FILE)).unwrap();
        fs::remove_file(dir.path().join(FILE)).unwrap();
        assert_eq!(recorded(dir.path(), &[]).backup.url.as_deref(), Some(URL));
    }

    #[test]
    fn a_record_that_does_not_open_is_an_error() {
        let dir = served(&[], Flags::default());
        let failure = || format!("{:#}", read(dir.path()).unwrap_err());
        MasterKey::from_bytes([1; 32]).save(dir.path().join(KEY_FILE)).unwrap();
        assert!(failure().contains("another master key"), "{}", failure());
        fs::remove_file(dir.path().join(KEY_FILE)).unwrap();
        assert!(failure().contains(KEY_FILE), "{}", failure());
        assert!(read(&dir.path().join("absent")).unwrap().is_none());
    }
}
