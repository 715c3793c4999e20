"""A server whose clock was ahead, and was then corrected."""

from support.command import output_of
from support.shifted_clock import HOUR, ShiftedServer


def test_no_warning_after_the_clock_is_set_back():
    with ShiftedServer(behind=-HOUR) as server:
        server.start()
        # Each of the server's threads caches the time of its responses.
        for _ in range(5):
            server.cetcd("list")

        server.clock.set_forward(-HOUR)
        for _ in range(5):
            assert "clock" not in output_of(server, "list")
