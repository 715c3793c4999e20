"""The console's editors with a second writer, its lists and results, and its samples with authentication on."""

import pytest
from support.command import cetcd
from support.console import visit
from support.samples import connect_page, run_sample
from support.server import BINARY, Server, free_port, needs_own_members

pytestmark = [needs_own_members, pytest.mark.timeout(600), pytest.mark.variant]


def test_no_editor_overwrites_a_second_writer(version):
    port = free_port()
    with Server({"CETCD_INTERNET_ADDRESS": "127.0.0.1", "CETCD_INTERNET_PORTS": f"{port}-{port}"}) as server:
        visit(server.start(), version, "writers.test.js", CETCD_BIN=str(BINARY))


def test_lists_and_results_agree_with_the_server(own_server, version):
    visit(own_server, version, "results.test.js", CETCD_BIN=str(BINARY))


@pytest.mark.parametrize("language", ["Python", "Rust"])
def test_sample_connects_by_certificate_with_authentication_on(own_server, version, tmp_path, language):
    instance = cetcd(own_server, "create", "shop", "--size=1", f"--version={version}").strip()
    cetcd(own_server, "auth", "enable", "shop", CETCD_ROOT_PASSWORD="secret")

    page = connect_page(own_server, instance, tmp_path)
    assert run_sample(language, page["samples"][language], tmp_path, {}) == "world"
