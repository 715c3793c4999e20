//! The labelled lines of a status. A lasting risk, such as an archive that is off, is a few words in its line.

use anyhow::Result;
use cetcd_api::{
    actions::{
        DescribeEtcdArchiveRequest, DescribeEtcdArchiveResponse, DescribeEtcdConfigurationRequest,
        DescribeEtcdInternetRequest, DescribeEtcdMetricsRequest, DescribeEtcdRecoveryResponse,
    },
    structures::{EtcdArchiveSpan, EtcdBackup, EtcdSecuritySettings},
};
use jiff::Timestamp;

use super::StatusResponses;
use crate::{
    address::{self, is_loopback},
    client::{Client, unless_refused},
    duration::{ago, format_rounded},
    external::is_external,
    output::{Ui, format_bytes, terminal::count_with_noun},
};

/// A key count that is older than this is left out.
const MAX_KEY_COUNT_AGE_SECONDS: u64 = 120;

/// Returns the labels with their facts. A fact that the caller may not read is left out, or called unknown if it is a
/// risk.
pub(super) fn labelled_lines(client: &Client, found: &StatusResponses) -> Result<Vec<(&'static str, Vec<String>)>> {
    let ui = client.ui();
    let instance_id = found.instance.instance_id.clone();
    let is_hosted = !is_external(&found.instance);
    let (mut settings, mut internet) = (None, None);
    if is_hosted {
        settings = unless_refused(client.call(&DescribeEtcdConfigurationRequest { instance_id: instance_id.clone() }))?;
        internet = unless_refused(client.call(&DescribeEtcdInternetRequest { instance_id }))?;
    }

    let is_on_server = address::is_on_server(client);
    let mut endpoint: Vec<String> = found.instance.endpoint.iter().filter(|url| !url.is_empty()).cloned().collect();
    if is_hosted && endpoint.first().is_some_and(|url| is_loopback(url)) {
        let place = if is_on_server { "this host" } else { "the server itself" };
        endpoint.push(format!("reachable only from {place}"));
    }
    let public = internet.filter(|internet| internet.open).map(|open| {
        let networks = open.allowed_networks.as_deref().unwrap_or_default().join(", ");
        let clients = if open.anonymous == Some(true) { "every client in " } else { "" };
        let credentials = if clients.is_empty() { "" } else { ", without credentials" };
        vec![open.endpoint.clone().unwrap_or_default(), format!("open to {clients}{networks}{credentials}")]
    });

    let security = settings.as_ref().and_then(|settings| settings.security_settings.as_ref());
    let mut data: Vec<String> =
        database_usage(found, settings.as_ref().map(|settings| settings.quota_bytes)).into_iter().collect();
    if found.serves {
        data.extend(key_count_fact(client, &found.instance.instance_id)?);
    }

    let recovery = found.relevant_recovery();
    let archive = DescribeEtcdArchiveRequest { instance_id: found.instance.instance_id.clone() };
    let archive = unless_refused(client.call(&archive))?;
    let host = if is_on_server { "this host" } else { "the server" };
    let stored = BackupRecords { archive: archive.as_deref(), snapshots: &found.backups.backups, host };
    let mut lines = vec![
        ("Endpoint", endpoint),
        ("Public", public.unwrap_or_default()),
        ("Access", access_facts(security, found.serves.then_some(found.auth_enabled))),
        ("Data", data),
        ("Backups", backup_facts(recovery.as_ref(), &stored)),
    ];
    let why_off = stored.archive.filter(|archive| archive.state == "disabled" && !archive.message.is_empty());
    lines.extend(why_off.map(|archive| ("", vec![ui.with_commands(&archive.message)])));
    if let Some(recovery) = &recovery {
        let is_summarized = recovery.newest.is_some() && recovery.state != "serving";
        let summary = is_summarized.then(|| ui.localize_times(&recovery.summary, recovery.summary_spans.as_deref()));
        let omissions =
            recovery.omissions.iter().map(|one| ui.localize_times(&one.message, one.message_spans.as_deref()));
        let sentences = summary.into_iter().chain(omissions).chain(stale_archive_notice(ui, recovery));
        lines.extend(sentences.map(|text| ("", vec![ui.with_commands(&text)])));
    }
    Ok(lines)
}

