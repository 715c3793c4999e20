"""A watch over bare HTTP/2, which shows the settings and pings that a gRPC library hides."""

import socket
import ssl
from pathlib import Path

DATA, HEADERS, SETTINGS, PING, GOAWAY = 0, 1, 4, 6, 7
ACK, END_HEADERS = 1, 4
MAX_CONCURRENT_STREAMS = 3


class Watch:
    """A connection with one open Watch call. It never answers a ping."""

    def __init__(self, url: str, certificates: Path) -> None:
        scheme, address = url.split("://")
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), 60)
        if scheme == "https":
            context = ssl.create_default_context(cafile=certificates / "ca.crt")
            context.load_cert_chain(certificates / "client.crt", certificates / "client.key")
            context.set_alpn_protocols(["h2"])
            self.socket = context.wrap_socket(self.socket, server_hostname=host)
        self.reader = self.socket.makefile("rb")
        self.pings = 0
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self._send(SETTINGS, 0, 0, b"")
        pairs = self.receive(SETTINGS) or b""
        self.settings = {pairs[at + 1]: int.from_bytes(pairs[at + 2 : at + 6], "big") for at in range(0, len(pairs), 6)}
        self._send(SETTINGS, ACK, 0, b"")
        headers = {
            ":method": "POST",
            ":scheme": scheme,
            ":path": "/etcdserverpb.Watch/Watch",
            ":authority": address,
            "content-type": "application/grpc",
        }
        self._send(
            HEADERS, END_HEADERS, 1, "".join(f"\0{len(name):c}{name}{len(value):c}{value}" for name, value in headers.items()).encode()
        )

    def close(self) -> None:
        self.reader.close()
        self.socket.close()

    def _send(self, kind: int, flags: int, stream: int, body: bytes) -> None:
        self.socket.sendall(len(body).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + body)

    def receive(self, kind: int, flags: int = 0) -> bytes | None:
        """Returns the next such frame, or None if the server closes the connection first."""
        while (head := self.reader.read(9)) and head[3] != GOAWAY:
            body = self.reader.read(int.from_bytes(head[:3], "big"))
            self.pings += head[3:5] == bytes([PING, 0])
            if head[3:5] == bytes([kind, flags]):
                return body
        return None

    def ping(self) -> bool:
        """Returns whether the server answered."""
        self._send(PING, 0, 0, bytes(8))
        return self.receive(PING, ACK) is not None

    def ask_for_progress(self) -> None:
        """Watches the key `a` with `progress_notify`."""
        request = b"\x0a\x05\x0a\x01a\x20\x01"
        self._send(DATA, 0, 1, len(request).to_bytes(5, "big") + request)
