//! Generates Grafana's configuration: its admin user, data source and dashboards.

use std::path::{Path, PathBuf};

use cetcd_runtime::Files;
use serde_json::json;

use crate::{ManagedSettings, USER, assets::DASHBOARDS, config::yaml};

/// Where Grafana's Debian and RPM packages move the bundled plugins.
pub const PACKAGED_PLUGINS: &str = "/var/lib/grafana/plugins-bundled";

/// The folder of the bundled plugins, which include the Prometheus data source from Grafana 13.2 on.
pub fn bundled_plugins(home: &Path, packaged: &Path) -> PathBuf {
    let has_data_source = |dir: &Path| dir.join("prometheus").is_dir();
    let default = home.join("data/plugins-bundled");
    if has_data_source(packaged) && !has_data_source(&default) { packaged.to_owned() } else { default }
}

/// Returns Grafana's configuration files by their path within `dir`. Grafana stores its state in `data`.
pub fn files(ours: &ManagedSettings, dir: &Path, data: &Path, bundled_plugins: &Path) -> Files {
    let path = |path: &Path| path.display().to_string();
    let mut files = Files::new();
    // grafana.ini has no escape for `${NAME}` or `$__file{PATH}`, but Grafana does not expand the content of a file.
    let mut from_file = |name: &str, value: &str| {
        files.insert(name.into(), value.into());
        // Grafana trims the file's content, so surrounding whitespace stays in the setting.
        let before = &value[..value.len() - value.trim_start().len()];
        let after = &value[before.len() + value.trim().len()..];
        format!("{before}$__file{{{}}}{after}", path(&dir.join(name)))
    };
    let settings = [
        ("paths", "data", path(data)),
        ("paths", "logs", path(&data.join("log"))),
        ("paths", "plugins", path(&data.join("plugins"))),
        ("paths", "bundled_plugins", path(bundled_plugins)),
        ("paths", "provisioning", path(&dir.join("provisioning"))),
        ("server", "http_addr", ours.grafana.ip().to_string()),
        ("server", "http_port", ours.grafana.port().to_string()),
        ("security", "admin_user", from_file("admin-user", &ours.grafana_user)),
        ("security", "admin_password", from_file("admin-password", &ours.grafana_password)),
        ("analytics", "reporting_enabled", "false".to_owned()),
        ("analytics", "check_for_updates", "false".to_owned()),
        ("analytics", "check_for_plugin_updates", "false".to_owned()),
        // Otherwise, Grafana downloads plugins at its start, and stops a bundled one to update it.
        ("plugins", "preinstall_disabled", "true".to_owned()),
        ("log", "mode", "console".to_owned()),
    ];
    let mut lines = Vec::new();
    let mut section = "";
    for (wanted, name, value) in &settings {
        if section != *wanted {
            lines.push(format!("[{wanted}]"));
            section = wanted;
        }
        lines.push(format!("{name} = {}", quote_ini_value(value)));
    }
    lines.push(String::new());
    files.insert("grafana.ini".into(), lines.join("\n").into());
    let source = json!({
        "apiVersion": 1,
        "datasources": [{
            "name": "cetcd",
            "uid": "cetcd",
            "type": "prometheus",
            "access": "proxy",
            "url": format!("http://{}", ours.listen),
            "isDefault": true,
            "editable": false,
            "basicAuth": true,
            "basicAuthUser": USER,
            "secureJsonData": { "basicAuthPassword": escape_dollars(&ours.password) },
        }],
    });
    files.insert("provisioning/datasources/cetcd.yaml".into(), yaml(&source));
    let provider = json!({
        "apiVersion": 1,
        "providers": [{
            "name": "cetcd",
            "folder": "cetcd",
            "type": "file",
            "allowUiUpdates": false,
            "options": { "path": escape_dollars(&path(&dir.join("dashboards"))) },
        }],
    });
    files.insert("provisioning/dashboards/cetcd.yaml".into(), yaml(&provider));
    for dashboard in DASHBOARDS {
        files.insert(Path::new("dashboards").join(dashboard.name), dashboard.text.into());
    }
    files
}

/// Quotes a value for an ini file, in which `#`, `;` and quotes are special.
fn quote_ini_value(value: &str) -> String {
    if value.contains('`') { format!("\"\"\"{value}\"\"\"") } else { format!("`{value}`") }
}

/// Escapes `$` for a provisioning file. This escape does not exist in grafana.ini.
fn escape_dollars(value: &str) -> String {
    value.replace('$', "$$")
}

