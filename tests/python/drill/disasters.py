"""The disasters, with the steps that the guides give for them. Each public method is a step, with `-` in place of `_`."""

import contextlib
import os
import re
import shutil
import socket
import sys
import time
from pathlib import Path
from urllib.parse import urlsplit

from support.archive import last_revision, segment_with
from support.clones import moving
from support.members import member_processes
from support.store import add_running_time
from support.waiting import until

from .access import AccessChanges
from .commands import TIMEOUT
from .conditions import lasting_cause
from .copies import run_copy, run_in_place
from .model import ARCHIVE, PREFIX
from .site import PATIENCE, SLOW_START_SECONDS, copy

# The docs promise that a change reaches the store's copies "within seconds".
COPY_SECONDS = 5
# Long enough for several attempts to start a member.
BLOCKED_SECONDS = 10 * SLOW_START_SECONDS
# Longer than a deletion keeps its data.
EXPIRY_SECONDS = 8 * 24 * 3600
RAFT_SNAPSHOT_ENTRIES = 1000


class Disasters:
    def __init__(self, changes, chance):
        self.changes, self.owner, self.site, self.model = changes, changes.owner, changes.site, changes.model
        self._chance, self._server = chance, changes.site.server

    # ---- the host ----

    def power_cut(self):
        self.site.power_off()
        self.site.power_on()
        self._await_restart()

    def _await_restart(self):
        """The advice during an outage is for members that cannot come back, so the owner waits for those that can."""
        until("the cluster serves again", self.owner.read, PATIENCE, 1)
        if self.owner.kind == "migrating":
            until("the migration is ready again", self.owner.is_idle, PATIENCE, 1)

    def lose_store(self):
        time.sleep(COPY_SECONDS)
        self._server.kill()
        for file in self._server.data_dir.glob("cetcd.db*"):
            file.unlink()
        self.site.run("store", "recover")
        self.site.power_on()

    def lose_host(self, storage=None):
        time.sleep(COPY_SECONDS)
        self.site.power_off()
        with self._credentials(storage):
            self._replace_host()
            if self.owner.kind != "hosted":
                return
            self._lose_data()
            if self.changes.is_hibernated:
                self.changes.wake(wait=False)
            command = ("snapshot", "restore", "--all")
            self.owner.follower.dry_run(*command)
            last_write = self.owner.clients.writer.attempted - 1
            if not self.site.run(*command, "--yes", TIMEOUT, check=False).returncode:
                self.owner.follower.check_result(command, last_write)

    def _replace_host(self):
        shutil.rmtree(self.site.spare("old-host"), ignore_errors=True)
        shutil.move(self._server.data_dir, self.site.spare("old-host"))
        self._server.data_dir.mkdir(0o700)
        shutil.copy(self.site.key, self._server.data_dir)
        attempt = self.site.run("store", "recover", check=not self.site.has_other_writers)
        if attempt.returncode:
            choices = re.findall(r"--from '?([^'\s]+)'?\n.*\n +machine: +([\w-]+)", attempt.text)
            own = [location for location, machine in choices if machine == self._machine]
            assert own, f"dead end: no choice names the machine {self._machine}"
            # A copy with production's name has a prefix of its own. So has production after a move, under a new name.
            self.site.run("store", "recover", f"--from={own[0]}")
        self.site.power_on()

    @property
    def _machine(self):
        return self._server.settings["CETCD_BACKUP_MACHINE"]

    def move_host(self, how=None):
        """The disk moves to another machine. With `files`, only its files are copied there."""
        self.site.power_off()
        self._server.settings["CETCD_BACKUP_MACHINE"] = f"machine-{next(self.owner.numbers)}"
        if how == "files":
            original = self._server.data_dir.rename(self.site.spare(self._machine))
            copy(original, self._server.data_dir)
        self.site.has_other_writers = True
        self.site.power_on()
        self._await_restart()

    def claim_storage(self):
        """The owner says that the machine before the move is gone."""
        self.site.run("store", "claim", "--all")
        self.changes.write()
        self.changes.back_up()

    def move_with_overlap(self, when=None):
        """The old members take writes after their files were copied. With `late`, only once the new service has left them."""
        bucket, copied = self.site.bucket, self.model.mark()
        known = bucket.names("_clones")

        def write_on_old_host():
            self.changes.write(archived=False)
            until("it is archived", lambda: last_revision(bucket.names("archive") - archived) >= self.model.now.revision, PATIENCE)
            self.model.now.copies.add(ARCHIVE)

        archived = bucket.names("archive")
        with moving(self._server, self.site.folder / "moved", f"machine-{next(self.owner.numbers)}") as new:
            if when != "late":
                write_on_old_host()
            assert new.start()
            until(
                "it has a base",
                lambda: any("/bases/" in name and "/manifests/" in name for name in bucket.names("_clones") - known),
                PATIENCE,
                0.5,
            )
            write_on_old_host()

        self.site.has_other_writers = True
        self.model.members_have(copied)
        self.site.power_on()
        self._await_restart()
        if when == "late":
            self.lose_members()
            until("the loss is confirmed", lambda: self.site.ask("DescribeEtcdHealth", InstanceId=self.owner.id)["DataLost"], PATIENCE, 1)
        else:
            self._await_report()

        command = ("restore", self.owner.id, "--at", "latest", "--replace", "--skip-backup")
        last_write = self.owner.clients.writer.attempted - 1
        attempt = self.site.run(*command, TIMEOUT, check=False)
        if attempt.returncode:
            assert "store claim --all" in attempt.text, "dead end: the refusal does not name the claim"
        else:
            self.owner.follower.check_result(command, last_write)
        self.site.run("store", "claim", "--all")

    def copy_files(self):
        """Runs a copy of the data directory at the same path while production is off, as with a container's volume."""
        self.site.power_off()
        # The copy has production's address, but not its clients.
        with self.owner.clients.stopped():
            run_in_place(self.owner)
        self.site.power_on()
        self._await_restart()

    def discard_copies(self):
        for location in re.findall(r"\S*_clones\S*", self.site.run("store", "discard-clone").stdout):
            refusal = self.site.run("store", "discard-clone", location, check=False)
            assert not refusal.returncode or "snapshot move" in refusal.text
        self.site.has_other_writers = "_clones" in self.site.run("store", "discard-clone").stdout

    def _lose_data(self):
        self.model.members_have(None)
        if self.changes.rehearsed:
            # The writer has continued since.
            self.owner.follower.promises["the rehearsal"] = range(self.changes.rehearsed, sys.maxsize)

    @contextlib.contextmanager
    def _credentials(self, storage):
        """With `read-only`, a service that starts in the block cannot write to the bucket until the data is back."""
        settings = self._server.settings
        if storage == "read-only":
            self._server.settings = {**settings, **self.site.bucket.read_only_settings()}
        yield
        if storage == "read-only":
            self.owner.follower.settle()
            self._server.stop()
            self._server.settings = settings
            self.site.power_on()

    def old_host_returns(self):
        """The owner replaces the host and uses the new one, and then keeps the old one instead."""
        self.model.mark()
        history = list(self.model.history)
        self.lose_host()
        self.owner.follower.settle()
        self.changes.write()
        self.changes.back_up()
        self._server.stop()
        self.site.power_off()
        shutil.rmtree(self._server.data_dir)
        shutil.move(self.site.spare("old-host"), self._server.data_dir)
        self.model.history = history
        self.model.return_to(self.model.now)
        self.site.power_on()
        self.owner.clients.watcher.restart()
        self.owner.clients.writer.await_write()
        self.changes.write(archived=False)
        self._server.stop()
        self.site.run("store", "recover", "--keep-current")
        self.site.power_on()

    def outdate_host(self, which=None):
        """The host returns to an image by accident, and the owner wants the newest data back."""
        self._boot(self._image(which), keeps_store=False)

    def revert_host(self, which=None):
        """The owner returns the host to an image on purpose, and gives up everything since."""
        self._prefer(self._image(which), keeps_store=True)

    def _prefer(self, image, keeps_store):
        is_superseded = image.incarnation != self.site.incarnation()
        if keeps_store:
            self.model.access = image.history[-1].access
        self._boot(image, keeps_store)
        if self.owner.uses_passwords:
            # etcd does not respond to a token from a Raft index that it has not reached, so the owner restarts the writer.
            self.owner.clients.writer.move_to(None)
            self.owner.clients.writer.move_to(self.owner.address)
        self.model.history = list(image.history)
        self.owner.give_up_access_since(image.history[-1])
        # To keep a superseded store is to abandon the later data, so there may be no loss left to report.
        # If there is one, the owner must see it to accept it. The report follows the question in the storage.
        if keeps_store and is_superseded:
            with contextlib.suppress(AssertionError):
                until("the loss is reported", self.owner.reports_loss, 40, 1)
        else:
            self._await_report()
        self.owner.follower.accepts_loss = True

    def _image(self, which):
        """The newest image, or with `any` a random one of this instance."""
        images = [one for one in self.site.images if one.instance == self.owner.id]
        image = self._chance.choice(images) if which == "any" else images[-1]
        self.site.note(f"{image.folder.name} has {image.history[-1]}")
        return image

    def _boot(self, image, keeps_store):
        time.sleep(COPY_SECONDS)
        self.site.power_off()
        copy(image.path(self._server.data_dir), self._server.data_dir)
        self.model.members_have(image.history[-1])
        if image.incarnation != self.site.incarnation():
            # A superseded service would start, so this step comes from the guide.
            self.site.run("store", "recover", *["--keep-current"] * keeps_store)
        try:
            self.site.power_on()
        except AssertionError:
            refusal = self._server.log_tail(3)
            self.site.note(refusal)
            commands = [one for one in self.owner.follower.remedies(refusal) if ("--keep-current" in one) == keeps_store]
            assert commands, "dead end: the service does not start, and suggests no command"
            self.site.run(*commands[0])
            self.site.power_on()
        self.owner.use_hosted(self.owner.id)
        if keeps_store:
            # The owner knows that the host went back, and cetcd may not.
            self.owner.clients.watcher.restart()
            self.owner.size = len(self.site.member_directories(self.owner.id))
        # The members of an image from before a restore form a cluster, but the endpoint does not lead to it.
        until("the members have a leader", lambda: self.owner.has_leader() or self.owner.reports_loss(), PATIENCE, 1)

    def boot_copy(self, *options):
        """Boots an image beside the host. With `own-url`, the copy has its own `backup.url`."""
        run_copy(self.owner, self._image("any" if "any" in options else None), "own-url" in options)
        self.changes.write()
        self.changes.back_up()

    # ---- hosted members ----

    def _crash(self, *changes):
        crash(self.owner, self._chance, *changes)

    def _crash_all(self, change):
        self._crash(change, change, change)

    def lose_member(self):
        self._crash(shutil.rmtree)
        self._await_restart()

    def lose_quorum(self, survivor=None):
        flushed = self.owner.await_members()
        if survivor == "outdated":
            self._crash(shutil.rmtree, shutil.rmtree, self.site.outdate)
            self.model.members_have(self.changes.imaged)
        else:
            self._crash(shutil.rmtree, shutil.rmtree)
            self.model.members_have(flushed)

    def block_member(self):
        """Another program takes the peer port of a member, whose starts are slow."""
        member = self._chance.choice(sorted(member_processes(self._server, self.owner.id).items()))[1]
        peer = urlsplit(member.flag("listen-peer-urls").split(",")[0])
        self.site.slow_starts.touch()

        with socket.socket() as intruder, lasting_cause(self.owner, "Reconciled", "MembersHealthy", "Quorum") as alerts:
            intruder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            member.kill()
            until("the member has exited", lambda: member not in self._server.processes("etcd"))
            intruder.bind((peer.hostname, peer.port))
            intruder.listen()
            until("an alert reports the failing starts", lambda: alerts.has_fired("Reconciled"), PATIENCE, 1)
            time.sleep(BLOCKED_SECONDS)

        self.site.slow_starts.unlink()
        self._await_restart()

    def lose_members(self, storage=None):
        with self._credentials(storage):
            if storage == "read-only":
                self._server.stop()
                self.site.power_on()
            self._crash_all(shutil.rmtree)
            self._lose_data()
        if storage == "storage-away":
            with self.site.bucket.away(self.site.frozen):
                until(
                    "the loss is confirmed", lambda: self.site.ask("DescribeEtcdHealth", InstanceId=self.owner.id)["DataLost"], PATIENCE, 1
                )
                self.site.run("snapshot", "restore", self.owner.id, "--at", "latest", "--replace", "--no-wait", check=False)

    def outdate_members(self, then=None):
        """With `dismiss`, the owner deletes a user of the outdated cluster before following the advice."""
        self._crash_all(self.site.outdate)
        self.model.members_have(self.changes.imaged)
        self._await_restart()
        if then:
            AccessChanges(self.changes).dismiss(writes=False)

    def outdate_database(self):
        """The database is older than the last Raft snapshot, so etcd does not start: https://github.com/etcd-io/etcd/issues/12237."""
        self._take_raft_snapshot()
        self.changes.write()
        self._crash_all(lambda data: shutil.copy(self.site.in_image(data / "member/snap/db"), data / "member/snap/db"))
        self.model.members_have(self.changes.imaged)

    def _take_raft_snapshot(self):
        """Takes an image, and then lets the members take a Raft snapshot."""
        self.site.run("settings", self.owner.id, f"--snapshot-count={RAFT_SNAPSHOT_ENTRIES}", TIMEOUT)
        self.changes.image()
        with self.owner.client() as client:
            # Each of these adds a log entry, and changes no key.
            for _ in range(RAFT_SNAPSHOT_ENTRIES + 1):
                client.delete(PREFIX, 30)

    def lose_database(self):
        """The member keeps its whole WAL. That starts after a Raft snapshot, so it does not have the data."""
        self._take_raft_snapshot()
        self.changes.write()
        self._crash_all(lambda data: (data / "member/snap/db").unlink())
        self.model.members_have(None)

    def outdate_wal(self):
        """The database of the only survivor is ahead of its WAL: https://github.com/etcd-io/etcd/issues/22646."""

        def replace_wal(data):
            shutil.rmtree(data / "member/wal")
            shutil.copytree(self.site.in_image(data / "member/wal"), data / "member/wal")

        flushed = self.owner.await_members()
        self._crash(replace_wal, shutil.rmtree, shutil.rmtree)
        self.model.members_have(flushed)

    def damage_wal(self):
        def empty_the_wal(data):
            for file in data.glob("member/wal/*.wal"):
                os.truncate(file, 0)

        flushed = self.owner.await_members()
        self._crash_all(empty_the_wal)
        self.model.members_have(flushed)

    def accept_loss(self, scope=None):
        """The members return to the image, and the owner prefers that data. With `host`, the store is recovered first."""
        if scope == "host":
            self._prefer(self._image(None), keeps_store=False)
            return
        if self.owner.kind == "hosted":
            self.outdate_members()
            self._await_report()
            self.site.run("accept-loss", self.owner.id, TIMEOUT)
        else:
            self.outdate_source()
            self.owner.attach(self.owner.id, "--update", "--accept-new-cluster")
            until("the loss is accepted", lambda: not self.owner.reports_loss(), PATIENCE, 1)
        self.owner.give_up_access_since(self.changes.imaged)
        self.model.return_to(self.changes.imaged)

    def _await_report(self):
        until("the loss is reported", self.owner.reports_loss, PATIENCE, 1)

    def delete_instance(self, then=None):
        """Deletes a hosted instance or detaches an attached one, and then wants its data back.

        Meanwhile, the service is restarted with a `wrong-clock`, or it runs for `a-week`."""
        self.owner.commands.change("delete", self.owner.id)
        if then:
            self._restart_later(has_run=then == "a-week")
        # A deletion saves every write. A detached cluster still has them, but its owner chooses the backups.
        if self.owner.kind != "hosted":
            self._lose_data()
        self.site.remove_obstacles()
        self.owner.follower.restore_deleted()

    def _restart_later(self, has_run):
        self._server.stop()
        self.site.clock.set_forward(EXPIRY_SECONDS)
        if has_run:
            add_running_time(self._server, EXPIRY_SECONDS)
        self.site.power_on()
        # Nothing must happen, so there is no event to wait for.
        time.sleep(BLOCKED_SECONDS)
        if not has_run:
            self.site.clock.set_forward(-EXPIRY_SECONDS)

    # ---- the source ----

    def wipe_source(self, then=None):
        """The source comes back empty. An attached one is written to and backed up before the owner reacts."""
        self.model.members_have(self.owner.await_members())
        self.site.restart_source(shutil.rmtree)
        if self.owner.kind == "attached":
            self._lose_data()
            self._await_report()
            self.site.source.etcdctl("put", f"{PREFIX}stray", "written after the wipe")
            self.site.run("snapshot", "create", self.owner.id, "after-the-wipe", TIMEOUT)
        if then == "detached":
            self.delete_instance()

    def outdate_source(self):
        self.site.restart_source(self.site.outdate)
        self.model.members_have(self.changes.imaged)
        self._await_report()

    def lose_source(self, hosted=None):
        """With `outdated`, the hosted members of a migration had fallen behind."""
        self.model.members_have(self.owner.await_members())
        self.site.stop_source()
        if self.owner.kind == "attached":
            self._lose_data()
        elif hosted == "outdated":
            self._crash_all(self.site.outdate)
            self.model.members_have(self.changes.imaged)

    def lose_site(self):
        time.sleep(COPY_SECONDS)
        self.site.power_off()
        self.site.stop_source()
        self._replace_host()
        self._lose_data()

    # ---- backup storage ----

    def damage_snapshot(self, how=None):
        """Takes a snapshot, and damages it."""
        folder = f"{self.owner.id}/data"
        before = self.site.bucket.names(folder)
        name, moment = self.owner.back_up()
        moment.copies.remove(name)
        self._damage(max(self.site.bucket.names(folder) - before), how)

    def damage_segment(self, how=None):
        """Writes twice, and damages the first segment with those writes."""
        folder, intact = f"archive/{self.owner.id}", self.model.now
        before = self.site.bucket.names(folder)
        self.changes.write()
        self.changes.write()
        later = self.model.history[self.model.history.index(intact) + 1 :]
        self._damage(segment_with(self.site.bucket.names(folder) - before, later[0].revision), how)
        for moment in later:
            moment.copies.discard(ARCHIVE)

    def _damage(self, name, how):
        edits = {"empty": lambda _: b"", "corrupt": lambda data: data[:-1] + bytes([data[-1] ^ 1])}
        how = how or self._chance.choice(["missing", *edits])
        self.site.note(f"{name} is now {how}")
        self.owner.has_damaged_object = True
        if how == "missing":
            self.site.bucket.remove(name)
        else:
            self.site.bucket.change(name, edits[how])


def crash(owner, chance, *changes):
    """Kills one member for each change, and applies the change to its data directory before cetcd notices."""

    def victims():
        return [one for one in member_processes(owner.site.server, owner.id).values() if Path(one.flag("data-dir")) in chosen]

    with owner.site.frozen():
        directories = owner.site.member_directories(owner.id)
        chance.shuffle(directories)
        chosen = dict(zip(directories, changes, strict=False))
        for member in victims():
            member.kill()
        until("the members have exited", lambda: not victims())
        # A write may wait for the members without failing, and the status is right to report that outage.
        owner.clients.writer.interrupt()
        for directory, change in chosen.items():
            change(directory)
