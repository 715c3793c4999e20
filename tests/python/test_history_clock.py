"""History and undo with a wrong clock in the archiver or in the command."""

import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from support import archive, processes
from support.command import cetcd, output_of
from support.moments import Archived
from support.server import NO_RATE_LIMIT, Server, needs_own_members
from support.waiting import until
from test_history import history
from test_other_sdks import prepared

pytestmark = [pytest.mark.variant, needs_own_members]


def put_under_wrong_clock(subject, shift, key, value):
    """Replaces the archiver by one with a shifted clock, for one write."""
    server = subject.server
    (archiver,) = server.processes("archiver")
    process = Path(f"/proc/{archiver.pid}")
    home, variables = (process / "cwd").resolve(), (process / "environ").read_text().rstrip("\0").split("\0")
    server.kill()
    archiver.kill()
    until("the archiver has exited", lambda: archiver not in processes.holding(server.data_dir))
    clock = {"LD_PRELOAD": prepared("libfaketime"), "FAKETIME": shift, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    environment = dict(variable.split("=", 1) for variable in variables) | clock
    with subprocess.Popen(archiver.argv, cwd=home, env=environment) as shifted, subject.client() as client:
        try:
            revision = client.put(key, value)
            log = f"backups/archive/{subject.id}/*/log/*"
            until("the write is archived", lambda: archive.last_revision(server.data_dir.glob(log)) >= revision, 60)
        finally:
            shifted.terminate()
            shifted.wait(30)
            server.start()


@pytest.mark.parametrize("shift", ["+8h", "-1d"])
def test_a_wrong_clock_moves_no_other_change(shift, version, tmp_path):
    with Server({**NO_RATE_LIMIT, "CETCD_CONSOLE_KEYS": "write"}) as server:
        start = datetime.now(UTC)
        subject = Archived(server.start(), version, tmp_path)
        subject.put("/key", "before")
        first = subject.time()
        put_under_wrong_clock(subject, shift, "/key", "during")

        def changes(*flags):
            return history(server, subject.id, "/key", "--values", *flags)["Changes"][::-1]

        def values(*flags):
            return [change["Value"]["Content"] for change in changes(*flags)]

        assert values() == ["before", "during"]
        subject.put("/key", "after")
        second = subject.time()
        subject.put("/key", "last")
        times = [datetime.fromisoformat(change["Time"]) for change in changes()]
        assert start <= times[0] and times == sorted(times) and times[-1] <= datetime.now(UTC), times
        assert values("--to", first) == ["before"]
        assert values("--to", second) == ["before", "during", "after"]
        assert values("--since", second) == ["last"]
        assert values("--to", (start - timedelta(hours=1)).isoformat()) == []
        for time, wanted in ((second, "after"), (first, "before")):
            cetcd(server, "undo", subject.id, "/key", "--to", time)
            with subject.client() as client:
                assert client.get("/key") == wanted


@pytest.mark.parametrize(("shift", "warning"), [("+150", "2 minutes behind"), ("-150", "2 minutes ahead of"), ("+0", None)])
def test_an_age_warns_if_the_clocks_differ(shift, warning, server):
    clock = {"LD_PRELOAD": prepared("libfaketime"), "FAKETIME": shift, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    printed = output_of(server, "undo", "absent", "/key", "--to", "5m", code=4, **clock)
    assert printed.count("the server's clock is") == bool(warning), printed
    assert warning is None or warning in printed
    assert "clock" not in output_of(server, "undo", "absent", "/key", "--to", "2026-01-01T00:00:00Z", code=4, **clock)


def test_a_refused_signature_names_the_clock(server):
    clock = {"LD_PRELOAD": prepared("libfaketime"), "FAKETIME": "-630", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    assert "10 minutes ahead of this machine's, so the server refuses" in cetcd(server, "list", code=3, **clock)
