"""Container mode without Docker. test_compose.py covers the rest."""

import re
import shutil
import subprocess

import pytest
from support.command import cetcd, environment_of
from support.container import NAME, container, restart, start
from support.server import BINARY, VERSIONS, needs_own_members
from support.waiting import until

OPEN = {"CETCD_CONTAINER_CLIENT_AUTH": "none"}
RECORD = "container-password"


@pytest.fixture
def refusal(tmp_path):
    def refusal(*command, code=1, wrapper=(), **more):
        variables = {
            "HOME": str(tmp_path / "volume"),
            "CETCD_DATA_DIR": str(tmp_path / "volume/data"),
            "CETCD_CONTAINER_NAME": "etcd",
            "CETCD_CONTAINER_KEY_DIR": str(tmp_path / "key"),
            "CETCD_BACKUP_URL": str(tmp_path / "backups"),
            "CETCD_LISTEN": "127.0.0.1:0",
            "CETCD_INTERNET_ADDRESS": "127.0.0.1",
        }
        arguments = [*wrapper, BINARY, *(command or ["serve"])]
        done = subprocess.run(arguments, env=variables | more, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == code and not (tmp_path / "volume/data/cetcd.db").exists(), done
        return done.stderr

    return refusal


@pytest.fixture
def mounted(tmp_path):
    for mount in ("key", "backups"):
        (tmp_path / mount).mkdir()


def test_start_is_refused_if_it_could_lose_or_expose_data(tmp_path, refusal):
    for mount in ("key", "backups"):
        assert f"{mount} is not mounted" in refusal()
        (tmp_path / mount).mkdir()
    assert "set CETCD_ROOT_PASSWORD" in refusal()
    assert "Remove one of them" in refusal(CETCD_ROOT_PASSWORD="secret", CETCD_CONTAINER_CLIENT_AUTH="none")
    assert "no member/snap/db" in refusal(CETCD_ROOT_PASSWORD="secret", CETCD_CONTAINER_IMPORT=str(tmp_path / "backups"))

    (tmp_path / "key/container-instance").write_text("served\n")
    assert "store recover" in refusal(CETCD_ROOT_PASSWORD="secret", ETCD_AUTO_TLS="true")
    (tmp_path / "key/container-instance").unlink()
    (tmp_path / "backups/store").mkdir()
    assert "store recover" in refusal(CETCD_ROOT_PASSWORD="secret")


@pytest.mark.usefixtures("mounted")
@pytest.mark.parametrize("below", ["", "data", "default.etcd"])
def test_first_start_beside_etcds_data_gives_the_import(tmp_path, refusal, below):
    (tmp_path / "volume" / below / "member/wal").mkdir(parents=True)
    before = sorted(tmp_path.rglob("*"))
    assert 'CETCD_CONTAINER_IMPORT: "/old"' in refusal(**OPEN)
    assert sorted(tmp_path.rglob("*")) == before


@pytest.mark.usefixtures("mounted")
def test_variables_that_would_expose_or_split_data_are_refused_together(refusal):
    variables = {"ETCD_ROOT_PASSWORD": "hunter2", "ETCD_CERT_FILE": "/a.crt", "ETCD_INITIAL_CLUSTER": "a=http://a:2380,b=http://b:2380"}
    said = refusal(**OPEN, **variables)
    assert all(name in said for name in variables) and "hunter2" not in said


@pytest.mark.usefixtures("mounted")
def test_bitnamis_other_settings_are_refused_too(tmp_path, refusal):
    (tmp_path / "etcd.yaml").write_text("client-transport-security:\n  auto-tls: true\n")
    variables = {
        "ETCD_CFG_CLIENT_CERT_AUTH": "true",
        "ETCD_CFG_INITIAL_CLUSTER": "a=http://a:2380;b=http://b:2380",
        "ETCD_CFG_LISTEN_CLIENT_URLS": "http://127.0.0.1:2379",
        "ETCD_START_FROM_SNAPSHOT": "yes",
        "ETCD_INITIAL_CLUSTER_STATE": "existing",
        "ALLOW_NONE_AUTHENTICATION": "no",
    }
    said = refusal(**OPEN, **variables, ETCD_CONF_DIR=str(tmp_path))
    assert all(f"- {name} " in said for name in variables) and f"`auto-tls` in {tmp_path}/etcd.yaml" in said


@pytest.mark.variant
@pytest.mark.usefixtures("mounted")
@pytest.mark.parametrize("name", ["etcd.yaml", "etcd.conf.yml"])
def test_file_at_bitnamis_path_is_checked_without_a_variable(tmp_path, refusal, name):
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode:
        pytest.skip("only where namespaces may be made, as by root")
    folder = tmp_path / "opt/bitnami/etcd/conf"
    folder.mkdir(parents=True)
    (folder / name).write_text("initial-cluster: a=http://a:2380,b=http://b:2380\n")
    mount = [shutil.which("unshare"), "--mount", "/bin/sh", "-c", 'mount --bind "$0" /opt && exec "$@"', tmp_path / "opt"]
    assert f"/opt/bitnami/etcd/conf/{name} asks for several members" in refusal(**OPEN, wrapper=mount)


def test_command_for_etcd_gets_the_lines_that_replace_it(tmp_path, refusal):
    (tmp_path / "old/member/snap").mkdir(parents=True)
    said = refusal("etcd", "-max-txn-ops=1000", "--data-dir", str(tmp_path / "old"), "--name", "one", code=2)
    for expected in ("Remove `command:`", 'ETCD_MAX_TXN_OPS: "1000"', f'CETCD_CONTAINER_IMPORT: "{tmp_path}/old"', "/etcd-key:"):
        assert expected in said


def put(version, url, *flags, count=1):
    """Whether a transaction of this many puts succeeds."""
    command = [VERSIONS / version / "etcdctl", f"--endpoints={url}", "--dial-timeout=2s", "--command-timeout=5s", *flags, "txn"]
    script = "\n" + "".join(f"put key-{number} value\n" for number in range(count)) + "\n\n"
    return subprocess.run(command, input=script, capture_output=True, text=True, check=False).returncode == 0


def accepted(version, url, *passwords):
    """Those of the passwords with which root can write. The empty one stands for an anonymous client."""
    return {password for password in passwords if put(version, url, *([f"--user=root:{password}"] if password else []))}


def health_check(server):
    environment = environment_of(server, **server.settings)
    return subprocess.run([BINARY, "serve", "--health-check"], env=environment, capture_output=True, text=True, timeout=60, check=False)


def await_health(server):
    until("the container is healthy", lambda: health_check(server).returncode == 0, 120)


def step(server, words):
    """Waits until the log has these words, and returns the command that follows them."""
    pattern = rf"{words}[^\n]*?`cetcd ([^`]*)`"
    return until(f"the log says: {words}", lambda: re.search(pattern, server.log.read_text()), 60)[1].split()


@needs_own_members
@pytest.mark.timeout(300)
def test_first_start_applies_limits_and_later_starts_only_warn(version):
    limits = {"ETCD_MAX_TXN_OPS": "1000", "ETCD_AUTO_COMPACTION_RETENTION": "2", "ETCD_LOG_LEVEL": "warn"}
    with container(**OPEN, **limits, ETCD_ADVERTISE_CLIENT_URLS="http://other:2379") as server:
        url = start(server)
        assert put(version, url, count=200)
        settings = cetcd(server, "settings", NAME, "-o", "json")
        assert settings["AutoCompactionSettings"]["AutoCompactionRetention"] == "2h"
        assert settings["Options"] == [{"Name": "log-level", "Value": "warn"}]
        assert cetcd(server, "get", NAME, "-o", "json")["DeletionProtection"]
        assert "ETCD_ADVERTISE_CLIENT_URLS=http://other:2379 has no effect" in server.log.read_text()

        restart(server, ETCD_MAX_TXN_OPS="2000", ETCD_AUTO_TLS="true", CETCD_CONTAINER_IMPORT="/old")
        command = step(server, "ETCD_MAX_TXN_OPS has no effect")
        log = server.log.read_text()
        assert "warning: ETCD_AUTO_TLS" in log and "CETCD_CONTAINER_IMPORT has no effect" in log
        assert "ETCD_AUTO_COMPACTION_RETENTION" not in log and "ETCD_LOG_LEVEL" not in log
        cetcd(server, *command)
        assert put(version, url, count=1500)


@needs_own_members
@pytest.mark.timeout(300)
def test_changed_password_variable_is_applied_before_the_container_is_healthy(version):
    with container(**OPEN) as server:
        url = start(server)
        assert put(version, url)

        restart(server, CETCD_ROOT_PASSWORD="first-secret")
        await_health(server)
        assert accepted(version, url, "", "first-secret") == {"first-secret"}

        restart(server, CETCD_CONTAINER_CLIENT_AUTH="", CETCD_ROOT_PASSWORD="second-secret")
        await_health(server)
        assert accepted(version, url, "", "first-secret", "second-secret") == {"second-secret"}
        for file in (server.log, server.data_dir / RECORD, server.home / "key" / RECORD):
            assert "second-secret" not in file.read_text()


@needs_own_members
@pytest.mark.variant
@pytest.mark.timeout(600)
def test_only_a_recorded_change_of_the_password_variable_is_applied(version):
    def works_after_restart(**variables):
        restart(server, **variables)
        await_health(server)
        cetcd(server, "wait", NAME, "--for", "idle")
        return accepted(version, url, "", "first", "by-hand", "unrecorded", "last")

    with container(CETCD_ROOT_PASSWORD="first") as server:
        url = start(server)
        cetcd(server, "auth", "password", NAME, "--password-stdin", stdin="by-hand\n")
        assert works_after_restart() == {"by-hand"}

        # An earlier release leaves no record.
        for folder in (server.data_dir, server.home / "key"):
            (folder / RECORD).unlink()
        assert works_after_restart(CETCD_ROOT_PASSWORD="unrecorded") == {"by-hand"}
        cetcd(server, *step(server, "is not the password of root"), CETCD_ROOT_PASSWORD="unrecorded")
        assert works_after_restart(CETCD_ROOT_PASSWORD="", **OPEN) == {"unrecorded"}

        restart(server, CETCD_ROOT_PASSWORD="x" * 73)
        until("the log has the cause", lambda: "1 to 72 characters" in server.log.read_text(), 60)
        until("the old password still works", lambda: put(version, url, "--user=root:unrecorded"), 60)
        assert "has not been applied" in health_check(server).stderr
        assert works_after_restart(CETCD_ROOT_PASSWORD="last") == {"last"}


@needs_own_members
@pytest.mark.variant
@pytest.mark.timeout(600)
def test_password_that_changes_with_a_lost_volume_is_applied(version):
    with container(CETCD_ROOT_PASSWORD="first") as server:
        url = start(server)
        assert put(version, url, "--user=root:first")
        cetcd(server, "snapshot", "create", NAME)
        server.stop()
        shutil.rmtree(server.data_dir)

        server.settings["CETCD_ROOT_PASSWORD"] = "second"
        cetcd(server, "store", "recover", **server.settings)
        server.start()
        cetcd(server, "restore", "--all", "--yes")
        await_health(server)
        assert accepted(version, url, "", "first", "second") == {"second"}