/// Describes who has access to the cluster. `auth_enabled` is `None` if the cluster was not asked.
#[expect(clippy::option_option, reason = "a cluster that was asked may give no answer")]
fn access_facts(security: Option<&EtcdSecuritySettings>, auth_enabled: Option<Option<bool>>) -> Vec<String> {
    let has_tls = security.and_then(|security| security.https);
    let needs_certificate = match has_tls {
        Some(false) => Some(false),
        _ => security.and_then(|security| security.client_cert_auth),
    };

    let clients = match (needs_certificate, auth_enabled.flatten()) {
        (Some(true), Some(false)) => Some("full, for clients with a certificate"),
        (Some(true), Some(true)) => Some("by role, for clients with a certificate"),
        (Some(true), None) => Some("for clients with a certificate"),
        (Some(false), Some(false)) => Some("open to every client: authentication is off"),
        (Some(false), Some(true)) => Some("by role, for users with a password"),
        (Some(false), None) => Some("no client certificates"),
        (None, Some(false)) => Some("full, for every client that can connect: authentication is off"),
        (None, Some(true)) => Some("by role"),
        (None, None) => None,
    };
    let unknown = (auth_enabled == Some(None)).then_some("authentication unknown");
    let plain = (has_tls == Some(false)).then_some("no TLS");
    [clients, unknown, plain].into_iter().flatten().map(str::to_owned).collect()
}

/// The largest database, because it reaches the quota first.
fn database_usage(found: &StatusResponses, quota: Option<u64>) -> Option<String> {
    let largest = found.members.members.iter().flatten().filter_map(|member| member.database_size).max();
    match (largest.map(format_bytes), quota.map(format_bytes)) {
        (Some(used), Some(quota)) => Some(format!("{used} of {quota}")),
        (None, Some(quota)) => Some(format!("quota of {quota}")),
        (used, None) => used,
    }
}

/// The monitor's last count, with its age. Counting the keys now would burden the cluster.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "counts are whole and positive")]
fn key_count_fact(client: &Client, id: &str) -> Result<Option<String>> {
    let request = DescribeEtcdMetricsRequest {
        instance_id: id.into(),
        metric_names: Some(vec!["Keys".to_owned()]),
        seconds: Some(MAX_KEY_COUNT_AGE_SECONDS),
        period: None,
    };
    let Some(reply) = unless_refused(client.call(&request))? else { return Ok(None) };

    let samples = reply.series.iter().flatten().filter_map(|one| one.timestamps.last().zip(one.values.last()));
    let newest = samples.map(|(at, count)| (*at, *count as u64)).max();
    Ok(newest.and_then(|(at, count)| {
        let age = ago(&Timestamp::from_second(at).ok()?.to_string());
        Some(format!("{} (counted {age})", count_with_noun(count, "key")))
    }))
}

/// The records of an instance's backups.
#[derive(Default)]
struct BackupRecords<'a> {
    /// `None` if the caller may not read it.
    archive: Option<&'a DescribeEtcdArchiveResponse>,
    snapshots: &'a [EtcdBackup],
    /// How the output refers to the server's machine: "this host" or "the server".
    host: &'a str,
}

fn backup_facts(recovery: Option<&DescribeEtcdRecoveryResponse>, stored: &BackupRecords<'_>) -> Vec<String> {
    let Some(recovery) = recovery else { return vec!["unknown, because the server refused to list them".to_owned()] };
    let mut facts = Vec::new();

    let range = recovery.ranges.last();
    facts.extend(archive_fact(recovery));

    let last = recovery.snapshots.first();
    let record = last.and_then(|last| stored.snapshots.iter().find(|one| one.name == last.snapshot_name));
    if let Some(last) = last {
        let test = if record.is_some_and(|one| one.proof_state == "passed") { "tested" } else { "not tested yet" };
        facts.push(format!("snapshot {}, {test}", ago(&last.time)));
    }

    if facts.is_empty() {
        let is_new = recovery.state == "serving" && recovery.omissions.is_empty();
        facts.push(if is_new { "no backup yet" } else { "no usable backup" }.to_owned());
    }
    if !recovery.archiving {
        facts.push(match stored.archive.map(|archive| archive.state.as_str()) {
            Some("disabled") => "archive off".to_owned(),
            Some("archiving") | None => "archive not running".to_owned(),
            Some(state) => format!("archive {state}"),
        });
    }

    let of_archive = range.and(stored.archive).map(|archive| archive.location.as_str());
    let mut places = record.and_then(|one| one.location.as_deref()).into_iter().chain(of_archive);
    if places.any(|place| place.starts_with("$DATA_DIR")) {
        facts.push(format!("on {} only", stored.host));
    }
    facts
}

