"""What a person sees at 80 columns: the ten everyday jobs, the status in four states, choices and typing errors.

`fixtures/screens` has the expected output. To record it again, set CETCD_TEST_RECORD_SCREENS=1 and review the difference.
"""

import json
import os
import re
import shlex
from pathlib import Path

import pytest
from support.command import cetcd
from support.imports import Source
from support.members import member_processes
from support.server import BINARY, NO_RATE_LIMIT, VERSIONS, Server, installed, needs_own_members
from support.terminal import on_screen
from support.waiting import until

pytestmark = needs_own_members

SCREENS = Path(__file__).parent / "fixtures/screens"
OLD, NEW = "v3.5.30", "v3.6.18"
# The parts that differ from run to run. Their lengths do too, so the places of line breaks are not compared.
VARYING = {
    r"etcd-[a-z0-9]{8}\b": "ID",
    r"127\.\d+\.\d+\.\d+:\d+": "ADDRESS",
    r"\d{4}-\d\d-\d\dT[\d:.]+Z|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d (UTC|[+-]\d\d:\d\d)|\d{8}-\d{6}": "TIME",
    r"\d+ (second|minute)s?|[\d.]+ s\b": "DURATION",
    r"[\d.]+ ([KM]i)?B": "SIZE",
    r"before-hibernation-\d+": "FINAL",
    r"not tested yet": "tested",
    r"has exited.*? Next:": "has exited Next:",  # The cause quotes the last error in the member's log, if it has one.
    r"(Leader|Voter) \d+": "ROLE",
}
# On a busy machine, a step of these commands may be retried, which they report on an indented line.
WAITING = ("create", "backup", "restore", "resize", "upgrade")
RETRY = re.compile(r"  \w")
IS_RECORDING = bool(os.environ.get("CETCD_TEST_RECORD_SCREENS"))


def comparable(text):
    words = " ".join(text.replace("·", "").split())
    for pattern, name in VARYING.items():
        words = re.sub(pattern, name, words)
    return words


class Session:
    """Types commands, and compares their output with a recorded screen."""

    def __init__(self, server):
        self.server, self.rows = server, []

    def type(self, line, *answers, code=0):
        screen = on_screen(self.server, *shlex.split(line), answers=answers, code=code)
        rows = [row for row in screen.rows if not (line.startswith(WAITING) and RETRY.match(row))]
        # A command that a person has to copy stays on one line.
        assert [row for row in rows if row in screen.too_wide and not re.search(r"(: |^ *)(cetcd|etcdctl) ", row)] == []
        self.rows += [f"$ cetcd {line}", *(row.replace(str(self.server.home), "/home/ann") for row in rows)]
        return screen

    def shows(self, name):
        file, shown, self.rows = SCREENS / f"{name}.txt", "\n".join(self.rows), []
        if IS_RECORDING:
            file.write_text(shown)
        assert comparable(shown) == comparable(file.read_text()), f"{file.name} differs from:\n{shown}"

    def shows_status(self, instance, name, *parts):
        """The status follows the cluster with a delay. A recording waits for `parts`, and a test for the recorded screen."""

        def has_settled():
            self.rows = []
            screen = self.type(f"status {instance}")
            is_expected = IS_RECORDING or comparable("\n".join(self.rows)) == comparable((SCREENS / f"{name}.txt").read_text())
            return is_expected and all(part in screen.text for part in parts) and screen

        screen = until(f"the status is that of {name}.txt", has_settled, 60, 0.5)
        self.shows(name)
        return screen


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    versions = tmp_path_factory.mktemp("versions")
    for version in (OLD, NEW):
        (versions / version).symlink_to(VERSIONS / installed(version))
    only_these = {"CETCD_ETCD_VERSIONS_DIR": str(versions), "CETCD_ETCD_SEARCH_PATH": "false", "CETCD_ETCD_DOWNLOAD": "false"}
    with Server({**NO_RATE_LIMIT, **only_these, "CETCD_MONITOR_INTERVAL_SECONDS": "1"}) as started:
        yield started.start()


@pytest.fixture
def session(server):
    return Session(server)


def without_schedule(server, name):
    """A scheduled snapshot could appear on any screen."""
    for policy in cetcd(server, "backup-policy", "list", name, "-o", "name").split():
        cetcd(server, "backup-policy", "delete", name, policy)


