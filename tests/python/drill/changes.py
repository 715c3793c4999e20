"""The owner's steps for the data and the cluster. Each public method is a step, with `-` in place of `_`."""

import json
from pathlib import Path

from support.server import installed, version_to_test
from support.waiting import until

from .commands import TIMEOUT
from .model import ARCHIVE, LAST_WRITE, PREFIX, outside
from .session import can_read, with_lease
from .site import PATIENCE

LEASED = f"{PREFIX}leased/"
# The line after the one of the tests' default version.
NEXT_LINE = "v3.6"
NEIGHBOURS = 2
MAX_QUARANTINE_BYTES = 5 << 20


class Changes:
    def __init__(self, owner, chance):
        self.owner, self.site, self.model = owner, owner.site, owner.model
        self._chance = chance
        self._before_deletion = self._backup_before_deletion = self.imaged = self.rehearsed = None
        self.is_hibernated = False

    def write(self, archived=True):
        """Adds a few keys, and overwrites one."""
        with self.owner.client() as client:
            added = [f"{PREFIX}{next(self.owner.numbers)}" for _ in range(self._chance.randint(2, 6))]
            for key in (*added, LAST_WRITE):
                value = f"value-{next(self.owner.numbers)}"
                self.model.advance({**self.model.now.keys, key: value}, client.put(key, value, 30))
        if archived:
            self.owner.await_archive()

    def lease(self):
        """Writes two keys with a new lease."""
        lease = next(self.owner.numbers)
        with self.owner.client() as client:
            added = [f"{LEASED}{lease}/{name}" for name in "ab"]
            client.grant(lease)
            client.put_leased(added, lease)
            self.model.advance(self.model.now.keys | dict.fromkeys(added, with_lease("", lease)), client.read(PREFIX)[0])

            value = f"value-{next(self.owner.numbers)}"
            self.site.run("kv", "put", self.owner.id, LAST_WRITE, value)
            self.model.advance(self.model.now.keys | {LAST_WRITE: value}, client.read(PREFIX)[0])
        self.owner.await_archive()

    def end_lease(self):
        """Revokes the oldest lease, which takes its keys along."""
        lease = min(leased_by(key) for key in self.model.now.keys if key.startswith(LEASED))
        self.site.ask("RevokeEtcdLease", InstanceId=self.owner.id, Lease=f"{lease:x}")
        self.model.advance(outside(self.model.now.keys, f"{LEASED}{lease}/"), self.owner.await_view().revision)
        self.write()

    def delete_keys(self):
        self._before_deletion, self._backup_before_deletion = self.model.mark(), self.owner.last_backup
        with self.owner.client() as client:
            for key in sorted(key for key in self.model.now.keys if key.count("/") == 1)[::-2][:3]:
                self.site.run("kv", "del", self.owner.id, key, "--yes")
                self.model.advance({name: value for name, value in self.model.now.keys.items() if name != key}, client.read(key)[0])
        self.owner.await_archive()

    def back_up(self, wait=True):
        self.owner.back_up(wait)

    def undo(self):
        """Undoes the last `delete-keys`."""
        # After a rollback, several timelines have the revision.
        command = ("undo", self.owner.id, f"--prefix={PREFIX}", f"--to={self._before_deletion.revision}", "--timeline=current")
        self.owner.commands.preview(*command, "--dry-run")
        if self.site.run(*command, "--yes", check=not self.site.is_obstructed).returncode:
            self.site.remove_obstacles()
            self.owner.await_archive()
            self.site.run(*command, "--yes")
        with self.owner.client() as client:
            self.model.advance(self._before_deletion.keys, client.read(PREFIX)[0])
        self.owner.await_archive()

    def roll_back(self, wait=True):
        """Restores the last snapshot from before the last `delete-keys`."""
        self._restore(*self._backup_before_deletion, wait)

    def rewind(self):
        """Restores the moment before the last `delete-keys` from the archive."""
        self._restore(f"--revision={self._before_deletion.revision}", self._before_deletion, wait=True)

    def _restore(self, source, moment, wait):
        self.owner.commands.change("snapshot", "restore", self.owner.id, source, "--replace", wait=wait)
        self.model.return_to(moment)
        if not wait:
            self.model.members_have(self.model.now)

    def copy(self):
        """Restores the present data into a second instance, compares it, and deletes it."""
        owner, name, moment = self.owner, f"copy-{next(self.owner.numbers)}", self.model.mark()
        self.site.remove_obstacles()
        command = ("snapshot", "restore", owner.id, "--at=latest", f"--new={name}", "--size=1", "--no-archive")
        owner.commands.preview(*command, "--dry-run")
        manual = self._manual_snapshots()
        self.site.run(*command, TIMEOUT)
        for left in self._manual_snapshots() - manual:
            self.site.object(f"the copy left the snapshot {left}, which never expires")

        instance = owner.id_of(name)
        address = owner.root_address(instance)
        with owner.client(address) as client:
            view = client.view(max(moment.writes))
        assert self.model.acceptable(view), f"the copy has the wrong data: {self.model.objection(view)}"
        for text in self.model.user_objections(moment, view, set()):
            self.site.object(f"in the copy, {text}")
        if self.model.access.is_on and can_read(owner.outsider_address(instance, address), LAST_WRITE):
            self.site.object("the copy serves without authentication")
        self.site.run("delete", instance, TIMEOUT)
        self.site.run("snapshot", "delete", instance, "--all", "--yes")

    def _manual_snapshots(self):
        listed = self.site.ask("DescribeEtcdBackups", InstanceId=self.owner.id, Limit=100)["Backups"]
        return {one["Name"] for one in listed if one["Origin"] == "manual"}

    def delete_neighbours(self):
        """Creates and deletes other instances. Their creation may be refused for lack of space, and their data stays small."""
        for _ in range(NEIGHBOURS):
            name = f"neighbour-{next(self.owner.numbers)}"
            done = self.site.run("create", name, "--size=1", f"--version={version_to_test()}", TIMEOUT, check=False)
            if done.returncode:
                assert "the running members need" in done.text, done.text
                continue
            self.site.run("kv", "put", name, "key", "value")
            self.site.run("delete", name, TIMEOUT)

        quarantines = [one["QuarantinedIn"] for one in json.loads(self.site.run("list", "--deleted", "--output=json").stdout)]
        for folder in map(Path, filter(None, quarantines)):
            if (size := sum(file.stat().st_blocks * 512 for file in folder.rglob("*"))) > MAX_QUARANTINE_BYTES:
                self.site.object(f"a deleted instance with one key keeps {size} bytes")
        self.write()

    def renew_archive(self):
        """Turns the archive off, deletes it, and starts a new one."""
        self.site.run("archive", "disable", self.owner.id)
        self.owner.commands.preview("archive", "delete", self.owner.id, "--dry-run")
        self.site.run("archive", "delete", self.owner.id, "--yes")
        self.site.run("archive", "enable", self.owner.id, TIMEOUT)
        for moment in self.model.seen:
            moment.copies.discard(ARCHIVE)
        self.owner.await_archive()

    def import_snapshot(self):
        """Moves an attached cluster to a new instance, as the guide says: stop the clients, save a snapshot, and import it."""
        owner, name = self.owner, f"imported-{next(self.owner.numbers)}"
        owner.clients.move_to(None)
        file = self.site.folder / f"{name}.db"
        self.site.source.etcdctl("snapshot", "save", str(file))
        command = ("import", str(file), f"--new={name}", f"--size={owner.size}", f"--version={self.site.source.version}")
        owner.commands.preview(*command, "--dry-run")
        done = self.site.run(*command, TIMEOUT)
        owner.follower.replace_instance(owner.id_of(name), done.text)

    def resize(self, wait=True):
        self.owner.size = 1 if self.owner.size == 3 else 3
        self.owner.commands.change("resize", self.owner.id, str(self.owner.size), wait=wait)

    def upgrade(self, wait=True):
        version = next_version(self.owner)
        self.owner.commands.change("upgrade", self.owner.id, version, wait=wait)
        assert not wait or self.owner.described()["Version"] == version, f"the upgrade succeeded, but the version is not {version}"

    def hibernate(self):
        moment = self.model.mark()
        self.owner.commands.change("hibernate", self.owner.id)
        moment.copies.add("the final backup")
        self.is_hibernated = True

    def wake(self, wait=True):
        self.owner.commands.change("wake", self.owner.id, wait=wait)
        self.is_hibernated = False

    def finish(self, wait=True):
        # The drill's own watch is open at the source.
        self.owner.commands.change("migrate", "finish", self.owner.id, "--ignore-clients", wait=wait)
        self.owner.use_hosted(self.owner.id)

    def abort(self):
        self.owner.commands.change("migrate", "abort", self.owner.id)
        self.owner.kind = "attached"
        until("the instance is external again", self.owner.is_idle, PATIENCE, 1)

    def image(self):
        """Copies the disks of the host and of the source."""
        self.imaged = self.owner.await_members()
        self.site.take_image(self.owner.id, self.model.history)

    def rehearse(self):
        """A rehearsal must pass on sound storage, and may pass only with the newest data in the bucket."""
        site, model = self.site, self.model
        flags = [f"--key={site.key}", f"--work-dir={site.folder}", "--output=json"]
        elsewhere = str(site.folder / "no-data-directory")
        done = site.run("store", "rehearse", self.owner.id, *flags, check=not self.owner.has_damaged_object, CETCD_DATA_DIR=elsewhere)
        if done.returncode:
            return

        (line,) = json.loads(done.stdout)
        revision, newest = line["Revision"], model.newest_copy()
        writes = {number for number, written in self.owner.await_view().writes.items() if written <= revision}
        counts = {len(one.keys) + len(writes) for one in model.history[model.history.index(newest) :]}
        assert line["Keys"] in counts and writes >= newest.writes, f"the rehearsal passed with the wrong data: expected {newest} or later"
        self.rehearsed = revision


def next_version(owner):
    """An old version is followed by the tests' default, and that by the next minor version."""
    present, default = owner.described()["Version"], version_to_test()
    return default if _number(present) < _number(default) else max(present, installed(NEXT_LINE), key=_number)


def leased_by(key):
    return int(key.removeprefix(LEASED).partition("/")[0])


def _number(version):
    return tuple(map(int, version.removeprefix("v").split(".")))
