"""The archive of an attached cluster: history, undo and restores, and the faults of its watch."""

import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import grpc
import pytest
from support import archive
from support.command import cetcd, output_of
from support.etcd import _field, _int_field
from support.life import described
from support.members import problems
from support.migration import peer_flags
from support.moments import call, now
from support.replicas import but, leader, replicated
from support.server import VERSIONS, installed_versions
from support.waiting import RESTORE_TEST_TIMEOUT, until
from support.watched import Watched
from test_attach import served
from test_attach_data_loss import accept, kill_all, local_source, reported_loss, start_all

pytestmark = pytest.mark.timeout(600)


def test_attached_cluster_gets_history_undo_and_restores(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, served(CETCD_CONSOLE_KEYS="write") as server:
        subject = Watched(server, source, tmp_path)
        assert all(limit in subject.printed for limit in ("no user", "users and roles", "leases are approximate", "a gap"))
        subject.put("/app/a", "good")
        good = subject.time()
        source.etcdctl("del", "/app/a")
        source.etcdctl("compact", str(subject.put("/other", "later")))
        before = source.state()

        history = cetcd(server, "history", "prod", "/app/a", "-o", "json")
        found = [(change["Operation"], change["User"], change["Cause"]) for change in history["Changes"]]
        assert found == [("delete", None, "unknown"), ("put", None, "unknown")]
        assert any("no user" in warning for warning in history["Coverage"]["Warnings"])
        assert "/app/" in cetcd(server, "top", "prod", "--keys")
        assert "leases are approximate" in output_of(server, "restore", "prod", "--at", good, "--new", "copy", "--size", "1")
        assert cetcd(server, "ctl", "copy", "--", "get", "", "--prefix").split() == ["/app/a", "good"]
        assert source.state() == before

        cetcd(server, "undo", "prod", "--prefix", "/app/", "--to", good, "--yes")
        assert source.etcdctl("get", "/app/a").stdout.split() == ["/app/a", "good"]
        cetcd(server, "archive", "disable", "prod")
        stopped = subject.describe()
        assert (stopped["Source"], stopped["LatestRevision"], stopped["Gaps"]) == ("watch", before[0] + 1, [])


def test_kine_is_named_as_unsupported(patient_server):
    # kine's responses have empty headers, and it lists one member without an ID.
    header = _field(1, b"")
    responses = {
        "Maintenance": {"Status": header + _field(2, b"3.5.13")},
        "KV": {"Range": header},
        "Cluster": {"MemberList": header + _field(2, _field(2, b"kine"))},
    }
    with ThreadPoolExecutor(2) as threads:
        kine = grpc.server(threads)
        for service, methods in responses.items():
            handlers = {name: grpc.unary_unary_rpc_method_handler(lambda *_, body=body: body) for name, body in methods.items()}
            kine.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(f"etcdserverpb.{service}", handlers)])
        port = kine.add_insecure_port("127.0.0.1:0")
        kine.start()
        try:
            for endpoint in (f"http://127.0.0.1:{port}", "unix:///var/lib/rancher/k3s/server/kine.sock"):
                assert "kine is not supported" in cetcd(patient_server, "attach", "k3s", "--endpoints", endpoint, "--archive", code=3)
        finally:
            kine.stop(None).wait()


