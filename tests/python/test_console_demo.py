"""The console after `make up`. `make pictures` takes the README's screenshot here."""

import re
import shlex

import pytest
from support.command import cetcd
from support.console import visit
from support.server import BINARY, DEFAULT_ARCHIVE, ROOT, Server, installed, needs_own_members


@pytest.mark.timeout(600)
@pytest.mark.variant
@needs_own_members
def test_the_console_after_make_up(version: str) -> None:
    commands = re.findall(r'^    "\$cetcd" ([^|\n]+)', (ROOT / "scripts/up").read_text(), re.MULTILINE)
    assert [command.split()[0] for command in commands] == ["create", "ctl", "wait"]
    # A new machine has only the version that `scripts/versions --current` installs.
    commands[0] += f" --version {installed('v3.6')}"
    with Server(DEFAULT_ARCHIVE) as server:
        server.config.write_text("")
        server.start()
        for command in commands:
            cetcd(server, *shlex.split(re.sub(r"\$(name|id)\b", "demo", command)))
        visit(server, version, "demo.test.js", CETCD_BIN=str(BINARY))
