//! The environment variables of etcd's and Bitnami's images, and how container mode treats each one.

mod config_file;
#[cfg(test)]
mod tests;

use std::{collections::BTreeSet, path::Path};

use cetcd_api::{Action, actions::ModifyEtcdSettings};
use cetcd_core::base::url;
use cetcd_core::{
    base::visible::one_line,
    desired::{
        instance::MAX_RECOMMENDED_QUOTA_BYTES,
        options::{EtcdOptions, MAX_QUOTA_BYTES, OPTIONS},
        tuning::Tuning,
    },
};
use jiff::SignedDuration;

use super::change::SettingChange;

const PREFIX: &str = "ETCD_";
/// Bitnami's image writes the variables with this prefix into etcd's configuration file.
const CONFIG_PREFIX: &str = "ETCD_CFG_";
const ALLOW_NO_AUTH_VARIABLE: &str = "ALLOW_NONE_AUTHENTICATION";
/// The maximum number of characters of a value that a message quotes.
const MAX_SHOWN_CHARS: usize = 200;
/// etcd's counter for a retention overflows after 292 years.
const LONGEST_RETENTION_HOURS: u64 = 100 * 365 * 24;

/// The meaning of a variable for container mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Meaning {
    /// A limit or a timer, with its parameter of `ModifyEtcdSettings`.
    Number(&'static str),
    CompactionMode,
    CompactionRetention,
    Quota,
    /// One of the options that `--option` takes.
    Option,
    Password,
    AllowsNoPassword,
    /// Turns on TLS for clients.
    Tls,
    /// Lists the members.
    Members,
    /// Finds other members, or forwards to them.
    Discovery,
    /// Makes Bitnami's image look for the other pods of its chart.
    Replicas,
    /// Whether the member starts a cluster or joins one.
    ClusterState,
    /// Asks for the data of a snapshot.
    FromSnapshot,
    /// Limits the web pages that may use etcd's JSON gateway.
    WebOrigins,
    ListenUrls,
    AdvertisedUrls,
    DataDir,
    ConfigFile,
    /// The folder of Bitnami's configuration file.
    ConfigDir,
    /// Asks for something that the container lacks, unless it is false. The text names the consequence.
    Lacking(&'static str),
    /// Makes no difference to clients or data.
    Unneeded,
}

const SNAPSHOT_ADVICE: &str = "To start from a snapshot, set CETCD_CONTAINER_IMPORT to its path";

/// The variables without `ETCD_`. A final `*` stands for any text. etcd's options are in [`OPTIONS`].
const KNOWN_VARIABLES: &[(&str, Meaning)] = &[
    ("MAX_REQUEST_BYTES", Meaning::Number("MaxRequestBytes")),
    ("MAX_TXN_OPS", Meaning::Number("MaxTxnOps")),
    ("SNAPSHOT_COUNT", Meaning::Number("SnapshotCount")),
    ("HEARTBEAT_INTERVAL", Meaning::Number("HeartbeatInterval")),
    ("ELECTION_TIMEOUT", Meaning::Number("ElectionTimeout")),
    ("AUTO_COMPACTION_MODE", Meaning::CompactionMode),
    ("AUTO_COMPACTION_RETENTION", Meaning::CompactionRetention),
    ("QUOTA_BACKEND_BYTES", Meaning::Quota),
    ("ROOT_PASSWORD", Meaning::Password),
    (ALLOW_NO_AUTH_VARIABLE, Meaning::AllowsNoPassword),
    ("AUTO_TLS", Meaning::Tls),
    ("CERT_FILE", Meaning::Tls),
    ("KEY_FILE", Meaning::Tls),
    ("CA_FILE", Meaning::Tls),
    ("TRUSTED_CA_FILE", Meaning::Tls),
    ("CLIENT_CERT_AUTH", Meaning::Tls),
    ("INITIAL_CLUSTER", Meaning::Members),
    ("DISCOVERY", Meaning::Discovery),
    ("DISCOVERY_SRV", Meaning::Discovery),
    ("DISCOVERY_ENDPOINTS", Meaning::Discovery),
    ("PROXY", Meaning::Discovery),
    ("ON_K8S", Meaning::Replicas),
    ("CLUSTER_DOMAIN", Meaning::Replicas),
    ("INITIAL_CLUSTER_STATE", Meaning::ClusterState),
    ("CORS", Meaning::WebOrigins),
    ("HOST_WHITELIST", Meaning::WebOrigins),
    ("LISTEN_CLIENT_URLS", Meaning::ListenUrls),
    ("LISTEN_CLIENT_HTTP_URLS", Meaning::ListenUrls),
    ("ADVERTISE_CLIENT_URLS", Meaning::AdvertisedUrls),
    ("DATA_DIR", Meaning::DataDir),
    ("CONFIG_FILE", Meaning::ConfigFile),
    ("CONF_FILE", Meaning::ConfigFile),
    ("CONF_DIR", Meaning::ConfigDir),
    ("ENABLE_V2", Meaning::Lacking("Only the v3 API is served")),
    ("LISTEN_METRICS_URLS", Meaning::Lacking("The metrics and /health are on port 2379")),
    ("START_FROM_SNAPSHOT", Meaning::FromSnapshot),
    ("INIT_SNAPSHOT_FILENAME", Meaning::Lacking(SNAPSHOT_ADVICE)),
    ("DISASTER_RECOVERY", Meaning::Lacking("cetcd takes its own backups")),
    ("NAME", Meaning::Unneeded),
    ("INITIAL_CLUSTER_TOKEN", Meaning::Unneeded),
    ("INITIAL_ADVERTISE_PEER_URLS", Meaning::Unneeded),
    ("LISTEN_PEER_URLS", Meaning::Unneeded),
    ("PEER_*", Meaning::Unneeded),
    ("LOGGER", Meaning::Unneeded),
    ("LOG_OUTPUTS", Meaning::Unneeded),
    ("UNSUPPORTED_ARCH", Meaning::Unneeded),
    ("DISABLE_PRESTOP", Meaning::Unneeded),
    ("DISABLE_STORE_MEMBER_ID", Meaning::Unneeded),
    // Docker's links and Kubernetes set these for a service named etcd.
    ("PORT*", Meaning::Unneeded),
    ("SERVICE_*", Meaning::Unneeded),
];

/// A variable that is set and not empty.
#[derive(Clone)]
pub struct Variable {
    /// The name as the user wrote it.
    pub name: String,
    pub value: String,
    /// The name in [`KNOWN_VARIABLES`].
    key: String,
    source: Source,
}

/// Where a variable's value comes from. If several variables are for one setting, the last of these counts, as in
/// Bitnami's image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    /// The variable names a file that cannot be read, so its value is unknown.
    UnreadableFile,
    Plain,
    /// The file that the variable names.
    File,
    /// A variable with [`CONFIG_PREFIX`].
    Config,
}

