"""The two kinds of backup storage in a drill."""

import contextlib
import itertools
import os

from support.minio import PREFIX


class Directory:
    def __init__(self, path):
        self.path, self._numbers = path, itertools.count()
        path.mkdir()
        self.settings = {"CETCD_BACKUP_URL": f"file://{path}"}

    def names(self, prefix):
        paths = (f"{folder}/{name}" for folder, _, names in os.walk(self.path / prefix) for name in names)
        # An unfinished upload has a `#` in its name.
        return {os.path.relpath(path, self.path) for path in paths if "#" not in path}

    def change(self, name, edit):
        (self.path / name).write_bytes(edit((self.path / name).read_bytes()))

    def remove(self, name):
        (self.path / name).unlink()

    @contextlib.contextmanager
    def away(self, frozen):
        """Acts like an unmounted disk: the directory is empty, and files that are written to it are hidden afterwards."""
        with frozen():
            disk = self.path.rename(self.path.with_name("unmounted"))
            self.path.mkdir()
        yield
        with frozen():
            self.path.rename(self.path.with_name(f"hidden-{next(self._numbers)}"))
            disk.rename(self.path)


class S3:
    def __init__(self, minio):
        self.minio, self.settings = minio, minio.settings()

    def names(self, prefix):
        return {name.removeprefix(f"{PREFIX}/") for name in self.minio.list(f"{PREFIX}/{prefix}/")}

    def change(self, name, edit):
        self.minio.put(f"{PREFIX}/{name}", edit(self.minio.get(f"{PREFIX}/{name}")))

    def remove(self, name):
        self.minio.delete(f"{PREFIX}/{name}")

    def read_only_settings(self):
        return self.minio.credentials_for("s3:GetObject", "s3:ListBucket")

    @contextlib.contextmanager
    def away(self, _frozen):
        self.minio.stop()
        yield
        self.minio.start()
