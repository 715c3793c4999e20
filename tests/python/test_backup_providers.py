"""Backups behind a proxy that enforces the rules of each storage provider."""

import os
import re
import subprocess
from pathlib import Path

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd, environment_of
from support.life import quiet
from support.members import health, made
from support.minio import ACCESS_KEY, PREFIX, SECRET_KEY
from support.moments import Archived
from support.server import BINARY, Server, needs_own_members
from support.sites import host, lose, rehearse
from support.storage_providers import PROVIDERS
from support.strict_bucket import StrictBucket, write_credentials
from support.waiting import until
from test_backup_azure import doctor
from test_backup_uploads import GRANT, archived_without_serve

pytestmark = [needs_own_members, pytest.mark.timeout(600)]
USABLE = "BackupStorageUsable"


def storage_events(server: Server, instance: str) -> dict[str, str]:
    events = Sdk(server).extension("DescribeEtcdEvents", {"InstanceId": instance})["Events"]
    return {event["Type"]: event["Reason"] for event in events if "backup storage is failing" in event["Message"]}


@pytest.mark.variant
@pytest.mark.parametrize("provider", PROVIDERS)
def test_a_large_snapshot_the_archive_and_the_rehearsal_pass(provider: str, version: str, tmp_path: Path) -> None:
    # R2 would reject this region, which is meant only for Amazon.
    with StrictBucket(provider=provider) as bucket, host({**bucket.settings(), "AWS_REGION": "eu-west-1"}) as server:
        subject = Archived(server.start(), version, tmp_path, name="orders")
        with subject.client() as client:
            for number in range(18):
                client.put(f"large/{number}", os.urandom(500_000).hex(), timeout=60)
        cetcd(server, "snapshot", "create", "orders", "large")
        assert sum(bool({"partNumber", "blockid"} & set(one.query)) for one in bucket.requests("PUT", f"^{subject.id}/data/")) >= 2
        cetcd(server, "snapshot", "verify", "orders", "large")
        latest = subject.put("key", "latest")
        until("doctor is content", lambda: doctor(server).startswith("ok"), 60, 1)
        assert server.stop() == 0
        lose(server)

        lines, _ = rehearse(server, bucket.settings(), tmp_path / "work", "orders")
        assert [lines["orders"][field] for field in ("Result", "Source", "Revision")] == ["passed", "archive", latest]
        assert bucket.refused == []


def test_doctor_uploads_in_parts_and_reads_transition_rules() -> None:
    with StrictBucket(provider="gcs") as bucket, Server({}) as server:
        assert doctor(server, **bucket.settings()).startswith("ok")
        assert sum("partNumber" in one.query for one in bucket.log) == 2
        assert bucket.names() == set()

        transition = "<Transition><Days>30</Days><StorageClass>GLACIER</StorageClass></Transition>"
        bucket.lifecycle = f"<Rule><ID>thrift</ID><Status>Enabled</Status><Filter><Prefix>{PREFIX}/</Prefix></Filter>{transition}</Rule>"
        assert re.match('warning: .*"thrift".* GLACIER after 30 days', doctor(server, **bucket.settings()))

        bucket.lifecycle = "<Rule><Action><Delete/></Action><Condition><Age>2</Age></Condition></Rule>"
        assert re.match('warning: .*"#1".* deletes snapshots', doctor(server, **bucket.settings()))
        bucket.lifecycle = "<Rule><Remove/></Rule>"
        assert re.match("warning: .*does not understand the lifecycle rules", doctor(server, **bucket.settings()))


@pytest.mark.variant
def test_doctor_fails_if_any_request_of_a_backup_is_refused(version: str, tmp_path: Path) -> None:
    with StrictBucket() as bucket, host(bucket.settings()) as server:
        Archived(server.start(), version, tmp_path)
        for is_refused in (
            lambda request, _: request.method == "POST" and "uploads" in request.query,
            lambda request, _: request.query.get("partNumber") == "2",
            lambda request, _: request.method == "POST" and "uploadId" in request.query,
            lambda request, name: request.method == "HEAD" and name.startswith("probe/doctor"),
            lambda request, name: request.method == "PUT" and name.startswith("archive/"),
        ):
            bucket.fault = lambda *request, is_refused=is_refused: (403, "AccessDenied") if is_refused(*request) else None
            assert re.match("failed: .*HTTP 403", doctor(server))
            assert (bucket.minio.uploads(), bucket.names("multipart")) == ([], set())