impl Variable {
    /// Returns `None` for an empty variable, and for one that is not etcd's or Bitnami's.
    pub fn new(name: &str, value: &str) -> Option<Self> {
        let (key, source) = match name.strip_prefix(CONFIG_PREFIX) {
            Some(key @ "CLIENT_CERT_AUTH") => (key, Source::Config),
            // Here, `CLIENT_` only selects the file's section for the clients' TLS.
            Some(key) => (key.strip_prefix("CLIENT_").unwrap_or(key), Source::Config),
            None if name.starts_with(ALLOW_NO_AUTH_VARIABLE) => (name, Source::Plain),
            None => (name.strip_prefix(PREFIX)?, Source::Plain),
        };
        let value = cetcd_text::trim(value);
        (!value.is_empty()).then(|| Self {
            name: name.to_owned(),
            value: value.to_owned(),
            key: key.to_owned(),
            source,
        })
    }

    /// The variable that stands for a flag of etcd, which is given without its dashes.
    pub fn from_flag(flag: &str, value: &str) -> Option<Self> {
        Self::new(&format!("{PREFIX}{}", flag.to_ascii_uppercase().replace('-', "_")), value)
    }

    pub fn is_known(&self) -> bool {
        self.meaning().is_some()
    }

    fn meaning(&self) -> Option<Meaning> {
        let matches = |name: &str| name.strip_suffix('*').map_or(name == self.key, |start| self.key.starts_with(start));
        let listed = KNOWN_VARIABLES.iter().find(|(name, _)| matches(name)).map(|(_, meaning)| *meaning);
        listed.or_else(|| OPTIONS.iter().any(|option| option.name == self.flag()).then_some(Meaning::Option))
    }

