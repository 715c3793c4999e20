//! Builds the command line of a member for each version of etcd.
//!
//! etcd's defaults are kept unless a production cluster needs otherwise, and each exception has a comment with its
//! reason. A member's environment must have no `ETCD_…` variable, because etcd would read it as a setting.

use std::net::SocketAddr;

use cetcd_core::{
    EtcdVersion,
    effects::member::{METRICS_PORT, METRICS_SOCKET, MemberPaths, MemberSpec},
};

/// The revision of the command line. Raise it in any release that changes the flags for an unchanged desired state.
///
/// Members that an earlier release started are then restarted in the maintenance window.
pub const COMMAND_LINE_REVISION: u32 = 6;

/// An unreachable peer URL for a hosted member to advertise during a migration.
///
/// A peer that does not have the member in its list replies to the advertised URL, even with a vote. No connection to
/// this URL succeeds, so a hosted voter cannot win an election in a wiped or restored source and overwrite its data.
/// All other peers use the URL in their member list.
const NO_REPLY_URL: &str = "https://127.0.0.1:0";

/// The arguments for starting etcd `spec.run.version` as a process, without the program name.
pub fn command_arguments(spec: &MemberSpec, paths: &MemberPaths) -> Vec<String> {
    // Serve metrics on a socket in the working directory. Over TLS, only clients that the client port admits could read
    // them.
    common_flags([spec.client, spec.peer], &format!("unix://{METRICS_SOCKET}"), spec, paths).0
}

/// The arguments for a member in a pod, whose advertised addresses are those of its Service.
pub fn pod_arguments(spec: &MemberSpec, paths: &MemberPaths) -> Vec<String> {
    // With this address, Go listens on both IPv4 and IPv6.
    let any = |port: u16| SocketAddr::from(([0, 0, 0, 0], port));
    let listen = [spec.client.port(), spec.peer.port()].map(any);
    let mut flags = common_flags(listen, &url(false, any(METRICS_PORT)), spec, paths);
    // A peer connects from its pod's address, which is in no certificate. Skipping the check is safe, because the peer
    // CA issues certificates only to peers.
    skip_peer_address_check(&mut flags, &spec.run.version);
    flags.0
}

fn skip_peer_address_check(flags: &mut Flags, version: &EtcdVersion) {
    let prefix = if version.at_least(3, 6) { "" } else { "experimental-" };
    flags.set(&format!("{prefix}peer-skip-client-san-verification"), true);
}

fn common_flags([clients, peers]: [SocketAddr; 2], metrics: &str, spec: &MemberSpec, paths: &MemberPaths) -> Flags {
    let mut flags = Flags(Vec::with_capacity(32));
    flags.set("name", spec.name());
    flags.set("data-dir", paths.data.display());

    let advertised =
        if spec.advertised.is_empty() { url(spec.run.security.https, spec.client) } else { spec.advertised.join(",") };
    let exposed = spec.migration.and_then(|migrating| migrating.exposed);
    let peer = if spec.migration.is_some() { NO_REPLY_URL.to_owned() } else { url(true, spec.peer) };
    let listeners: Vec<String> =
        std::iter::once(url(true, peers)).chain(exposed.map(|exposed| exposed.listen_url())).collect();
    flags.set("listen-client-urls", url(spec.run.security.https, clients));
    flags.set("advertise-client-urls", advertised);
    flags.set("listen-peer-urls", listeners.join(","));
    flags.set("initial-advertise-peer-urls", &peer);
    flags.set("initial-cluster", &spec.initial_cluster);
    flags.set("initial-cluster-token", &spec.token);
    flags.set("initial-cluster-state", spec.start.as_str());
    if spec.start.is_forced() {
        flags.set("force-new-cluster", true);
    }

    if spec.run.security.https {
        flags.set("cert-file", paths.server_cert.display());
        flags.set("key-file", paths.server_key.display());
        if spec.run.security.client_cert_auth {
            flags.set("client-cert-auth", true);
            flags.set("trusted-ca-file", paths.ca.display());
            if !spec.certificates.revoked.is_empty() {
                flags.set("client-crl-file", paths.revoked.display());
            }
        }
    }
    flags.set("listen-metrics-urls", metrics);
    flags.set("peer-cert-file", paths.peer_cert.display());
    flags.set("peer-key-file", paths.peer_key.display());
    flags.set("peer-client-cert-auth", true);
    flags.set("peer-trusted-ca-file", paths.peer_ca.display());
    if !spec.certificates.peer_client.is_empty() && spec.run.version.at_least(3, 5) {
        flags.set("peer-client-cert-file", paths.peer_client_cert().display());
        flags.set("peer-client-key-file", paths.peer_key.display());
    }
    if exposed.is_some() {
        // The source's members may connect through NAT, or from addresses that are not in their certificates.
        skip_peer_address_check(&mut flags, &spec.run.version);
    }

    if let Some(jwt) = &spec.certificates.jwt {
        let (key, method, minutes) = (paths.jwt_key(), &jwt.method, jwt.ttl_minutes);
        flags.set("auth-token", format!("jwt,priv-key={},sign-method={method},ttl={minutes}m", key.display()));
    }
    if let Some(compaction) = &spec.run.auto_compaction {
        flags.set("auto-compaction-mode", compaction.mode.as_str());
        flags.set("auto-compaction-retention", &compaction.retention);
    }
    flags.set("quota-backend-bytes", spec.run.quota_bytes);
    for (flag, value) in spec.run.tuning.flags() {
        flags.set(flag, value);
    }
    for (flag, value) in spec.run.options.flags(&spec.run.version) {
        flags.set(&flag, value);
    }
    add_version_specific_flags(&mut flags, spec);
    flags
}

