"""Backups while their storage is moved, misconfigured or unreachable. The storage is MinIO."""

import json
import os
import shutil
import subprocess
import uuid

import pytest
from support.clients import Sdk
from support.command import cetcd, environment_of
from support.etcd import Client
from support.life import creation, credentials_of, described, quiet, refused, wait_until_gone
from support.members import health, made, problems
from support.minio import ACCESS_KEY, BUCKET, PREFIX, Minio
from support.server import BINARY, Server
from support.storage import Storage
from support.store import edit, never_due
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_backups import backups, fill, flip, one, restored, stored_data, taken, unknown

pytestmark = pytest.mark.timeout(600)

NETWORK = {"VpcId": "vpc-abcd1234", "ServiceSubnetId": "subnet-abcd1234", "SubnetIds": ["subnet-abcd1234"], "Size": 1}


@pytest.fixture
def minio():
    with Minio() as minio:
        yield minio


class Service:
    """A server with one small instance that no policy backs up."""

    def __init__(self, version, folder):
        self.server, self.version, self.folder = Server(), version, folder
        self.base = {**self.server.settings, "CETCD_LIMITS_REQUESTS_PER_SECOND": "1000000", "AWS_EC2_METADATA_DISABLED": "true"}

    def start(self, storage):
        """Starts or restarts serve with these backup settings."""
        if self.server.running():
            self.server.stop()
        self.server.settings = {**self.base, **storage}
        self.api = Sdk(self.server.start())

    def create(self, storage):
        self.start(storage)
        self.id, self.etcd, self.certificates = made(self.server, self.version, self.folder, 1)
        quiet(self.api, self.id)
        with Client(self.etcd["Endpoint"], self.certificates) as client:
            client.put("kept/a", "still here")

    def cli(self, *arguments, code=0):
        return cetcd(self.server, *arguments, code=code, **self.server.settings)

    def run(self, *arguments):
        environment = environment_of(self.server, **self.server.settings)
        return subprocess.run([str(BINARY), *arguments], capture_output=True, text=True, timeout=120, check=False, env=environment)

    def doctor(self):
        return next(check for check in json.loads(self.run("doctor", "--output", "json").stdout) if check["Name"] == "backups")

    def snapshot(self, name):
        return one(self.api, self.id, name)

    def wait(self, name, **fields):
        def reached():
            snapshot = self.snapshot(name)
            assert snapshot, f"{name} was deleted"
            return fields.items() <= snapshot.items() and snapshot

        return until(f"{name} has {fields}", reached, RESTORE_TEST_TIMEOUT, 0.1)

    def proved(self, name):
        taken(self.api, self.id, name)
        return self.wait(name, ProofState="passed")

    def condition(self, kind):
        return health(self.api, self.id)[kind]

    def failing(self, kind):
        return until(f"{kind} fails", lambda: not (found := self.condition(kind))["Holds"] and found, 120)["Reason"]

    def change_records(self, names, change):
        self.server.stop()
        for name in names:
            edit(self.server, f"/snapshots/{self.id}/{name}", change)

    def assert_restores(self, name):
        new = restored(self.api, {"InstanceId": self.id, "SnapshotName": name, "NewInstance": {"Name": f"of-{name}", **NETWORK}})
        with Client(described(self.api, new)["Endpoint"], credentials_of(self.api, new, self.folder / uuid.uuid4().hex)) as client:
            assert client.get("kept/a") == "still here"


@pytest.fixture
def service(version, tmp_path):
    service = Service(version, tmp_path)
    with service.server:
        yield service


def move_objects(minio, source, target):
    for key in minio.list(source):
        minio.put(target + key.removeprefix(source), minio.get(key))
        minio.delete(key)


def without_location(record):
    """As earlier releases wrote it."""
    for field in ("location", "trouble", "test_error", "record_only"):
        record.pop(field, None)


