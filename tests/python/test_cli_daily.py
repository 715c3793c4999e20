"""Everyday jobs at a terminal: folders of keys, moments, guessed commands, and messages in the user's terms."""

import json
import subprocess
from datetime import UTC, datetime

import pytest
from support.command import cetcd, following, output_of
from support.server import NO_RATE_LIMIT, needs_own_members, server_fixture
from support.terminal import on_screen
from support.waiting import until

server = server_fixture(NO_RATE_LIMIT, scope="module")


@pytest.fixture(scope="module", autouse=True)
def orders(server, version):
    return cetcd(server, "create", "orders", "--size", "1", "--version", version).strip()


def kv(server, command, *words, **options):
    return cetcd(server, "kv", command, "orders", *words, **options)


def load(server, pairs, *words, **options):
    return kv(server, "import", "-", *words, stdin=json.dumps([{"Key": key, "Value": value} for key, value in pairs.items()]), **options)


def pairs_of(server, prefix):
    revisions = ("CreateRevision", "ModRevision", "Version", "Prefix")
    return [{name: value for name, value in one.items() if name not in revisions} for one in json.loads(kv(server, "export", prefix))]


def test_ls_lists_one_level(server):
    load(server, {f"/ls/big/{number}": "v" for number in range(600)} | {"/ls/a": "v", "/ls/big0": "v", "/ls/z/y": "v"})
    level = ["/ls/a", "/ls/big/", "/ls/big0", "/ls/z/"]
    assert on_screen(server, "kv", "ls", "orders", "/ls/").lines == level == kv(server, "ls", "/ls").split()
    assert len(kv(server, "ls", "/ls/", "--recursive").split()) == 603
    assert kv(server, "ls", "/ls/z", "--limit", "1", "-o", "json") == [{"Key": "/ls/z/y", "IsFolder": False}]
    assert "No key starts with /none/" in output_of(server, "kv", "ls", "orders", "/none/")


@pytest.mark.parametrize("tool", ["kv export orders /x/", "ctl orders -- get /x/ --prefix --write-out=json"])
def test_import_previews_and_writes_an_export(server, tool):
    load(server, {"/x/same": "1", "/x/edited": '{"id":9007199254740993}\r\n', "/x/empty": ""})
    kv(server, "put", r"/x/\xff\x00", "--escaped", stdin="\0\x1b")
    before = pairs_of(server, "/x/")
    (server.home / "x.json").write_text(cetcd(server, *tool.split()))
    kv(server, "put", "/x/edited", "later")
    kv(server, "del", r"/x/\xff\x00", "--escaped")
    kv(server, "del", "/x/empty")
    changed = pairs_of(server, "/x/")
    listed = [line for line in kv(server, "import", "x.json", "--dry-run").splitlines() if not line.startswith(" ")]
    assert " ".join(listed).split() == ["update", "/x/edited", "create", "/x/empty", "create", r"/x/\xff\x00"]
    declined = on_screen(server, "kv", "import", "orders", "x.json", answers=["n"], code=1)
    assert "2 to create, 1 to update, 1 unchanged" in declined.text and pairs_of(server, "/x/") == changed
    on_screen(server, "kv", "import", "orders", "x.json", answers=["y"])
    assert pairs_of(server, "/x/") == before


def test_import_respects_leases_and_limits(server):
    assert kv(server, "put", "/l/lock", "mine", "--ttl", "1h", "-o", "json")["TtlSeconds"] == 3600
    saved = kv(server, "export", "/l/")
    assert "holds it" in load(server, {"/l/lock": "other"}) and kv(server, "get", "/l/lock") == "mine"
    kv(server, "del", "/l/lock")
    assert "had a lease" in kv(server, "import", "-", stdin=saved) and pairs_of(server, "/l/") == []
    kv(server, "import", "-", "--drop-leases", stdin=saved)
    only_keys = json.dumps(cetcd(server, "ctl", "orders", "--", "get", "/l/", "--prefix", "--keys-only", "-w", "json"))
    assert "--allow-empty" in kv(server, "import", "-", stdin=only_keys, code=1)
    assert "incomplete" in kv(server, "import", "-", stdin=saved[:-3], code=1)
    assert "--max-request-bytes" in load(server, {"/l/a": "v", "/l/huge": "v" * (2 << 20)}, code=1)
    assert pairs_of(server, "/l/") == [{"Key": "/l/lock", "Value": "mine", "Lease": None}]
    assert load(server, {f"/l/{number}": "v" * (1 << 20) for number in range(3)}, "-o", "json")["DoneCount"] == 3