/// Adds the flags that depend on the version.
///
/// During a migration, a hosted leader must not write lease checkpoints or raise alarms that the source's own leader
/// would not.
fn add_version_specific_flags(flags: &mut Flags, spec: &MemberSpec) {
    let (run, is_migrating) = (&spec.run, spec.migration.is_some());
    let version = &run.version;
    // Log to stderr, which the runtime writes to a file. By default, etcd logs to the journal if its parent is process
    // 1, as in a container.
    if version.at_least(3, 4) {
        flags.set("logger", "zap");
        flags.set("log-outputs", "stderr");
    } else {
        flags.set("log-output", "stderr");
        // The v2 API bypasses v3 authentication, and snapshots lack its data. It is off by default from 3.4.
        flags.set("enable-v2", false);
    }
    if !version.at_least(3, 6) && run.tuning.snapshot_count.is_none() {
        flags.set("snapshot-count", run.tuning.snapshot_count());
    }
    if (version.major, version.minor) == (3, 4) {
        // With pre-vote, a partitioned member does not depose a healthy leader when it returns. It is the default from
        // 3.5.
        flags.set("pre-vote", true);
    }
    if run.tuning.discards_v2_data == Some(true)
        && version.minor == 6
        && *version >= cetcd_core::recorded::v2::FIRST_VERSION_DISCARDING_V2
    {
        flags.set("v2-deprecation", "write-only-skip-check");
    }
    let checkpoints_leases = run.tuning.checkpoints_leases(version) && !is_migrating;
    if version.at_least(3, 6) {
        let mut gates = Vec::from_iter((!is_migrating).then_some("CompactHashCheck=true"));
        gates.push(if spec.skip_corruption_check { "InitialCorruptCheck=false" } else { "InitialCorruptCheck=true" });
        gates.extend(checkpoints_leases.then_some("LeaseCheckpoint=true"));
        // Checkpoints are always persisted once every member runs 3.6. The gate covers the upgrade from 3.5.
        gates.extend((checkpoints_leases && !version.at_least(3, 7)).then_some("LeaseCheckpointPersist=true"));
        flags.set("feature-gates", gates.join(","));
    } else {
        if checkpoints_leases {
            flags.set("experimental-enable-lease-checkpoint", true);
            flags.set("experimental-enable-lease-checkpoint-persist", true);
        }
        // The initial check refuses to serve data that differs from the other members'. Before 3.4.4, it contacts peers
        // without TLS and waits for each to time out, which would only delay the start.
        if *version >= EtcdVersion::new(3, 4, 4) && !spec.skip_corruption_check {
            flags.set("experimental-initial-corrupt-check", true);
        }
        if has_compact_hash_check(version) && !is_migrating {
            flags.set("experimental-compact-hash-check-enabled", true);
        }
    }
}

