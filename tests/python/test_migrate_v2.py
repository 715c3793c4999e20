"""Data of etcd's v2 API is never dropped silently."""

import http.client
import ssl

import pytest
from support.changes import until_idle
from support.clients import Sdk
from support.command import cetcd, output_of
from support.imports import imported, warnings
from support.members import problems
from support.migration import peer_flags
from support.server import free_port, installed
from support.source import Source
from support.waiting import until
from test_attach import served
from test_attach_data_loss import kill_all, put, start_all
from test_backups import taken
from test_migrate import attach

pytestmark = pytest.mark.timeout(600)


def newest(line):
    return installed(f"v{line}")


def v2_source(folder, *flags):
    return Source(folder, newest("3.5"), ["127.0.0.1"], ports=(free_port(), free_port()), flags=["--enable-v2", *flags])


def v2(source, method, path):
    pki = source.pki.folder
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(pki / "ca.crt")
    context.load_cert_chain(pki / "healthcheck-client.crt", pki / "healthcheck-client.key")
    connection = http.client.HTTPSConnection(source.urls[0].removeprefix("https://"), context=context, timeout=30)
    try:
        connection.request(method, f"/v2/keys/{path}")
        assert connection.getresponse().status in (200, 201)
    finally:
        connection.close()


def test_backups_continue_and_fail_a_condition(tmp_path):
    with v2_source(tmp_path) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        v2(source, "PUT", "service/leader?value=a")
        taken(api, instance, "without-v2")
        until("the v2 data is reported", lambda: "V2DataAbsent" in problems(api, instance))
        v2(source, "DELETE", "service?recursive=true")
        taken(api, instance, "complete")
        until("the condition passes", lambda: "V2DataAbsent" not in problems(api, instance))


@pytest.mark.parametrize("place", ["wal", "snap", "deleted"])
@pytest.mark.variant
def test_import_says_that_v2_keys_are_left_out(own_server, place, tmp_path):
    with v2_source(tmp_path, "--snapshot-count=8") as source:
        v2(source, "PUT", "service/leader?value=a")
        put(source, "key", 0 if place == "wal" else 8)
        if place == "deleted":
            v2(source, "DELETE", "service?recursive=true")
        source.etcdctl("snapshot", "save", str(tmp_path / "flushes.db"))
    assert bool(list(tmp_path.glob("node-0/member/snap/*.snap"))) == (place != "wal")
    assert ("V2DataLeftOut" in warnings(imported(own_server, tmp_path / "node-0"))) == (place != "deleted")


@pytest.mark.variant
def test_finish_is_refused_for_hidden_v2_keys(tmp_path):
    with v2_source(tmp_path) as source, served() as server:
        v2(source, "PUT", "_coreos.com/fleet?value=a")
        attach(server, source)
        cetcd(server, "migrate", "start", "prod", *peer_flags(source, None), "--size=1")
        assert "--discard-v2-data" in cetcd(server, "migrate", "finish", "prod", code=3)
        cetcd(server, "migrate", "abort", "prod")


@pytest.mark.parametrize("serves_v2", [True, False])
@pytest.mark.variant
def test_finish_and_upgrade_need_consent(serves_v2, tmp_path):
    with v2_source(tmp_path) as source, served() as server:
        v2(source, "PUT", "service/leader?value=a")
        put(source, "kept")
        if not serves_v2:
            kill_all(source)
            source.flags.clear()
            start_all(source)
        api, instance = Sdk(server), attach(server, source)
        printed = output_of(server, "migrate", "start", "prod", *peer_flags(source, None), f"--size={3 if serves_v2 else 1}")
        try:
            assert "has v2 data" in printed or not serves_v2
            until("the v2 data is reported", lambda: "V2DataAbsent" in problems(api, instance))
            assert "--discard-v2-data" in cetcd(server, "migrate", "finish", "prod", code=3)
        except BaseException:
            cetcd(server, "migrate", "abort", "prod")
            raise
        cetcd(server, "migrate", "finish", "prod", "--discard-v2-data", "--no-wait")
        until_idle(api, instance, 300)

        assert "--discard-v2-data" in cetcd(server, "upgrade", "prod", newest("3.6"), code=3)
        cetcd(server, "upgrade", "prod", newest("3.6"), "--discard-v2-data", "--no-wait")
        until_idle(api, instance, 300)
        until("the instance is healthy", lambda: not problems(api, instance))
        if not serves_v2:
            cetcd(server, "upgrade", "prod", newest("3.7"))
        assert "value" in cetcd(server, "ctl", "prod", "--", "get", "kept")
