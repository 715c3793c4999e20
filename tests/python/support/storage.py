"""A real S3 server for backups, and a way to it that can be cut: as long as it is, the storage is dead for everybody."""

import socket
import threading
import time

from .minio import PREFIX, Minio


class Storage:
    """MinIO behind a port of ours. What it holds outlives the cut, as a disk outlives the death of its server."""

    def __init__(self, host="127.0.0.1"):
        self.host = host
        self.minio = Minio()
        self.server = ("127.0.0.1", self.minio.port)
        self.lock, self.connections, self.listener = threading.Lock(), set(), None
        self.port = 0
        self.up()

    def settings(self):
        """What makes serve, and the command line, keep backups here."""
        return self.minio.settings(endpoint=f"http://{self.host}:{self.port}")

    def up(self):
        listener = socket.create_server((self.host, self.port), reuse_port=False)
        self.port = listener.getsockname()[1]
        with self.lock:
            self.listener = listener
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()

    def down(self):
        """Whatever is under way breaks off, and nobody gets in any more."""
        with self.lock:
            listener, self.listener = self.listener, None
            broken, self.connections = self.connections, set()
        # Wakes the one who waits for connections, which closing alone would not.
        listener.shutdown(socket.SHUT_RDWR)
        listener.close()
        for connection in broken:
            _cut(connection)

    def stored(self, instance, part):
        """IDs of the instance's snapshots of which this part is stored."""
        return {key.rsplit("/", 1)[1] for key in self.minio.list(f"{PREFIX}/{instance}/{part}/")}

    def end(self):
        if self.listener:
            self.down()
        self.minio.end()

    def _accept(self, listener):
        while True:
            try:
                near, _ = listener.accept()
            except OSError:
                return
            try:
                far = socket.create_connection(self.server, timeout=10)
                far.settimeout(None)
            except OSError:
                near.close()
                continue
            with self.lock:
                if self.listener is not listener:
                    _cut(near)
                    _cut(far)
                    return
                self.connections |= {near, far}
            for source, target in ((near, far), (far, near)):
                threading.Thread(target=self._pass, args=(source, target), daemon=True).start()

    def _pass(self, source, target):
        try:
            while part := source.recv(1 << 16):
                target.sendall(part)
        except OSError:
            pass
        with self.lock:
            self.connections -= {source, target}
        _cut(source)
        _cut(target)


def _cut(connection):
    try:
        connection.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass
    connection.close()


def away_for(storage, before, length):
    """Lets it be for so many seconds, then dead for so many."""
    time.sleep(before)
    storage.down()
    time.sleep(length)
    storage.up()