def test_key_with_a_ttl_expires(server):
    assert "It expires in" in on_screen(server, "kv", "put", "orders", "/brief", "v", "--ttl", "2s").text
    until("the key has expired", lambda: not kv(server, "ls", "/brief"))
    kv(server, "put", "/brief", "v", "--ttl", "0", code=2)


def test_printed_key_is_accepted_by_other_commands(server):
    cetcd(server, "backup", "orders", "keys-before")
    load(server, {"/k/\\x41 b\n": "odd"})
    cetcd(server, "backup", "orders", "keys-after")
    diff = ("snapshot", "diff", "orders", "keys-before", "keys-after", "-o", "name", "--prefix")
    by_kv = kv(server, "get", "/k/", "--prefix", "--keys-only").removesuffix("\n")
    (by_diff,) = cetcd(server, *diff, by_kv).split()
    for key in (by_kv, by_diff):
        assert kv(server, "get", key, "--escaped") == "odd" and "--escaped" in kv(server, "get", key, code=4)
    cetcd(server, "auth", "role", "set", "orders", "odd", "--escaped", "--key", f"read={by_kv}", "--prefix", r"read=\xfe")
    assert rf"read {by_diff}, read \xfe*" in cetcd(server, "auth", "role", "list", "orders")


def test_backup_takes_the_verbs_of_snapshot(server):
    on_screen(server, "backup", "create", "orders", "guessed")
    assert "guessed" in cetcd(server, "-o", "name", "backup", "ls", "orders").split()
    cetcd(server, "backup", "restore", "orders", "guessed", "--replace", "--dry-run")
    cetcd(server, "settings", "orders", "--name", "delete")
    try:
        assert cetcd(server, "backup", "delete", "taken").split() == ["taken"]
        assert "cetcd snapshot delete" in cetcd(server, "backup", "delete", "delete", "guessed", code=2)
    finally:
        cetcd(server, "settings", "delete", "--name", "orders")
    on_screen(server, "backup", "delete", "orders", "guessed", answers=["orders"])
    assert "guessed" not in cetcd(server, "backup", "list", "orders")
    assert "run `cetcd backup ls ID`" in output_of(server, "backup", "orders", "ls")
    assert "cetcd endpoint" not in cetcd(server, "endpoints", code=2)


def test_every_snapshot_command_works_after_backup(server):
    listed = cetcd(server, "snapshot", "--help").split("Commands:\n")[1].split("\n\n")[0]
    verbs = [line.split()[0] for line in listed.splitlines() if line[2] != " " and line.split()[0] != "help"]
    assert {"download", "diff", "test", "share", "move"} <= set(verbs)
    for verb in verbs:
        assert f"Usage: cetcd snapshot {verb}" in cetcd(server, "backup", verb, "--help")
    cetcd(server, "settings", "orders", "--name", "test")
    try:
        (taken,) = cetcd(server, "backup", "test").split()
        assert cetcd(server, "backup", "download", "test", taken).strip() == f"{taken}.db"
    finally:
        cetcd(server, "settings", "test", "--name", "orders")


def test_latest_names_the_newest_snapshot_only_for_reading(server):
    # The first scheduled snapshot comes at a random time, and would be the newest.
    cetcd(server, "backup-policy", "delete", "orders", "default-backup-policy")
    cetcd(server, "backup", "orders", "older")
    kv(server, "put", "/newest", "v")
    cetcd(server, "backup", "orders", "newest")
    assert cetcd(server, "backup", "download", "orders", "latest").strip() == "newest.db"
    assert "newest is intact" in output_of(server, "snapshot", "verify", "orders", "latest")
    assert cetcd(server, "snapshot", "test", "orders", "latest").strip() == "newest"
    assert cetcd(server, "snapshot", "diff", "orders", "older", "latest", "-o", "name").split() == ["/newest"]
    assert cetcd(server, "analyze", "orders", "--snapshot", "latest", "-o", "json")["SnapshotName"] == "newest"
    for change in (["delete", "--yes"], ["share"]):
        assert "Name the snapshot" in cetcd(server, "snapshot", *change, "orders", "latest", code=4)
    assert "newest" in cetcd(server, "snapshot", "list", "orders", "-o", "name").split()

    cetcd(server, "backup", "orders", "latest")
    kv(server, "put", "/later", "v")
    cetcd(server, "backup", "orders", "later")
    assert cetcd(server, "snapshot", "download", "orders", "latest").strip() == "latest.db"
    assert cetcd(server, "snapshot", "diff", "orders", "latest", "later", "-o", "name").split() == ["/later"]
    cetcd(server, "snapshot", "delete", "orders", "latest", "--yes")


