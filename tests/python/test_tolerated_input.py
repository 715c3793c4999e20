"""Doubtful values that a release accepted keep working, with a warning."""

from support.command import cetcd, output_of
from support.server import Server
from support.waiting import until


def test_denied_source_with_host_bits_denies_its_network(server):
    deny = ("account", "sources", "100000000001", "--deny")
    assert "warning" not in output_of(server, *deny, "10.0.0.0/8", "--deny", "192.0.2.1")
    for written, network in (("10.1.2.3/8", "10.0.0.0/8"), ("2001:db8::1/32", "2001:db8::/32")):
        assert f"warning: {written} has host bits set, so it denies all of {network}" in output_of(server, *deny, written)
        assert f"except {network}" in cetcd(server, "account", "list")
    assert "CIDR notation" in cetcd(server, *deny, "10.0.0.0/33", code=2)


def test_unknown_log_level_warns_and_logs_at_info():
    with Server({"CETCD_LOG_LEVEL": "verbose"}) as server:
        server.start()
        until("the service logs at info", lambda: " INFO " in server.log.read_text())
        assert '`log.level` has the unknown level "verbose"' in server.log.read_text()
