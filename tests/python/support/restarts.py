"""The order of members' restarts and clients' writes, which shows an outage on a machine of any speed."""

import contextlib
import json
import time
from datetime import datetime
from itertools import pairwise

from .changes import SteadyWriter

STOPS, SERVES = "received signal; shutting down", "ready to serve client requests"


def member_events(server, instance, since):
    """Returns the stops and the returns of members in their logs as (time, member, message), oldest first."""
    events = []
    for log in (server.data_dir / "runtime/members" / instance).glob("*/log/etcd.log"):
        for line in log.read_text().splitlines():
            if STOPS in line or SERVES in line:
                entry = json.loads(line)
                events.append((datetime.fromisoformat(entry["ts"]).timestamp(), log.parts[-3], entry["msg"]))
    return sorted(event for event in events if event[0] >= since)


@contextlib.contextmanager
def without_outage(server, instance, endpoint, certificates, restarts):
    """Writes during a planned change that restarts so many members.

    No write may fail or get lost, each member must be back before the next stops, and writes must be acknowledged between
    any two stops."""
    with SteadyWriter([endpoint], certificates, deadline=10) as writer:
        since = time.time()
        offset = since - time.monotonic()
        yield writer
        writer.wait_for(5)
    assert not writer.failures, writer.failures[:5]
    writer.nothing_lost()
    away, stops = None, []
    for at, member, message in member_events(server, instance, since):
        if message == STOPS:
            assert away is None, f"member {member} stopped while member {away} was away"
            away = member
            stops.append(at - offset)
        elif member == away:
            away = None
    assert len(stops) == restarts
    for earlier, later in pairwise(stops):
        assert any(earlier < at < later for at in writer.times), "no write was acknowledged between two restarts"
