//! Brings the values of settings into one spelling before they are interpreted.

use anyhow::{Context, Result};
use cetcd_text::{keyword, trim};
use toml::Value;

/// Settings whose value is a word from a fixed list.
const KEYWORDS: [&str; 6] =
    ["charging.on_expiry", "console.keys", "log.format", "networks.endpoint", "networks.runtime", "recovery.policy"];

/// Settings whose value is a path on this machine.
const PATHS: [&str; 17] = [
    "backup.credentials_dir",
    "backup.credentials_file",
    "backup.pod_credentials_dir",
    "data_dir",
    "etcd.versions_dir",
    "grafana.binary",
    "grafana.home",
    "kubernetes.kubeconfig",
    "prometheus.binary",
    "prometheus.external.jobs_dir",
    "runtime.agent_certificates",
    "store.ca",
    "store.cert",
    "store.key",
    "store.master_key",
    "tls.cert",
    "tls.key",
];

/// Every string below this table is a path.
const PATH_TABLE: &str = "identity.discovery.";

/// The path of a provider's secret ends its dotted name.
const SECRET_FILE: &str = ".client_secret_file";

/// Unlike a key or a token, a password may start or end with a space.
const PASSWORD: &str = "prometheus.external.password";

/// Trims strings, folds keywords and expands paths in the setting or table with the dotted `name`.
pub fn normalize(name: &str, value: &mut Value) -> Result<()> {
    match value {
        // No setting has a long name, and copying one for each of its keys would take quadratic time.
        Value::Table(table) if name.len() < 256 => {
            for (key, value) in table {
                normalize(&format!("{name}.{key}"), value)?;
            }
        }
        Value::Array(items) => items.iter_mut().try_for_each(|item| normalize(name, item))?,
        Value::String(text) if KEYWORDS.contains(&name) => *text = keyword(text),
        Value::String(text) if PATHS.contains(&name) || name.starts_with(PATH_TABLE) || name.ends_with(SECRET_FILE) => {
            let path = cetcd_text::path(text).with_context(|| format!("cannot use `{name}`"))?;
            path.to_str().with_context(|| format!("cannot use `{name}`: HOME must be UTF-8 text"))?.clone_into(text);
        }
        Value::String(text) if name != PASSWORD => *text = trim(text).to_owned(),
        _ => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use cetcd_service::KeyAccess;
    use secrecy::ExposeSecret;

    use crate::settings::{Flags, RecoveryPolicy, Settings, load};

    fn from_file(text: &str) -> anyhow::Result<Settings> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, text)?;
        load(Some(file.path()), std::iter::empty::<(&str, &str)>(), Flags::default())
    }

    fn from_variables(variables: &[(&str, &str)]) -> Settings {
        load(None, variables.iter().copied(), Flags::default()).unwrap()
    }

    #[test]
    fn untidy_file_equals_the_clean_one() {
        let clean = "regions = ['a']\nlog.format = 'json'\nconsole.keys = 'read'\ncharging.on_expiry = 'isolate'\n\
                     [[networks]]\nid = 'vpc-abcd1234'\nruntime = 'process'\nsubnets = [{ id = 'subnet-abcd1234', zone = 1 }]\n";
        let untidy =
            [("'a'", "' a'"), ("json", "JSON"), ("read", "Read\u{a0}"), ("isolate", "ISOLATE"), ("process", "Process")]
                .iter()
                .fold(format!("\u{feff}{}", clean.replace('\n', "\r\n")), |text, (from, to)| text.replace(*from, to));
        assert_eq!(format!("{:?}", from_file(&untidy).unwrap()), format!("{:?}", from_file(clean).unwrap()));
    }

    #[test]
    fn variables_ignore_case_and_line_endings() {
        let settings = from_variables(&[
            ("CETCD_RECOVERY_POLICY", "Automatic\r"),
            ("CETCD_CONSOLE_KEYS", " WRITE"),
            ("CETCD_ETCD_DOWNLOAD", "False\r"),
            ("CETCD_LOG_ROTATE_MIB", "7\r"),
            ("CETCD_REGIONS", "a，\u{200b}b,"),
            ("CETCD_IDENTITY_AUDIENCE", "True"),
            ("CETCD_ALERTS_BEARER_TOKEN", "0012\r"),
        ]);
        assert_eq!(
            (settings.recovery.policy, settings.console.keys),
            (RecoveryPolicy::Automatic, Some(KeyAccess::Write))
        );
        assert_eq!((settings.etcd.download, settings.log.rotate_mib), (false, 7));
        assert_eq!(settings.regions, ["a", "b"]);
        assert_eq!(settings.identity.audience, "True");
        assert_eq!(settings.alerts.bearer_token.unwrap().expose_secret(), "0012");
    }

    #[test]
    fn tilde_is_the_home_directory() {
        let home = std::env::home_dir().unwrap();
        let settings = from_file("data_dir = '~/data'\netcd.versions_dir = '$HOME/etcd'").unwrap();
        assert_eq!((settings.data_dir, settings.etcd.versions_dir), (home.join("data"), Some(home.join("etcd"))));
        assert_eq!(from_variables(&[("CETCD_GRAFANA_HOME", "~/grafana")]).grafana.home, home.join("grafana"));
        assert_eq!(from_variables(&[("CETCD_DATA_DIR", "2026")]).data_dir, Path::new("2026"));
    }

    #[test]
    fn refused_file_names_the_cause() {
        for (text, cause) in [
            ("\nlisten\u{a0}= '127.0.0.1:1'".to_owned(), "a no-break space (U+00A0)"),
            ("```toml\n```".to_owned(), "remove the Markdown code fence"),
            ("tls.key = '~bob/key'".to_owned(), "cannot use `tls.key`: `~USER/` is not supported"),
            (format!("regions = {}", "[".repeat(81) + &"]".repeat(81)), "the limit of 32 levels"),
            (format!("{}b = 1", "a.".repeat(81)), "the limit of 32 levels"),
            ("#".repeat((1 << 20) + 1), "the limit of 1 MiB"),
        ] {
            let message = format!("{:#}", from_file(&text).unwrap_err());
            assert!(message.contains(cause), "{message}");
        }
    }
}