@needs_own_members
def test_logs_and_audit_take_any_moment(server, orders):
    def lines(*words):
        return cetcd(server, "logs", "orders", "0", *words).splitlines()

    (log,) = (server.data_dir / "runtime/members" / orders).glob("*/log/etcd.log")
    with open(log, "a", buffering=1) as file:
        file.write(f"{datetime.now(UTC):%Y/%m/%d %H:%M:%S} WARNING: [core] grpc: plain text\n")
        file.writelines(json.dumps({"ts": datetime.now(UTC).isoformat(), "msg": "filler " * 20}) + "\n" for _ in range(5000))
    everything = lines("--since", "1h")
    # The libraries in etcd write plain text.
    times = [(place, json.loads(line)["ts"]) for place, line in enumerate(everything) if line.startswith("{")]
    middle = times[len(times) // 2][1]
    first = next(place for place, time in times if datetime.fromisoformat(time) >= datetime.fromisoformat(middle))
    assert len(everything) > 5000 and first > 0 and lines("--since", middle)[: len(everything) - first] == everything[first:]
    assert len(lines("--since", "1h", "--tail", "2")) == 2
    tomorrow = subprocess.run(["date", "-u", "-d", "tomorrow"], check=True, capture_output=True, text=True).stdout
    assert lines("--since", tomorrow) == []
    assert cetcd(server, "audit", "list", "--before", tomorrow, "-o", "json") and not cetcd(
        server, "audit", "list", "--before", "24h", "-o", "json"
    )
    assert [bool(cetcd(server, "audit", "list", "--since", since, "-o", "json")) for since in ("1h", tomorrow)] == [True, False]
    refusal = cetcd(server, "logs", "orders", "--since", "2026-12-30 14:12:18 CST", code=2)
    assert "the zone CST" in refusal and "offset" in refusal


def test_undo_and_history_point_out_a_forgotten_prefix_or_at_sign(server):
    kv(server, "put", "/folder/a", "1")
    kv(server, "del", "/folder/a")
    assert "add --prefix" in output_of(server, "history", "orders", "/folder")
    assert "add --prefix" in output_of(server, "undo", "orders", "/folder", "--to", "1", "--dry-run")
    assert "add --prefix" in cetcd(server, "undo", "orders", "/folder/", "--deleted", code=3)
    assert "add --prefix" not in output_of(server, "undo", "orders", "/folder/", "--prefix", "--deleted")
    assert "0 to create, 0 to update, 0 to delete" in output_of(server, "undo", "orders", "/folder/", "--prefix", "--to", "now")
    epoch = str(int(datetime.now(UTC).timestamp()))
    assert f"write @{epoch}" in cetcd(server, "undo", "orders", "/folder/a", "--to", epoch, code=3)


def test_messages_use_the_users_terms(server, orders):
    cetcd(server, "protect", "orders")
    refusal = cetcd(server, "delete", "orders", code=3)
    assert f"`{orders}` is protected" in refusal and "`cetcd protect orders --off`" in refusal
    assert f"`cetcd protect {orders} --off`" in cetcd(server, "delete", orders, code=3)
    cetcd(server, "protect", "orders", "--off")
    refusal = cetcd(server, "auth", "user", "set", "orders", "app", "--role", "none", code=4)
    assert "cetcd auth role set orders" in refusal and "Etcd" not in refusal
    assert "guangzhou" not in cetcd(server, "status", "none", code=4) and "billing" not in cetcd(server, "--help")
    assert "cetcd serve" in cetcd(server, "list", CETCD_DATA_DIR=str(server.home / "none"), code=1)
    saved = dict(line.split("=", 1) for line in (server.data_dir / "credentials.env").read_text().splitlines() if "_SECRET_" in line)
    assert "orders" in cetcd(server, "--endpoint", f"http://{server.host}", "list", CETCD_DATA_DIR=str(server.home / "none"), **saved)
    assert "orders has its new settings" in output_of(server, "apply", "-f", "-", stdin="Name: orders\nDiskSize: 31\n")
    assert f"Next: run `cetcd --data-dir {server.data_dir} create NAME`" in server.log.read_text()


def test_minor_version_sizes_and_the_state_of_authentication(server, version):
    minor = version[1:].rsplit(".", 1)[0]
    installed = [one["Version"] for one in cetcd(server, "versions", "-o", "json") if one["Remark"] == "installed"]
    created = on_screen(server, "create", "minor", "--size", "1", "--version", minor, "--disk-size", "30GB")
    assert created.lines[-1].endswith("cetcd kv put minor hello world")
    assert cetcd(server, "get", "minor", "-o", "json")["Version"] == next(one for one in installed if one.startswith(f"v{minor}."))
    assert cetcd(server, "settings", "minor", "-o", "json")["DiskSize"] == 30
    cetcd(server, "upgrade", "minor", "--version", minor)
    cetcd(server, "diff", "-f", "-", stdin=f"Name: minor\nEtcdVersion: {minor}\n")
    assert "full, for clients with a certificate" in on_screen(server, "status", "minor").text
    cetcd(server, "auth", "enable", "minor", CETCD_ROOT_PASSWORD="correct-horse")
    assert "Authentication is on" in on_screen(server, "auth", "status", "minor").text
    assert cetcd(server, "status", "minor", "-o", "json")["AuthEnabled"] is True


@pytest.mark.variant
@needs_own_members
def test_restore_at_now_has_the_last_write(server):
    cetcd(server, "archive", "enable", "orders")
    kv(server, "put", "/now", "last")
    assert "copy has the restored data" in output_of(server, "restore", "orders", "--at", "now", "--new", "copy", "--size", "1")
    assert cetcd(server, "kv", "get", "copy", "/now") == "last"


def test_events_start_at_a_printed_time(server):
    everything = cetcd(server, "events", "orders", "--since", "1d", "-o", "json")
    since = everything[len(everything) // 2]["Time"]
    wanted = [one for one in everything if datetime.fromisoformat(one["Time"]) >= datetime.fromisoformat(since)]
    found = cetcd(server, "events", "orders", "--since", since, "-o", "json")
    assert [one for one in found if one in everything] == wanted != everything
    assert "Showing the newest 1 of" in output_of(server, "events", "orders", "--since", "1d", "--limit", "1")
    with following(server, "events", "orders", "--since", since, "--follow", "-o", "json") as lines:
        assert json.loads(next(lines)) == wanted[-1]


@pytest.mark.variant
def test_events_since_reads_every_page(server, version):
    cetcd(server, "create", "eventful", "--size", "1", "--version", version)
    names = [f"backup-{number:03}" for number in range(101)]
    for name in names:
        cetcd(server, "snapshot", "create", "eventful", name)
    events = cetcd(server, "events", "eventful", "--since", "1d", "-o", "json")
    assert len({one["EventId"] for one in events}) == len(events)
    assert [name for name in names if not any(name in one["Message"] for one in events)] == []


def test_stop_suggests_hibernate(server):
    assert "`cetcd hibernate`" in cetcd(server, "-o", "name", "stop", "orders", code=2)
    assert "`cetcd wake`" in cetcd(server, "start", "orders", code=2)
    assert "hibernate" not in cetcd(server, "archive", "stop", "orders", code=2)


def test_unmatched_wildcard_suggests_a_prefix(server):
    load(server, {"/star/a": "v", "/literal*": "v"})
    for command in ("get", "get --prefix", "del", "del --prefix", "del --dry-run", "ls", "export"):
        assert "use /star/ --prefix" in output_of(server, "kv", *command.split(), "orders", "/star/*", code=4 if command == "get" else 0)
    assert "only by their start" in output_of(server, "kv", "del", "orders", "*/a")
    assert output_of(server, "kv", "get", "orders", "/literal*") == kv(server, "get", "/star/a") == "v"
