"""Instances with one key, and what their deletion leaves."""

import contextlib

from .command import cetcd


def create(server, version, name, size=1, **options):
    instance = cetcd(server, "create", name, "--size", str(size), "--version", version, **options).strip()
    cetcd(server, "kv", "put", name, "k", "v", **options)
    return instance


def deleted(server, instance):
    return next((one for one in cetcd(server, "list", "--deleted", "-o", "json") if one["InstanceId"] == instance), None)


def final_snapshots(server, instance):
    return [one for one in cetcd(server, "snapshot", "list", instance, "-o", "json") if one["Origin"] == "before_deletion"]


def restored_value(server, instance, key):
    cetcd(server, "restore", instance, "--at", "latest", "--new", f"copy-{instance}")
    return cetcd(server, "kv", "get", f"copy-{instance}", key)


@contextlib.contextmanager
def blocked_storage(server, instance):
    folder = server.data_dir / "backups" / instance
    folder.parent.mkdir(exist_ok=True)
    moved = folder.with_name(f"moved-{instance}")
    if folder.exists():
        folder.rename(moved)
    folder.write_text("in the place of the instance's folder")
    yield
    folder.unlink()
    if moved.exists():
        moved.rename(folder)
