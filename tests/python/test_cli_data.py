"""Getting at the data from a shell: `kv`, `env`, saved credentials and `snapshot diff`. Also command names and durations."""

import base64
import json
import os
import shutil
import subprocess

import pytest
from support.command import cetcd, environment_of, following, output_of
from support.etcd import Client
from support.members import made
from support.server import BINARY, NO_RATE_LIMIT, VERSIONS, server_fixture

server = server_fixture(NO_RATE_LIMIT, scope="module")


@pytest.fixture(scope="module", autouse=True)
def etcd(server, version, tmp_path_factory):
    _, described, files = made(server, version, tmp_path_factory.mktemp("data"), 1, name="data")
    with Client(described["Endpoint"], files) as client:
        yield client


@pytest.fixture
def shell(server, version):
    def run(script, stdin=b""):
        environment = environment_of(server, PATH=f"{VERSIONS / version}:{os.environ['PATH']}", PROGRAM=str(BINARY))
        script = 'cetcd() { "$PROGRAM" "$@"; }; ' + script
        return subprocess.run(
            ["sh", "-ec", script], input=stdin, stdout=subprocess.PIPE, env=environment, cwd=server.home, check=True
        ).stdout

    return run


def test_values_keep_their_exact_bytes(server, shell):
    value = bytes(range(256)) * 4096 + b"\r\n"
    assert shell("cetcd kv put data /binary; cetcd kv get data /binary", value) == value
    assert base64.b64decode(cetcd(server, "kv", "get", "data", "/binary", "-o", "json")[0]["ValueBase64"]) == value
    assert "\x1b" not in cetcd(server, "kv", "get", "data", "/binary", "--prefix")
    assert "is empty" in cetcd(server, "kv", "put", "data", "/binary", code=1)
    assert b"--max-request-bytes" in shell("! cetcd kv put data /binary 2>&1", value * 3)
    cetcd(server, "kv", "del", "data", "/binary")
    cetcd(server, "kv", "get", "data", "/binary", code=4)


def test_prefix_covers_all_pages_and_no_neighbour(server, etcd):
    keys = [f"/p/{number:02}" for number in range(40)]
    for key in [*keys, "/p", "/p0"]:
        etcd.put(key, "v")
    cetcd(server, "kv", "del", "data", "/p/", "--prefix", "--dry-run")
    cetcd(server, "kv", "put", "data", "/p/new", "v", "--dry-run")
    for flags in ([], ["--yes"]):
        assert "--all" in cetcd(server, "kv", "del", "data", "", "--prefix", *flags, code=1)
    assert cetcd(server, "kv", "get", "data", "/p/", "--prefix", "--keys-only").split() == keys
    assert cetcd(server, "kv", "get", "data", "/p/", "--prefix", "--limit", "20").split()[::2] == keys[:20]
    assert cetcd(server, "kv", "del", "data", "/p/", "--prefix", "-o", "json")["Deleted"] == len(keys)
    assert set(etcd.prefix("/p")) == {"/p", "/p0"}


def test_env_points_etcdctl_at_the_instance_and_ctl_still_works(shell):
    # Without the variable, etcdctl would write to its default address.
    setup = 'unset ETCDCTL_ENDPOINTS; eval "$(cetcd env data)"; test -n "$ETCDCTL_ENDPOINTS"'
    assert shell(f"{setup}; etcdctl put /env yes; cetcd ctl data -- get /env").split() == [b"OK", b"/env", b"yes"]


def test_saved_credentials_work_after_they_are_moved(server, shell):
    printed = output_of(server, "credentials", "data", "--write", "here")
    shutil.move(server.home / "here", server.home / "there")
    command = [line for line in printed.splitlines() if line.strip().startswith("etcdctl")][-1]
    assert shell(f"cd there; {command} put /moved yes") == b"OK\n"
    assert (server.home / "there/endpoint").read_text().strip() in command


