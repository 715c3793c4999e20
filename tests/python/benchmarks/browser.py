"""Drives the console through tests/console/timed-jobs.js, which explains the exchange."""

import json
import subprocess
from typing import Any

from support.programs import prepared
from support.server import ROOT, Server


class Browser:
    def __init__(self, server: Server) -> None:
        programs = {"NODE_PATH": prepared("console"), "CETCD_TEST_CHROMIUM": prepared("chromium")}
        command = ["node", ROOT / "tests/console/timed-jobs.js"]
        environment = {**server.client_environment(), **programs}
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment)
        # The first reply comes after the sign-in.
        self.ask("leave")

    def ask(self, step: str, **parameters: object) -> Any:
        print(json.dumps({"step": step, **parameters}), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, "the browser has exited"
        reply = json.loads(line)
        assert "error" not in reply, reply["error"]
        return reply.get("result")

    def close(self) -> None:
        try:
            self.process.communicate(timeout=20)
        except subprocess.TimeoutExpired:
            self.process.terminate()
            self.process.wait()
