"""Attaching clusters that run on another machine. cetcd monitors them and backs them up, and changes them only on request."""

import base64
import contextlib
import json
import shlex
import socket
import subprocess

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.guides import commands
from support.life import described, refused
from support.members import health, problems
from support.receiver import Receiver
from support.server import VERSIONS, Server, installed_versions, newest_of_each_line
from support.source import HOSTS, IPV6_HOST, Pki, Source, another_machine, load_balancer
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_backups import one, taken
from test_other_sdks import prepared

LABEL = "external, not self-healing"
PASSWORD = "attached secret 1"


@pytest.fixture
def elsewhere():
    """The prefix of commands on the source's machine. Neither machine has a route to anything else."""
    with another_machine(prepared("ip")) as prefix:
        yield prefix


@contextlib.contextmanager
def served(**settings):
    with Server({"CETCD_LIMITS_REQUESTS_PER_SECOND": "0", "CETCD_MONITOR_INTERVAL_SECONDS": "1", **settings}, remote=False) as server:
        yield server.start()


def restore_tested(api, instance, name):
    taken(api, instance, name)
    state = until(f"{name} has been tested", lambda: {one(api, instance, name)["ProofState"]} & {"passed", "failed"}, RESTORE_TEST_TIMEOUT)
    assert state == {"passed"}, one(api, instance, name)


def statuses(api, instance):
    return [member["Status"] for member in described(api, instance)["Members"]]


def members_with_metrics(api, instance):
    series = api.extension("DescribeEtcdMetrics", {"InstanceId": instance, "MetricNames": ["DatabaseSize"]})["Series"]
    return [one["Member"] for one in series if one["Values"]]


def test_kubeadm_cluster_is_unchanged_by_faults_backups_and_detaching(elsewhere, tmp_path):
    # The service offers only the newest 3.5, and the source runs the oldest.
    patches = [version for version in installed_versions() if version.startswith("v3.5.")]
    (tmp_path / "versions").mkdir()
    (tmp_path / "versions" / patches[-1]).symlink_to(VERSIONS / patches[-1])
    receiver = Receiver()
    settings = {
        "CETCD_ETCD_VERSIONS_DIR": str(tmp_path / "versions"),
        "CETCD_ETCD_SEARCH_PATH": "false",
        "CETCD_ETCD_DOWNLOAD": "false",
        "CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}/",
        "CETCD_ALERTS_AFTER_SECONDS": "1",
        "CETCD_CONSOLE_KEYS": "read",
    }
    with contextlib.ExitStack() as stack:
        stack.callback(receiver.stop)
        source = stack.enter_context(Source(tmp_path / "source", patches[0], HOSTS, prefix=elsewhere))
        server = stack.enter_context(served(**settings))
        api = Sdk(server)
        source.etcdctl("put", "/registry/pods/default/web", "running")
        before = source.state()

        # The other two members are found at their advertised URLs.
        instance = cetcd(server, "attach", "kubeadm", "--endpoints", source.urls[0], *source.pki.flags()).strip()
        until("all members are healthy", lambda: statuses(api, instance) == ["Running"] * 3 and not problems(api, instance))
        assert described(api, instance)["Version"] == patches[0]
        assert {"Quorum", "QuotaLeft", "CertificatesFresh", "ClientCertificatesValid"} <= set(health(api, instance))
        for command in (["list"], ["status"], ["get", "kubeadm"]):
            assert LABEL in cetcd(server, *command), command
        assert "attached (not self-healing)" in cetcd(server, "status", "kubeadm")
        assert "node-2" in cetcd(server, "members", "kubeadm")
        assert [policy["Name"] for policy in api.call("DescribeEtcdSnapshotPolicies", {"InstanceId": instance})["SnapshotPolicies"]]
        assert [key["Key"] for key in api.extension("DescribeEtcdKeys", {"InstanceId": instance})["Keys"]] == ["/registry/pods/default/web"]
        until("every member has metrics", lambda: len(members_with_metrics(api, instance)) == 3)
        for command in (["resize", "kubeadm", "5"], ["restart", "kubeadm"], ["move-leader", "kubeadm"], ["recover", "kubeadm"]):
            assert LABEL in cetcd(server, *command, code=3), command

        source.kill(2)
        until("the alert fires", lambda: "firing" in receiver.heard("MembersHealthy"), 60)
        # If the member was the leader, the alert can fire during the election.
        until("the others have a quorum", lambda: "Quorum" not in problems(api, instance))
        condition = health(api, instance)["MembersHealthy"]
        assert "node-2" in condition["Reason"] and "does not restart" in condition["Advice"]
        restore_tested(api, instance, "while-degraded")
        source.kill(1)
        until("quorum loss is reported", lambda: "Quorum" in problems(api, instance))
        server.kill()
        server.start()
        source.start(1)
        source.start(2)
        until("the cluster is healthy again", lambda: statuses(api, instance) == ["Running"] * 3 and not problems(api, instance), 60)

        assert "--new" in cetcd(server, "snapshot", "restore", "kubeadm", "while-degraded", "--replace", code=3)
        cetcd(server, "snapshot", "restore", "kubeadm", "while-degraded", "--new", "copy", "--size", "1")
        assert "running" in cetcd(
            server, "ctl", "copy", "--", "get", "/registry/pods/default/web", CETCD_ETCD_VERSIONS_DIR=str(tmp_path / "versions")
        )
        cetcd(server, "snapshot", "download", "kubeadm", "while-degraded", "--to", str(tmp_path / "snapshot.db"))
        subprocess.run([VERSIONS / patches[0] / "etcdutl", "snapshot", "status", tmp_path / "snapshot.db"], check=True, capture_output=True)

        assert "Detached" in output_of(server, "delete", "kubeadm")
        assert source.state() == before


