"""Backups in `azblob://` locations, against Azurite."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import unquote

import pytest
from support import archive
from support.azurite import ACCOUNT, KEY, Container, Relay, azurite
from support.clients import Sdk
from support.command import cetcd, environment_of, output_of
from support.life import quiet
from support.members import health, made
from support.moments import Archived
from support.receiver import Receiver
from support.server import BINARY, Server, needs_own_members
from support.sites import host, lose, rehearse
from support.strict_bucket import write_credentials
from support.waiting import until
from test_archive_storage import documented
from test_archiver import expect_restorable, restart
from test_backup_uploads import GRANT
from test_backups import one as snapshot_named
from test_disaster_recovery import follow_the_guide

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def port() -> Iterator[int]:
    with azurite() as started:
        yield started


@pytest.fixture
def container(port: int) -> Container:
    return Container(port)


@pytest.fixture
def relay(port: int) -> Iterator[Relay]:
    with Relay(port) as started:
        yield started


def doctor(server: Server, **settings: str) -> str:
    """The state and the finding of the check `backups`."""
    environment = environment_of(server, **settings)
    done = subprocess.run([BINARY, "doctor", "-o", "json"], env=environment, capture_output=True, text=True, check=False, timeout=120)
    (check,) = (check for check in json.loads(done.stdout) if check["Name"] == "backups")
    return f"{check['State']}: {check['Finding']}{done.stderr}"


def reveals(text: str, token: str) -> bool:
    return unquote(token.rpartition("sig=")[2]).rstrip("=") in unquote(unquote(text))


def test_the_lost_host_guide_passes_with_only_azure(container: Container, version: str, tmp_path: Path) -> None:
    settings = re.sub(r'azblob://[^"]+', container.url(), documented("Azure Blob Storage", "toml"))
    with Server({}) as server:
        follow_the_guide(server.start(), settings.replace("ACCOUNT", ACCOUNT).replace("KEY_OR_TOKEN", KEY), version, tmp_path)


@pytest.mark.parametrize("credential", ["key", "token"])
def test_snapshots_in_blocks_and_the_archive_are_restored(credential: str, container: Container, version: str, tmp_path: Path) -> None:
    with host(container.settings(KEY if credential == "key" else f"?{container.token()}")) as server:
        subject = Archived(server.start(), version, tmp_path, name="orders")
        early = subject.put("key", "early")
        with subject.client() as client:
            for number in range(18):
                client.put(f"large/{number}", os.urandom(500_000).hex(), timeout=60)
        before = set(container.names(f"{subject.id}/data/"))
        cetcd(server, "snapshot", "create", "orders", "large")
        (blob,) = set(container.names(f"{subject.id}/data/")) - before
        assert container.request("GET", blob, comp="blocklist").count(b"<Block>") >= 2
        cetcd(server, "snapshot", "test", "orders", "large")
        cetcd(server, "snapshot", "delete", "orders", "large")
        until("the blob is deleted", lambda: blob not in container.names(), 60)

        latest = subject.put("key", "latest")
        restart(server)
        until("segments are merged", lambda: any(re.search(r"/log/.*_m\w+$", name) for name in container.names()), 120, 0.5)
        with subject.copy(Revision=early) as (copy, _):
            assert copy.get("key") == "early"
        assert server.stop() == 0
        lose(server)
        lines, _ = rehearse(server, container.settings(container.token("rl")), tmp_path / "work", "orders")
        assert [lines["orders"][field] for field in ("Result", "Source", "Revision")] == ["passed", "archive", latest]


def test_backups_move_into_between_and_out_of_containers(port: int, relay: Relay, version: str, tmp_path: Path) -> None:
    first, second, other = Container(port), Container(port), Container(port)
    with host({}) as server:
        subject = Archived(server.start(), version, tmp_path, name="orders")
        revision = subject.put("key", "value")
        cetcd(server, "snapshot", "create", "orders", "moved")
        for settings, source in (
            (first.settings(first.token()), None),
            (second.settings(second.token()), first),
            ({"CETCD_BACKUP_URL": str(tmp_path / "folder")}, second),
        ):
            server.settings |= settings
            restart(server)
            subject.put("other", "value")
            cetcd(server, "snapshot", "move")
            if source:
                source.request("DELETE", restype="container")
            else:
                shutil.rmtree(server.data_dir / "backups")
            # The service's token must not go to another endpoint.
            assert "none were given" in cetcd(server, "snapshot", "move", "--from", other.url(relay.server_port), code=1)
        assert relay.seen == []
        (tmp_path / "token").write_text(other.token())
        credentials = ("--from-access-key-id", ACCOUNT, "--from-secret-file", str(tmp_path / "token"))
        cetcd(server, "snapshot", "move", "--from", other.url(relay.server_port), *credentials)
        cetcd(server, "snapshot", "verify", "orders", "moved")
        expect_restorable(subject, Revision=revision)


def test_absent_or_malformed_credentials_cause_no_request(container: Container, relay: Relay) -> None:
    token = container.token()
    good = container.settings(token, relay.server_port)
    # A search for credentials would stop at these variables. The relay is also the proxy, so no request can pass it.
    proxies = dict.fromkeys(("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"), f"http://127.0.0.1:{relay.server_port}")
    environment = {**proxies, "no_proxy": "", "NO_PROXY": "", "AZURE_STORAGE_ACCOUNT_NAME": ACCOUNT, "AZURE_STORAGE_ACCOUNT_KEY": KEY}
    secret, url = "CETCD_BACKUP_SECRET_ACCESS_KEY", "CETCD_BACKUP_URL"
    with Server({}) as server:
        for settings, words in (
            ({url: good[url]}, "none were given"),
            (good | {secret: ""}, "an account key in Base64, or a SAS token"),
            (good | {secret: f"https://storage.invalid/backups?{token}"}, "A URL or a connection string"),
            (good | {secret: f"AccountName={ACCOUNT};AccountKey={KEY}"}, "A URL or a connection string"),
            (good | {secret: f"{token}&st=soon"}, "`st` in the SAS token"),
            (good | {secret: token * 50}, "at most 4096 bytes"),
            (good | {"CETCD_BACKUP_ACCESS_KEY_ID": ""}, "storage account's name"),
            (good | {"CETCD_BACKUP_SESSION_TOKEN": token}, "no session token"),
            (good | {url: f"{good[url]}&{token}"}, "not in the URL"),
        ):
            said = cetcd(server, "serve", "--listen", "127.0.0.1:0", code=1, **environment, **settings)
            assert words in said and KEY not in said and not reveals(said, token)
    assert relay.seen == []


def test_a_missing_container_is_not_a_missing_blob(container: Container, relay: Relay, version: str, tmp_path: Path) -> None:
    gone = Container(container.port)
    gone.request("DELETE", restype="container")
    token, other = container.token(), gone.token()

    def misroute(*methods: str) -> None:
        """Only the snapshots' own blobs are affected, so that no probe or listing fails first."""
        relay.fault = lambda method, path: (
            f"{path.partition('?')[0].replace(container.name, gone.name)}?{other}"
            if method in methods and instance in path.partition("?")[0]
            else path
        )

    with host(container.settings(token, relay.server_port)) as server:
        instance, _, _ = made(server.start(), version, tmp_path, 1)
        api = Sdk(server)
        quiet(api, instance)
        assert "ContainerNotFound" in doctor(server, **gone.settings())
        before = container.names(f"{instance}/data/")
        cetcd(server, "snapshot", "create", instance, "kept")
        cetcd(server, "snapshot", "test", instance, "kept")
        misroute("GET", "HEAD")
        said = cetcd(server, "snapshot", "verify", instance, "kept", code=1)
        assert "ContainerNotFound" in said and "is missing" not in said

        misroute("DELETE")
        assert "marked snapshot kept for deletion" in output_of(server, "snapshot", "delete", instance, "kept")
        until("the deletion reports the container", lambda: "ContainerNotFound" in str(snapshot_named(api, instance, "kept")), 90, 0.5)
        relay.fault = None
        until("the deletion is retried", lambda: container.names(f"{instance}/data/") == before, 180, 0.5)


