"""An undo takes away no space, no lock and not its own source, and works without the archive."""

import re
import subprocess
import urllib.request
from types import SimpleNamespace

import pytest
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client, etcdctl
from support.life import refused
from support.load import fill
from support.members import made
from support.progress import caught_up
from support.server import VERSIONS, free_port, needs_own_members, newest_of_each_line, server_fixture
from support.source import Source
from support.undo import printed_commands, reversal, suggested
from support.waiting import until

MB = 1_000_000
REFUSED = 3

server = server_fixture(
    {"CETCD_CONSOLE_KEYS": "write", "CETCD_LIMITS_REQUESTS_PER_SECOND": "0", "CETCD_EXTERNAL_ALLOWED_NETWORKS": "127.0.0.0/8"},
    scope="module",
)


def hosted(server, version, folder, **others):
    instance, etcd, certificates = made(server, version, folder, 1, **others)

    def ctl(*words):
        return etcdctl(version, etcd["Endpoint"], certificates, *map(str, words)).stdout

    def undo(*words, code=0):
        return output_of(server, "undo", instance, *map(str, words), code=code)

    client = server.on_exit.enter_context(Client(etcd["Endpoint"], certificates))
    return SimpleNamespace(id=instance, client=client, ctl=ctl, undo=undo, url=etcd["Endpoint"], certificates=certificates)


@pytest.fixture(scope="module")
def cluster(server, version, tmp_path_factory):
    return hosted(server, version, tmp_path_factory.mktemp("undo"))


@pytest.fixture
def attached(server, version, tmp_path):
    """Attaches a plain etcd that has the given flags."""

    def attach(*flags):
        source = Source(tmp_path, version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port()), flags=flags)
        server.on_exit.enter_context(source)
        instance = cetcd(server, "attach", f"plain-{free_port()}", "--endpoints", source.urls[0]).strip()
        return instance, source, server.on_exit.enter_context(Client(source.urls[0], None))

    return attach


