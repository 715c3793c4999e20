use super::*;

const OPEN: Target<'static> = Target { name: "etcd", password: None, imports: false };

fn review(lines: &str, target: Target<'_>) -> VariableReview {
    let pairs = lines.split_whitespace().filter_map(|pair| pair.split_once('='));
    let all: Vec<_> =
        pairs.filter_map(|(name, value)| Variable::new(name, value)).map(Variable::resolve_file_reference).collect();
    VariableReview::new(&all, target)
}

#[test]
fn limits_and_timers_become_flags_of_settings() {
    for (lines, expected, warnings) in [
        ("ETCD_MAX_TXN_OPS=1000", "--max-txn-ops=1000", 0),
        ("ETCD_MAX_REQUEST_BYTES=33554432", "--max-request-bytes=10485760", 1),
        ("ETCD_MAX_TXN_OPS=many", "", 1),
        (
            "ETCD_HEARTBEAT_INTERVAL=500 ETCD_ELECTION_TIMEOUT=2500",
            "--heartbeat-interval=500 --election-timeout=2500",
            0,
        ),
        ("ETCD_HEARTBEAT_INTERVAL=500", "", 1),
        ("ETCD_AUTO_COMPACTION_MODE=revision ETCD_AUTO_COMPACTION_RETENTION=1000", "--keep-history=1000", 0),
        ("ETCD_AUTO_COMPACTION_RETENTION=1", "--keep-history=1h", 0),
        ("ETCD_AUTO_COMPACTION_RETENTION=1h30m", "--keep-history=90m", 0),
        ("ETCD_AUTO_COMPACTION_RETENTION=0", "--keep-history=all", 0),
        ("ETCD_AUTO_COMPACTION_MODE=revision ETCD_AUTO_COMPACTION_RETENTION=5m", "", 1),
        ("ETCD_QUOTA_BACKEND_BYTES=4294967296", "", 1),
        ("ETCD_QUOTA_BACKEND_BYTES=17179869184", "--disk-size=35 --option=quota-backend-bytes=17179869184", 0),
        ("ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL=5s", "--option=watch-progress-notify-interval=5s", 0),
        ("ETCD_LOG_LEVEL=error", "", 1),
        ("ETCD_CFG_MAX_TXN_OPS=1000", "--max-txn-ops=1000", 0),
        ("ETCD_CFG_MAX_TXN_OPS=1000 ETCD_MAX_TXN_OPS=500", "--max-txn-ops=1000", 1),
    ] {
        let review = review(lines, OPEN);
        let flags: Vec<_> = review.changes.iter().flat_map(|(_, change)| change.flags()).collect();
        assert_eq!(flags.join(" "), expected, "{lines}");
        assert_eq!((review.warnings.len(), review.dangers.len()), (warnings, 0), "{lines}");
    }
}

