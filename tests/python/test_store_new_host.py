"""`cetcd store recover --new-host`, and the guide's other ways to get a lost host's data."""

import shutil
import subprocess

import pytest
from support.command import cetcd, environment_of, output_of
from support.moments import Archived
from support.server import BINARY, CONFIG, free_port, needs_own_members
from support.sites import host, lose
from support.store import keys_in_store
from support.waiting import until
from test_disaster_recovery import LONG_WAY, ONLY_DATA, Operator
from test_store_rehearse import keys_in_plain_etcd

pytestmark = [needs_own_members, pytest.mark.variant, pytest.mark.timeout(600)]
RECOVER = ("store", "recover", "--new-host", "--config", "safe/cetcd.toml", "--key", "safe/master.key")
RECEIVER = f"http://127.0.0.1:{free_port()}/secret-path"


@pytest.fixture(scope="module")
def lost(version, tmp_path_factory):
    """A stopped host, and its backup folder. Only the archive has the key of its instance."""
    folder = tmp_path_factory.mktemp("lost")
    with host({"CETCD_BACKUP_URL": str(folder / "bucket"), "CETCD_ALERTS_WEBHOOKS": RECEIVER}) as server:
        Archived(server.start(), version, folder, name="orders").put("key", "archived")
        assert server.stop() == 0
        lose(server)
        shutil.copytree(folder / "bucket", folder / "as-lost")
        yield server, folder / "bucket"


@pytest.fixture
def operator(lost):
    """The operator of a fresh installation, with the saved key and settings."""
    old, bucket = lost
    shutil.rmtree(bucket)
    shutil.copytree(bucket.with_name("as-lost"), bucket)
    with host({}) as server:
        person = Operator(server.start())
        shutil.copy(old.data_dir / "master.key", server.home / "safe")
        (server.home / "safe/cetcd.toml").write_text(f'{CONFIG}\n[backup]\nurl = "{bucket}"\n')
        yield person


def value_on(server):
    return cetcd(server, "ctl", "orders", "--", "get", "key", "--print-value-only").strip()


def refusal(server, *arguments):
    """Returns the error, after checking that nothing was stopped or moved."""
    before = server.running(), (server.data_dir / "master.key").read_bytes()
    error = cetcd(server, *(arguments or RECOVER), code=1)
    assert (server.running(), (server.data_dir / "master.key").read_bytes()) == before
    assert not (server.data_dir / "lost-stores").exists()
    return error


def test_wrong_key_or_settings_change_nothing(operator, tmp_path):
    server = operator.server
    assert "decrypts no copy" in refusal(server, *RECOVER[:-1], "data/master.key")
    assert "no store with that ID" in refusal(server, *RECOVER, "--from", "store-0000000000000000")
    assert "32 bytes" in refusal(server, *RECOVER[:-1], "safe/cetcd.toml")
    assert "regular file" in refusal(server, *RECOVER[:-1], "safe")
    for settings, cause in {
        f'[backup]\nurl = "{tmp_path}"': "no copy of a store",
        f'[tls]\ncert = "{tmp_path}/api.pem"\nkey = "{tmp_path}/api.key"': "`tls.cert`",
        "[backup": "not valid TOML",
    }.items():
        (server.home / "safe/cetcd.toml").write_text(settings)
        assert cause in refusal(server)


def test_used_or_unreadable_installation_is_refused(operator, lost):
    server = operator.server
    quarantined = server.data_dir / "runtime/aside/etcd-abcd1234"
    quarantined.mkdir(parents=True)
    assert "it has etcd data" in refusal(server)
    quarantined.rmdir()

    cetcd(server, "account", "create", "tenant")
    assert "it has added accounts" in refusal(server)
    assert server.stop() == 0
    (server.data_dir / "cetcd.db").write_bytes(b"damaged" * 1000)
    assert "cannot tell" in refusal(server)

    original, _ = lost
    shutil.copytree(server.home / "safe", original.home / "safe")
    assert "it has instances" in refusal(original)


def test_requests_to_the_empty_service_are_no_use(operator):
    server = operator.server
    cetcd(server, "status")
    subprocess.run([BINARY, "doctor"], cwd=server.home, env=environment_of(server), check=False)
    until("the key's use is recorded", lambda: keys_in_store(server, "auth/used/"))

    operator.follow("Recover a lost host")
    assert value_on(server) == "archived"


def test_lost_receiver_is_reported_until_it_is_given_up(operator):
    server = operator.server
    printed = output_of(server, *RECOVER)
    former = server.data_dir / "former-settings.toml"
    assert "alerts.webhooks" in printed and "secret-path" not in printed
    assert RECEIVER in former.read_text() and former.stat().st_mode & 0o077 == 0

    operator.follow("Recover a lost host")
    until("the status says so", lambda: "have no receiver" in output_of(server, "status", "orders"), 60)

    server.stop()
    server.config.write_text(f"{server.config.read_text()}\n[alerts]\nwebhooks = []\n")
    server.start()
    until("the report ends", lambda: "have no receiver" not in output_of(server, "status", "orders"), 60)


def test_killed_recovery_can_be_repeated(operator, lost):
    server, folder = operator.server, operator.server.data_dir
    unused_key = (folder / "master.key").read_bytes()
    (folder / "notes.txt").write_text("the owner's")
    for sign in ("lost-stores", "new-host", "cetcd.db.recovered", "cetcd.db"):
        with subprocess.Popen([BINARY, *RECOVER], cwd=server.home, env=environment_of(server)) as command:
            until(f"{sign} exists", lambda sign=sign: (folder / sign).exists() or command.poll() is not None, 120, 0.001)
            command.kill()

    operator.follow("Recover a lost host")
    assert (value_on(server), server.credentials()) == ("archived", lost[0].credentials())
    assert unused_key in [file.read_bytes() for file in folder.glob("lost-stores/unused-*/master.key")]
    assert (folder / "notes.txt").exists()

    cetcd(server, "kv", "put", "orders", "key", "later")
    assert "already recovered" in output_of(server, *RECOVER)
    assert server.running() and value_on(server) == "later"


def test_old_host_that_still_runs_is_reported(operator, tmp_path):
    server, settings = operator.server, f'[backup]\nurl = "{tmp_path}/bucket"\n'
    with host({"CETCD_BACKUP_URL": str(tmp_path / "bucket")}) as old:
        old.start()
        until("the store is uploaded", lambda: list(tmp_path.glob("bucket/control-plane/store-*/0*")), 60)
        shutil.copy(old.data_dir / "master.key", server.home / "safe")
        (server.home / "safe/cetcd.toml").write_text(settings)
        operator.follow("Recover a lost host")
        assert "was still running" in output_of(server, *RECOVER)


def test_long_way_brings_back_the_host(operator):
    operator.follow(LONG_WAY)
    assert value_on(operator.server) == "archived"


def test_guide_saves_the_data_without_a_service(operator, version, tmp_path):
    operator.follow(ONLY_DATA)
    (file,) = (operator.server.home / "snapshots").iterdir()
    assert keys_in_plain_etcd(version, file, tmp_path / "etcd") == ["key", "archived"]