    fn flag(&self) -> String {
        self.key.trim_start_matches("EXPERIMENTAL_").to_ascii_lowercase().replace('_', "-")
    }

    fn is_false(&self) -> bool {
        ["false", "f", "0", "no", "off"].contains(&self.value.to_ascii_lowercase().as_str())
    }

    /// The name and the value, for a message. The value must not be a secret.
    fn format_assignment(&self) -> String {
        format!("{}={}", self.name, one_line(&self.value.chars().take(MAX_SHOWN_CHARS).collect::<String>()))
    }

    /// Bitnami's image reads `NAME` from the file in `NAME_FILE`. If that is unreadable, the variable still counts as
    /// set.
    fn resolve_file_reference(self) -> Self {
        let Some(key) = self.key.strip_suffix("_FILE").filter(|_| !self.is_known()) else { return self };
        let plain = Self { key: key.to_owned(), ..self.clone() };
        if !plain.is_known() {
            return self;
        }
        match cetcd_text::read(Path::new(&self.value), cetcd_text::limits::ENVIRONMENT) {
            Ok(text) => Self { value: cetcd_text::trim(&text).to_owned(), source: Source::File, ..plain },
            Err(_) => Self { source: Source::UnreadableFile, ..plain },
        }
    }
}

/// The variables of this process, sorted by name, and the files that Bitnami's image reads without a variable.
pub fn from_environment() -> Vec<Variable> {
    let all = std::env::vars_os().filter_map(|(name, value)| Variable::new(name.to_str()?, &value.to_string_lossy()));
    let mut all: Vec<Variable> =
        all.map(Variable::resolve_file_reference).filter(|one| !one.value.is_empty()).collect();
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all.extend(config_file::bitnami_defaults());
    all
}

/// The container that the variables are compared with.
#[derive(Clone, Copy)]
pub struct Target<'a> {
    /// `container.name`.
    pub name: &'a str,
    /// Root's password, if clients need one.
    pub password: Option<&'a str>,
    /// Whether `container.import` is set.
    pub imports: bool,
}

/// The effects of etcd's variables on the container.
#[derive(Default)]
pub struct VariableReview {
    /// The changes that a first start applies, each with the name of its variable.
    pub changes: Vec<(String, SettingChange)>,
    /// The reasons why a first start would expose or split data, each with the name of its variable.
    pub dangers: Vec<(String, String)>,
    /// Warnings about variables that matter to etcd, but have no effect or a different one here.
    pub warnings: Vec<String>,
    /// The names of the variables that make no difference.
    pub unneeded: Vec<String>,
    /// The old etcd's data directory.
    pub data_dir: Option<String>,
    /// Whether the old etcd had a password that the container lacks.
    pub lacks_password: bool,
}

impl VariableReview {
    pub fn new(all: &[Variable], target: Target<'_>) -> Self {
        let mut review = Self::default();
        for variable in all {
            review.add(variable, all, target);
        }
        review.check_timers();
        review
    }

