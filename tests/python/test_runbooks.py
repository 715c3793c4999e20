"""Runs the shell commands that the advice of conditions contains."""

import contextlib
import json
import re
import shutil
import socket
import subprocess

import pytest
from support.server import BINARY


def advice_of(name):
    reference = json.loads(subprocess.run([BINARY, "reference"], check=True, capture_output=True).stdout)
    return next(one["Advice"] for one in reference["Conditions"] if one["Name"] == name)


@pytest.mark.skipif(not shutil.which("ss"), reason="ss is not installed")
@pytest.mark.parametrize("language", [0, 1], ids=["en", "zh"])
def test_connections_are_counted_for_each_client(language):
    command = re.search(r"`(ss [^`]*)`", advice_of("ConnectionsLeft")[language])[1]

    with contextlib.ExitStack() as stack:
        listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        address, port = listener.getsockname()
        for client in ["127.0.0.2", "127.0.0.2", "127.0.0.2", "127.0.0.3"]:
            stack.enter_context(socket.create_connection((address, port), source_address=(client, 0)))
            stack.enter_context(listener.accept()[0])

        command = re.sub("ADDRESS:PORT|ENDPOINT", f"{address}:{port}", command)
        counts = subprocess.run(["sh", "-c", command], check=True, capture_output=True, text=True).stdout

    assert counts.split() == ["3", "127.0.0.2", "1", "127.0.0.3"]
