"""Short visits to the console of a server with default settings, signed in by `cetcd console`."""

import pytest
from support.console import visit
from support.server import BINARY, Server, free_port, installed, needs_own_members


@pytest.fixture
def server():
    port = free_port()
    with Server({"CETCD_INTERNET_ADDRESS": "127.0.0.1", "CETCD_INTERNET_PORTS": f"{port}-{port}"}) as server:
        server.config.write_text("")
        yield server.start()


@pytest.mark.timeout(600)
def test_from_the_link_to_an_edited_key_and_back_from_a_deletion(server, version):
    visit(server, version, "first-use.test.js", CETCD_BIN=str(BINARY))


@pytest.mark.timeout(600)
def test_taken_names_and_replies_of_a_proxy_are_refused(server: Server, version: str) -> None:
    visit(server, version, "refusals.test.js", CETCD_BIN=str(BINARY))


@pytest.mark.timeout(600)
@pytest.mark.variant
@needs_own_members
def test_archive_history_undo_and_load(server, version):
    visit(server, version, "history.test.js", CETCD_BIN=str(BINARY))


@pytest.mark.timeout(600)
@pytest.mark.variant
@needs_own_members
def test_tabs_folders_and_an_outage(server, version):
    visit(server, version, "folders.test.js", CETCD_BIN=str(BINARY))


@pytest.mark.timeout(600)
@pytest.mark.variant
@needs_own_members
def test_searching_and_editing_keys(server: Server, version: str) -> None:
    visit(server, version, "keys.test.js", CETCD_BIN=str(BINARY))


@pytest.mark.timeout(1200)
@pytest.mark.variant
@needs_own_members
def test_ten_everyday_jobs_wide_and_on_a_phone(server: Server) -> None:
    older, newer = installed("v3.5"), installed("v3.6")
    visit(server, newer, "everyday.test.js", CETCD_BIN=str(BINARY), CETCD_TEST_FROM=older, CETCD_TEST_TO=newer)
