"""The CLI and the console say how many snapshots a lower "Snapshots to keep" deletes."""

import pytest
from support.command import at_terminal, cetcd, output_of
from support.console import visit
from support.server import BINARY, Server, needs_own_members
from support.store import edit, never_due
from support.waiting import until

pytestmark = [needs_own_members, pytest.mark.timeout(600), pytest.mark.variant]

SCHEDULED = ("first", "second", "third")
MODIFY = ("backup-policy", "modify", "orders", "weekly")


@pytest.fixture
def instance(own_server: Server, version: str) -> str:
    """An instance with one manual snapshot, and three of its only policy, which keeps five."""
    created = cetcd(own_server, "create", "orders", "--size=1", f"--version={version}").strip()
    cetcd(own_server, "backup-policy", "delete", "orders", "default-backup-policy")
    for name in (*SCHEDULED, "manual"):
        cetcd(own_server, "snapshot", "create", "orders", name)
    cetcd(own_server, "backup-policy", "create", "orders", "weekly", "--interval=7d", "--keep=5", "--test-every=0")

    assert own_server.stop() == 0
    never_due(own_server, created, "weekly")
    for name in SCHEDULED:
        edit(own_server, f"/snapshots/{created}/{name}", lambda record: record.update(origin={"kind": "policy", "policy": "weekly"}))
    own_server.start()
    return created


def await_two_deletions(server: Server) -> None:
    def names() -> set[str]:
        return {one["Name"] for one in cetcd(server, "snapshot", "list", "orders", "-o", "json")}

    until("the two oldest snapshots are deleted", lambda: names() == {"third", "manual"}, 120)


def test_cli_counts_the_snapshots_and_asks(own_server: Server, instance: str) -> None:
    assert "This change" not in output_of(own_server, *MODIFY, "--keep=3")

    assert at_terminal(own_server, [BINARY, *MODIFY, "--keep=1"], "n") == 1
    (policy,) = cetcd(own_server, "backup-policy", "list", instance, "-o", "json")
    assert policy["MaxBackupCount"] == 3

    assert "This change deletes 2 snapshots of orders." in output_of(own_server, *MODIFY, "--keep=1")
    await_two_deletions(own_server)


def test_console_counts_the_snapshots(own_server: Server, version: str, instance: str) -> None:
    visit(own_server, version, "retention.test.js", CETCD_TEST_INSTANCE=instance)
    await_two_deletions(own_server)