def test_ten_everyday_jobs(server, session):
    session.type("create shop --size 1 --version 3.5")
    session.shows("create")
    without_schedule(server, "shop")

    session.type("credentials shop --write tls")
    session.shows("connect")

    session.type("kv put shop /config/mode fast")
    session.type("kv put shop /config/limit 100")
    session.type("kv get shop /config/mode")
    session.shows("put-and-get")

    session.shows_status("shop", "health", "2 keys")

    session.type("kv del shop /config/ --prefix", "shop")
    session.type("undo shop", "1", "y")
    session.shows("undo")
    assert cetcd(server, "kv", "get", "shop", "/config/limit") == "100"

    session.type("backup shop first")
    session.shows("back-up")

    session.type("restore shop", "1", "copy")
    session.shows("restore")
    assert cetcd(server, "kv", "get", "copy", "/config/mode") == "fast"

    session.type("upgrade shop", "", code=1)
    assert cetcd(server, "get", "shop", "-o", "json")["Version"] == OLD
    session.type("upgrade shop", "y")
    session.shows("upgrade")
    assert cetcd(server, "get", "shop", "-o", "json")["Version"] == NEW

    assert f"`cetcd upgrade copy {NEW}`" in cetcd(server, "upgrade", "copy", code=1)
    cetcd(server, "upgrade", "copy", NEW)
    assert cetcd(server, "get", "copy", "-o", "json")["Version"] == NEW
    session.type("resize copy 3")
    session.shows("resize")
    cetcd(server, "delete", "copy")

    cetcd(server, "backup", "shop", "last")
    session.type("delete shop", "shop")
    session.shows("delete")


def check_one_vocabulary(server, instance):
    """`orders` is paused, and one of its members is down."""
    for command in (["list"], ["status"], ["status", "orders"], ["get", "orders"], ["events", "orders"]):
        text = on_screen(server, *command, columns=300, TZ="CST-8").text
        assert "degraded" in text and not re.search(r"abnormal|\d\dT\d\d:|\d\d:\d\d:\d\d(?![.\d]* \+08:00)", text), text
    assert "运行中 → 部分故障" in cetcd(server, "events", "orders", "--language", "zh-CN")
    assert "$ cetcd logs orders" in on_screen(server, "status").text

    # Scripts keep the API's words.
    assert "abnormal" in cetcd(server, "list") and "abnormal" in cetcd(server, "status")
    assert cetcd(server, "status", "orders", "-o", "json")["Health"]["State"] == "degraded"

    tasks = on_screen(server, "tasks", columns=300).text
    assert "orders Create instance" in tasks and instance not in tasks and instance in cetcd(server, "tasks")
    for command in (["get", "orders"], ["members", "orders"], ["whoami"]):
        assert "guangzhou" not in on_screen(server, *command, columns=300).text
        assert "guangzhou" in cetcd(server, *command)


def test_status_when_healthy_degraded_and_hibernated(server, session):
    instance = cetcd(server, "create", "orders", "--version", NEW, "--archive").strip()
    without_schedule(server, "orders")
    cetcd(server, "kv", "put", "orders", "key", "value")
    session.shows_status("orders", "status-new", "1 key", "any moment", "is healthy")
    cetcd(server, "backup", "orders", "first")
    healthy = session.shows_status("orders", "status-healthy", "1 key", "any moment", "is healthy")
    assert healthy.lines[0].startswith("orders is healthy · ")

    # Without the pause, the member would be back at once.
    cetcd(server, "move-leader", "orders", f"{instance}-etcd-0")
    cetcd(server, "pause", "orders")
    member_processes(server, instance)[f"{instance}-etcd-2"].kill(9)
    degraded = session.shows_status("orders", "status-degraded", "is degraded", "Stopped", "any moment")
    assert degraded.lines[1].startswith("1 of 3 members is down")
    check_one_vocabulary(server, instance)

    cetcd(server, "resume", "orders")
    cetcd(server, "wait", "orders")
    cetcd(server, "hibernate", "orders")
    session.shows_status("orders", "status-hibernated", "archive idle")


def test_status_of_an_attached_cluster(server, session, tmp_path):
    with Source(tmp_path, NEW) as source:
        cetcd(server, "attach", "legacy", "--endpoints", source.url)
        session.shows_status("legacy", "status-attached", "0 keys", "is healthy", "on this host only")
        cetcd(server, "delete", "legacy")


@pytest.fixture(scope="module")
def small(server):
    cetcd(server, "create", "small", "--size", "1", "--version", NEW)


@pytest.mark.usefixtures("small")
def test_typing_errors_have_no_code_at_a_terminal(server, session):
    session.type("sattus small", code=2)
    session.type("status smlal", code=4)
    session.type("resize small 2", code=3)
    session.shows("typing-errors")
    assert re.search(r"InvalidParameterValue: .* \(request ", cetcd(server, "resize", "small", "2", code=3))


@pytest.mark.usefixtures("small")
def test_tables_have_units_unless_the_format_is_chosen(server, session):
    session.type("settings small")
    session.shows("settings")
    assert "default-backup-policy 1 hour last 24" in on_screen(server, "backup-policy", "list", "small").text
    for command in (["settings", "small"], ["backup-policy", "list", "small"], ["subnets"]):
        assert on_screen(server, *command, "-o", "table", columns=500).text.split() == cetcd(server, *command).split()

    assert "are now collected" in on_screen(server, "events", "small").text
    assert "not being collected" not in cetcd(server, "events", "small")
    checks = on_screen(server, "doctor").text
    assert checks.count("cetcd snapshot move") == 1 and re.search(r"\d+ checks passed: .*store", checks)