    fn add(&mut self, variable: &Variable, all: &[Variable], target: Target<'_>) {
        let has =
            |meaning| all.iter().filter(|other| other.meaning() == Some(meaning)).max_by_key(|other| other.source);
        let Some(meaning) = variable.meaning() else {
            return self.warnings.push(format!("{} has no effect, because cetcd has no such setting", variable.name));
        };

        if let Some(problem) = danger(variable, meaning, all, target) {
            self.lacks_password |= matches!(meaning, Meaning::Password | Meaning::AllowsNoPassword);
            return self.add_danger(variable, &problem);
        }
        if matches!(meaning, Meaning::Number(_) | Meaning::CompactionRetention | Meaning::Quota | Meaning::Option)
            && let Some(other) = all.iter().find(|other| other.key == variable.key && other.source > variable.source)
        {
            return self.warn_no_effect(variable, &format!("{} takes precedence", other.name));
        }

        match meaning {
            Meaning::Number(parameter) => self.review_number(variable, parameter),
            Meaning::CompactionMode if has(Meaning::CompactionRetention).is_some() => {}
            Meaning::CompactionRetention => self.review_compaction(variable, has(Meaning::CompactionMode)),
            Meaning::Quota => self.review_quota(variable),
            Meaning::Option => self.review_option(variable),
            Meaning::Password if target.password != Some(variable.value.as_str()) => {
                self.warnings.push(format!("{} has no effect, and differs from CETCD_ROOT_PASSWORD", variable.name));
            }
            Meaning::AllowsNoPassword if !variable.is_false() && target.password.is_some() => {
                self.warn_no_effect(variable, "CETCD_CONTAINER_CLIENT_AUTH decides whether clients need a password");
            }
            Meaning::WebOrigins if variable.value != "*" => {
                self.warn_no_effect(variable, "Only the password keeps web pages away from the data");
            }
            Meaning::ListenUrls if !urls(variable).all(is_own_listener) => {
                self.warn_no_effect(
                    variable,
                    "The container serves port 2379 on all its addresses, and no other port of etcd",
                );
            }
            Meaning::AdvertisedUrls if urls(variable).any(|url| url != format!("http://{}:2379", target.name)) => {
                let own = format!("http://{}:2379", target.name);
                self.warn_no_effect(
                    variable,
                    &format!("Clients that sync the member list get {own}, and must be able to reach that"),
                );
            }
            Meaning::ConfigFile => self.review_config_file(variable, target),
            Meaning::ConfigDir => self.review_config_dir(variable, target),
            Meaning::Lacking(consequence) if !variable.is_false() => self.warn_no_effect(variable, consequence),
            Meaning::DataDir => {
                self.data_dir.get_or_insert_with(|| variable.value.clone());
                self.unneeded.push(variable.name.clone());
            }
            _ => self.unneeded.push(variable.name.clone()),
        }
    }

    fn warn_no_effect(&mut self, variable: &Variable, consequence: &str) {
        self.warnings.push(format!("{} has no effect. {consequence}", variable.format_assignment()));
    }

    /// `problem` continues a sentence that starts with the variable's name.
    fn add_danger(&mut self, variable: &Variable, problem: &str) {
        self.dangers.push((variable.name.clone(), format!("{} {problem}", variable.name)));
    }

    fn add_change(&mut self, variable: &Variable, change: SettingChange) {
        self.changes.push((variable.name.clone(), change));
    }

    /// A value outside cetcd's range is clamped, because the nearest allowed value suits existing clients better than
    /// the default.
    fn review_number(&mut self, variable: &Variable, parameter: &'static str) {
        let Ok(wanted) = variable.value.parse::<u64>() else {
            return self.warn_no_effect(variable, "It must be a whole number");
        };
        let declared = ModifyEtcdSettings::INFO.request.iter().find(|field| field.name == parameter);
        let bound = |bound: Option<i128>| u64::try_from(bound?).ok();
        let least = bound(declared.and_then(|field| field.min)).unwrap_or(0);
        let most = bound(declared.and_then(|field| field.max)).unwrap_or(u64::MAX);

        let value = wanted.clamp(least, most);
        if value != wanted {
            self.warnings.push(format!(
                "{} counts as {value}, because cetcd takes {least} to {most}",
                variable.format_assignment()
            ));
        }
        self.add_change(variable, SettingChange::Number { flag: variable.flag(), parameter, value });
    }