@pytest.mark.variant
def test_half_moved_bucket_loses_nothing_and_recovers(service, minio):
    service.create(minio.settings(prefix="old"))
    api, instance = service.api, service.id
    policy = {"InstanceId": instance, "SnapshotPolicyName": "yearly", "BackupSettings": {"BackupInterval": 31_536_000, "MaxBackupCount": 5}}
    service.proved("first")
    api.call("CreateEtcdSnapshotPolicy", policy)
    service.change_records(["first"], lambda record: record.update({"origin": {"kind": "policy", "policy": "yearly"}}))
    never_due(service.server, instance, "yearly")
    move_objects(minio, f"old/{instance}/data/", f"new/{instance}/data/")
    data = minio.list(f"new/{instance}/data/")

    service.start(minio.settings(prefix="new"))
    missing = service.wait("first", State="missing", ProofState="none")
    assert "not found" in missing["StorageMsg"]
    assert "first" in service.failing("BackupsPresent") and service.condition("BackupsProved")["Holds"]
    assert "first" not in [
        snapshot["Name"] for snapshot in service.api.call("DescribeEtcdSnapshots", {"InstanceId": instance})["Snapshots"]
    ]
    assert "missing" in service.cli("snapshot", "list", instance)
    assert "is missing" in service.cli("--dry-run", "snapshot", "restore", instance, "first", "--replace", code=3)
    assert "is missing" in service.cli("snapshot", "test", instance, "first", code=1)
    # Retention goes before restore tests, so it has had its turn once a later snapshot has passed.
    service.proved("later")
    assert set(data) <= set(minio.list(f"new/{instance}/data/"))

    move_objects(minio, f"old/{instance}/", f"new/{instance}/")
    service.wait("first", State="done", ProofState="passed", Location=minio.url(prefix="new"))
    until("the condition clears", lambda: service.condition("BackupsPresent")["Holds"], 90)
    service.assert_restores("first")


@pytest.mark.variant
def test_old_data_without_a_manifest_survives_a_start(service):
    service.create({})
    service.proved("first")
    (data,) = stored_data(service.server, service.id)
    service.server.stop()
    (data.parent.parent / "manifests" / data.name).unlink()
    unrecorded = shutil.copy(data, data.with_name("snap-unrecorded"))
    for path in (data, unrecorded):
        os.utime(path, (0, 0))
    service.start({})
    service.proved("later")
    assert data.exists() and unrecorded.exists()
    assert service.snapshot("first")["State"] == "missing"
    service.cli("snapshot", "delete", service.id, "first", "--record-only")
    until("the record is gone", lambda: service.snapshot("first") is None)
    assert data.exists()


@pytest.mark.variant
def test_adopt_skips_a_snapshot_without_data(service, minio):
    service.create(minio.settings())
    instance = service.id
    service.proved("first")
    saved = {key: minio.get(key) for key in minio.list(f"{PREFIX}/{instance}/")}
    service.api.call("ModifyEtcdAttribute", {"InstanceId": instance, "EnableDeleteCos": True})
    service.cli("delete", instance, "--yes")
    for key, body in saved.items():
        if "/data/" not in key:
            minio.put(key, body)
    assert "its data was not found" in service.cli("snapshot", "adopt", instance, code=1)
    assert unknown(service.api, instance)
    for key, body in saved.items():
        minio.put(key, body)
    assert service.cli("snapshot", "adopt", instance).split() == ["first"]


def test_earlier_locations_stay_readable_and_can_be_moved(service, minio):
    service.create({})
    instance = service.id
    service.proved("in-folder")
    service.change_records(["in-folder"], without_location)
    with Minio(secret="the-secret-of-another-server") as earlier:
        service.start(earlier.settings())
        service.proved("in-earlier")
        service.start(minio.settings())
        for name in ("in-folder", "in-earlier"):
            service.cli("snapshot", "verify", instance, name)
        service.assert_restores("in-earlier")
        assert "cetcd snapshot move" in service.doctor()["Finding"]
        assert not any(earlier.secret.encode() in path.read_bytes() for path in service.server.data_dir.glob("cetcd.db*"))

        # What an interrupted move leaves, or a copy that went wrong.
        (key,) = earlier.list(f"{PREFIX}/{instance}/data/")
        minio.put(key, bytes(len(earlier.get(key))))
        results = service.cli("snapshot", "move", service.etcd["Name"], "--output", "json")
        assert {result["Name"]: result["Result"] for result in results} == {"in-folder": "moved", "in-earlier": "moved"}
        assert minio.get(key) == earlier.get(key)
    shutil.rmtree(service.server.data_dir / "backups" / instance)
    assert {result["Result"] for result in service.cli("snapshot", "move", "--output", "json")} == {"unchanged"}
    for name in ("in-folder", "in-earlier"):
        service.wait(name, State="done", Location=minio.url(), StorageMsg="")
        service.cli("snapshot", "verify", instance, name)
    assert f"{PREFIX}/{instance}/key" in minio.list()
    assert service.doctor()["State"] == "ok"


@pytest.mark.variant
def test_move_does_not_switch_to_a_damaged_copy(service, minio, chance):
    service.create({})
    location = service.proved("first")["Location"]
    (data,) = stored_data(service.server, service.id)
    flip(data, 100, chance)
    service.start(minio.settings())
    assert "damaged" in service.cli("snapshot", "move", code=1)
    assert service.snapshot("first")["Location"] == location
    assert minio.list(f"{PREFIX}/{service.id}/manifests/") == []


