"""Runs a command through a proxy that interrupts it at a chosen request, so that a drill knows where the command was."""

import contextlib
import http.client
import http.server
import json
import signal
import subprocess
import threading

from support.server import BINARY
from support.waiting import RESTORE_TEST_TIMEOUT, until


class Interrupted(contextlib.ExitStack):
    """A running command. The service performs its `at`-th change, and the command does not get the response in time.

    `how` is `suspended` or `killed` for the command, or `service-killed`.
    """

    def __init__(self, site, words, how, at=1):
        super().__init__()
        self._site, self._words, self._how = site, words, how
        self._remaining = at
        self._lock = threading.Lock()
        self.was_interrupted = False

        handler = type("Handler", (http.server.BaseHTTPRequestHandler,), {"do_POST": lambda request: self._serve(request)})
        listener = type("Listener", (http.server.ThreadingHTTPServer,), {"request_queue_size": 64})
        proxy = self.enter_context(listener(("127.0.0.1", 0), handler))
        threading.Thread(target=proxy.serve_forever, kwargs={"poll_interval": 0.1}, daemon=True).start()
        self.callback(proxy.shutdown)

        self._output = self.enter_context((site.folder / f"output-{proxy.server_port}").open("w+"))
        environment = site.environment(CETCD_ENDPOINT=f"http://127.0.0.1:{proxy.server_port}", **site.server.credentials())
        streams = {"stdin": subprocess.DEVNULL, "stdout": self._output, "stderr": subprocess.STDOUT}
        self._process = self.enter_context(subprocess.Popen([BINARY, *words], env=environment, cwd=site.folder, **streams))
        self.callback(self._process.kill)
        site.ends.callback(self.close)

        until("the command is interrupted or exits", lambda: self.was_interrupted or self._process.poll() is not None, RESTORE_TEST_TIMEOUT)
        site.note(f"`cetcd {' '.join(words)}` {f'was {how} at its change {at}' if self.was_interrupted else 'ended first'}")

    def finish(self):
        """Resumes the command, and returns its result like `Site.run`."""
        with self:
            self._process.send_signal(signal.SIGCONT)
            code = self._process.wait(RESTORE_TEST_TIMEOUT)
            self._output.seek(0)
            return self._site.record(self._words, subprocess.CompletedProcess(self._words, code, self._output.read(), ""))

    def _serve(self, request):
        body = request.rfile.read(int(request.headers["Content-Length"]))
        connection = http.client.HTTPConnection(self._site.server.host)
        # While the service is down, the command's connection closes without a response.
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(connection):
            connection.request("POST", request.path, body, dict(request.headers))
            response = connection.getresponse()
            content = response.read()
            if _is_change(request.headers["X-TC-Action"], body) and self._interrupt() and self._how != "suspended":
                return

            request.send_response_only(response.status)
            request.send_header("Content-Type", response.getheader("Content-Type"))
            request.send_header("Content-Length", str(len(content)))
            request.end_headers()
            request.wfile.write(content)

    def _interrupt(self):
        with self._lock:
            self._remaining -= 1
            if self._remaining:
                return False
            if self._how == "service-killed":
                self._site.server.kill()
            else:
                self._process.send_signal(signal.SIGSTOP if self._how == "suspended" else signal.SIGKILL)
            self.was_interrupted = True
            return True


def _is_change(action, body):
    return not action.startswith(("Describe", "Get")) and not json.loads(body).get("DryRun")
