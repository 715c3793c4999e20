"""An attached cluster that is fragmented enough for the automatic defragmentation."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from .clients import Sdk
from .server import Server, free_port
from .source import Source
from .waiting import until

HOSTS = ["127.0.0.11", "127.0.0.12", "127.0.0.13"]
MB = 1_000_000


@contextmanager
def source_and_server(folder: Path, version: str, *etcd_flags: str) -> Iterator[tuple[Source, Server]]:
    """Three members without TLS, and a service that has no maintenance window of its own."""
    settings = {"CETCD_LIMITS_REQUESTS_PER_SECOND": "0", "CETCD_MAINTENANCE_WINDOW": ""}
    # Members that share two cores with other tests must not elect a new leader by themselves.
    flags = ["--election-timeout=3000", *etcd_flags]
    with (
        Source(folder, version, HOSTS, tls=False, ports=(free_port(), free_port()), flags=flags) as source,
        Server(settings, remote=False) as server,
    ):
        yield source, server.start()


def write_megabytes(source: Source, prefix: str, count: int) -> None:
    for number in range(count):
        source.etcdctl("put", f"{prefix}{number}", stdin="x" * MB)


def delete_and_compact(source: Source, prefix: str) -> None:
    """Turns the keys into free pages. etcd updates the size in use only when it commits a write."""
    source.etcdctl("del", "--prefix", prefix)
    source.etcdctl("compact", "--physical", "--command-timeout=55s", str(source.state()[0]))

    def is_freed() -> bool:
        source.etcdctl("put", "commit", "1")
        return all(one["dbSize"] - one["dbSizeInUse"] > max(100 * MB, one["dbSize"] // 2) for one in statuses(source))

    until("every member has free pages", is_freed, 120)


def statuses(source: Source) -> list[dict]:
    """Each member's own status, in the order of `source.urls`."""
    found = json.loads(source.etcdctl("endpoint", "status", "-w", "json", endpoints=source.urls).stdout)
    by_url = {one["Endpoint"]: one["Status"] for one in found}
    return [by_url[url] for url in source.urls]


def leader_of(source: Source) -> int:
    (number,) = (number for number, one in enumerate(statuses(source)) if one["leader"] == one["header"]["member_id"])
    return number


def steps(api: Sdk, instance: str) -> list[tuple[str, str]]:
    """The type and the member of each step so far, oldest first. Fails if the upkeep has stopped."""
    kinds = [{"Name": "type", "Values": ["Defragmented", "LeaderMoved", "UpkeepStopped"]}]
    events = api.extension("DescribeEtcdEvents", {"InstanceId": instance, "Filters": kinds})["Events"] or []
    assert all(one["Type"] != "UpkeepStopped" for one in events), events
    return [(one["Type"], one["Member"]) for one in reversed(events)]