/// The moments that the archive can restore. A gap or a restore divides them into periods.
fn archive_fact(recovery: &DescribeEtcdRecoveryResponse) -> Option<String> {
    let ranges = &recovery.ranges;
    let (first, last) = ranges.first().zip(ranges.last())?;
    let seconds = |range: &EtcdArchiveSpan| {
        let (from, to) = range.from.parse::<Timestamp>().ok().zip(range.to.parse::<Timestamp>().ok())?;
        Some(to.duration_since(from).as_secs().unsigned_abs())
    };
    let length = format_rounded(ranges.iter().filter_map(seconds).sum());

    Some(match (recovery.archiving, ranges.len()) {
        (true, 1) => format!("any moment of the last {length}"),
        (true, count) => format!("any moment of {count} periods, from {} until now", ago(&first.from)),
        (false, _) => format!("{length} of archive, up to {}", ago(&last.to)),
    })
}

/// A sentence if the service has not listed the archive lately. It normally does so every hour.
fn stale_archive_notice(ui: &Ui, recovery: &DescribeEtcdRecoveryResponse) -> Option<String> {
    let is_old = |at: Timestamp| Timestamp::now().duration_since(at).as_hours() >= 2;
    let at = &recovery.checked_at;
    at.parse()
        .is_ok_and(is_old)
        .then(|| format!("The archive was last found in storage at {}.", ui.format_precise_time(at)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts_with(recovery: &DescribeEtcdRecoveryResponse, state: &str) -> Vec<String> {
        let archive = DescribeEtcdArchiveResponse {
            state: state.to_owned(),
            location: "$DATA_DIR/backups".to_owned(),
            ..Default::default()
        };
        backup_facts(Some(recovery), &BackupRecords { archive: Some(&archive), snapshots: &[], host: "this host" })
    }

    #[test]
    fn backups_claim_every_moment_only_while_the_archive_runs() {
        let range = EtcdArchiveSpan {
            from: "2001-01-01T00:00:00Z".to_owned(),
            to: "2001-01-03T00:00:00Z".to_owned(),
            ..Default::default()
        };
        let mut recovery = DescribeEtcdRecoveryResponse { ranges: vec![range], archiving: true, ..Default::default() };
        assert_eq!(facts_with(&recovery, "archiving"), ["any moment of the last 2 days", "on this host only"]);

        recovery.archiving = false;
        let facts = facts_with(&recovery, "disabled");
        assert!(facts[0].starts_with("2 days of archive, up to ") && facts[1] == "archive off", "{facts:?}");
        assert!(backup_facts(None, &BackupRecords::default())[0].starts_with("unknown"));
    }

    #[test]
    fn backups_include_the_periods_before_a_restore() {
        let hours_ago = |hours: i64| (Timestamp::now() - jiff::SignedDuration::from_hours(hours)).to_string();
        let range = |from, to| EtcdArchiveSpan { from: hours_ago(from), to: hours_ago(to), ..Default::default() };
        let ranges = vec![range(80, 1), range(0, 0)];
        let recovery = DescribeEtcdRecoveryResponse { ranges, archiving: true, ..Default::default() };
        assert_eq!(facts_with(&recovery, "archiving")[0], "any moment of 2 periods, from 3 days ago until now");
    }

    #[test]
    fn missing_backup_is_always_named() {
        for (state, expected) in [("serving", "no backup yet"), ("lost", "no usable backup")] {
            let recovery = DescribeEtcdRecoveryResponse { state: state.to_owned(), ..Default::default() };
            assert_eq!(facts_with(&recovery, "disabled"), [expected, "archive off"]);
        }
    }

    #[test]
    fn access_names_every_open_door() {
        let settings = |is_on| EtcdSecuritySettings { https: Some(is_on), client_cert_auth: Some(is_on) };
        let off = Some(Some(false));

        assert_eq!(access_facts(Some(&settings(true)), off), ["full, for clients with a certificate"]);
        assert_eq!(
            access_facts(Some(&settings(false)), off),
            ["open to every client: authentication is off", "no TLS"]
        );
        assert!(access_facts(None, off)[0].contains("every client"));
        assert_eq!(access_facts(None, Some(None)), ["authentication unknown"]);
    }
}
