"""The console's dialogs, and its pages when they cannot be refreshed."""

from pathlib import Path

import pytest
from support.console import visit
from support.server import BINARY, NO_RATE_LIMIT, Server, free_port, needs_own_members
from support.source import Source

pytestmark = [needs_own_members, pytest.mark.timeout(1500)]


@pytest.mark.variant
def test_no_dialog_drops_input_or_leaves_its_request(version: str, tmp_path: Path) -> None:
    with (
        Source(tmp_path, version, ["127.0.0.1"], tls=False, ports=(free_port(), free_port())) as source,
        Server({**NO_RATE_LIMIT, "CETCD_CONSOLE_KEYS": "write"}) as server,
    ):
        server.start()
        visit(server, version, "dialogs.test.js", CETCD_BIN=str(BINARY), CETCD_TEST_SOURCE_URL=source.urls[0])


@pytest.mark.variant
def test_pages_show_an_outage_or_that_they_are_stale(own_server: Server, version: str) -> None:
    visit(own_server, version, "stale.test.js", CETCD_BIN=str(BINARY))