@pytest.mark.variant
def test_mistyped_prefix_does_not_block_restores(service, minio):
    service.create(minio.settings())
    service.proved("first")
    service.start(minio.settings(prefix="cetdc"))
    service.proved("during-typo")
    service.cli("snapshot", "test", service.id, "first")
    service.start(minio.settings())
    service.cli("snapshot", "test", service.id, "during-typo")
    service.assert_restores("first")


@pytest.mark.variant
def test_old_records_are_found_in_a_location_given_by_hand(service, minio, tmp_path):
    service.create({})
    instance = service.id
    service.proved("first")

    def as_after_a_typo(record):
        without_location(record)
        record["drill"].update({"passed": False, "message": f"{instance} has no snapshot {record['object']}"})

    service.change_records(["first"], as_after_a_typo)
    folder = service.server.data_dir / "backups"
    with Minio(secret="the-secret-of-another-server") as unknown_storage:
        for path in filter(os.path.isfile, (folder / instance).rglob("*")):
            unknown_storage.put(f"{PREFIX}/{path.relative_to(folder)}", path.read_bytes())
        shutil.rmtree(folder / instance)
        service.start(minio.settings())
        service.wait("first", State="missing", Location=None)
        assert "is missing" in service.cli("snapshot", "move", code=1)
        assert "SignatureDoesNotMatch" in service.cli("snapshot", "move", "--from", unknown_storage.url(), code=1)
        (tmp_path / "secret").write_text(unknown_storage.secret + "\r\n", encoding="utf-8-sig")
        credentials = ["--from-access-key-id", ACCESS_KEY, "--from-secret-file", str(tmp_path / "secret")]
        service.cli("snapshot", "move", "--from", unknown_storage.url(), *credentials)
    service.wait("first", State="done", ProofState="passed", Location=minio.url())


@pytest.mark.parametrize("name", ["My Bucket", "ab", "../etc", "a" * 64, "-bucket", "存储桶"])
def test_invalid_bucket_names_are_refused(patient_server, version, name):
    api, settings = Sdk(patient_server), {"BackupInterval": 3600, "MaxBackupCount": 3, "CosBucketName": name}
    policy = {"InstanceId": "etcd-abcd1234", "SnapshotPolicyName": "p", "BackupSettings": settings}
    for action, request in [
        ("CreateEtcdSnapshotPolicy", policy),
        ("ModifyEtcdSnapshotPolicy", policy),
        ("CreateEtcdInstance", {**creation(version, 1), "AdvancedSettings": {"BackupSettings": settings}}),
    ]:
        error = refused("InvalidParameterValue", lambda action=action, request=request: api.call(action, request))
        assert "CosBucketName" in str(error) and "3 to 63" in str(error)


@pytest.mark.variant
def test_instance_with_a_stored_invalid_bucket_can_be_deleted(service):
    service.create({})
    instance = service.id
    service.server.stop()
    edit(service.server, f"/instances/{instance}", lambda record: record["spec"]["backup"].update({"cos_bucket_name": "My Bucket"}))
    service.start({})
    service.api.call("CreateEtcdSnapshot", {"InstanceId": instance, "SnapshotName": "never"})
    until("the snapshot fails", lambda: "My Bucket" in service.snapshot("never")["FailedMsg"], 60)
    service.api.call("ModifyEtcdAttribute", {"InstanceId": instance, "EnableDeleteCos": True})
    service.api.extension("DeleteEtcdInstance", {"InstanceId": instance})
    wait_until_gone(service.api, instance)
    assert unknown(service.api, instance)


@pytest.mark.variant
def test_deletion_finishes_and_reports_unreachable_backups(service, minio):
    service.create(minio.settings())
    instance = service.id
    service.proved("first")
    service.api.call("ModifyEtcdAttribute", {"InstanceId": instance, "EnableDeleteCos": True})
    minio.stop()
    done = service.run("delete", instance, "--yes", "--timeout", "100")
    assert done.returncode == 0 and "snapshot first" in done.stderr and "still in the storage" in done.stderr, done.stderr
    (left,) = backups(service.api, instance)
    assert left["State"] == "deleting" and minio.endpoint in left["StorageMsg"]
    minio.start()
    until("the deletion is retried", lambda: unknown(service.api, instance), 180)
    assert minio.list(f"{PREFIX}/{instance}/") == []


