"""Nothing in the last release's interface may disappear. fixtures/interface-*.txt is its baseline."""

import contextlib
from pathlib import Path

import pytest
from support.interface import breaks, columns, describe, from_text, metrics
from support.waiting import until

(BASELINE,) = (Path(__file__).parent / "fixtures").glob("interface-*.txt")
# Each has its upgrade step in the changelog.
INTENDED_BREAKS = {f"command cetcd {command}: --latest was removed or changed" for command in ("restore", "snapshot restore")}
RELEASED = "command cetcd get: --wide argument1\nrequired by command cetcd get: argument1\napi cetcd Etcd: Size=integer\n"


def test_released_interface_is_still_offered(server):
    released, current = from_text(BASELINE.read_text()), describe(server)
    with contextlib.suppress(AssertionError):  # missing metrics are named below
        until("every metric is collected", lambda: set(released["metrics"]) <= set(metrics(server)), 60)
    found = breaks(released, current | {"metrics": metrics(server)})
    assert set(found) == INTENDED_BREAKS, "\n".join(found)


@pytest.mark.parametrize(
    ("old", "new", "found"),
    [
        ("--wide", "--wide --new", []),
        ("required by command cetcd get: argument1\n", "", []),
        ("--wide ", "", ["command cetcd get: --wide was removed or changed"]),
        ("--wide", "--wide=", ["command cetcd get: --wide was removed or changed"]),
        ("Size=integer", "Size=string", ["api cetcd Etcd: Size=integer was removed or changed"]),
        ("cetcd Etcd", "cetcd Cluster", ["api cetcd Etcd was removed"]),
        ("get: argument1", "get: argument1 --wide", ["command cetcd get: --wide became required"]),
    ],
)
def test_only_breaking_changes_are_reported(old, new, found):
    assert breaks(from_text(RELEASED), from_text(RELEASED.replace(old, new))) == found


@pytest.mark.parametrize(("header", "is_break"), [("NAME    BYTES  RESTORE TEST", False), ("NAME  SIZE", True), ("NAME  ID  BYTES", True)])
def test_table_columns_may_only_be_appended(header, is_break):
    assert bool(breaks({"table": columns("NAME  BYTES")}, {"table": columns(header)})) == is_break
