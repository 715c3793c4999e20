"""What a person sees at 80 and 120 columns: tables, progress, an outage and the destructive prompts."""

import json
import os
import re
import shlex
import signal

import pytest
from support.command import cetcd, output_of
from support.members import member_processes, wipe
from support.server import BINARY, NO_RATE_LIMIT, server_fixture
from support.terminal import on_screen
from support.waiting import until

server = server_fixture(NO_RATE_LIMIT, scope="module")
WIDTHS = (80, 120)
AGE = r"last good backup is \S+, taken \d+ (second|minute)s? ago"
ABOUT_AN_INSTANCE = {
    "delete orders --no-final-snapshot": "and all its keys",
    "delete orders --unprotect": "and all its keys",
    "restore orders first --replace": "with the snapshot first (taken",
    "restore orders first --replace --skip-backup": "NOT backed up",
    "compact orders": "earlier values of all keys",
    "protect orders --off": "turns off the deletion protection",
    "backup-policy delete orders nightly": "scheduled backups stop",
    "auth user delete orders app": "etcd user app",
    "auth role delete orders app": "etcd role app",
    "release orders --write released": "no longer repairs",
    "kv del orders / --prefix": "deletes 1 key with",
    'api call RecoverEtcdInstance --json {"InstanceId":"orders"}': "one surviving member",
}
OTHERS = {
    "snapshot delete orders first": "no other backup",
    "restore --all": "each instance that has lost all its data",
    "auth disable orders": "turns off authentication",
    "credentials rotate orders --overlap 0": "locked out",
    "credentials rotate orders --end-overlap": "locked out",
    "access user delete ann": "key pairs stop working",
    "access key delete ann KEY": "Programs that use it are refused",
    "access group delete team": "policies no longer apply",
}
# These would be refused, so nobody is asked.
IMPOSSIBLE = {
    "delete nothing": 4,
    "snapshot delete orders nothing": 4,
    "restore orders nothing --replace": 4,
    "backup-policy delete orders nothing": 4,
    "prometheus delete prom-abcd1234": 4,
    "access role delete ci": 4,
    "auth user delete orders root": 3,
    "auth user set orders app --role nothing --password": 4,
    "auth enable nothing": 4,
    "credentials revoke orders 00ff": 4,
    "create orders --size 2": 3,
    "disarm orders CORRUPT": 3,
    'api call FinishEtcdMigration --json {"InstanceId":"orders"}': 3,
    'api call AbortEtcdMigration --json {"InstanceId":"orders"}': 3,
}


def create(server, version, name):
    """One member with one key, and no scheduled backups."""
    instance = cetcd(server, "create", name, "--size", "1", "--version", version).strip()
    cetcd(server, "backup-policy", "delete", name, "default-backup-policy")
    cetcd(server, "ctl", name, "--", "put", "/key", name)
    return instance


@pytest.fixture(scope="module")
def orders(server, version):
    instance = create(server, version, "orders")
    cetcd(server, "backup", "orders", "first")
    cetcd(server, "access", "user", "create", "ann")
    cetcd(server, "access", "group", "create", "team")
    return instance


@pytest.mark.parametrize("columns", WIDTHS)
def test_tables_keep_ids_and_urls_whole(server, orders, columns):
    endpoint = cetcd(server, "get", orders, "-o", "json")["Endpoint"]
    task = cetcd(server, "tasks", orders, "-o", "name").split()[0]
    for command, words in {"list": {orders, endpoint}, "tasks": {"orders", task}, "backup list": {orders, "first"}}.items():
        screen = on_screen(server, *command.split(), columns=columns)
        assert words <= set(screen.text.split()) and not screen.too_wide


@pytest.mark.parametrize("columns", WIDTHS)
def test_each_destructive_prompt_says_what_is_lost(server, orders, columns):
    (key,) = cetcd(server, "access", "key", "list", "ann", "-o", "name").split()
    cetcd(server, "backup-policy", "create", orders, "nightly", "--interval", "30d")
    for command, loss in {**OTHERS, **ABOUT_AN_INSTANCE}.items():
        screen = on_screen(server, *command.replace("KEY", key).split(), columns=columns, answers=["wrong"], code=1)
        assert loss in screen.text and "nothing was changed" in screen.text and not screen.too_wide
        assert "Etcd" not in screen.text
        assert command in OTHERS or (orders in screen.text and re.search(AGE, screen.text))
    cetcd(server, "backup-policy", "delete", orders, "nightly")
    assert cetcd(server, "kv", "get", orders, "/key") == "orders"


def test_command_that_would_be_refused_asks_nothing(server, orders):
    for command, code in IMPOSSIBLE.items():
        assert on_screen(server, *command.split(), code=code).lines[-1].startswith("cetcd: "), command


def test_script_at_a_terminal_is_asked_unless_it_has_yes_or_other_input(server, orders):
    def run(ending, **expected):
        (server.home / "script").write_text(f"{shlex.join([str(BINARY), 'auth', 'role', 'delete', orders, 'absent'])} {ending}\nexit $?\n")
        return on_screen(server, wrapper=["sh", "script"], **expected).text

    assert "nothing was changed" in run("", answers=["wrong"], code=1)
    run("--yes")
    run("</dev/null")


