"""The jobs that only read."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from support.etcd import write_credentials

from .by_hand import Etcd, decoded, encoded, pairs_of
from .data import PREFIX, Pairs, end_of, entries
from .job import CLI, CONSOLE, HAND, SDK, Job, NotOffered, Timed, ratio, within
from .site import Site

# The limits of DescribeEtcdKeys.
RANGE_PAGE_KEYS, LEVEL_PAGE_ENTRIES = 1000, 100
# The most keys that the console exports or imports.
CONSOLE_KEYS = 1000
# Nobody would click "Load more keys" more often than for this many.
CONSOLE_ENTRIES = 500


def read_range(site: Site, start: str, end: str, with_values: bool) -> Iterator[Any]:
    """Reads the keys of a range through the SDK, at one revision."""
    request: dict[str, object] = {"InstanceId": site.id, "RangeLimit": RANGE_PAGE_KEYS, "WithValues": with_values}
    while True:
        page = site.call("DescribeEtcdKeys", Ranges=[{"Start": encoded(start), "End": encoded(end)}], **request)
        yield from page["Keys"] or []
        if not page.get("Next"):
            return
        start = decoded(page["Next"]) + "\0"
        request["Revision"] = page["Revision"]


def read_pairs(site: Site, start: str, end: str) -> Pairs:
    return {one["Key"]: decoded(one["Value"] or "") for one in read_range(site, start, end, with_values=True)}


def get(site: Site, way: str, timed: Timed) -> None:
    key, value = next(iter(site.pairs.items()))
    if way == HAND:
        found = timed(lambda: site.etcd.ctl("get", key, "--print-value-only"))
    elif way == CLI:
        found = timed(lambda: site.cetcd("kv", "get", "shop", key))
    elif way == SDK:
        found = timed(lambda: read_pairs(site, key, key + "\0"))[key]
    else:
        # The console may shorten a long value.
        value = value[:40]
        found = value if value in timed(site.console("get", id=site.id, key=encoded(key), start=value)) else ""
    assert found.strip() == value, f"{key} has {found[:100]!r}"


def list_keys_by_hand(site: Site) -> str:
    return site.etcd.ctl("get", "--prefix", PREFIX, "--keys-only")


def list_level(site: Site) -> list[str]:
    names: list[str] = []
    request: dict[str, object] = {"InstanceId": site.id, "Prefix": PREFIX, "Delimiter": "/", "Limit": LEVEL_PAGE_ENTRIES}
    while True:
        page = site.call("DescribeEtcdKeys", **request)
        names += [*(page.get("Prefixes") or []), *(one["Key"] for one in page.get("Keys") or [])]
        if not page.get("Next"):
            return names
        request["After"] = page["Next"]


def ls(site: Site, way: str, timed: Timed) -> None:
    expected = entries(list(site.pairs))
    if way == HAND:
        found = entries(timed(lambda: list_keys_by_hand(site)).split())
    elif way == CLI:
        found = timed(lambda: site.cetcd("kv", "ls", "shop", PREFIX)).split()
    elif way == SDK:
        found = timed(lambda: list_level(site))
    elif len(expected) <= CONSOLE_ENTRIES:
        found = timed(site.console("ls", id=site.id, count=len(expected)))
    else:
        raise NotOffered
    assert sorted(found) == expected, f"listed {len(found)} entries, expected {len(expected)}"


def ls_recursive(site: Site, way: str, timed: Timed) -> None:
    if way == HAND:
        found = timed(lambda: list_keys_by_hand(site)).split()
    elif way == CLI:
        found = timed(lambda: site.cetcd("kv", "ls", "shop", PREFIX, "-r")).split()
    else:
        found = timed(lambda: [one["Key"] for one in read_range(site, PREFIX, end_of(PREFIX), with_values=False)])
    assert found == list(site.pairs), f"listed {len(found)} keys, expected {len(site.pairs)}"


def pairs_of_export(text: str) -> Pairs:
    return {one["Key"]: one["Value"] for one in json.loads(text)}


def export(site: Site, way: str, timed: Timed) -> None:
    if way == HAND:
        found = pairs_of(timed(lambda: site.etcd.ctl("get", "--prefix", PREFIX, "-w", "json")))
    elif way == CLI:
        found = pairs_of_export(timed(lambda: site.cetcd("kv", "export", "shop", PREFIX)))
    elif way == SDK:
        found = timed(lambda: read_pairs(site, PREFIX, end_of(PREFIX)))
    elif len(site.pairs) <= CONSOLE_KEYS:
        found = pairs_of_export(Path(timed(site.console("export", id=site.id))).read_text())
    else:
        raise NotOffered
    site.check_pairs(found)


def changes_by_command(site: Site) -> list[Any]:
    return json.loads(site.cetcd("history", "shop", "-o", "json"))["Changes"]


def has_last_write(site: Site, changes: list[Any]) -> bool:
    return max((change["LastRevision"] for change in changes), default=0) == site.etcd.revision()


def await_history(site: Site) -> None:
    site.fill()
    site.await_archive(site.id, site.etcd.revision())
    site.poll("the history has the last write", lambda: has_last_write(site, changes_by_command(site)))


def history(site: Site, way: str, timed: Timed) -> None:
    if way == CLI:
        changes = timed(lambda: changes_by_command(site))
    elif way == SDK:
        changes = timed(lambda: site.call("DescribeEtcdChanges", InstanceId=site.id))["Changes"]
    else:
        # The job ends when the page shows the newest change.
        changes = site.call("DescribeEtcdChanges", InstanceId=site.id)["Changes"]
        timed(site.console("history", id=site.id, summary=changes[0]["Summary"]))
    assert has_last_write(site, changes), f"the last write is missing: {changes[:3]}"


def status(site: Site, way: str, timed: Timed) -> None:
    if way == HAND:
        (member,) = timed(lambda: site.etcd.json("endpoint", "status"))
        assert member["Status"]["leader"], member
    elif way == CONSOLE:
        # The job ends when the page shows a healthy instance.
        timed(site.console("status", id=site.id))
    elif way == CLI:
        health = json.loads(timed(lambda: site.cetcd("status", "shop", "-o", "json")))["Health"]
        assert health["Healthy"], health
    else:
        health = timed(lambda: site.call("DescribeEtcdHealth", InstanceId=site.id))
        assert health["Healthy"], health


def connect(site: Site, way: str, timed: Timed) -> None:
    instance, folder = site.id, site.folder()
    if way == SDK:
        timed(lambda: write_credentials(site.call("DescribeEtcdCredentials", InstanceId=instance)["Credentials"][0], folder))
    else:
        if way == CLI:
            timed(lambda: site.cetcd("credentials", "shop", "--write", folder))
        else:
            timed(site.console("connect", id=instance, folder=str(folder)))
        for name in ("ca", "client"):
            (folder / f"{name}.crt").rename(folder / f"{name}.pem")
    assert Etcd(site.version, site.etcd.url, folder).revision() > 0


KEYS_ONLY = "`etcdctl get --keys-only`"
JOBS = [
    Job("connect", "`credentials --write`", connect, ways=(CLI, SDK, CONSOLE), prepare=Site.fill, is_sized=False),
    Job("get", "`kv get`", get, "`etcdctl get`", ratio(1, negligible=0), prepare=Site.fill, rounds=(3, 9)),
    Job("ls", "`kv ls`", ls, KEYS_ONLY, ratio(0.5), prepare=Site.fill),
    Job("ls-r", "`kv ls -r`", ls_recursive, KEYS_ONLY, ratio(1.5), ways=(HAND, CLI, SDK), prepare=Site.fill),
    Job("export", "`kv export`", export, "`etcdctl get -w json`", ratio(1.5), prepare=Site.fill),
    Job("status", "`status`", status, "`etcdctl endpoint status`", prepare=Site.fill),
    Job("history", "`history`, repeated", history, target=within(0.5), ways=(CLI, SDK, CONSOLE), prepare=await_history),
]
