"""Importing files that etcd's own tools wrote, and refusing the ones that cannot be used."""

import gzip
import http.client
import json
import random
import shutil
import subprocess
import tarfile
import zipfile
from types import SimpleNamespace

import pytest
from support.clients import Sdk
from support.command import cetcd, environment_of, output_of
from support.disk import leave_free, server_with_mount
from support.etcd import Client, etcdctl
from support.files import below
from support.imports import LEASE, expect_same_keys, filled, imported, keys_of, warnings
from support.life import refused, wait_until_gone, wait_until_running
from support.members import problems
from support.raw import REGION
from support.replicas import but, leader, replicated
from support.server import BINARY, NO_RATE_LIMIT, Server, installed, newest_of_each_line
from support.storage import Storage
from support.waiting import RESTORE_TEST_TIMEOUT, until
from test_backups import one, taken
from test_rights import user

pytestmark = pytest.mark.timeout(300)
REFUSED = 3  # the exit code
TARGET = {"Name": "imported", "Size": 1}


@pytest.fixture(scope="module")
def source(version, tmp_path_factory):
    """The snapshot, the data directory and the keys of a stopped cluster."""
    directory = tmp_path_factory.mktemp("import")
    with filled(directory, version, random.Random(0)) as cluster:
        snapshot, keys = cluster.save(directory / "snapshot.db"), keys_of(version, cluster.url)
    return SimpleNamespace(snapshot=snapshot, data_dir=cluster.data_dir, database=cluster.database, keys=keys)


def delete(api, result):
    api.extension("DeleteEtcdInstance", {"InstanceId": result["InstanceId"]})
    wait_until_gone(api, result["InstanceId"])


def leftovers(server):
    """The files and folders of instances in backup storage, and the plain copies of uploads."""
    return [
        path
        for folder in ("backups", "backup-work")
        for path in below(server.data_dir / folder)
        if "/etcd-" in str(path.relative_to(server.data_dir)) or path.suffix == ".uploaded"
    ]


def expect_nothing(server):
    until("nothing is left", lambda: not leftovers(server))
    assert Sdk(server).call("DescribeEtcdInstances")["TotalCount"] == 0


def ticket(server):
    return Sdk(server).extension("ImportEtcdSnapshot", {"NewInstance": TARGET})["UploadTicket"]


def begin_upload(server, upload_ticket, data, length=None):
    connection = http.client.HTTPConnection(server.host, timeout=60)
    headers = {"X-Cetcd-Ticket": upload_ticket, "Content-Length": str(length or len(data)), "X-TC-Language": "en-US"}
    connection.request("PUT", "/import", data, headers)
    return connection


def upload(server, upload_ticket, data, length=None):
    connection = begin_upload(server, upload_ticket, data, length)
    try:
        return json.load(connection.getresponse())["Response"]
    finally:
        connection.close()