@pytest.mark.parametrize("version", newest_of_each_line())
@pytest.mark.variant
def test_plain_http_with_a_password_over_ipv6(elsewhere, tmp_path, version):
    with Source(tmp_path, version, [IPV6_HOST], prefix=elsewhere, tls=False) as source, served() as server:
        api = Sdk(server)
        source.etcdctl("put", "key", "value")
        source.enable_auth("backup", "first")
        before = source.state()
        for login in ({}, {"ETCDCTL_USER": "backup:wrong"}):
            assert "rejected the credentials" in cetcd(server, "attach", "legacy", "--endpoints", source.urls[0], code=3, **login)
        assert cetcd(server, "list", "--output", "json") == []

        instance = cetcd(
            server, "attach", "legacy", ETCDCTL_ENDPOINTS=f"{IPV6_HOST}:2379", ETCDCTL_USER="backup", ETCDCTL_PASSWORD="first"
        ).strip()
        until("the member is healthy", lambda: statuses(api, instance) == ["Running"])

        # A restart makes the service check the password at once.
        source.etcdctl("user", "passwd", "backup", "--interactive=false", stdin="second\n")
        server.kill()
        server.start()
        until("the rejected password is reported", lambda: "ClusterAccessible" in problems(api, instance))
        cetcd(server, "attach", "legacy", "--update", "--user", "backup", "--password-stdin", stdin="second\n")
        until("the new password works", lambda: statuses(api, instance) == ["Running"] and not problems(api, instance))
        restore_tested(api, instance, "with-password")
        cetcd(server, "delete", "legacy")
        assert source.state() == before


@pytest.mark.variant
def test_load_balancer_by_name_with_forbidden_advertised_urls(elsewhere, tmp_path, version):
    with (
        Source(tmp_path, version, HOSTS, prefix=elsewhere) as source,
        load_balancer(HOSTS) as port,
        served(CETCD_EXTERNAL_ALLOWED_NETWORKS="127.0.0.0/8") as server,
    ):
        api = Sdk(server)
        source.enable_auth("backup", PASSWORD)
        login = {"ETCDCTL_USER": "backup", "ETCDCTL_PASSWORD": PASSWORD}
        assert "external.allowed_networks" in cetcd(
            server, "attach", "direct", "--endpoints", source.urls[0], *source.pki.flags(), code=3, **login
        )

        instance = cetcd(server, "attach", "balanced", "--endpoints", f"https://localhost:{port}", *source.pki.flags(), **login).strip()
        until("only the unreached members are reported", lambda: problems(api, instance) == {"MembersObserved"})
        assert described(api, instance)["Status"] == "running"
        # The members would respond at their advertised URLs, so no connection was made to those.
        assert [member["Endpoint"] for member in cetcd(server, "members", "balanced", "--output", "json")] == [""] * 3
        until("metrics are attributed to members", lambda: len(members_with_metrics(api, instance)) > 1)
        restore_tested(api, instance, "through-the-balancer")
        assert "no direct connection" in cetcd(server, "defrag", "balanced", code=1)

        secrets = [login["ETCDCTL_PASSWORD"], (source.pki.folder / "healthcheck-client.key").read_text().splitlines()[5]]
        for file in [server.log, server.data_dir / "audit.log", *server.data_dir.glob("cetcd.db*")]:
            assert not any(secret.encode() in file.read_bytes() for secret in secrets), file

        # The setting also applies to clusters that are already attached.
        server.stop()
        server.settings["CETCD_EXTERNAL_ALLOWED_NETWORKS"] = "192.168.0.0/16"
        server.start()
        until("the connection is forbidden", lambda: "external.allowed_networks" in health(api, instance)["ClusterAccessible"]["Reason"])


