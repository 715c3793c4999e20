"""Backup storage behind a proxy that sometimes responds in its place."""

import contextlib
import http.client
import http.server
import threading

import pytest
from support.changes import tasks_of
from support.clients import Sdk
from support.command import cetcd
from support.life import quiet
from support.members import made
from support.minio import PREFIX, Minio
from support.server import Server
from support.waiting import until
from test_backups import one, taken

PAGE = b"<html><body>Please sign in</body></html>"


@contextlib.contextmanager
def proxy(minio, respond):
    """Yields its URL. `respond` gets the method and the path, and returns a status and a body, or None to forward."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def serve(self):
            sent = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            if own := respond(self.command, self.path):
                (status, body), headers = own, [("Content-Type", "text/html")]
            else:
                with contextlib.closing(http.client.HTTPConnection("127.0.0.1", minio.port, timeout=60)) as connection:
                    connection.request(self.command, self.path, sent, dict(self.headers))
                    response = connection.getresponse()
                    status, body, headers = response.status, response.read(), response.getheaders()
            self.send_response_only(status)
            for name, value in headers:
                if name.lower() != "transfer-encoding":
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    for method in ("GET", "HEAD", "PUT", "POST", "DELETE"):
        setattr(Handler, f"do_{method}", Handler.serve)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@contextlib.contextmanager
def behind_proxy(version, folder):
    """Yields a server, its instance, MinIO, and the proxy's own responses by method and part of the path."""
    faults = {}

    def respond(method, path):
        return next((own for (wanted, part), own in faults.copy().items() if wanted == method and part in path), None)

    with Minio() as minio, proxy(minio, respond) as url, Server(minio.settings(endpoint=url)) as server:
        server.start()
        instance, _, _ = made(server, version, folder, 1)
        quiet(Sdk(server), instance)
        yield server, instance, minio, faults


@pytest.mark.timeout(300)
def test_snapshot_is_deleted_only_when_the_storage_confirms_it(version, tmp_path):
    with behind_proxy(version, tmp_path) as (server, instance, minio, faults):
        api = Sdk(server)
        responses = {"page": (404, PAGE), "empty": (404, b""), "misrouted": (404, b"<Error><Code>NoSuchBucket</Code></Error>")}
        before = set(minio.list(f"{PREFIX}/{instance}/data/"))
        for name, response in responses.items():
            taken(api, instance, name)
            faults["DELETE", instance] = response
            api.extension("DeleteEtcdSnapshot", {"InstanceId": instance, "SnapshotName": name})
            until("the deletion was tried", lambda name=name: not (found := one(api, instance, name)) or found["StorageMsg"], 60, 0.2)
            assert one(api, instance, name), "the record is gone, and the objects are not"
        faults.clear()
        until("the deletions are retried", lambda: not any(one(api, instance, name) for name in responses), 120, 0.3)
        assert set(minio.list(f"{PREFIX}/{instance}/data/")) <= before


@pytest.mark.timeout(300)
@pytest.mark.variant
def test_hibernation_waits_until_its_backup_reads_back_intact(version, tmp_path):
    with behind_proxy(version, tmp_path) as (server, instance, _, faults):
        api = Sdk(server)

        def progress():
            return str(api.extension("DescribeEtcdTaskSteps", {"TaskID": tasks_of(api, instance)[0]["TaskID"]}))

        def state():
            return api.extension("DescribeEtcdHealth", {"InstanceId": instance})["Hibernation"]

        for body, cause in ((PAGE, "from a proxy"), (b"other bytes" * 100, "is damaged")):
            faults["GET", f"{instance}/data/snap-"] = (200, body)
            api.extension("HibernateEtcdInstance", {"InstanceId": instance})
            until("the backup was read", lambda cause=cause: cause in progress() or state() == "hibernated", 90, 0.2)
            assert state() == "hibernating"
        faults.clear()
        cetcd(server, "wait", instance, "--for", "hibernated")
        cetcd(server, "delete", instance)
