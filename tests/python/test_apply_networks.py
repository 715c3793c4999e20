"""`cetcd apply` compares AllowedNetworks, and changes it only with --update-networks."""

from support.command import cetcd
from support.server import NO_RATE_LIMIT, free_port, server_fixture
from support.terminal import on_screen

server = server_fixture(
    {**NO_RATE_LIMIT, "CETCD_INTERNET_ADDRESS": "127.255.0.1", "CETCD_INTERNET_PORTS": f"{(port := free_port())}-{port}"}
)


def test_networks_are_compared_and_changed_only_on_request(server, version):
    def run(command, networks, code=0):
        (server.home / "file").write_text(f"Name: open\nSize: 1\nEtcdVersion: {version}\nAllowedNetworks: [{networks}]\n")
        return on_screen(server, *command.split(), "-f", "file", columns=200, code=code).text

    def allowed():
        return cetcd(server, "get", "open", "-o", "json")["Internet"]["AllowedNetworks"]

    run("apply", "127.0.0.0/8")
    for command in ("diff", "apply"):
        narrowed = run(command, "127.0.0.1", code=6)
        assert "AllowedNetworks" in narrowed and "still open to 127.0.0.0/8" in narrowed and "No differences" not in narrowed
    assert "No differences." in run("diff", "127.128.0.0/9, 127.0.0.0/9")
    edited = cetcd(server, "get", "open", "-o", "yaml").replace("127.0.0.0/8", "127.0.0.0/24")
    assert "still open to 127.0.0.0/8" in cetcd(server, "apply", "-f", "-", stdin=edited, code=6)
    assert allowed() == ["127.0.0.0/8"]

    run("apply --update-networks", "127.0.0.1")
    assert allowed() == ["127.0.0.1/32"]
    run("apply --update-networks", "")
    assert "stays closed" in run("apply", "127.0.0.0/8")
    assert allowed() is None