#[test]
fn settings_that_protect_or_supply_data_are_dangers() {
    for (line, dangers, warnings) in [
        ("ETCD_ROOT_PASSWORD=hunter2", 1, 0),
        ("ETCD_ROOT_PASSWORD_FILE=/absent", 1, 0),
        ("ETCD_ROOT_PASSWORD=", 0, 0),
        ("ETCD_CERT_FILE=/a.crt", 1, 0),
        ("ETCD_CLIENT_CERT_AUTH=true", 1, 0),
        ("ETCD_AUTO_TLS=false", 0, 0),
        ("ETCD_PEER_CERT_FILE=/a.crt", 0, 0),
        ("ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379", 1, 0),
        ("ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379", 0, 0),
        ("ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379,http://0.0.0.0:4001", 0, 1),
        ("ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2379", 1, 0),
        ("ETCD_LISTEN_CLIENT_URLS=http://[::1]:2379,http://localhost:2379", 1, 0),
        ("ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2379,http://172.18.0.2:2379", 0, 1),
        ("ETCD_CFG_CLIENT_CERT_AUTH=true", 1, 0),
        ("ETCD_CFG_CLIENT_CERT_AUTH=false", 0, 0),
        ("ETCD_CFG_CLIENT_CLIENT_CERT_AUTH=true", 1, 0),
        ("ETCD_CFG_CLIENT_KEY_FILE=/a.key", 1, 0),
        ("ETCD_CFG_PEER_CLIENT_CERT_AUTH=true", 0, 0),
        ("ETCD_CFG_INITIAL_CLUSTER=a=http://a:2380,b=http://b:2380", 1, 0),
        ("ETCD_INITIAL_CLUSTER=a=http://a:2380;b=http://b:2380", 1, 0),
        ("ETCD_INITIAL_CLUSTER_FILE=/absent", 1, 0),
        ("ETCD_INITIAL_CLUSTER_STATE=existing", 1, 0),
        ("ETCD_INITIAL_CLUSTER_STATE=new", 0, 0),
        ("ETCD_ON_K8S=yes", 1, 0),
        ("ETCD_ON_K8S=yes ETCD_CLUSTER_DOMAIN=etcd.svc ETCD_INITIAL_CLUSTER=a=http://a:2380", 0, 0),
        ("ETCD_PROXY=on", 1, 0),
        ("ETCD_PROXY=off", 0, 0),
        ("ETCD_START_FROM_SNAPSHOT=yes", 1, 0),
        ("ETCD_START_FROM_SNAPSHOT=no", 0, 0),
        ("ETCD_HOST_WHITELIST=etcd", 1, 0),
        ("ETCD_CORS=*", 0, 0),
        ("ETCD_CONFIG_FILE=/absent", 1, 1),
        ("ETCD_INITIAL_CLUSTER=a=http://a:2380,b=http://b:2380", 1, 0),
        ("ETCD_INITIAL_CLUSTER=a=http://a:2380,a=http://a:7001", 0, 0),
        ("ETCD_DISCOVERY_SRV=example.com", 1, 0),
        ("ETCD_ADVERTISE_CLIENT_URLS=http://etcd:2379", 0, 0),
        ("ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.5:2379", 0, 1),
        ("ETCD_ENABLE_V2=true", 0, 1),
        ("ALLOW_NONE_AUTHENTICATION=yes", 0, 0),
        ("ALLOW_NONE_AUTHENTICATION=no", 1, 0),
        ("ETCD_AUTH_TOKEN=hunter2", 0, 1),
    ] {
        let review = review(line, OPEN);
        assert_eq!((review.dangers.len(), review.warnings.len()), (dangers, warnings), "{line}");
        assert!(!format!("{:?}{:?}", review.dangers, review.warnings).contains("hunter2"), "{line}");
    }
}

#[test]
fn old_password_is_no_danger_beside_the_new_one() {
    let target = Target { password: Some("same"), ..OPEN };
    assert_eq!(review("ETCD_ROOT_PASSWORD=same", target).unneeded, ["ETCD_ROOT_PASSWORD"]);

    let other = review("ETCD_ROOT_PASSWORD=other", target);
    assert_eq!((other.dangers.len(), other.warnings.len()), (0, 1));
}

#[test]
fn password_and_import_remove_their_dangers() {
    let with_password = Target { password: Some("secret"), ..OPEN };
    for line in ["ALLOW_NONE_AUTHENTICATION=no", "ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2379", "ETCD_CORS=http://a"]
    {
        assert!(review(line, with_password).dangers.is_empty(), "{line}");
    }
    for line in ["ETCD_START_FROM_SNAPSHOT=yes", "ETCD_INITIAL_CLUSTER_STATE=existing"] {
        assert!(review(line, Target { imports: true, ..OPEN }).dangers.is_empty(), "{line}");
    }
}

#[test]
fn dangers_in_a_configuration_file_are_found() -> std::io::Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    for (text, dangers) in [
        ("name: a\n# initial-cluster: a=x,b=y\nclient-transport-security:\n  cert-file:\n  auto-tls: false\n", 0),
        ("", 0),
        ("proxy: 'off'\ndiscovery:\ncors:\ninitial-cluster-state: 'new'\n", 0),
        ("name: [unclosed\n", 1),
        ("peer-transport-security:\n  cert-file: /a.crt\n", 0),
        ("client-transport-security:\r\n  cert-file: '/a.crt' # ours\r\n", 1),
        (r#"{"client-transport-security": {"auto-tls": true}}"#, 1),
        ("initial-cluster: >-\n  a=http://a:2380,\n  b=http://b:2380\n", 1),
        ("initial-cluster: \"a=http://a:2380,b=http://b:2380\"\n", 1),
    ] {
        std::fs::write(file.path(), text)?;
        let review = review(&format!("ETCD_CONFIG_FILE={}", file.path().display()), OPEN);
        assert_eq!((review.dangers.len(), review.warnings.len()), (dangers, 1), "{text}");
    }
    Ok(())
}