def test_failed_attach_names_the_cause_and_leaves_nothing(elsewhere, tmp_path, version):
    with (
        Source(tmp_path / "source", version, HOSTS[:1], prefix=elsewhere) as source,
        served() as server,
        socket.create_server(("127.0.0.1", 0)) as listener,
    ):
        api, url, flags = Sdk(server), source.urls[0], source.pki.flags()
        stranger = Pki(tmp_path / "stranger", HOSTS).flags()
        hosted = cetcd(server, "create", "hosted", "--size", "1", "--version", version).strip()
        (member,) = cetcd(server, "members", "hosted", "--output", "json")
        for endpoint, more, cause in (
            (f"https://{HOSTS[1]}:2379", flags, "refused"),
            (url, [stranger[0], *flags[1:]], "invalid peer certificate"),
            (url, flags[:1], "No endpoint passed a health check"),
            (url, [*flags[:2], stranger[2]], "`--key`"),
            (url, [], "`--cacert`"),
            (server.url, [], "belongs to this cetcd service"),
            (f"http://localhost:{server.port}", [], "belongs to this cetcd service"),
            (described(api, hosted)["Endpoint"], flags, "belongs to this cetcd service"),
            (member["Endpoint"], flags, "belongs to this cetcd service"),
        ):
            assert cause in cetcd(server, "attach", "wrong", "--endpoints", endpoint, *more, code=3), (endpoint, more)

        team = cetcd(server, "account", "create", "team", "--output", "json")
        request = {"Name": "theirs", "Endpoints": [f"http://127.0.0.1:{listener.getsockname()[1]}"]}
        raw = server.raw()
        raw.secret_id, raw.secret_key = team["SecretId"], team["SecretKey"]
        until(
            "another account has no allowed network", lambda: "external.allowed_networks" in raw.call("AttachEtcdCluster", request).message
        )
        raw.close()
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()
        assert [one["Name"] for one in cetcd(server, "list", "--output", "json")] == ["hosted"]


@pytest.mark.variant
def test_full_cluster_is_repaired_only_on_request(elsewhere, tmp_path, version):
    with (
        Source(tmp_path, version, HOSTS[:1], prefix=elsewhere, tls=False, flags=[f"--quota-backend-bytes={4 << 20}"]) as source,
        served(CETCD_CONSOLE_KEYS="write") as server,
    ):
        api = Sdk(server)
        instance = cetcd(server, "attach", "full", "--endpoints", source.urls[0]).strip()
        until("the quota is exhausted", lambda: "space exceeded" in source.etcdctl("put", "big", stdin="x" * 500_000, check=False).stderr)
        until("the alarm is reported", lambda: {"SpaceLeft", "QuotaLeft"} <= problems(api, instance))
        alarms = api.extension("DescribeEtcdHealth", {"InstanceId": instance})["Alarms"]
        assert alarms == [{"Name": "NOSPACE", "State": "raised"}, {"Name": "CORRUPT", "State": "clear"}]
        assert [alarm["State"] for alarm in cetcd(server, "alarm", "full", "-o", "json")] == ["raised", "clear"]
        assert f"cetcd disarm {instance} NOSPACE" in health(api, instance)["SpaceLeft"]["Advice"]

        # For a hosted instance, cetcd would have compacted the history by the end of this.
        restore_tested(api, instance, "while-full")
        assert source.etcdctl("get", "big", "--rev=2", "--keys-only").stdout.strip() == "big"
        assert "was not disarmed" in cetcd(server, "disarm", "full", "nospace", code=1)
        cetcd(server, "compact", "full")
        assert "compacted" in source.etcdctl("get", "big", "--rev=2", check=False).stderr
        cetcd(server, "defrag", "full")
        assert "NOSPACE" in source.etcdctl("alarm", "list").stdout
        cetcd(server, "disarm", "full", "nospace")
        until("the cluster is healthy", lambda: not problems(api, instance))

        key = {"InstanceId": instance, "Key": base64.b64encode(b"asked").decode(), "Content": "MQ==", "ModRevision": 0}
        api.extension("SetEtcdKey", key)
        assert source.etcdctl("get", "asked", "--print-value-only").stdout.strip() == "1"
        refused("UnsupportedOperation", lambda: api.extension("SetEtcdUser", {"InstanceId": instance, "Name": "app"}))


@pytest.mark.variant
def test_rebuilt_cluster_must_be_accepted_explicitly(elsewhere, tmp_path, version):
    with served() as server:
        api = Sdk(server)
        with Source(tmp_path / "old", version, HOSTS[:1], prefix=elsewhere, tls=False) as source:
            instance = cetcd(server, "attach", "rebuilt", "--endpoints", source.urls[0]).strip()
        with Source(tmp_path / "new", version, HOSTS[:1], prefix=elsewhere, tls=False, flags=["--initial-cluster-token=new"]):
            until("the other cluster is reported", lambda: "another cluster" in health(api, instance)["ClusterAccessible"]["Reason"])
            assert "--accept-new-cluster" in cetcd(server, "attach", "rebuilt", "--update", code=3)
            cetcd(server, "attach", "rebuilt", "--update", "--accept-new-cluster")
            until("the new cluster is healthy", lambda: statuses(api, instance) == ["Running"] and not problems(api, instance))


@pytest.mark.variant
def test_commands_of_the_guide_work(elsewhere, tmp_path, version):
    with Source(tmp_path, version, HOSTS, prefix=elsewhere) as source, served() as server:
        for line in commands("docs/guides/attach.md", without=["Recipes", "Restore the cluster itself"]):
            program, *arguments = shlex.split(line.replace("/etc/kubernetes/pki/etcd", str(source.pki.folder)))
            assert program == "cetcd"
            cetcd(server, *arguments)
        assert [one["Name"] for one in json.loads(cetcd(server, "list", "--output=json"))] == ["prod-copy"]