    /// Drops both timers, with a warning, if the election timeout is too short. etcd would not have started with them.
    fn check_timers(&mut self) {
        let chosen = |wanted: &str| self.changes.iter().find_map(|(_, change)| change.value_for_parameter(wanted));
        let timers = ["HeartbeatInterval", "ElectionTimeout"];
        let [heartbeat_interval, election_timeout] = timers.map(chosen);
        let tuning = Tuning { heartbeat_interval, election_timeout, ..Tuning::default() };
        let Some(least) = tuning.min_election_timeout_if_unmet() else { return };

        self.changes.retain(|(_, change)| timers.iter().all(|timer| change.value_for_parameter(timer).is_none()));
        self.warnings.push(format!(
            "ETCD_HEARTBEAT_INTERVAL and ETCD_ELECTION_TIMEOUT have no effect. That interval needs a timeout of at least {least}"
        ));
    }

    fn review_compaction(&mut self, retention: &Variable, mode: Option<&Variable>) {
        let count = retention.value.parse::<u64>().ok();
        let kept = match mode.map_or("periodic", |mode| mode.value.as_str()) {
            _ if count == Some(0) => Some("all".to_owned()),
            "revision" => count.filter(|count| i64::try_from(*count).is_ok()).map(|count| count.to_string()),
            "periodic" => convert_periodic_retention(&retention.value),
            _ => None,
        };
        match kept {
            Some(kept) => self.add_change(retention, SettingChange::History(kept)),
            None => {
                self.warn_no_effect(
                    retention,
                    "The mode `periodic` takes hours or a time such as 30m, and `revision` a number",
                );
            }
        }
    }

    fn review_quota(&mut self, variable: &Variable) {
        match variable.value.parse::<u64>() {
            Ok(0 | MAX_RECOMMENDED_QUOTA_BYTES) => self.unneeded.push(variable.name.clone()),
            Ok(..MAX_RECOMMENDED_QUOTA_BYTES) => self.warn_no_effect(variable, "The quota is 8 GiB, which covers that"),
            Ok(bytes) => {
                if bytes > MAX_QUOTA_BYTES {
                    self.warnings.push(format!(
                        "{} counts as {MAX_QUOTA_BYTES}, the largest quota",
                        variable.format_assignment()
                    ));
                }
                self.add_change(variable, SettingChange::Quota(bytes.min(MAX_QUOTA_BYTES)));
            }
            Err(_) => self.warn_no_effect(variable, "It must be a number of bytes. The quota is 8 GiB"),
        }
    }

    fn review_option(&mut self, variable: &Variable) {
        let Ok(options) = EtcdOptions::default().with_changes([(variable.flag().as_str(), variable.value.as_str())])
        else {
            return self.warn_no_effect(variable, "cetcd does not take this value");
        };
        if options.ineffective_options_warning(false).is_some() {
            return self.warn_no_effect(variable, "Container mode has no TLS for clients");
        }
        for (name, value) in options.iter() {
            self.add_change(variable, SettingChange::Option { name: name.to_owned(), value: value.to_owned() });
        }
    }
}

