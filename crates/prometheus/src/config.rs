//! Generates the configuration files and arguments of Prometheus.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use cetcd_core::InstanceId;
use cetcd_runtime::Files;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::{ApiTarget, DesiredPrometheus, Job, ManagedSettings, Result, USER, assets::RULES};

/// The main configuration file.
pub const MAIN_CONFIG_FILE: &str = "prometheus.yml";

/// The web configuration file, which has the user for basic authentication.
pub const WEB_CONFIG_FILE: &str = "web.yml";

/// The file with the token for service discovery.
pub const TOKEN_FILE: &str = "token";

/// The file with the CA of the service's certificate.
pub const SERVICE_CA_FILE: &str = "service-ca.pem";

/// The job of the service's own metrics.
const SERVICE_JOB: &str = "cetcd";

/// The bcrypt cost. It is low because the password has 165 random bits, and Prometheus hashes the password of every
/// request that it has not cached.
const BCRYPT_COST: u32 = 5;

/// Returns the files of a Prometheus that cetcd runs, by their path in its configuration folder.
pub fn files_for_managed(
    wanted: &DesiredPrometheus,
    ours: &ManagedSettings,
    service: &ApiTarget,
    seconds: u64,
) -> Result<Files> {
    let mut files = Files::new();
    let mut jobs = vec![service_job(&wanted.jobs, service)];
    for job in &wanted.jobs {
        add_tls_files(&mut files, job);
        jobs.push(scrape_job(job, wanted, service, Path::new("")));
    }
    for rules in RULES {
        files.insert(Path::new("rules").join(rules.name), rules.text.into());
    }
    if let Some(ca) = &service.ca {
        files.insert(SERVICE_CA_FILE.into(), ca.clone().into());
    }
    files.insert(TOKEN_FILE.into(), wanted.token.clone().into());
    let interval = format!("{seconds}s");
    let timeout = format!("{}s", seconds.min(10));
    let main = json!({
        "global": { "scrape_interval": interval, "scrape_timeout": timeout, "evaluation_interval": interval },
        "rule_files": ["rules/*.yml"],
        "scrape_configs": jobs,
    });
    files.insert(MAIN_CONFIG_FILE.into(), yaml(&main));
    let hash = bcrypt::hash_with_salt(&ours.password, BCRYPT_COST, salt(wanted, ours))?;
    files.insert(WEB_CONFIG_FILE.into(), yaml(&json!({ "basic_auth_users": { (USER): hash.to_string() } })));
    Ok(files)
}

/// Returns the files that an external Prometheus includes, with one for each job. Their paths are absolute, because the
/// location of the including file is unknown.
pub fn files_for_external(wanted: &DesiredPrometheus, service: &ApiTarget, dir: &Path) -> Files {
    let mut files = Files::new();
    for job in &wanted.jobs {
        add_tls_files(&mut files, job);
        let text = yaml(&json!({ "scrape_configs": [scrape_job(job, wanted, service, dir)] }));
        files.insert(job_file(&job.instance), text);
    }
    if let Some(ca) = &service.ca {
        files.insert(SERVICE_CA_FILE.into(), ca.clone().into());
    }
    files.insert(TOKEN_FILE.into(), wanted.token.clone().into());
    files
}

/// The instances that have a job or certificates in `dir`, the configuration folder of a Prometheus that cetcd runs.
pub fn configured_instances(dir: &Path) -> BTreeSet<InstanceId> {
    let names = |dir: &Path| -> Vec<String> {
        let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
    };
    let mut found: BTreeSet<_> =
        names(&dir.join("instances")).iter().filter_map(|name| InstanceId::parse(name)).collect();
    let main = std::fs::read(dir.join(MAIN_CONFIG_FILE)).ok();
    let main = main.and_then(|text| cetcd_core::base::yaml::from_slice(&text));
    let jobs = main.iter().filter_map(|main| main["scrape_configs"].as_array()).flatten();
    found.extend(jobs.filter_map(|job| InstanceId::parse(job["job_name"].as_str()?)));
    found
}

