"""The service's own records, changed behind its back."""

import contextlib
import json
import sqlite3
from datetime import UTC, datetime, timedelta


def edit(server, key, change):
    """Lets `change` alter a record of a service that does not run."""
    with contextlib.closing(sqlite3.connect(server.data_dir / "cetcd.db")) as store, store:
        (value,), = store.execute("SELECT value FROM entries WHERE key = ?", (key,)).fetchall()
        record = json.loads(value)
        change(record)
        store.execute("UPDATE entries SET value = ? WHERE key = ?", (json.dumps(record).encode(), key))


def add_running_time(server, seconds):
    """Lets a service that does not run believe that it has run for that much longer."""
    with contextlib.closing(sqlite3.connect(server.data_dir / "cetcd.db")) as store, store:
        counted = sum(int(value) for (value,) in store.execute("SELECT value FROM entries WHERE key = '/running-time'"))
        store.execute("INSERT OR REPLACE INTO entries VALUES ('/running-time', ?, 1, 1, 1, NULL)", (b"%d" % (counted + seconds),))


def forget(server, key):
    """Removes a record of a service that does not run."""
    with contextlib.closing(sqlite3.connect(server.data_dir / "cetcd.db")) as store, store:
        store.execute("DELETE FROM entries WHERE key = ?", (key,))


def never_due(server, instance, policy):
    """Lets a policy with a long interval have had its first run, which would come at some moment of its first hour."""
    ago = lambda days: f"{datetime.now(UTC) - timedelta(days):%Y-%m-%dT%H:%M:%SZ}"
    edit(server, f"/policies/{instance}/{policy}", lambda record: record.update({"created_at": ago(2), "last_slot": ago(1)}))


def keys_in_store(server, prefix):
    """The keys of the records under `prefix`. The service may be running."""
    with contextlib.closing(sqlite3.connect(f"file:{server.data_dir / 'cetcd.db'}?mode=ro", uri=True)) as store:
        return [key for (key,) in store.execute("SELECT key FROM entries") if key.startswith(prefix)]
