"""Follows cetcd's advice as the owner would, and compares the result with the model."""

import re
import time
from collections import Counter

from support.waiting import until

from .advice import new_name, remedies, replaces_data
from .commands import COMMAND_SECONDS, OBSTACLE_SECONDS, TIMEOUT
from .model import LAST_WRITE
from .site import PATIENCE

POLL_SECONDS = 2
# A refusal can be temporary, for example while the archiver uploads its last writes.
ATTEMPTS = 3
WRITES_AFTER_A_MARK = 3


class Follower:
    def __init__(self, owner):
        self.owner, self.site, self.model = owner, owner.site, owner.model
        # The revisions that each dry run or rehearsal has promised for the next restore, as a range.
        self.promises = {}
        # Whether the owner answers the next report of a loss by accepting it.
        self.accepts_loss = False
        # The advice that the owner has followed.
        self.followed = []
        self._replaced = None
        # The output of the restore that has created the present instance, until its users are checked.
        self._creation = ""
        # Whether a restore in place has said that the passwords are the backup's.
        self._has_former_passwords = False

    def remedies(self, text):
        return remedies(text, self.owner.id, f"after-{self.owner.id}", self.site.server.data_dir)

    def _advice(self):
        text = self.site.run("status", self.owner.id, polled=True).text
        if "cetcd migrate status" in text:
            text += self.site.run("migrate", "status", self.owner.id, polled=True).text
        return self.remedies(text)

    def follow(self, command, tried=()):
        """Runs a printed command. After a refusal or a preview, continues with the command that this prints."""
        self.followed.append(command)
        is_restore, flags = "restore" in command[:2], [self.owner.commands.timeout] * ("--no-wait" not in command)
        if "--new" in command:
            flags.append(f"--size={self.owner.size}")
        if command[0] == "recover" and self.site.source:
            # The advice says to stop the source's members first.
            self.site.stop_source()
        if is_restore:
            self.dry_run(*command)
        is_preview = command[0] == "recover" and "--yes" not in command
        last_write = self.owner.clients.writer.attempted - 1
        done = self.owner.commands.preview(*command) if is_preview else self.site.run(*command, *flags, check=False)
        if done.returncode and self.site.is_obstructed:
            self.site.remove_obstacles()
            return False
        if done.returncode or is_preview:
            if "--new" in command and f"`cetcd delete {new_name(command)}`" in done.text:
                self.site.run("delete", new_name(command), TIMEOUT)
            tried = (*tried, command)
            following = [one for one in self.remedies(done.text) if one not in tried]
            return bool(following) and self.follow(following[0], tried)
        if "--new" in command:
            self.replace_instance(self.owner.id_of(new_name(command)), done.text)
        elif replaces_data(command):
            self._has_former_passwords = "passwords are those in the backup" in done.text
            self.owner.use_hosted(self.owner.id)
        if replaces_data(command):
            self.check_result(command, last_write)
        return True

    def replace_instance(self, instance, output):
        """Moves the clients to a new instance. `settle` then deletes the old one."""
        self._replaced, self._creation = self.owner.id, output
        self.owner.use_hosted(instance)

    def restore_deleted(self):
        """Runs the restore that `cetcd list --deleted` prints."""
        commands = self.remedies(self.site.run("list", "--deleted").text)
        commands = [one for one in commands if self.owner.id in one] or commands
        assert commands and self.follow(commands[0]), "dead end: `cetcd list --deleted` suggests nothing that works"

    def dry_run(self, *command):
        done = self.owner.commands.preview(*command, "--dry-run")
        named = re.search(r"(?:the latest data is|would-restore) .*?revision (\d+)", done.text)
        # A dry run does not read the objects, so it cannot know that one is damaged.
        if named and not done.returncode and not self.owner.has_damaged_object:
            # The archive's revision is that of its last mark, and it can have the writes of a moment later.
            slack = WRITES_AFTER_A_MARK if "archive" in named[0] else 0
            self.promises["the dry run"] = range(int(named[1]), int(named[1]) + slack + 1)

    def check_result(self, command, last_write):
        """`last_write` is the writer's last write from before the command."""
        view = self.owner.await_view()
        assert self.model.acceptable(view), f"`cetcd {' '.join(command)}` succeeded with the wrong data: {self.model.objection(view)}"
        revisions = self.model.restored_revisions(view, last_write)
        for source, promised in self.promises.items() if revisions else ():
            assert any(one in promised for one in revisions), f"{source} promised revision {promised.start}, and not {sorted(revisions)}"
        self.promises.clear()

    def settle(self, quiet_polls=1):
        """Follows the status until the right data is served, and nothing was advised in `quiet_polls` consecutive looks."""
        deadline, attempts, finished, previous, quiet = time.monotonic() + PATIENCE, Counter(), set(), None, 0
        while True:
            command = next((one for one in self._advice() if one not in finished), None)
            if self.accepts_loss and self.owner.reports_loss():
                self.site.run("accept-loss", self.owner.id, TIMEOUT)
                self.accepts_loss = False
                continue
            view = self.owner.read()
            moment = self.model.acceptable(view)
            quiet = quiet + 1 if moment and not command and self.owner.is_idle() else 0
            if quiet >= quiet_polls:
                break
            problem = "the instance does not become healthy" if moment else self.model.objection(view)
            assert time.monotonic() < deadline, f"dead end: the status suggests nothing that helps: {problem}"
            if time.monotonic() > deadline - PATIENCE + OBSTACLE_SECONDS:
                self.site.remove_obstacles()
                # Nothing was lost, so no advice is to be waited for.
                assert moment or command or not (view and self.model.is_whole and self.owner.is_idle()), f"wrong data: {problem}"
            # Nobody reacts to advice that is gone a moment later.
            if command and command == previous:
                if command[0] == "recover" and self.owner.kind == "hosted" and self.owner.has_leader():
                    until("the status stops advising `recover` beside a leader", lambda stale=command: stale not in self._advice(), 30, 1)
                    continue
                attempts[command] += 1
                assert attempts[command] <= ATTEMPTS, f"dead end: `cetcd {' '.join(command)}` does not help: {problem}"
                began = time.monotonic()
                has_worked = self.follow(command)
                assert has_worked or time.monotonic() - began < COMMAND_SECONDS, f"dead end: `cetcd {' '.join(command)}` does not finish"
                # These only prepare the next command of the same advice. A snapshot needs a survivor, and there may be none.
                if command[1] == "create" or (has_worked and command[1] == "finish"):
                    finished.add(command)
                if command[1] == "create" and not has_worked and self.owner.kind == "migrating":
                    self._keep_newer_copy()
                deadline, command = time.monotonic() + PATIENCE, None
            previous = command
            time.sleep(POLL_SECONDS)
        self.accepts_loss = False
        self.adopt(moment, view)
        if self._replaced:
            self._retire(self._replaced)
        if self.owner.kind == "hosted" and self.site.source:
            self.site.stop_source()
            self.site.source = None

    def adopt(self, moment, view):
        """Continues with the data that the cluster serves."""
        named = set(re.findall(r"[\w-]+", self._creation))
        for text in self.model.user_objections(moment, view, named):
            self.site.object(text)
        if (self._creation or self._has_former_passwords) and self.owner.uses_passwords:
            self._adopt_root_password(moment)
        elif self._has_former_passwords:
            self.model.change_access(ended=self.model.access.ended & moment.access.ended)
        self._creation, self._has_former_passwords = "", False
        self.model.adopt(moment, view)
        self.owner.clients.writer.await_write()

    def _adopt_root_password(self, moment):
        """A new instance has the passwords of its snapshot, so the owner sets the present one."""
        if moment.access.root_password != self.model.access.root_password:
            self.site.run("auth", "password", self.owner.id, TIMEOUT)

    def _keep_newer_copy(self):
        """If a migration's learner gives no snapshot, the advice is to restore the backups, import its files, and compare."""
        commands, copies, self._replaced = [one for one in self._advice() if "--new" in one], {}, self.owner.id
        for command in commands:
            done = self.site.run(*command, f"--size={self.owner.size}", TIMEOUT, check=False)
            if not done.returncode:
                self._creation += done.text
                self.owner.use_hosted(self.owner.id_of(new_name(command)))
                with self.owner.client() as client:
                    copies[self.owner.id] = int((client.get(LAST_WRITE) or "0").removeprefix("value-"))
        assert copies, "dead end: neither the restore nor the import works"
        self.owner.use_hosted(max(copies, key=copies.get))
        for other in copies.keys() - {self.owner.id}:
            self.site.run("delete", other, TIMEOUT)

    def _retire(self, old):
        """Deletes the instance that a restore with `--new` has replaced, and protects the new one."""
        self._replaced, self.owner.has_damaged_object = None, False
        if self.owner.exists(old):
            if self.site.ask("DescribeEtcdMigration", InstanceId=old)["State"] in ("joining", "ready"):
                self.site.run("migrate", "abort", old, "--force", TIMEOUT)
            self.site.run("delete", old, "--discard-data", TIMEOUT)
        self.site.remove_obstacles()
        if self.owner.archive:
            self.site.run("archive", "enable", self.owner.id, TIMEOUT)
        self.owner.prepare()