@pytest.mark.usefixtures("small")
def test_piped_status_has_the_lines_of_the_screen(server):
    def without_figures(text):
        """Ages and sizes change between two commands, and a count of keys or a backup may arrive."""
        return [re.sub(r"[\d.]+", "N", " ".join(line.split())) for line in text if not line.startswith(("Data", "Backups"))]

    screen = on_screen(server, "status", "small", columns=300)
    endpoint = cetcd(server, "get", "small", "-o", "json")["Endpoint"]
    for flags in ([], ["-o", "table"]):
        piped = cetcd(server, "status", "small", *flags)
        assert piped.startswith("small is healthy · ")
        assert without_figures(filter(None, piped.splitlines())) == without_figures(screen.lines)
        for fact in (endpoint, "reachable only from this host", "full, for clients with a certificate", "of 8 GiB", "archive off"):
            assert fact in piped and fact in screen.text, fact


@pytest.mark.usefixtures("small")
def test_only_doctor_and_versions_name_a_rare_bug(server):
    for command in (["status", "small"], ["get", "small"]):
        assert "bug" not in on_screen(server, *command).text + cetcd(server, *command)
    health = cetcd(server, "status", "small", "-o", "json")["Health"]
    assert health["VersionNeedsAction"] is False and "rare bug" in health["VersionNotice"]

    for command in ("doctor", "versions"):
        text = on_screen(server, command, **server.settings).text
        assert "A transaction with a write and a read that etcd refuses" in text and "Fixed in v3.7.0" in text


@pytest.mark.usefixtures("small")
def test_vpc_is_shown_only_if_there_is_a_choice(server):
    assert "VpcId" in on_screen(server, "get", "small").text
    with Server() as plain:
        plain.config.write_text("")
        cetcd(plain.start(), "create", "only", "--size", "1", "--version", NEW)
        assert "VpcId" not in on_screen(plain, "get", "only").text and "VpcId" in cetcd(plain, "get", "only")


@pytest.mark.usefixtures("small")
def test_offered_undo_works_and_scripts_are_never_asked(server):
    cetcd(server, "kv", "put", "small", "top", "value")
    offer = on_screen(server, "kv", "del", "small", "top").lines[-1]
    for bare in (["undo", "small"], ["undo", "small", "--yes"]):
        assert "deleted top" in cetcd(server, *bare, code=2)
    on_screen(server, "undo", "small", "--yes", code=2)
    on_screen(server, "undo", "small", answers=[""], code=1)
    cetcd(server, "kv", "get", "small", "top", code=4)
    cetcd(server, *offer.removeprefix("To put it back: cetcd ").split())
    assert cetcd(server, "kv", "get", "small", "top") == "value"

    # A user who may not undo gets no offer.
    statements = [
        {"effect": effect, "action": [f"cetcd:{action}"], "resource": ["*"]}
        for effect, action in (("allow", "*"), ("deny", "UndoEtcdKeys"))
    ]
    (server.home / "policy.json").write_text(json.dumps({"version": "2.0", "statement": statements}))
    cetcd(server, "access", "policy", "write", "no-undo", "policy.json")
    key = cetcd(server, "access", "user", "create", "ann", "--policy", "no-undo", "-o", "json")
    as_ann = ["env", f"TENCENTCLOUD_SECRET_ID={key['SecretId']}", f"TENCENTCLOUD_SECRET_KEY={key['SecretKey']}", BINARY]
    assert on_screen(server, "kv", "del", "small", "top", wrapper=as_ann).lines == ["Deleted 1 key."]
    assert on_screen(server, "kv", "del", "small", "absent").lines == ["Deleted 0 keys."]


def test_at_latest_is_the_newest_data_wherever_it_is(server):
    def restored():
        cetcd(server, "restore", "moving", "--at", "latest", "--new", "target", "--size", "1")
        value = cetcd(server, "kv", "get", "target", "key")
        cetcd(server, "delete", "target")
        return value

    def put(value):
        cetcd(server, "kv", "put", "moving", "key", value)

    cetcd(server, "create", "moving", "--size", "1", "--version", NEW)
    without_schedule(server, "moving")
    put("in the first snapshot")
    cetcd(server, "backup", "moving", "first")
    assert restored() == "in the first snapshot"
    assert "first" in cetcd(server, "restore", "moving", code=2)

    cetcd(server, "archive", "enable", "moving")
    put("in the archive")
    until("the write is archived", lambda: cetcd(server, "archive", "status", "moving", "-o", "json")["LatestRevision"] == 3)
    assert "first --replace" in cetcd(server, "restore", "moving", "--at", "latest", "--replace", "--dry-run", code=3)
    assert restored() == "in the archive"

    cetcd(server, "archive", "disable", "moving")
    put("in the second snapshot")
    cetcd(server, "backup", "moving", "second")
    assert restored() == "in the second snapshot"
    cetcd(server, "delete", "moving")