def half_uploaded(server, source):
    data = source.snapshot.read_bytes()
    connection = begin_upload(server, ticket(server), data[: len(data) // 2], len(data))
    until("the upload has reached the storage", lambda: any(path.name.startswith(".part-") for path in leftovers(server)))
    return connection


def test_snapshot_becomes_an_instance_with_a_tested_encrypted_backup(patient_server, source, version, tmp_path):
    api, result = Sdk(patient_server), imported(patient_server, source.snapshot, "--version", version)
    instance = result["InstanceId"]
    reach = expect_same_keys(api, result, source.keys, tmp_path)
    assert not warnings(result) and version.startswith(f"v{result['Imported']['SourceVersion']}.")
    assert "leased/a" in etcdctl(*reach, "lease", "timetolive", f"{LEASE:x}", "--keys").stdout
    until("the restore test has passed", lambda: one(api, instance, "imported")["ProofState"] == "passed", RESTORE_TEST_TIMEOUT)
    assert one(api, instance, "imported")["Origin"] == "import"
    stored = [path.read_bytes() for path in (patient_server.data_dir / "backups" / instance / "data").glob("snap-*")]
    assert stored and all(data.startswith(b"CETCDBK") and b"leased/a" not in data for data in stored)
    cetcd(patient_server, "snapshot", "download", instance, "imported", "--to", str(tmp_path / "back.db"))
    assert (tmp_path / "back.db").read_bytes() == source.snapshot.read_bytes()

    log = api.extension("DescribeEtcdAuditLog", {"Limit": 100})["Records"]
    uploaded, requested = [json.loads(record["Parameters"]) for record in log if record["Action"] == "ImportEtcdSnapshot"][:2]
    assert uploaded["Upload"] is True and requested["FileStart"] == "[redacted]"
    delete(api, result)


def pack(form, source, path):
    """Writes the source in this form under a name that does not reveal it. Returns the path to import."""
    if form == "directory":
        return source.data_dir
    if form == "db":
        shutil.copy(source.database, path)
    elif form == "gzip":
        path.write_bytes(gzip.compress(source.snapshot.read_bytes()))
    elif form == "zip":
        with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
            archive.writestr("etc/kubernetes/cluster.rkestate", "{}")
            archive.write(source.snapshot, "backup/snapshot")
    else:
        with tarfile.open(path, "w:gz", compresslevel=1) as archive:
            archive.add(source.data_dir, "var/lib/etcd")
    return path


@pytest.mark.parametrize("form", ["db", "directory", "gzip", "zip", "tar"])
@pytest.mark.variant
def test_every_form_is_detected_by_content(patient_server, source, form, tmp_path):
    api, result = Sdk(patient_server), imported(patient_server, pack(form, source, tmp_path / "file.bin"))
    expect_same_keys(api, result, source.keys, tmp_path)
    assert warnings(result) == (set() if form in ("gzip", "zip") else {"MayLackLastWrites"})
    delete(api, result)


@pytest.mark.variant
def test_standard_input_is_imported(patient_server, source, tmp_path):
    command = [BINARY, "import", "-", "--new", "piped", "--size", "1", "--output", "json"]
    done = subprocess.run(
        command, input=source.snapshot.read_bytes(), capture_output=True, timeout=120, check=False, env=environment_of(patient_server)
    )
    assert done.returncode == 0, done.stderr
    api, result = Sdk(patient_server), json.loads(done.stdout)
    expect_same_keys(api, result, source.keys, tmp_path)
    delete(api, result)


@pytest.mark.variant
def test_users_are_kept_and_alarms_cleared_in_each_version(patient_server, version, e2e, chance, tmp_path):
    api = Sdk(patient_server)
    for each in newest_of_each_line() if e2e else [version]:
        directory = tmp_path / each
        directory.mkdir()
        with filled(directory, each, chance) as cluster:
            keys = keys_of(each, cluster.url)
            for words in (
                "user add root:unknown-to-cetcd",
                "role add root",
                "user grant-role root root",
                "user add app:secret",
                "role add reader",
                "role grant-permission reader read app/ --prefix",
                "user grant-role app reader",
                "auth enable",
            ):
                cluster.ctl(*words.split())
            with_auth = cluster.save(directory / "auth.db", "--user", "root:unknown-to-cetcd")
            cluster.ctl("--user", "root:unknown-to-cetcd", "auth", "disable")
            with Client(cluster.url, None) as client:
                client.raise_corrupt()

        result = imported(patient_server, with_auth)
        instance, reach = result["InstanceId"], expect_same_keys(api, result, keys, directory)
        newest_patch = installed(each.rsplit(".", 1)[0])
        assert warnings(result) == {"AuthEnabled"} and result["Imported"]["EtcdVersion"] == newest_patch
        assert "value" in etcdctl(*reach, "--user", "app:secret", "get", "app/1").stdout
        assert "permission denied" in etcdctl(*reach, "--user", "app:secret", "put", "app/1", "x", check=False).stderr
        assert "reader" in etcdctl(*reach, "--user", "root:unknown-to-cetcd", "user", "get", "app").stdout
        taken(api, instance, "own")
        until(
            "both snapshots pass their restore tests",
            lambda instance=instance: {one(api, instance, name)["ProofState"] for name in ("imported", "own")} == {"passed"},
            120,
        )
        until("the instance is healthy", lambda instance=instance: not problems(api, instance))
        delete(api, result)

        result = imported(patient_server, cluster.data_dir)
        reach = expect_same_keys(api, result, keys, directory)
        assert warnings(result) == {"MayLackLastWrites", "Alarms"}
        assert not etcdctl(*reach, "alarm", "list").stdout.strip()
        etcdctl(*reach, "put", "writable", "yes")
        delete(api, result)


def test_bad_files_are_refused_and_leave_nothing(own_server, source, version, tmp_path):
    good = source.snapshot.read_bytes()
    middle = len(good) // 2
    cases = [
        (b"", "is empty"),
        (b"apiVersion: v1\n" * 1000, "not an etcd snapshot"),
        (good[:middle], "is truncated"),
        (good[:-5], "is truncated"),
        (gzip.compress(good)[:-2000], "is truncated"),
        (good[:middle] + bytes([good[middle] ^ 1]) + good[middle + 1 :], "is damaged"),
    ]
    path = tmp_path / "bad.db"
    for data, message in cases:
        path.write_bytes(data)
        assert message in cetcd(own_server, "import", str(path), "--new", "bad", code=REFUSED)
        # The same without the hints that allow an early refusal.
        assert message in upload(own_server, ticket(own_server), data)["Error"]["Message"]

    # Sparse files: these are refused before their upload.
    for size, words, message in (
        (9 << 30, (), "limit of 8 GiB"),
        (17 << 30, (), "limit of 16 GiB"),
        (1 << 30, ("--disk-size", "1"), "--disk-size"),
    ):
        with path.open("wb") as file:
            file.write(good)
            file.truncate(size)
        said = output_of(own_server, "import", str(path), "--new", "bad", *words, code=REFUSED)
        assert message in said and "Uploading" not in said
    assert "limit of 16 GiB" in upload(own_server, ticket(own_server), good, 17 << 30)["Error"]["Message"]
    assert "no member/snap/db" in cetcd(own_server, "import", str(tmp_path), "--new", "bad", code=1)
    for older in newest_of_each_line()[:1]:
        if older.split(".")[1] != version.split(".")[1]:
            assert "cannot be restored with" in cetcd(
                own_server, "import", str(source.snapshot), "--new", "bad", "--version", older, code=REFUSED
            )
    cetcd(own_server, "import", str(source.snapshot), "--new", "dry", "--dry-run")
    expect_nothing(own_server)


@pytest.mark.variant
def test_interrupted_uploads_leave_nothing(own_server, source):
    half_uploaded(own_server, source).close()
    expect_nothing(own_server)
    log = lambda: Sdk(own_server).extension("DescribeEtcdAuditLog", {"Limit": 100})["Records"]
    until("the failure is audited", lambda: any("interrupted" in (record.get("Message") or "") for record in log()))

    connection = half_uploaded(own_server, source)
    own_server.kill()
    connection.close()
    assert leftovers(own_server)
    own_server.start()
    expect_nothing(own_server)


@pytest.mark.variant
def test_full_disk_refuses_the_import(source):
    with server_with_mount("2g", "backup-work", NO_RATE_LIMIT) as (server, folder):
        leave_free(folder, 1_000_000)
        assert "not enough space" in cetcd(server, "import", str(source.snapshot), "--new", "full", code=REFUSED)
        expect_nothing(server)


@pytest.mark.variant
def test_unreachable_storage_refuses_the_import(source, tmp_path, request):
    storage = Storage()
    request.addfinalizer(storage.end)
    with Server(storage.settings()) as server:
        server.start()
        early = ticket(server)
        storage.down()
        error = upload(server, early, source.snapshot.read_bytes())["Error"]
        assert error["Code"] == "ResourceUnavailable" and "could not be stored" in error["Message"]
        expect_nothing(server)
        storage.up()
        until("the storage is usable", lambda: "UploadTicket" in server.raw().call("ImportEtcdSnapshot", {"NewInstance": TARGET}).response)
        expect_same_keys(Sdk(server), imported(server, source.snapshot), source.keys, tmp_path)


def test_upload_needs_a_ticket_and_the_right_to_create(own_server, source):
    data = source.snapshot.read_bytes()
    for wrong in ("", "AAAA", ticket(own_server)[:-4]):
        assert upload(own_server, wrong, data)["Error"]["Code"] == "AuthFailure.TokenFailure"
    refused("InvalidParameterValue", lambda: Sdk(own_server).extension("ImportEtcdSnapshot", {"NewInstance": TARGET, "FileStart": "?"}))

    def environment(key):
        return {"TENCENTCLOUD_SECRET_ID": key[0], "TENCENTCLOUD_SECRET_KEY": key[1], "TENCENTCLOUD_REGION": REGION}

    _, key = user(own_server, "QcloudCetcdFullAccess", "CreateEtcdInstance")
    said = output_of(own_server, "import", str(source.snapshot), "--new", "denied", code=REFUSED, **environment(key))
    assert "cetcd:CreateEtcdInstance" in said

    name, key = user(own_server, "QcloudCetcdOperatorAccess")
    request = json.dumps({"NewInstance": TARGET})
    theirs = cetcd(own_server, "api", "call", "ImportEtcdSnapshot", "--json", request, "--output", "json", **environment(key))[
        "UploadTicket"
    ]
    cetcd(own_server, "access", "user", "delete", name)
    assert "no longer valid" in upload(own_server, theirs, data)["Error"]["Message"]
    expect_nothing(own_server)

    once = ticket(own_server)
    wait_until_running(Sdk(own_server), upload(own_server, once, data)["InstanceId"])
    assert "already used" in upload(own_server, once, data)["Error"]["Message"]


@pytest.mark.variant
def test_any_replica_takes_the_upload(source, version, tmp_path):
    with replicated(tmp_path, version) as (servers, _):
        asked, receiving = but(servers, leader(servers))
        result = upload(receiving, ticket(asked), source.snapshot.read_bytes())
        wait_until_running(Sdk(asked), result["InstanceId"])
        expect_same_keys(Sdk(asked), result, source.keys, tmp_path)
        delete(Sdk(asked), result)


@pytest.mark.variant
def test_the_password_can_precede_the_snapshot_on_standard_input(own_server, version, source, tmp_path):
    both = tmp_path / "input"
    both.write_bytes(b"two words\n" + source.snapshot.read_bytes())
    words = ["import", "-", "--new", "piped", "--size", "1", "--client-auth", "password", "--no-tls", "--password-stdin"]
    with both.open("rb") as stdin:
        done = subprocess.run(
            [BINARY, *words], stdin=stdin, capture_output=True, text=True, timeout=120, check=False, env=environment_of(own_server)
        )
    assert done.returncode == 0, done.stderr

    endpoint = wait_until_running(Sdk(own_server), done.stdout.strip())["Endpoint"]
    assert keys_of(version, endpoint, None, "--user=root:two words")[1]
    assert "--client-auth password" in cetcd(
        own_server, "import", "-", "--new", "open", "--client-auth", "none", "--password-stdin", code=1
    )