@pytest.mark.variant
def test_rolled_back_source_gets_a_new_timeline(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, served(CETCD_CONSOLE_KEYS="write") as server:
        subject, data = Watched(server, source, tmp_path), source.folder / "node-0"
        subject.put("key", "shared")
        kill_all(source)
        shutil.copytree(data, tmp_path / "image")
        start_all(source)
        revision = subject.put("key", "lost")
        before, first = subject.time(), subject.describe()["Timeline"]
        server.kill()
        kill_all(source)
        shutil.rmtree(data)
        shutil.move(tmp_path / "image", data)
        start_all(source)
        with subject.client() as client:
            assert [client.put("key", "other") for _ in range(20)] == list(range(revision, revision + 20))
        server.start()
        reported_loss(subject.api, subject.id)
        second = archive.wait(server, subject.id, "a new timeline", lambda it: it["State"] == "archiving" and it["Timeline"] != first)
        assert [span["LastRevision"] for span in second["Spans"]] == [revision, revision + 19]

        cetcd(server, "restore", "prod", "--at", "latest", "--new", "latest", "--size", "1")
        assert cetcd(server, "ctl", "latest", "--", "get", "key").split() == ["key", "lost"]

        # The running cluster has other data at the same revision.
        cetcd(server, "undo", "prod", "key", "--to", before, "--yes")
        assert source.etcdctl("get", "key").stdout.split() == ["key", "lost"]
        accept(server, source, subject.id)
        subject.put("key", "accepted")
        assert subject.restored("key", Time=before) == "lost"


@pytest.mark.variant
def test_member_without_a_leader_is_not_a_quiet_cluster(version, tmp_path):
    with local_source(tmp_path / "source", version, 3) as source, served() as server:
        subject = Watched(server, source, tmp_path)
        subject.put("key", "before")
        source.kill(1)
        source.kill(2)
        cut_at = now()
        failing = archive.wait(server, subject.id, "the archive fails", lambda found: found["State"] == "failing")
        assert datetime.fromisoformat(failing["Latest"]) <= datetime.fromisoformat(cut_at) + timedelta(seconds=1)
        assert "ArchiveCurrent" in problems(subject.api, subject.id)
        until("the loss of quorum is seen", lambda: {"Quorum", "ClusterAccessible"} & set(problems(subject.api, subject.id)))
        cetcd(server, "restore", "prod", "--at", "latest", "--new", "latest", "--size", "1")
        assert cetcd(server, "ctl", "latest", "--", "get", "key").split() == ["key", "before"]
        source.start(1)
        with subject.client() as client:
            until("the source serves", client.answers)
        subject.put("key", "after")
        assert not subject.describe()["Gaps"]


def issue_until(pki, name, end):
    """`openssl x509` counts whole days, and `openssl ca` takes a time."""
    pki.issue(name)
    (pki.folder / "index").touch()
    (pki.folder / "ca.cnf").write_text(
        "[ca]\ndefault_ca=own\n[own]\ndatabase=index\nserial=ca.srl\nnew_certs_dir=.\npolicy=any\n[any]\ncommonName=supplied\n"
    )
    flags = "-batch -config ca.cnf -cert ca.crt -keyfile ca.key -md sha256 -rand_serial -notext -in request -extfile extensions"
    command = ["openssl", "ca", *flags.split(), "-enddate", f"{end:%y%m%d%H%M%SZ}", "-out", f"{name}.crt"]
    subprocess.run(command, cwd=pki.folder, check=True, capture_output=True)


@pytest.mark.variant
def test_expired_client_certificate_is_not_a_quiet_cluster(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, served() as server:
        subject, end = Watched(server, source, tmp_path), datetime.now(UTC) + timedelta(seconds=15)
        issue_until(source.pki, "brief-client", end)
        cetcd(server, "attach", "prod", "--update", *source.pki.flags("brief-client"))
        subject.put("key", "before")
        until("the certificate expires", lambda: datetime.now(UTC) > end)
        # An open connection outlasts its certificate.
        kill_all(source)
        start_all(source)
        source.etcdctl("put", "key", "unseen")
        failing = archive.wait(server, subject.id, "the archive fails", lambda found: found["State"] == "failing")
        assert "client certificate expired" in failing["Message"] and "--update" in failing["Message"]
        cetcd(server, "attach", "prod", "--update", *source.pki.flags())
        assert not archive.archived(server, subject.id, source.state()[0])["Gaps"]


@pytest.mark.variant
def test_daily_test_passes_with_another_patch_an_alarm_and_compactions(tmp_path):
    # The service has only the newest 3.5, and the source runs the oldest.
    patches = [version for version in installed_versions() if version.startswith("v3.5.")]
    (tmp_path / "versions").mkdir()
    (tmp_path / "versions" / patches[-1]).symlink_to(VERSIONS / patches[-1])
    settings = {"CETCD_ETCD_VERSIONS_DIR": str(tmp_path / "versions"), "CETCD_ETCD_SEARCH_PATH": "false", "CETCD_ETCD_DOWNLOAD": "false"}
    with local_source(tmp_path / "source", patches[0]) as source, served(**settings, CETCD_BACKUP_ARCHIVE_TEST_SECONDS="2") as server:
        subject = Watched(server, source, tmp_path, flags=())
        with subject.client() as client:
            activate, no_space = 1, 1
            call(client, "Maintenance/Alarm", _int_field(1, activate) + _int_field(2, client.status()["member"]) + _int_field(3, no_space))
        cetcd(server, "archive", "enable", "prod")
        source.etcdctl("alarm", "disarm")
        subject.put("key", "compacted")
        source.etcdctl("compact", str(subject.put("key", "kept")))
        subject.put("later", "value")
        for _ in range(2):  # the first may have sampled an earlier moment
            last = subject.describe()["TestedAt"]
            until("the archive is tested", lambda last=last: subject.describe()["TestedAt"] != last, RESTORE_TEST_TIMEOUT)
            assert not subject.describe()["TestError"]
        for segment in server.data_dir.glob(f"backups/archive/{subject.id}/*/log/*"):
            segment.write_bytes(segment.read_bytes()[::-1])
        assert "damaged" in until("the test fails", lambda: subject.describe()["TestError"], RESTORE_TEST_TIMEOUT)


@pytest.mark.variant
def test_migration_keeps_the_earlier_moments(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, served(CETCD_CONSOLE_KEYS="write") as server:
        subject = Watched(server, source, tmp_path)
        attached = subject.put("key", "attached")
        cetcd(server, "migrate", "start", "prod", *peer_flags(source, None), "--size=1")
        subject.put("key", "migrating")
        migrating = subject.time()
        until("no client is left", lambda: "streams" not in cetcd(server, "migrate", "status", "prod"))
        cetcd(server, "migrate", "finish", "prod", "--yes")
        hosted = archive.wait(
            server, subject.id, "the WAL is archived", lambda it: it["State"] == "archiving" and "watch" not in it["Timeline"]
        )
        assert (hosted["Source"], hosted["Limits"], hosted["Gaps"]) == ("wal", [], [])
        assert subject.restored("key", Revision=attached) == "attached"
        assert subject.restored("key", Time=migrating) == "migrating"
        assert len(cetcd(server, "history", "prod", "key", "-o", "json")["Changes"]) == 2


@pytest.mark.variant
def test_only_the_leading_replica_watches(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, replicated(tmp_path, version) as (servers, _):
        first = leader(servers)
        others = but(servers, first)
        subject = Watched(others[0], source, tmp_path)

        def watching():
            return [server for server in servers if "watching the cluster" in server.log.read_text()]

        subject.put("key", "first")
        timeline = subject.describe()["Timeline"]
        assert watching() == [first]
        first.kill()
        try:
            found = archive.archived(others[0], subject.id, subject.put("key", "second"))
        finally:
            first.start()
        assert (found["Timeline"], len(found["Spans"]), found["Gaps"]) == (timeline, 1, [])
        assert set(watching()) == {first, leader(servers)}


@pytest.mark.variant
def test_spool_outlasts_a_restart_a_compaction_and_detaching(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, served() as server:
        subject = Watched(server, source, tmp_path)
        folder, aside = server.data_dir / "backups/archive", tmp_path / "aside"
        folder.rename(aside)
        folder.touch()
        with subject.client() as client:
            spooled = client.put("key", "spooled")
            archive.wait(server, subject.id, "the archive fails", lambda found: found["State"] == "failing" and found["SpoolBytes"])
            server.kill()
            source.etcdctl("compact", str(spooled))
            server.start()
            folder.unlink()
            aside.rename(folder)
            subject.put("key", "resumed")
            last = client.put("key", "last")
        cetcd(server, "delete", "prod", "--yes")
        until("the cluster is detached", lambda: not described(subject.api, subject.id))
        kept = subject.describe()
        assert (kept["LatestRevision"], kept["Gaps"]) == (last, [])
        assert subject.restored("key", Revision=spooled) == "spooled"
        until("the watcher's files are removed", lambda: not any((server.data_dir / "runtime/watchers").iterdir()))
        assert "a watch" in output_of(server, "archive", "status", subject.id)


def overwrite(client, times):
    """Puts one key that often, in parallel. Returns the last revision."""
    put = client.channel.unary_unary("/etcdserverpb.KV/Put")
    for _ in range(0, times, 500):
        for reply in [put.future(_field(1, b"key") + _field(2, b"earlier"), timeout=60) for _ in range(500)]:
            reply.result()
    return client.put("key", "last")


@pytest.mark.variant
def test_long_log_is_compacted_and_long_backlog_is_a_gap(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, served() as server:
        subject = Watched(server, source, tmp_path)
        with subject.client() as client:
            watched = overwrite(client, 10_500)
            archive.archived(server, subject.id, watched)
            server.stop()
            unwatched = overwrite(client, 20_000)
        server.start()
        found = archive.archived(server, subject.id, unwatched)
        assert [(gap["FirstRevision"], gap["LastRevision"]) for gap in found["Gaps"]] == [(watched, unwatched)]
        with subject.copy(Revision=watched) as (client, snapshot):
            assert (client.get("key"), snapshot["Revision"], snapshot["Keys"]) == ("last", watched, 2)