@pytest.mark.variant
def test_a_pods_grant_for_cos_allows_only_its_own_archive(version: str, tmp_path: Path) -> None:
    with StrictBucket(provider="cos") as bucket, host(bucket.settings()) as server:
        subject = Archived(server.start(), version, tmp_path)
        (archiver,) = server.processes("archiver")
        variables = dict(line.split("=", 1) for line in Path(f"/proc/{archiver.pid}/environ").read_text().split("\0") if line)
        assert server.stop() == 0

        credentials = write_credentials(tmp_path / "keys", ACCESS_KEY, SECRET_KEY)
        storage = Path(archiver.flag("dir")) / "config/storage"
        command = [GRANT, storage, subject.id, bucket.settings()["CETCD_BACKUP_URL"], credentials, "{}", "post"]
        writes_elsewhere = subprocess.check_output(command, env={"ARCHIVER_FILE_KEY": variables["ARCHIVER_FILE_KEY"]}, text=True)
        assert writes_elsewhere.strip() == "false"
        revision = archived_without_serve(subject, bucket.minio, "by a form")
        until("the proxy has logged the form", lambda: bucket.requests("POST", "/log/"))
        archive.archived(server.start(), subject.id, revision)
        assert archive.verify(server, subject.id)["Problems"] == []


@pytest.mark.variant
def test_an_immutable_container_is_usable(version: str, tmp_path: Path) -> None:
    with StrictBucket(provider="azure") as bucket, host(bucket.settings()) as server:
        bucket.immutable = True
        subject = Archived(server.start(), version, tmp_path, name="orders")
        assert health(subject.api, subject.id)[USABLE]["Holds"]
        cetcd(server, "snapshot", "create", "orders", "kept")
        for _ in range(2):
            cetcd(server, "snapshot", "test", "orders", "kept")
        until("a probe that could not overwrite has ended", lambda: bucket.requests("DELETE", r"^probe/.*-\d{10}$"), 150, 0.5)
        assert re.match("warning: .*did not delete a test object.*BlobImmutableDueToPolicy", doctor(server))
        assert storage_events(server, subject.id) == {}

        cetcd(server, "snapshot", "restore", "orders", "kept", "--replace")
        latest = subject.put("key", "latest")
        assert server.stop() == 0
        lose(server)
        lines, _ = rehearse(server, bucket.settings(), tmp_path / "work", "orders")
        assert [lines["orders"][field] for field in ("Result", "Revision")] == ["passed", latest]


@pytest.mark.variant
def test_an_outage_leaves_events_and_retries_name_their_end(version: str, tmp_path: Path) -> None:
    with StrictBucket() as bucket, host(bucket.settings()) as server, (tmp_path / "said").open("w") as output:
        instance, _, _ = made(server.start(), version, tmp_path, 1)
        quiet(Sdk(server), instance)
        bucket.fault = lambda *_: (503, "SlowDown")
        with subprocess.Popen([BINARY, "snapshot", "create", instance, "late"], env=environment_of(server), stderr=output) as create:
            try:
                notice = r"Attempt \d of 5 failed: .*SlowDown.* until at least \d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ"
                until("the retries are explained", lambda: re.search(notice, (tmp_path / "said").read_text()), 60)
                assert "SlowDown" in until("the outage has an event", lambda: storage_events(server, instance), 90, 0.5)["ConditionRaised"]
            finally:
                bucket.fault = lambda *_: None
        assert create.returncode == 0
        until("its end has an event", lambda: "ConditionCleared" in storage_events(server, instance), 90, 0.5)