def test_doctor_warns_until_the_store_is_copied(container: Container, relay: Relay) -> None:
    refusal = b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n"
    relay.fault = lambda method, path: refusal if method == "PUT" and "/control-plane/" in unquote(path) else path
    with host(container.settings(KEY, relay.server_port)) as server:
        server.start()
        until("doctor warns", lambda: "has no copy of the store" in doctor(server), 60)
        relay.fault = None
        until("the copy is stored", lambda: doctor(server).startswith("ok"), 60)


def test_no_failure_reveals_the_token(container: Container, relay: Relay, version: str, tmp_path: Path) -> None:
    token = container.token()
    error = "x-ms-request-id: 1\r\n\r\n<Error><Code>InvalidUri</Code><Message><![CDATA[Bad URI PATH]]></Message></Error>"
    with host({**container.settings(token, relay.server_port), "CETCD_LOG_LEVEL": "debug"}) as server:
        subject, said = Archived(server.start(), version, tmp_path), []
        for response, words in (
            (f"HTTP/1.0 400 Bad\r\n{error}", "InvalidUri: Bad URI [redacted]"),
            ("HTTP/1.0 403 Forbidden\r\n\r\nBlocked: PATH", "from a proxy"),
            ("HTTP/1.0 302 Found\r\nLocation: PATH\r\n\r\n", "from a proxy"),
            ("HTTP/1.0 200 OK\r\n\r\nPATH", "from a proxy"),
            ("", "backup storage could not"),
        ):
            relay.fault = lambda _, path, response=response: response.replace("PATH", path).encode()
            said.append(doctor(server))
            assert words in said[-1]
        with subject.client() as client:
            revision = client.put("key", "value")
        until("the archiver reports the broken connection", lambda: "cannot send" in subject.describe()["Message"], 120, 0.5)
        until("the probe fails", lambda: not health(subject.api, subject.id)["BackupStorageUsable"]["Holds"], 180, 0.5)
        said += [str(health(subject.api, subject.id)), cetcd(server, "events", subject.id), server.get("/metrics")[1]]
        relay.fault = None
        archive.archived(server, subject.id, revision)
        lose(server)
        files = [server.log, *(file for file in server.data_dir.rglob("*") if file.is_file() and "wal" not in file.parts)]
        assert not reveals("".join(said), token)
        assert [file for file in files if reveals(file.read_text("latin-1"), token)] == []


