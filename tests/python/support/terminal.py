"""Runs a command at a terminal of a given width, and returns what a person would see."""

import contextlib
import fcntl
import os
import pty
import re
import select
import struct
import subprocess
import termios

from support.command import environment_of
from support.server import BINARY
from support.waiting import until

PROMPT = re.compile(rb"(to continue:|its number:|new instance:|\[Y/n\]|\[y/N\])\s+$")
PASSWORD_PROMPT = re.compile(rb"([Pp]assword (for|of the etcd user) \w+|Repeat the password): $")


class Screen:
    """`rows` remain after the command, and `lines` are those with text. `updates` were overwritten. `text` is not wrapped."""

    def __init__(self, output, columns):
        rows = [row.split("\r") for row in output.replace("\x1b[K", "").split("\r\n")]
        self.rows = [row[-1] for row in rows]
        self.lines = [row for row in self.rows if row]
        self.updates = [part for row in rows for part in row[:-1] if part]
        self.text = " ".join(" ".join(self.lines).split())
        self.too_wide = [line for line in self.lines + self.updates if len(line) > columns and not line.startswith("cetcd: ")]


def on_screen(server, *arguments, columns=80, answers=(), code=0, wrapper=(BINARY,), **environment):
    """Types one of `answers` at each prompt. Fails if their numbers differ. `wrapper` is the command before the arguments."""
    keyboard, terminal = pty.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 40, columns, 0, 0))
    output, left = b"", list(answers)
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(os.close, keyboard)
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), terminal)
        # setsid makes it the command's controlling terminal.
        command = ["setsid", "--ctty", *wrapper, *arguments]
        variables = environment_of(server, TERM="xterm", **environment)
        process = cleanup.enter_context(subprocess.Popen(command, cwd=server.home, env=variables, **streams))
        cleanup.callback(process.kill)
        os.close(terminal)
        with contextlib.suppress(OSError):  # EIO, once the command has exited
            while select.select([keyboard], [], [], 120)[0]:
                output += os.read(keyboard, 65536)
                if is_secret := PASSWORD_PROMPT.search(output):
                    # Turning the echo off discards what was typed.
                    until("the echo is off", lambda: not termios.tcgetattr(keyboard)[3] & termios.ECHO)
                if (is_secret or PROMPT.search(output)) and not output.endswith(b" \r\n"):
                    assert left, f"unexpected prompt: {output.decode()}"
                    os.write(keyboard, f"{left.pop(0)}\n".encode())
        screen = Screen(output.decode(), columns)
        print("$ cetcd", *arguments, "\n" + "\n".join(screen.lines))
        assert (process.wait(10), left) == (code, []), screen.text
    return screen
