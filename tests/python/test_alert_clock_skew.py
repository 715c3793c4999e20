"""A real Alertmanager whose clock is behind cetcd's."""

import json
import threading
import urllib.request
from datetime import datetime, timedelta
from email.utils import format_datetime, parsedate_to_datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from support.alertmanager import alertmanager
from support.command import cetcd
from support.members import made
from support.prometheus import fetch
from support.server import Server
from support.waiting import until


class SkewingProxy(BaseHTTPRequestHandler):
    """Forwards alerts to `server.target` as if the sender's clock were `server.skew` ahead."""

    def do_POST(self):
        skew = self.server.skew
        alerts = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        for alert in alerts:
            for field in "startsAt", "endsAt":
                alert[field] = (datetime.fromisoformat(alert[field]) + skew).isoformat()
        request = urllib.request.Request(self.server.target + self.path, json.dumps(alerts).encode(), {"Content-Type": "application/json"})
        with urllib.request.urlopen(request, timeout=10) as response:
            self.send_response_only(response.status)
            if self.server.passes_date:
                self.send_header("Date", format_datetime(parsedate_to_datetime(response.headers["Date"]) - skew, usegmt=True))
        self.end_headers()


@pytest.fixture(scope="module")
def proxy():
    with alertmanager() as url, ThreadingHTTPServer(("127.0.0.1", 0), SkewingProxy) as proxy:
        if not url:
            pytest.skip("no Alertmanager is on this machine")
        proxy.target, proxy.skew, proxy.passes_date = url, timedelta(), True
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        yield proxy
        proxy.shutdown()


@pytest.fixture(scope="module")
def server(proxy, version):
    with Server({"CETCD_ALERTS_ALERTMANAGER": f"http://127.0.0.1:{proxy.server_port}", "CETCD_ALERTS_AFTER_SECONDS": "0"}) as server:
        made(server.start(), version, server.home / "one", 1, name="one")
        yield server


@pytest.mark.parametrize(("seconds", "passes_date"), [(2, False), (3600, True)])
@pytest.mark.variant
def test_alert_resolves_although_our_clock_is_ahead(server, proxy, seconds, passes_date):
    def is_firing():
        return any(alert["labels"]["condition"] == "Managed" for alert in json.loads(fetch(f"{proxy.target}/api/v2/alerts")[1]))

    proxy.skew, proxy.passes_date = timedelta(seconds=seconds), passes_date
    cetcd(server, "pause", "one")
    until("the alert fires", is_firing)
    cetcd(server, "resume", "one")
    until("the alert is resolved", lambda: not is_firing())