/// Whether this is a 3.5 release whose leader can compare the members' hashes after a compaction. That needs 3.5.5.
fn has_compact_hash_check(version: &EtcdVersion) -> bool {
    *version >= EtcdVersion::new(3, 5, 5) && !version.at_least(3, 6)
}

fn url(https: bool, address: SocketAddr) -> String {
    format!("{}://{address}", if https { "https" } else { "http" })
}

struct Flags(Vec<String>);

impl Flags {
    /// Adds `--name=value` as one argument. With a space, etcd would read the value of a boolean flag as a stray
    /// argument.
    fn set(&mut self, name: &str, value: impl std::fmt::Display) {
        self.0.push(format!("--{name}={value}"));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, missing_docs)]

    use cetcd_core::{
        InstanceId,
        desired::{
            instance::{AutoCompaction, CompactionMode, RunConfig, Security},
            tuning::Tuning,
        },
        effects::member::{EMPTY_CRL, MemberCertificates},
    };

    use cetcd_core::effects::member::Start;

    use super::*;

    fn spec(version: &str) -> MemberSpec {
        MemberSpec {
            instance: InstanceId::parse("etcd-abcd1234").unwrap(),
            ordinal: 2,
            run: RunConfig {
                version: version.parse().unwrap(),
                security: Security::default(),
                auto_compaction: Some(AutoCompaction { mode: CompactionMode::Periodic, retention: "5m".to_owned() }),
                quota_bytes: 8 * 1024 * 1024 * 1024,
                resources: None,
                limit_confirmations: 0,
                trust: 0,
                tuning: cetcd_core::desired::tuning::Tuning::default(),
                options: cetcd_core::desired::options::EtcdOptions::default(),
            },
            client: "127.1.0.5:2379".parse().unwrap(),
            peer: "127.1.0.5:2380".parse().unwrap(),
            advertised: vec!["https://127.1.0.5:2379".to_owned(), "https://127.1.0.1:2379".to_owned()],
            start: Start::Existing,
            skip_corruption_check: false,
            initial_cluster: "etcd-abcd1234-etcd-2=https://127.1.0.5:2380".to_owned(),
            token: "a-token".to_owned(),
            migration: None,
            certificates: MemberCertificates { revoked: EMPTY_CRL.to_vec(), ..MemberCertificates::default() },
        }
    }

    fn paths() -> MemberPaths {
        let path = |name: &str| std::path::PathBuf::from("/m").join(name);
        MemberPaths {
            data: path("data"),
            ca: path("ca.pem"),
            peer_ca: path("peer-ca.pem"),
            server_cert: path("server.pem"),
            server_key: path("server-key.pem"),
            peer_cert: path("peer.pem"),
            peer_key: path("peer-key.pem"),
            revoked: path("revoked.crl"),
        }
    }

    /// An FNV-1a hash of the arguments for one patch of each minor version from 3.4 to 3.7.
    fn digest() -> u64 {
        let versions = ["v3.4.23", "v3.5.16", "v3.6.5", "v3.7.0"];
        let all = versions.iter().flat_map(|version| command_arguments(&spec(version), &paths()));
        let bytes = all.flat_map(|argument| [argument.into_bytes(), vec![0]].concat());
        bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
    }

    #[test]
    fn migrating_member_listens_twice_and_starts_no_cluster_wide_work() {
        use cetcd_core::{desired::migration::options::Exposed, effects::migration::MigratingMember};
        let exposed = Exposed {
            listen: "0.0.0.0:32000".parse().unwrap(),
            advertised: "10.0.0.5:32000".parse().unwrap(),
            plain: None,
        };
        for version in ["v3.4.40", "v3.5.30", "v3.6.5"] {
            let mut spec = MemberSpec { migration: Some(MigratingMember { exposed: Some(exposed) }), ..spec(version) };
            spec.certificates.peer_client = "certificate".to_owned();
            let line = command_arguments(&spec, &paths()).join(" ");
            assert!(line.contains("--listen-peer-urls=https://127.1.0.5:2380,https://0.0.0.0:32000 "), "{line}");
            assert!(line.contains("--initial-advertise-peer-urls=https://127.0.0.1:0 "), "{line}");
            assert_eq!(line.contains("--peer-client-cert-file=/m/peer-client.crt"), version != "v3.4.40");
            assert!(!line.to_lowercase().contains("checkpoint") && !line.to_lowercase().contains("hash"), "{line}");
        }
    }

    #[test]
    fn a_change_of_what_members_are_started_with_counts_as_a_revision() {
        assert_eq!(
            (COMMAND_LINE_REVISION, digest()),
            (6, 0x213d_a3ed_0196_5897),
            "raise REVISION by one, and put both numbers here"
        );
    }

    #[test]
    fn a_member_is_given_its_name_its_addresses_and_its_certificates() {
        let arguments = command_arguments(&spec("v3.5.16"), &paths());
        let expected = [
            "--name=etcd-abcd1234-etcd-2",
            "--data-dir=/m/data",
            "--listen-client-urls=https://127.1.0.5:2379",
            "--advertise-client-urls=https://127.1.0.5:2379,https://127.1.0.1:2379",
            "--listen-peer-urls=https://127.1.0.5:2380",
            "--initial-advertise-peer-urls=https://127.1.0.5:2380",
            "--initial-cluster=etcd-abcd1234-etcd-2=https://127.1.0.5:2380",
            "--initial-cluster-token=a-token",
            "--initial-cluster-state=existing",
            "--cert-file=/m/server.pem",
            "--key-file=/m/server-key.pem",
            "--client-cert-auth=true",
            "--trusted-ca-file=/m/ca.pem",
            "--client-crl-file=/m/revoked.crl",
            "--listen-metrics-urls=unix://metrics:0",
            "--peer-cert-file=/m/peer.pem",
            "--peer-key-file=/m/peer-key.pem",
            "--peer-client-cert-auth=true",
            "--peer-trusted-ca-file=/m/peer-ca.pem",
            "--auto-compaction-mode=periodic",
            "--auto-compaction-retention=5m",
            "--quota-backend-bytes=8589934592",
        ];
        assert_eq!(arguments[..expected.len()], expected);
    }

    #[test]
    fn member_advertises_its_own_address_by_default() {
        let alone = MemberSpec { advertised: Vec::new(), ..spec("v3.5.16") };
        let expected = "--advertise-client-urls=https://127.1.0.5:2379".to_owned();
        assert!(command_arguments(&alone, &paths()).contains(&expected));
    }

    #[test]
    fn only_a_forced_start_leaves_the_others_out() {
        let mut forced = spec("v3.5.16");
        assert!(!command_arguments(&forced, &paths()).iter().any(|a| a.starts_with("--force-new-cluster")));
        forced.start = Start::Forced;
        let arguments = command_arguments(&forced, &paths());
        assert!(arguments.contains(&"--force-new-cluster=true".to_owned()));
        assert!(arguments.contains(&"--initial-cluster-state=existing".to_owned()));
    }

    #[test]
    fn without_https_only_the_peers_use_tls() {
        let mut plain = spec("v3.5.16");
        plain.run.security = Security { https: false, client_cert_auth: false };
        let arguments = command_arguments(&plain, &paths());
        assert!(arguments.contains(&"--listen-client-urls=http://127.1.0.5:2379".to_owned()));
        assert!(arguments.contains(&"--listen-peer-urls=https://127.1.0.5:2380".to_owned()));
        assert!(arguments.contains(&"--peer-client-cert-auth=true".to_owned()));
        for absent in ["--cert-file", "--key-file", "--client-cert-auth", "--trusted-ca-file", "--client-crl-file"] {
            assert!(!arguments.iter().any(|a| a.starts_with(&format!("{absent}="))), "{absent}");
        }
    }

    #[test]
    fn https_without_client_certificates_trusts_no_one_in_particular() {
        let mut open = spec("v3.5.16");
        open.run.security = Security { https: true, client_cert_auth: false };
        let arguments = command_arguments(&open, &paths());
        assert!(arguments.contains(&"--cert-file=/m/server.pem".to_owned()));
        assert!(!arguments.iter().any(|a| a.starts_with("--trusted-ca-file=")));
    }

    #[test]
    fn what_the_owner_chose_takes_the_place_of_defaults() {
        for version in ["v3.3.25", "v3.5.16", "v3.6.0"] {
            let mut tuned = spec(version);
            tuned.run.tuning = Tuning { snapshot_count: Some(5000), election_timeout: Some(2000), ..Tuning::default() };
            let arguments = command_arguments(&tuned, &paths());
            assert!(arguments.contains(&"--election-timeout=2000".to_owned()), "{arguments:?}");
            let counts: Vec<_> = arguments.iter().filter(|a| a.starts_with("--snapshot-count=")).collect();
            assert_eq!(counts, ["--snapshot-count=5000"], "{version}");
        }
    }

    #[test]
    fn planned_restart_drops_only_the_initial_corruption_check() {
        for version in ["v3.4.23", "v3.5.30", "v3.6.5", "v3.7.0"] {
            let planned = MemberSpec { skip_corruption_check: true, ..spec(version) };
            for arguments in [command_arguments, pod_arguments] {
                let usual = arguments(&spec(version), &paths()).join(" ");
                let expected = usual
                    .replace(" --experimental-initial-corrupt-check=true", "")
                    .replace("InitialCorruptCheck=true", "InitialCorruptCheck=false");
                assert_ne!(expected, usual);
                assert_eq!(arguments(&planned, &paths()).join(" "), expected);
            }
        }
    }

    #[test]
    fn lease_checkpoints_can_be_turned_off() {
        for version in ["v3.4.31", "v3.5.16", "v3.6.5", "v3.7.0"] {
            let has_them =
                |spec: &MemberSpec| command_arguments(spec, &paths()).concat().to_lowercase().contains("checkpoint");
            let mut spec = spec(version);
            assert!(has_them(&spec), "{version}");
            spec.run.tuning.lease_checkpoints = Some(false);
            assert!(!has_them(&spec), "{version}");
        }
    }

    #[test]
    fn each_version_gets_only_flags_that_it_has() {
        let common: Vec<String> = command_arguments(&spec("v3.5.16"), &paths())
            .into_iter()
            .take_while(|a| !a.starts_with("--logger"))
            .collect();
        for (version, expected) in [
            ("v3.3.25", "--log-output=stderr --enable-v2=false --snapshot-count=10000"),
            (
                "v3.4.23",
                "--logger=zap --log-outputs=stderr --snapshot-count=10000 --pre-vote=true \
                 --experimental-initial-corrupt-check=true",
            ),
            (
                "v3.5.4",
                "--logger=zap --log-outputs=stderr --snapshot-count=10000 --experimental-initial-corrupt-check=true",
            ),
            (
                "v3.5.30",
                "--logger=zap --log-outputs=stderr --snapshot-count=10000 --experimental-enable-lease-checkpoint=true \
                 --experimental-enable-lease-checkpoint-persist=true --experimental-initial-corrupt-check=true \
                 --experimental-compact-hash-check-enabled=true",
            ),
            (
                "v3.6.0",
                "--logger=zap --log-outputs=stderr --feature-gates=CompactHashCheck=true,InitialCorruptCheck=true,\
                 LeaseCheckpoint=true,LeaseCheckpointPersist=true",
            ),
            (
                "v3.7.3",
                "--logger=zap --log-outputs=stderr --feature-gates=CompactHashCheck=true,InitialCorruptCheck=true,\
                 LeaseCheckpoint=true",
            ),
        ] {
            let arguments = command_arguments(&spec(version), &paths());
            assert_eq!(arguments[..common.len()], common, "{version}");
            assert_eq!(arguments[common.len()..].join(" "), expected, "{version}");
        }
    }
}