def test_a_held_lock_and_a_leader_key_are_kept(cluster, version):
    client = cluster.client
    for lease in (11, 12):
        client.grant(lease)
    client.put_leased(["/app/leader"], 11)
    target = client.put("/app/config", "good")
    client.put_leased(["/app/leader"], 12)
    client.put("/app/config", "bad")
    files = [
        f"--{flag}={cluster.certificates / name}" for flag, name in (("cacert", "ca.pem"), ("cert", "client.pem"), ("key", "client.key"))
    ]
    command = [VERSIONS / version / "etcdctl", f"--endpoints={cluster.url}", *files, "lock", "/app/lock"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as holder:
        try:
            lock = holder.stdout.readline().strip()
            output = cluster.undo("/app/", "--prefix", "--to", target)
            assert set(client.prefix("/app/")) == {lock, "/app/leader", "/app/config"}
            assert lock in output
            assert "--allow live-lease" in output
            assert client.get("/app/config") == "good"
            assert '"lease":12' in cluster.ctl("get", "/app/leader", "-w", "json")
            cluster.undo("/app/", "--prefix", "--to", target, "--allow", "live-lease")
            assert set(client.prefix("/app/")) == {"/app/leader", "/app/config"}
        finally:
            holder.kill()


def test_deleted_puts_back_only_the_last_deletion_and_can_be_reversed(cluster, server):
    client = cluster.client
    for name in ("deliberate", "edited", "lost/a", "lost/b"):
        client.put(f"/e/{name}", "old")
    cluster.ctl("del", "/e/deliberate")
    cluster.ctl("del", "--prefix", "/e/lost/")
    client.grant(13)
    client.put_leased(["/e/session"], 13)
    client.revoke(13)
    before = {"/e/edited": "new", "/e/added": "new"}
    for key, value in before.items():
        client.put(key, value)

    listed = cetcd(server, "history", cluster.id, "/e/", "--prefix", "--deleted", "--output", "json")["Changes"]
    assert [(one["Key"], one["Time"]) for one in listed] == [(f"/e/{name}", "") for name in ("session", "lost/b", "lost/a", "deliberate")]
    api, request = Sdk(server), {"InstanceId": cluster.id, "Prefix": "/e/"}
    assert "no WAL archive" in str(refused("OperationDenied", lambda: api.extension("DescribeEtcdHistory", request)))

    output = cluster.undo("--prefix", "/e/", "--deleted")
    assert client.prefix("/e/") == {**before, "/e/lost/a": "old", "/e/lost/b": "old"}
    assert f"--to {listed[-1]['Revision'] - 1}" in output, "the deletion before it is offered"
    cluster.ctl("compact", client.put("/e/lost/b", "edited since"))
    assert "has changed since" in output_of(server, *reversal(output))
    assert client.prefix("/e/") == {**before, "/e/lost/b": "edited since"}
    assert "No key matched" in cluster.undo("--prefix", "/nothing/", "--to", client.status()["revision"])


def test_keys_that_are_left_alone_are_listed_with_their_commands(cluster, server):
    target = cluster.client.put("/l/edited", "old")
    for key in ("/l/edited", "/l/added"):
        cluster.client.put(key, "new")
    commands = printed_commands(cluster.undo("--prefix", "/l/", "--deleted", "--to", target))
    assert cluster.client.prefix("/l/") == {"/l/edited": "new", "/l/added": "new"}
    for command in commands:
        cetcd(server, *command.split()[1:])
    assert cluster.client.prefix("/l/") == {"/l/edited": "old"}


def test_a_large_change_is_applied_and_reversed_after_a_compaction(cluster, server):
    client = cluster.client
    fill(client, "/m/", 1100, "old")
    wanted = client.prefix("/m/")
    cluster.ctl("del", "--prefix", "/m/")
    change = cetcd(server, "history", cluster.id, "--output", "json")["Changes"][0]["Id"]
    later = {"/m/000007": "later", **{f"/m/000003/{number}": "later" for number in range(20)}}
    for key, value in later.items():
        client.put(key, value)
    assert "10 to create" in cluster.undo("--change", change, "--prefix", "/m/00001", "--dry-run")
    pinned = suggested(cluster.undo("--change", change, "--dry-run"), "To apply this preview, run")
    cluster.ctl("compact", client.put("/other", ""), "--physical")
    output = output_of(server, *pinned, code=1)
    assert "incomplete for /m/000007." in output
    assert client.prefix("/m/") == wanted | later
    cetcd(server, *reversal(output))
    assert client.prefix("/m/") == later


def test_a_snapshot_is_offered_and_read_after_a_compaction(cluster, server):
    client = cluster.client
    earlier, revision = client.put("/s/a", "first"), client.put("/s/a", "second")
    cetcd(server, "snapshot", "create", cluster.id, "nightly")
    cluster.ctl("del", "/s/a")
    cluster.ctl("compact", client.put("/s/new", "kept"))
    assert "--from-snapshot nightly" in cluster.undo("/s/a", "--to", revision, code=REFUSED)
    assert "--from-snapshot nightly" in cluster.undo("/s/a", "--deleted", code=REFUSED)
    assert "--from-snapshot nightly" in output_of(server, "history", cluster.id, "/s/a")
    assert re.search(r"nightly was taken \S.* ago", cluster.undo("--prefix", "/s/", "--deleted", "--from-snapshot", "nightly"))
    assert client.prefix("/s/") == {"/s/a": "second", "/s/new": "kept"}
    cluster.undo("/s/a", "--from-snapshot", "nightly", "--to", earlier)
    assert client.get("/s/a") == "first"
    assert "ends at revision" in cluster.undo("/s/a", "--from-snapshot", "nightly", "--to", revision + 1, code=REFUSED)
    cetcd(server, "snapshot", "delete", cluster.id, "nightly")


def test_an_undo_that_does_not_fit_is_refused_and_keeps_its_source(server, attached):
    instance, source, client = attached(f"--quota-backend-bytes={16 * MB}")
    target = fill(client, "/q/", 2400, "x" * 3000)
    wanted = {key: len(value) for key, value in client.prefix("/q/0000").items()}
    source.etcdctl("del", "--prefix", "/q/")
    undo = ["undo", instance, "--prefix", "/q/", "--to", str(target)]
    assert "does not fit the quota" in output_of(server, *undo, "--dry-run", code=REFUSED)
    output = output_of(server, *undo, code=REFUSED)
    assert (client.prefix("/q/"), source.etcdctl("alarm", "list").stdout) == ({}, "")

    source.etcdctl("compact", str(client.put("/other", "")), "--physical")
    source.etcdctl("defrag")
    assert "Put back 2400 of 2400" in output_of(server, *suggested(output, "apply this preview with"))
    assert {key: len(value) for key, value in client.prefix("/q/0000").items()} == wanted
    assert source.etcdctl("alarm", "list").stdout == ""


@pytest.mark.variant
def test_a_hosted_cluster_keeps_its_space(own_server, version, tmp_path):
    cluster = hosted(own_server, version, tmp_path, DiskSize=1)
    for prefix, megabytes in (("/kept/", 250), ("/lost/", 125)):
        target = [cluster.client.put(f"{prefix}{number}", "x" * MB, timeout=30) for number in range(megabytes)][-1]
    cluster.ctl("del", "--prefix", "/lost/")
    assert "does not fit the quota" in cluster.undo("--prefix", "/lost/", "--to", target, code=REFUSED)
    assert cluster.client.status()["revision"] == target + 1
    cluster.undo("/lost/7", "--to", target)


@pytest.mark.variant
@needs_own_members
def test_no_compaction_or_crash_stops_an_undo_and_its_files_go_with_the_instance(own_server, version, tmp_path):
    cluster = hosted(own_server, version, tmp_path)
    target = fill(cluster.client, "/c/", 2500, "a secret value")
    wanted = cluster.client.prefix("/c/")
    cluster.ctl("del", "--prefix", "/c/")
    request = {"InstanceId": cluster.id, "Prefix": "/c/", "Revision": target, "PreviewRevision": target + 1}
    api = Sdk(own_server)
    batch = until("the first batch is written", lambda: (one := api.extension("UndoEtcdKeys", request))["DoneCount"] and one)
    cluster.ctl("compact", cluster.client.status()["revision"], "--physical")
    own_server.kill()
    own_server.start()
    while batch["Next"]:
        batch = api.extension("UndoEtcdKeys", {**request, "After": batch["Next"]})
    assert cluster.client.prefix("/c/") == wanted

    cetcd(own_server, "archive", "enable", cluster.id)
    cetcd(own_server, "history", cluster.id, "/c/000001")
    folders = [own_server.data_dir / name / cluster.id for name in ("undo", "history")]
    assert all(any(folder.iterdir()) for folder in folders)
    assert not any(b"a secret value" in path.read_bytes() for path in folders[0].iterdir())
    cetcd(own_server, "delete", cluster.id)
    until("its plans and its index are gone", lambda: not any(folder.exists() for folder in folders))


@pytest.mark.variant
@needs_own_members
@pytest.mark.parametrize("is_archived", [True, False])
def test_a_revision_on_two_timelines_is_refused(own_server, tmp_path, is_archived):
    release = next((one for one in newest_of_each_line() if one.startswith("v3.4")), None) or pytest.skip("etcd 3.4 is not installed")
    cluster = hosted(own_server, release, tmp_path)
    if is_archived:
        cetcd(own_server, "archive", "enable", cluster.id)
    shared = cluster.client.put("/t/shared", "1")
    cetcd(own_server, "snapshot", "create", cluster.id, "early")
    twice = [cluster.client.put(f"/t/old-{number}", "1") for number in range(4)][-1]
    if is_archived:
        cetcd(own_server, "history", cluster.id, "/t/old-3")
    cetcd(own_server, "snapshot", "restore", cluster.id, "early", "--replace")
    with Client(cluster.url, cluster.certificates) as client:
        assert [client.put(f"/t/new-{number}", "1") for number in range(6)][3] == twice
        before = client.prefix("/t/")
        output = cluster.undo("--prefix", "/t/", "--to", twice, code=REFUSED)
        assert client.prefix("/t/") == before
        current, other = (flags.split() for flags in re.findall(r"`(--[^`]+)`", output))
        cluster.undo("--prefix", "/t/", "--to", twice, *current)
        assert set(client.prefix("/t/")) == {"/t/shared", *(f"/t/new-{number}" for number in range(4))}
        cluster.undo("--prefix", "/t/", "--to", twice, *other)
        assert set(client.prefix("/t/")) == {"/t/shared", *(f"/t/old-{number}" for number in range(4))}
        cluster.undo("--prefix", "/t/", "--to", shared)
        assert set(client.prefix("/t/")) == {"/t/shared"}


@pytest.mark.variant
def test_a_preview_of_large_values_reads_each_revision_about_once(server, attached):
    instance, source, client = attached()
    fill(client, "/v/a", 600, "small")
    target = [client.put(f"/v/large-{number:03}", "x" * MB) for number in range(120)][-1]
    cetcd(server, "snapshot", "create", instance, "whole")
    source.etcdctl("del", "/v/large-050")

    def sent():
        with urllib.request.urlopen(f"{source.urls[0]}/metrics", timeout=10) as response:
            return float(re.search(r"^etcd_network_client_grpc_sent_bytes_total (\S+)", response.read().decode(), re.MULTILINE)[1])

    before = sent()
    assert cetcd(server, "undo", instance, "--prefix", "/v/", "--to", str(target), "--dry-run", "--output", "json")["TotalCount"] == 1
    assert (sent() - before) / (120 * MB) < 6, "two revisions, and at most two oversized pages for each"
    cetcd(server, "undo", instance, "--prefix", "/v/", "--from-snapshot", "whole")
    assert len(client.get("/v/large-050")) == MB


@pytest.mark.variant
def test_uncompacted_history_is_paged_without_a_loss(server, attached):
    instance, source, client = attached()
    client.put("/h/old", "1")
    source.etcdctl("del", "/h/old")
    put = client.channel.unary_unary("/etcdserverpb.KV/Put")
    for _ in range(105):
        for call in [put.future(b"\n\x05/busy") for _ in range(100)]:
            call.result()
    fill(client, "/h/large/", 1500, "x" * 3000)
    source.etcdctl("del", "--prefix", "/h/large/")
    keys, after = [], []
    while after is not None:
        page = cetcd(server, "history", instance, "--deleted", "--limit", "1000", *after, "--output", "json")
        keys += [one["Key"] for one in page["Changes"]]
        after = page["Next"] and ["--after", page["Next"]]
    assert keys == [*(f"/h/large/{number:06}" for number in reversed(range(1500))), "/h/old"]
    cetcd(server, "undo", instance, "/h/old", "--deleted")
    assert client.get("/h/old") == "1"


@pytest.mark.variant
def test_a_deletion_that_a_gap_may_hide_is_not_guessed(server, attached):
    instance, source, client = attached()
    cetcd(server, "archive", "enable", instance)
    client.put("/g/password", "old")
    source.etcdctl("del", "/g/password")
    last = client.put("/g/password", "rotated")
    caught_up(server, instance, "archive", revision=last)
    server.kill()
    source.etcdctl("del", "/g/password")
    source.etcdctl("compact", str(client.put("/other", "")), "--physical")
    server.start()
    until("the gap is known", lambda: cetcd(server, "archive", "status", instance, "-o", "json")["Gaps"], 60)
    for keys in (["/g/password"], ["--prefix", "/g/"]):
        refusal = output_of(server, "undo", instance, *keys, "--deleted", code=REFUSED)
    cetcd(server, "undo", instance, "/g/password", "--deleted", *re.search(r"`(--to [^`]+)`", refusal)[1].split())
    assert client.get("/g/password") == "rotated"
