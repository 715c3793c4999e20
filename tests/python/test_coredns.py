"""The guide's Corefile, in a real CoreDNS."""

import contextlib
import socket
import struct
import subprocess

import pytest
from support.apiserver import PROGRAMS
from support.command import cetcd
from support.guides import blocks
from support.members import made
from support.server import free_port
from support.waiting import until

# RFC 1035: one question, for the address of db.internal.
QUESTION = struct.pack("!6H", 1, 0, 1, 0, 0, 0) + b"\x02db\x08internal\x00" + struct.pack("!2H", 1, 1)


def address_from(port):
    with socket.socket(type=socket.SOCK_DGRAM) as udp, contextlib.suppress(TimeoutError):
        udp.settimeout(0.5)
        udp.sendto(QUESTION, ("127.0.0.1", port))
        return socket.inet_ntoa(udp.recv(512)[-4:])


@pytest.mark.skipif(not PROGRAMS, reason="CETCD_TEST_KUBE=$(scripts/test-env kube) names the programs")
@pytest.mark.variant
def test_coredns_answers_with_a_record_in_an_instance(server, version, tmp_path):
    (instance, etcd, _), port = made(server, version, tmp_path, 1), free_port()
    cetcd(server, "credentials", "issue", instance, "--user", "coredns", "--write", str(tmp_path / "coredns-etcd"))
    cetcd(server, "ctl", instance, "--", "put", "/skydns/internal/db", '{"host": "192.0.2.7"}')
    corefile = dict(blocks("docs/guides/connect.md", "CoreDNS"))["corefile"].replace("ENDPOINT", etcd["Endpoint"])
    (tmp_path / "Corefile").write_text(corefile.replace("internal {", f"internal:{port} {{\nbind 127.0.0.1"))
    with subprocess.Popen([f"{PROGRAMS}/coredns"], cwd=tmp_path) as coredns:
        try:
            until("it has the address", lambda: address_from(port) == "192.0.2.7", 30)
        finally:
            coredns.kill()