def test_a_pods_archiver_gets_only_a_token_that_cannot_delete(container: Container, relay: Relay, version: str, tmp_path: Path) -> None:
    with host(container.settings()) as server:
        subject = Archived(server.start(), version, tmp_path)
        (archiver,) = server.processes("archiver")
        variables = dict(line.split("=", 1) for line in Path(f"/proc/{archiver.pid}/environ").read_text().split("\0") if line)
        storage = Path(archiver.flag("dir")) / "config/storage"
        assert server.stop() == 0

        def grant(secret: str, is_for_pods: bool = True) -> str:
            """Gives the archiver a pod's access to the storage. Returns the error."""
            credentials = write_credentials(tmp_path / "pods", ACCOUNT, secret)
            command = [GRANT, storage, subject.id, container.url(relay.server_port), credentials, "{}", "put" if is_for_pods else "post"]
            environment = {"ARCHIVER_FILE_KEY": variables["ARCHIVER_FILE_KEY"]}
            return subprocess.run(command, env=environment, capture_output=True, text=True, check=False).stderr

        for secret in (KEY, container.token(), container.token("rcw")):
            assert "a SAS token of their own" in grant(secret, is_for_pods=False)
        for secret in (KEY, container.token(), container.token("rcwx"), f"{container.token('rc')}&si=policy"):
            assert "only a SAS token that cannot delete" in grant(secret)
        assert "only a SAS token that cannot delete" in doctor(server, CETCD_BACKUP_POD_CREDENTIALS_DIR=str(tmp_path / "pods"))
        assert relay.seen == []

        # The second grant repeats the trial uploads of the first, without permission to overwrite them.
        for token in (container.token("rcw"), container.token("rc")):
            assert grant(token) == ""
            with subject.client() as client:
                revision = client.put("key", os.urandom(4).hex())
            until("the write is stored", lambda revision=revision: archive.last_revision(container.names("archive/")) >= revision, 60, 0.2)
            assert any("/log/" in path and reveals(path, token) for _, path in relay.seen)
        relay.fault = lambda *_: b""
        said = grant(token)
        assert "Unavailable" in said and not reveals(said, token)
        relay.fault = None
        archive.archived(server.start(), subject.id, revision)
        expect_restorable(subject)


def test_an_expiring_token_alerts_until_it_is_replaced(container: Container, version: str, tmp_path: Path) -> None:
    own, pods, condition = tmp_path / "own", tmp_path / "pods", "BackupCredentialsValid"
    receiver = Receiver()
    settings = {
        "CETCD_BACKUP_URL": container.url(),
        "CETCD_BACKUP_CREDENTIALS_DIR": write_credentials(own, ACCOUNT, container.token()),
        "CETCD_BACKUP_POD_CREDENTIALS_DIR": write_credentials(pods, ACCOUNT, container.token("rc")),
        "CETCD_ALERTS_AFTER_SECONDS": "0",
        "CETCD_ALERTS_WEBHOOKS": f"http://127.0.0.1:{receiver.port}/hook",
    }
    with receiver, host(settings) as server:
        instance, _, _ = made(server.start(), version, tmp_path, 1)
        assert health(Sdk(server), instance)[condition]["Holds"]
        for directory, setting, expiring, lasting in (
            (own, "backup.credentials_dir", container.token(days=3), KEY),
            (pods, "backup.pod_credentials_dir", container.token("rc", days=3), container.token("rc")),
        ):
            write_credentials(directory, ACCOUNT, expiring)
            until("the alert fires", lambda: receiver.heard(condition)[-1:] == ["firing"], 60)
            assert re.match(f"warning: .*the token in `{setting}` expires at", doctor(server))
            assert re.search(rf'^cetcd_instance_condition{{.*"{condition}".*}} 0', server.get("/metrics")[1], re.MULTILINE)
            assert not reveals(str(receiver.bodies), expiring)
            write_credentials(directory, ACCOUNT, lasting)
            until("the alert is resolved", lambda: receiver.heard(condition)[-1] == "resolved", 60)
        write_credentials(own, ACCOUNT, container.token(days=-1))
        assert "the SAS token expired at" in doctor(server)
        critical = {"condition": condition, "severity": "critical"}.items()
        until("the alert is critical", lambda: any(critical <= body["commonLabels"].items() for body in receiver.bodies), 60)