def test_wrong_credentials_are_reported_everywhere(service, minio):
    service.create(minio.settings())
    instance, cause = service.id, "SignatureDoesNotMatch"
    service.proved("first")
    service.start({**minio.settings(), "CETCD_BACKUP_SECRET_ACCESS_KEY": "not-the-secret"})
    assert cause in service.cli("--dry-run", "snapshot", "restore", instance, "first", "--new", "copy", code=3)
    assert cause in service.cli("snapshot", "test", instance, "first", code=1)
    assert cause in service.failing("BackupStorageUsable")
    assert cause in service.run("status", instance).stdout
    assert service.doctor()["State"] == "failed" and cause in service.doctor()["Finding"]
    assert cause in service.cli("snapshot", "create", instance, "second", code=1)
    assert service.snapshot("first")["State"] == "done" and service.condition("BackupsProved")["Holds"]

    service.start(minio.settings())
    service.wait("first", State="done", ProofState="passed", StorageMsg="")
    until("the instance is healthy", lambda: not problems(service.api, instance), 90)


@pytest.mark.variant
def test_read_only_credentials_fail_the_probe_and_still_restore(service, minio):
    service.create(minio.settings())
    service.proved("first")
    service.start({**minio.settings(), **minio.credentials_for("s3:GetObject", "s3:ListBucket")})
    assert "AccessDenied" in service.failing("BackupStorageUsable")
    assert service.doctor()["State"] == "failed"
    assert "--skip-backup" in service.cli("--dry-run", "snapshot", "restore", service.id, "first", "--replace", code=3)
    proved = service.run("snapshot", "test", service.id, "first")
    assert proved.returncode == 0 and "AccessDenied" in proved.stderr, proved.stderr
    service.assert_restores("first")


@pytest.mark.variant
def test_probe_notices_a_missing_bucket_and_its_creation(service, minio):
    service.create(minio.settings())
    assert service.condition("BackupStorageUsable")["Holds"]
    service.cli("backup-policy", "create", service.id, "elsewhere", "--interval", "86400", "--keep", "1", "--bucket", "not-there-yet")
    assert "NoSuchBucket" in service.failing("BackupStorageUsable")
    minio.make_bucket("not-there-yet")
    until("the probe passes", lambda: service.condition("BackupStorageUsable")["Holds"], 90)


class StallingStorage(Storage):
    """Swallows the rest of every large request while `stalls` is set."""

    stalls = True

    def _pass(self, source, target):
        storage, sent = self, 0

        class Stalling:
            def sendall(self, part):
                nonlocal sent
                sent += len(part)
                if not storage.stalls or sent < 4 << 20:
                    target.sendall(part)

            def __getattr__(self, name):
                return getattr(target, name)

        super()._pass(source, Stalling())


@pytest.mark.variant
def test_uploads_are_aborted_at_sigterm_and_after_a_crash(service, request):
    storage = StallingStorage()
    request.addfinalizer(storage.end)
    service.create(storage.settings())
    fill(service.etcd["Endpoint"], service.certificates, 20)
    service.api.call("CreateEtcdSnapshot", {"InstanceId": service.id, "SnapshotName": "large"})
    until("the upload has started", storage.minio.uploads, 180)
    assert service.server.stop() == 0
    assert storage.minio.uploads() == []

    service.start(storage.settings())
    until("the upload has started again", storage.minio.uploads, 180)
    service.server.kill()
    assert storage.minio.uploads()
    storage.stalls = False
    service.start(storage.settings())
    service.wait("large", State="done")
    assert storage.minio.uploads() == []


def self_signed(folder, name, *options):
    certificate, key = folder / f"{name}.crt", folder / f"{name}.key"
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate, *options]
    subprocess.run(command, check=True, capture_output=True)
    return certificate, key


@pytest.mark.parametrize("names", [["-subj", "/CN=127.0.0.1"], ["-subj", "/CN=minio", "-addext", "subjectAltName=IP:127.0.0.1"]])
@pytest.mark.variant
def test_self_signed_certificate_works_as_ca_file(service, tmp_path, names):
    own, other = self_signed(tmp_path, "own", *names), self_signed(tmp_path, "other", *names)
    with Minio(tls=own) as minio:

        def doctor(host, ca_file):
            url = f"s3://{BUCKET}/{PREFIX}?endpoint=https://{host}:{minio.port}&ca_file={ca_file}"
            service.server.settings = {**service.base, **minio.settings(), "CETCD_BACKUP_URL": url}
            return service.doctor()

        assert doctor("127.0.0.1", own[0])["State"] == "ok"
        for refused_check in (doctor("127.0.0.1", other[0]), doctor("localhost", own[0])):
            assert refused_check["State"] == "failed" and "`ca_file` must contain" in refused_check["Finding"], refused_check
