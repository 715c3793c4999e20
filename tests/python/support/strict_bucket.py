"""MinIO behind a proxy that has the restrictions of other providers and of bucket policies."""

import contextlib
import http.client
import http.server
import re
import threading
from dataclasses import dataclass

from .minio import Minio

ENCRYPTION = "x-amz-server-side-encryption"


@dataclass
class Rules:
    forms: bool = True
    encryption: str | None = None
    # True requires a checksum, as Object Lock does. False rejects one.
    checksum: bool | None = None
    denied_folder: str | None = None

    def refusal(self, method, path, query, fields):
        """The status and the error code for a request with these headers or form fields, or None."""
        is_form, is_part = method == "POST" and not query, "uploadId=" in query
        has_checksum = any(name == "content-md5" or name.startswith("x-amz-checksum-") for name in fields)
        if self.denied_folder and self.denied_folder in path.split("/"):
            return 403, "AccessDenied"
        if is_form and not self.forms:
            return 501, "NotImplemented"
        if is_part and ENCRYPTION in fields:
            return 400, "InvalidArgument"
        if self.encryption and not is_part and fields.get(ENCRYPTION) != self.encryption:
            return 403, "AccessDenied"
        if (is_form or method == "PUT") and self.checksum not in (None, has_checksum):
            return 400, "InvalidRequest"
        return None


class StrictBucket(contextlib.ExitStack):
    """Use it in a `with` block. `rules` can be replaced at any time."""

    def __init__(self, rules):
        super().__init__()
        self.rules = rules
        # The method and the object of each accepted write, and the same of each refused one.
        self.accepted, self.refused = [], []
        self.minio = self.enter_context(Minio(kms=True))
        handler = type("Handler", (http.server.BaseHTTPRequestHandler,), {})
        for method in ("GET", "HEAD", "PUT", "POST", "DELETE"):
            setattr(handler, f"do_{method}", lambda request: self._serve(request))
        server = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)
        self.endpoint = f"http://127.0.0.1:{server.server_port}"

    def settings(self):
        return self.minio.settings(endpoint=self.endpoint)

    def _serve(self, request):
        sent = request.rfile.read(int(request.headers.get("Content-Length", 0)))
        method, (path, _, query) = request.command, request.path.partition("?")
        fields = {name.lower(): value for name, value in request.headers.items()}
        if method == "POST" and not query:
            form = re.findall(rb'name="([\w-]+)"\r\n\r\n(.*?)\r\n', sent)
            fields = {name.decode().lower(): value.decode(errors="replace") for name, value in form}
        is_write = method in ("PUT", "POST")
        refusal = is_write and self.rules.refusal(method, path, query, fields)
        if refusal:
            status, body, headers = refusal[0], f"<Error><Code>{refusal[1]}</Code></Error>".encode(), []
        else:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.minio.port, timeout=60)) as connection:
                connection.request(method, request.path, sent, dict(request.headers))
                response = connection.getresponse()
                status, body, headers = response.status, response.read(), response.getheaders()
        if is_write:
            (self.accepted if status < 300 else self.refused).append((method, fields.get("key", request.path if query else path)))
        request.send_response_only(status)
        for name, value in headers:
            if name.lower() != "transfer-encoding":
                request.send_header(name, value)
        request.end_headers()
        request.wfile.write(body)


def write_credentials(directory, access_key, secret):
    """Replaces the credentials in a directory in the way that the kubelet updates a mounted Secret."""
    directory.mkdir(exist_ok=True)
    data = directory / f"..{len(list(directory.iterdir()))}"
    data.mkdir()
    for name, value in (("CETCD_BACKUP_ACCESS_KEY_ID", access_key), ("CETCD_BACKUP_SECRET_ACCESS_KEY", secret)):
        (data / name).write_text(f"{value}\n")
        if not (directory / name).is_symlink():
            (directory / name).symlink_to(f"..data/{name}")
    (directory / "..next").symlink_to(data.name)
    (directory / "..next").replace(directory / "..data")
    return str(directory)