/// Why ignoring the variable would expose data, split it or start without it, with the step that avoids that.
fn danger(variable: &Variable, meaning: Meaning, all: &[Variable], target: Target<'_>) -> Option<String> {
    const TLS: &str = "asks for TLS, but container mode serves only plain HTTP. For TLS, use cetcd's package or Helm \
                       chart. To serve without it, remove that setting";
    const SEVERAL_MEMBERS: &str = "asks for several members, but each container would be a separate etcd with its own \
                                   data. For several members, use cetcd's package or Helm chart. For one, keep one \
                                   service, point all clients to it, and remove that setting";
    const SET_PASSWORD: &str = "Set CETCD_ROOT_PASSWORD, and do not set CETCD_CONTAINER_CLIENT_AUTH";

    let is_on = !variable.is_false();
    let is_open = target.password.is_none();
    let lists_one_member =
        |other: &Variable| other.meaning() == Some(Meaning::Members) && member_count(&other.value) == 1;

    Some(match meaning {
        Meaning::Members | Meaning::ListenUrls | Meaning::ClusterState if variable.source == Source::UnreadableFile => {
            "names a file that cannot be read, and that may ask for TLS or several members. Mount that file, or remove \
             that setting"
                .to_owned()
        }
        Meaning::Password if is_open => "has no effect, so it protects nothing. Set CETCD_ROOT_PASSWORD to that \
                                         password, and do not set CETCD_CONTAINER_CLIENT_AUTH"
            .to_owned(),
        Meaning::AllowsNoPassword if !is_on && is_open => {
            format!("asks for a password. {SET_PASSWORD}. To serve without one, remove that setting")
        }
        Meaning::Tls if is_on => TLS.to_owned(),
        Meaning::ListenUrls if urls(variable).any(is_tls) => TLS.to_owned(),
        Meaning::ListenUrls if is_open && urls(variable).all(is_local) => format!(
            "admits only local clients, but the container serves all its private networks. {SET_PASSWORD}. To serve \
             those networks without a password, remove that setting"
        ),
        Meaning::WebOrigins if is_open && variable.value != "*" => format!(
            "has no effect, so every web page that reaches etcd could use its data. {SET_PASSWORD}. To accept that, \
             remove that setting"
        ),
        Meaning::Members if member_count(&variable.value) > 1 => SEVERAL_MEMBERS.to_owned(),
        Meaning::Discovery if is_on => SEVERAL_MEMBERS.to_owned(),
        Meaning::Replicas if is_on && !all.iter().any(lists_one_member) => SEVERAL_MEMBERS.to_owned(),
        Meaning::ClusterState if variable.value.eq_ignore_ascii_case("existing") && !target.imports => {
            "asks for the data of an existing cluster, but cetcd joins none. To import that data, set \
             CETCD_CONTAINER_IMPORT before the first start. Otherwise, remove that setting"
                .to_owned()
        }
        Meaning::FromSnapshot if is_on && !target.imports => {
            "asks for the data of a snapshot, but has no effect. To import the snapshot, set CETCD_CONTAINER_IMPORT to \
             its path before the first start. Otherwise, remove that setting"
                .to_owned()
        }
        _ => return None,
    })
}

/// Splits a list. Bitnami's scripts take semicolons and spaces as well as commas.
fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split(|character: char| matches!(character, ',' | ';') || character.is_whitespace())
        .filter(|item| !item.is_empty())
}

/// A member with several peer URLs is listed once for each.
fn member_count(initial_cluster: &str) -> usize {
    let names = items(initial_cluster).filter_map(|member| Some(member.split_once('=')?.0));
    names.collect::<BTreeSet<_>>().len()
}

fn urls(variable: &Variable) -> impl Iterator<Item = &str> {
    items(&variable.value).map(|url| url.trim_end_matches('/'))
}

fn is_tls(url: &str) -> bool {
    let url = url.to_ascii_lowercase();
    url.contains("https://") || url.contains("unixs:")
}

/// Whether only processes in the container's own network namespace reach this listener.
fn is_local(url: &str) -> bool {
    url.starts_with("unix:") || url::is_loopback(url)
}

fn is_own_listener(url: &str) -> bool {
    url.ends_with(":2379") && ["0.0.0.0", "::", ""].contains(&url::host(url))
}

/// Translates etcd's periodic retention, in which a bare number means hours, for `--keep-history`.
fn convert_periodic_retention(text: &str) -> Option<String> {
    let seconds = match text.parse::<u64>() {
        Ok(hours) => hours.checked_mul(3600)?,
        Err(_) => u64::try_from(text.parse::<SignedDuration>().ok()?.as_secs()).ok()?,
    };
    let (unit, length) = [("h", 3600), ("m", 60), ("s", 1)].into_iter().find(|(_, it)| seconds.is_multiple_of(*it))?;
    (1..=LONGEST_RETENTION_HOURS * 3600).contains(&seconds).then(|| format!("{}{unit}", seconds / length))
}