/// Returns Grafana's arguments. Newer binaries need the subcommand `server`, and the older `grafana-server` does not.
pub fn arguments(program: &Path, home: &Path, config: &Path) -> Vec<String> {
    let word = program.file_name().is_none_or(|name| name != "grafana-server").then(|| "server".to_owned());
    let flags =
        [format!("--homepath={}", home.display()), format!("--config={}", config.join("grafana.ini").display())];
    word.into_iter().chain(flags).collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn ours(password: &str) -> ManagedSettings {
        ManagedSettings {
            listen: ([127, 0, 0, 9], 9090).into(),
            password: "of prometheus".to_owned(),
            retention_days: 1,
            grafana: ([127, 0, 0, 9], 3000).into(),
            grafana_user: "admin".to_owned(),
            grafana_password: password.to_owned(),
        }
    }

    #[test]
    fn it_is_provisioned_with_the_prometheus_and_every_dashboard() {
        let files = files(&ours("secret"), Path::new("/g/config"), Path::new("/g/data"), Path::new("/bundled"));
        let text = |name: &str| String::from_utf8(files[Path::new(name)].clone()).unwrap();
        let source: serde_json::Value =
            cetcd_core::base::yaml::from_slice(text("provisioning/datasources/cetcd.yaml").as_bytes()).unwrap();
        assert_eq!(source["datasources"][0]["url"], "http://127.0.0.9:9090");
        assert_eq!(source["datasources"][0]["secureJsonData"]["basicAuthPassword"], "of prometheus");
        assert!(text("provisioning/dashboards/cetcd.yaml").contains("/g/config/dashboards"));
        assert!(text("grafana.ini").contains("admin_user = `$__file{/g/config/admin-user}`\n"));
        assert_eq!(text("admin-user"), "admin");
        assert_eq!(files.keys().filter(|name| name.starts_with("dashboards")).count(), DASHBOARDS.len());
    }

    #[test]
    fn it_downloads_no_plugins_and_finds_the_bundled_data_source() {
        let root = tempfile::tempdir().unwrap();
        let (home, packaged) = (root.path().join("home"), root.path().join("packaged"));
        let default = home.join("data/plugins-bundled");
        assert_eq!(bundled_plugins(&home, &packaged), default);
        for dir in [&packaged, &default] {
            std::fs::create_dir_all(dir.join("prometheus")).unwrap();
            assert_eq!(&bundled_plugins(&home, &packaged), dir);
        }

        let files = files(&ours("secret"), Path::new("/g"), Path::new("/d"), Path::new("/bundled"));
        let ini = String::from_utf8(files[Path::new("grafana.ini")].clone()).unwrap();
        assert!(ini.contains("bundled_plugins = `/bundled`\n"), "{ini}");
        assert!(ini.contains("[plugins]\npreinstall_disabled = `true`\n"), "{ini}");
    }

    #[test]
    fn password_reaches_grafana_unchanged() {
        for password in ["a#b;c\"d", "pa$$word", "${HOME}", "$__file{/other}", "a`b\"\"\"", " 密码\u{3000}", "  "] {
            let files = files(&ours(password), Path::new("/g"), Path::new("/d"), Path::new("/bundled"));
            let text = |name: &str| String::from_utf8(files[Path::new(name)].clone()).unwrap();
            // Expand the setting as `fileExpander` in Grafana's pkg/setting/expanders.go does.
            let ini = text("grafana.ini").replace("$__file{/g/admin-password}", text("admin-password").trim());
            assert!(ini.contains(&format!("admin_password = `{password}`\n")), "{ini}");
        }
    }

    #[test]
    fn dollar_signs_are_escaped_only_in_provisioning_files() {
        let files = files(&ours("secret"), Path::new("/a$b"), Path::new("/c$d"), Path::new("/bundled"));
        let text = |name: &str| String::from_utf8(files[Path::new(name)].clone()).unwrap();
        assert!(text("grafana.ini").contains("data = `/c$d`\n"));
        assert!(text("provisioning/dashboards/cetcd.yaml").contains("/a$$b/dashboards"));
    }

    #[test]
    fn old_and_new_binaries_are_started_by_their_own_words() {
        let of = |program: &str| arguments(Path::new(program), Path::new("/home"), Path::new("/config"));
        assert_eq!(of("/usr/sbin/grafana-server")[0], "--homepath=/home");
        assert_eq!(of("/usr/sbin/grafana"), ["server", "--homepath=/home", "--config=/config/grafana.ini"]);
    }
}