@pytest.mark.parametrize("redirection", ["2>&1 | cat", "2>/dev/null", ">log 2>&1"])
def test_person_is_asked_although_the_output_is_redirected(server, orders, redirection):
    def line(*words):
        return f"{shlex.join([str(BINARY), *words])} {redirection}"

    typed = line("delete", orders, "--no-final-snapshot") + "; exit ${PIPESTATUS[0]}"
    assert "and all its keys" in on_screen(server, wrapper=["bash", "--norc", "-ic", typed], answers=["wrong"], code=1).text


def test_deletion_takes_a_final_snapshot_by_default(server, version):
    instance = create(server, version, "fresh")
    screen = on_screen(server, "delete", "fresh", answers=["fresh"])
    assert "A final snapshot is taken first" in screen.text and not screen.too_wide
    assert instance in cetcd(server, "list", "--deleted") and "list --deleted" in on_screen(server, "list").text
    cetcd(server, *re.search(r"cetcd (restore .* --new) NAME", screen.text)[1].split(), "again")
    assert cetcd(server, "kv", "get", "again", "/key") == "fresh"
    on_screen(server, "delete", "again", "--yes")
    assert sum(name.startswith("final-") for name in cetcd(server, "backup", "list", "again", "-o", "name").split()) == 1


@pytest.mark.variant
def test_final_snapshot_is_refused_if_it_would_not_protect(server, orders):
    old = json.dumps({"InstanceId": orders, "FinalSnapshotName": "first"})
    assert "ResourceExistAlready" in cetcd(server, "api", "call", "DeleteEtcdInstance", "--json", old, code=3)
    cetcd(server, "delete", orders, "--final-snapshot", "--dry-run")
    cetcd(server, "protect", orders)
    assert "cetcd protect" in on_screen(server, "delete", orders, code=3).text
    assert "protected" in cetcd(server, "delete", orders, "--final-snapshot", code=3)
    cetcd(server, "protect", orders, "--off")
    cetcd(server, "settings", orders, "--delete-backups", "on")
    assert "backups are deleted with it" in on_screen(server, "delete", orders, answers=[""], code=1).text
    assert "--delete-backups off" in cetcd(server, "delete", orders, "--final-snapshot", code=3)
    cetcd(server, "settings", orders, "--delete-backups", "off")
    assert cetcd(server, "snapshot", "list", orders, "-o", "name").split() == ["first"]


def test_failed_final_snapshot_leaves_the_choice(server, version):
    instance = create(server, version, "blocked")
    (server.data_dir / "backups").mkdir(exist_ok=True)
    (server.data_dir / "backups" / instance).write_text("in the place of the instance's folder")
    cetcd(server, "protect", instance)
    screen = on_screen(server, "delete", instance, "--unprotect", "--final-snapshot", answers=["blocked", ""], code=1)
    assert "Nothing was deleted" in screen.text
    assert cetcd(server, "get", instance, "-o", "json")["DeletionProtection"]
    assert "quarantined until" in on_screen(server, "delete", instance, "--unprotect", "--final-snapshot", answers=["blocked", "y"]).text
    cetcd(server, "get", instance, code=4)
    (server.data_dir / "backups" / instance).unlink()


@pytest.mark.variant
@pytest.mark.parametrize("columns", WIDTHS)
def test_resize_shows_one_updating_line(server, version, columns):
    instance = create(server, version, f"growing-{columns}")
    screen = on_screen(server, "resize", instance, "3", columns=columns)
    assert len(screen.lines) == 1 and "has 3 members" in screen.text and not screen.too_wide
    assert any("resizing: " in update for update in screen.updates)
    cetcd(server, "delete", instance)


def test_quorum_loss_shows_its_cause_and_one_next_step(server, version):
    instance = cetcd(server, "create", "down", "--version", version).strip()
    _, *lost = member_processes(server, instance).values()
    for process in lost:
        os.kill(process.pid, signal.SIGSTOP)
    for process in lost:
        wipe(process)
        os.kill(process.pid, signal.SIGKILL)
    until(
        "the loss is confirmed", lambda: sum(bool(one["DataLost"]) for one in cetcd(server, "members", "down", "-o", "json")) == 2, 90, 0.5
    )
    for columns in WIDTHS:
        screen = on_screen(server, "status", "down", columns=columns)
        assert screen.lines[1].startswith("The cluster has lost quorum") and not screen.too_wide
        assert re.findall("`(cetcd .*?)`", "\n".join(screen.lines)) == ["cetcd recover down"]
        assert screen.text.count("Data lost") == 2 and "automatically" not in screen.text and "Also:" not in screen.text
    members = cetcd(server, "members", instance, "-o", "json")
    assert sorted((one["Status"], one["DataLost"]) for one in members) == [("Stopped", True), ("Stopped", True), ("Unhealthy", False)]
    waited = output_of(server, "wait", "down", "--timeout", "1s", code=1)
    assert waited.startswith("  Waiting for down to be healthy: The cluster has lost quorum")
    on_screen(server, "delete", "down", answers=["down"])