def test_diff_lists_added_changed_and_removed_keys(server, etcd):
    for key in ("same", "changed", "removed"):
        etcd.put(f"/d/{key}", "1")
    cetcd(server, "backup", "data", "a")
    for key, value in {"same": "1", "changed": "2", "added": "1", "removed-at-once": "1"}.items():
        etcd.put(f"/d/{key}", value)
    cetcd(server, "kv", "del", "data", "/d/removed", "--prefix")
    many = [f"/many/{number:04}" for number in range(5100)]
    for start in range(0, len(many), 100):
        etcd.put_leased(many[start : start + 100], 0)
    cetcd(server, "backup", "data", "b")
    diff = ("snapshot", "diff", "data", "a", "b")
    assert cetcd(server, *diff, "--prefix", "/d/").split() == ["added", "/d/added", "changed", "/d/changed", "removed", "/d/removed"]
    assert cetcd(server, *diff, "-o", "name").split()[3:] == many
    back = cetcd(server, "snapshot", "diff", "data", "b", "a", "--limit", "1", "-o", "json")
    assert back == {"Added": 1, "Changed": 1, "Removed": 5101, "Keys": [{"Key": "/d/added", "Change": "removed"}]}
    cetcd(server, "snapshot", "diff", "data", "a", "unknown", code=4)


@pytest.mark.variant
def test_backup_list_yields_to_an_instance_of_that_name(server):
    assert "RESTORE TEST" in cetcd(server, "backup", "list", "data")
    cetcd(server, "settings", "data", "--name", "list")
    assert cetcd(server, "backup", "list", "taken").split() == ["taken"]
    cetcd(server, "settings", "list", "--name", "data")


def test_durations_take_units_and_refusals_name_the_typed_flag(server):
    cetcd(server, "backup-policy", "create", "data", "weekly", "--interval", "7d")
    assert 7 * 86400 in [one["BackupInterval"] for one in cetcd(server, "backup-policy", "list", "data", "-o", "json")]
    assert "90s is rounded up to 1d" in output_of(server, "credentials", "issue", "data", "--days", "90s", "--write", "brief")
    for command in (
        "backup-policy modify data weekly --interval 30s",
        "backup-policy modify data weekly --test-every 9999",
        "settings data --keep-history soon",
        "settings data --election-timeout 90s",
        "credentials issue data --days 99999d",
        "silence add data --note n --for 90d",
        "snapshot diff data a b --limit 0",
    ):
        assert f"`{command.split()[-2]}`" in cetcd(server, *command.split(), code=3)
    assert "`--separator`" in cetcd(server, "analyze", "data", "--separator", "ab", code=1)


@pytest.mark.variant
def test_settings_checks_all_options_before_it_changes_any(server):
    options = ("settings", "data", "--description", "edited", "--keep-history", "7d", "--max-txn-ops")
    cetcd(server, *options, "0", code=3)
    assert "edited" not in cetcd(server, "get", "data")
    now = cetcd(server, *options, "256", "-o", "json")
    assert now["MaxTxnOps"] == 256 and "168h" in json.dumps(now) and "edited" in cetcd(server, "get", "data")


@pytest.mark.variant
def test_watch_resumes_after_a_restart_and_reports_a_compaction(server):
    first = str(cetcd(server, "kv", "put", "data", "/w/a", "1", "-o", "json")["Revision"])
    watch = ("kv", "watch", "data", "/w/", "--prefix", "--rev", first)
    with following(server, *watch) as lines:
        assert next(lines) == "PUT /w/a 1\n"
        cetcd(server, "restart", "data")
        cetcd(server, "kv", "del", "data", "/w/a")
        assert next(lines) == "DELETE /w/a\n"
    cetcd(server, "compact", "data")
    assert "compacted" in cetcd(server, *watch, code=1)


@pytest.mark.variant
@pytest.mark.parametrize("https", [True, False])
def test_kv_logs_in_without_client_certificates(server, version, https):
    settings = json.dumps({"AdvancedSettings": {"SecuritySettings": {"Https": https, "ClientCertAuth": False}}})
    instance = cetcd(server, "create", f"login-{https}", "--size", "1", "--version", version, "--json", settings).strip()
    cetcd(server, "kv", "put", instance, "key", "-1")
    cetcd(server, "auth", "enable", instance, CETCD_ROOT_PASSWORD="correct-horse")
    # On a new installation, the account's root user reads through the API. A watch connects directly.
    assert cetcd(server, "kv", "get", instance, "key") == "-1"
    assert "CETCD_ROOT_PASSWORD" in cetcd(server, "kv", "watch", instance, "key", code=1)
    assert cetcd(server, "kv", "get", instance, "key", CETCD_ROOT_PASSWORD="correct-horse") == "-1"
    assert ("unset ETCDCTL_CACERT" in cetcd(server, "env", instance)) != https