/// The arguments of a Prometheus that cetcd runs. `dir` is its folder.
pub fn arguments(listen: SocketAddr, retention_days: u32, dir: &Path, config: &Path) -> Vec<String> {
    let path = |path: PathBuf| path.display().to_string();
    vec![
        format!("--config.file={}", path(config.join(MAIN_CONFIG_FILE))),
        format!("--web.config.file={}", path(config.join(WEB_CONFIG_FILE))),
        format!("--web.listen-address={listen}"),
        format!("--storage.tsdb.path={}", path(dir.join("data"))),
        format!("--storage.tsdb.retention.time={retention_days}d"),
    ]
}

/// The file with an instance's job for an external Prometheus.
pub fn job_file(instance: &InstanceId) -> PathBuf {
    format!("{instance}.yml").into()
}

fn add_tls_files(files: &mut Files, job: &Job) {
    let Some(tls) = &job.tls else { return };
    let [ca, cert, key] = tls_files(&job.instance);
    files.insert(ca, tls.ca.clone().into());
    files.insert(cert, tls.client.cert.clone().into());
    files.insert(key, tls.client.key.clone().into());
}

/// The files with the CA, the certificate and the key of an instance's job.
pub fn tls_files(instance: &InstanceId) -> [PathBuf; 3] {
    ["ca.pem", "client.pem", "client.key"].map(|name| Path::new("instances").join(instance.as_str()).join(name))
}

/// Service discovery supplies the labels `instance` and `member`. `job` is always `etcd`, as rules and dashboards for
/// etcd expect.
fn scrape_job(job: &Job, wanted: &DesiredPrometheus, service: &ApiTarget, dir: &Path) -> Value {
    let path = |name: PathBuf| dir.join(name).display().to_string();
    let mut discovery = json!({
        "url": format!("{}/sd/{}/{}", service.url, wanted.id, job.instance),
        "refresh_interval": "5s",
        "authorization": { "type": "Bearer", "credentials_file": path(TOKEN_FILE.into()) },
    });
    if let Some(tls) = service.tls_config(&dir.join(SERVICE_CA_FILE)) {
        discovery["tls_config"] = tls;
    }
    let mut config = json!({
        "job_name": job.instance,
        "scheme": "http",
        "http_sd_configs": [discovery],
        "relabel_configs": [{ "target_label": "job", "replacement": "etcd" }],
    });
    if job.tls.is_some() {
        let [ca, cert, key] = tls_files(&job.instance).map(path);
        config["scheme"] = json!("https");
        config["tls_config"] = json!({ "ca_file": ca, "cert_file": cert, "key_file": key });
    }
    config
}

/// The job for the service's own metrics. It drops the metrics of instances that this Prometheus does not scrape.
fn service_job(jobs: &[Job], service: &ApiTarget) -> Value {
    let (scheme, address) = service.url.split_once("://").unwrap_or(("http", &service.url));
    let ids = jobs.iter().map(|job| job.instance.as_str());
    let kept: Vec<&str> = std::iter::once(SERVICE_JOB).chain(ids).collect();
    let mut config = json!({
        "job_name": SERVICE_JOB,
        "scheme": scheme,
        // The service sets the label `instance` itself.
        "honor_labels": true,
        "static_configs": [{ "targets": [address], "labels": { "instance": SERVICE_JOB } }],
        "metric_relabel_configs": [
            { "source_labels": ["instance"], "regex": kept.join("|"), "action": "keep" },
        ],
    });
    if let Some(tls) = service.tls_config(Path::new(SERVICE_CA_FILE)) {
        config["tls_config"] = tls;
    }
    config
}

/// Derives the salt from the password, so that an unchanged password does not cause the file to be rewritten.
fn salt(wanted: &DesiredPrometheus, ours: &ManagedSettings) -> [u8; 16] {
    let digest = Sha256::new().chain_update(wanted.id.as_str()).chain_update(&ours.password).finalize();
    let mut salt = [0; 16];
    salt.copy_from_slice(&digest[..16]);
    salt
}

pub fn yaml(value: &Value) -> Vec<u8> {
    cetcd_core::base::yaml::to_string(value).into_bytes()
}

#[cfg(test)]
mod tests;
