"""The owner of one instance, who uses its data, follows cetcd's advice and compares the result with the model."""

import contextlib
import hashlib
import itertools
import re
import shutil
import time
from collections import Counter
from dataclasses import replace

import grpc
from support.etcd import write_credentials
from support.members import client_url, member_processes
from support.migration import peer_flags
from support.waiting import until

from .advice import new_name, remedies, replaces_data
from .clients import Clients
from .commands import COMMAND_SECONDS, OBSTACLE_SECONDS, TIMEOUT, Commands
from .model import ARCHIVE, LAST_WRITE, Model
from .session import Address, Session
from .site import PATIENCE

POLL_SECONDS = 2
# A refusal can be temporary, for example while the archiver uploads its last writes.
ATTEMPTS = 3
WRITES_AFTER_A_MARK = 3
SOURCE_USER = "kube-etcd-healthcheck-client"


class Owner:
    def __init__(self, site, plan):
        self.site, self.model = site, Model()
        self.kind, self.size, self.archive = plan.kind, plan.size, "archive" in plan.options
        self.uses_passwords = "password" in plan.options
        self.id = self.address = None
        self.numbers = itertools.count(1)
        self.clients = site.ends.enter_context(Clients(site, self.model))
        self.commands = Commands(self)
        # Every password that root has had, newest first.
        self.root_passwords = ()
        # The name and the moment of the last snapshot.
        self.last_backup = None
        # The revisions that each dry run or rehearsal has promised for the next restore, as a range.
        self.promises = {}
        self.has_damaged_object = False
        # Whether the owner answers the next report of a loss by accepting it.
        self.accepts_loss = False
        # The advice that the owner has followed.
        self.followed = []
        self._replaced = None
        # The output of the restore that has created the present instance, until its users are checked.
        self._creation = ""

    def begin(self, version, has_auth):
        site, archive = self.site, ["--archive"] * self.archive
        if self.kind == "hosted":
            flags = [f"--size={self.size}", f"--version={version}", *archive]
            if self.uses_passwords:
                self.set_root_password(self.new_password())
                self.model.change_access(is_on=True, users=frozenset({"root"}))
                flags.append("--client-auth=password")
            site.run("create", "orders", *flags, TIMEOUT)
            self.use_hosted(self.id_of("orders"))
        else:
            self._begin_with_source(version, has_auth, archive)
        if self.kind == "migrating":
            command = ("migrate", "start", self.id, *peer_flags(site.source, None), f"--size={self.size}")
            self.commands.preview(*command, "--check")
            site.run(*command, TIMEOUT)
        self._prepare()

    def _begin_with_source(self, version, has_auth, flags):
        self.site.create_source(version, self.size)
        source = self.site.source
        address = Address(source.urls[0], self._source_certificates("healthcheck-client"))
        if has_auth:
            source.enable_auth(SOURCE_USER, self.new_password())
            self.set_root_password(source.login.partition(":")[2])
            # The certificate names a user, and a wiped source has no passwords.
            source.login = None
            self.model.change_access(is_on=True, users=frozenset({"root", SOURCE_USER}))
            source.pki.issue("outsider-client")
            self.clients.outsider.move_to(replace(address, certificates=self._source_certificates("outsider-client")))

        self.attach("orders", *flags)
        self.id = self.id_of("orders")
        self.move_clients(address)
        until("the source was observed", lambda: self.described()["Status"] == "running", PATIENCE, 1)

    def _source_certificates(self, name):
        folder = self.site.folder / name
        folder.mkdir()
        for original, copy in {"ca.crt": "ca.pem", f"{name}.crt": "client.pem", f"{name}.key": "client.key"}.items():
            shutil.copy(self.site.source.pki.folder / original, folder / copy)
        return folder

    def attach(self, *words):
        source = self.site.source
        self.site.run("attach", *words, f"--endpoints={','.join(source.urls)}", *source.pki.flags(), "--allow-keys=write")

    def _prepare(self):
        """Takes a first backup, and waits until the bucket knows the instance."""
        self.clients.writer.await_write()
        self.await_archive()
        copies = self.site.bucket.names("control-plane")
        self.back_up()
        until("the store is copied", lambda: self.site.bucket.names("control-plane") - copies, PATIENCE, 0.5)

    def instances(self):
        return self.site.ask("DescribeEtcdInstances")["Etcds"]

    def exists(self, instance):
        return any(one["InstanceId"] == instance for one in self.instances())

    def id_of(self, name):
        return next(one["InstanceId"] for one in self.instances() if one["Name"] == name and one["Status"] != "deleting")

    def described(self, instance=None):
        return next(one for one in self.instances() if one["InstanceId"] == (instance or self.id))

    # ---- credentials ----

    def new_password(self):
        return f"password-{next(self.numbers)}"

    def set_root_password(self, password):
        self.root_passwords = (password, *self.root_passwords)
        self.site.variables["CETCD_ROOT_PASSWORD"] = password
        self.model.change_access(root_password=password)

    def give_up_access_since(self, moment):
        """The owner accepts a cluster that went back to this moment, with the users and passwords that it had."""
        earlier = moment.access
        kept = {part: getattr(earlier, part) & getattr(self.model.access, part) for part in ("granted", "ended")}
        self.model.change_access(users=earlier.users, deleted_users=earlier.deleted_users, **kept)

    def save_certificates(self, credentials):
        """Returns a folder whose name follows from the files, so that an address changes with them."""
        files = {name: credentials.get(name) or "" for name in ("CACert", "Cert", "Key")}
        folder = self.site.folder / "certificates" / hashlib.sha256(str(files).encode()).hexdigest()[:12]
        if not folder.exists():
            write_credentials(files, folder)
            for file in folder.iterdir():
                if not file.stat().st_size:
                    file.unlink()
        return folder

    def root_address(self, instance):
        credentials = self.site.ask("DescribeEtcdCredentials", InstanceId=instance)["Credentials"][0]
        address = Address(self.described(instance)["Endpoint"], self.save_certificates(credentials))
        return replace(address, user="root", passwords=self.root_passwords) if self.uses_passwords else address

    def outsider_address(self, instance, root):
        """An address that can connect, and names no user."""
        if self.uses_passwords:
            return Address(root.endpoint, root.certificates)
        folder = self.site.folder / f"outsider-{next(self.numbers)}"
        self.site.run("credentials", "issue", instance, f"--write={folder}", polled=True)
        return Address(root.endpoint, self.read_certificates(folder))

    def read_certificates(self, folder):
        """Copies the files that cetcd has written for an application."""
        names = {"CACert": "ca.crt", "Cert": "client.crt", "Key": "client.key"}
        return self.save_certificates({part: (folder / name).read_text() for part, name in names.items() if (folder / name).exists()})

    def move_clients(self, address):
        self.address = address
        self.clients.move_to(address)

    def use_hosted(self, instance):
        """Moves the clients to a hosted instance, or gives them its present credentials."""
        address = self.root_address(instance)
        if instance != self.id:
            self.clients.move_to(None)
            self.clients.watcher.restart()
            self.model.change_access(granted=frozenset(), ended=frozenset())
        if not self.model.access.is_on:
            self.clients.outsider.move_to(None)
        elif address != self.address or not self.clients.outsider.address:
            self.clients.outsider.move_to(self.outsider_address(instance, address))
        self.kind, self.id = "hosted", instance
        self.move_clients(address)

    # ---- the cluster ----

    def is_idle(self):
        described = self.described()
        if self.kind == "migrating":
            return self.site.ask("DescribeEtcdMigration", InstanceId=self.id)["State"] == "ready"
        return described["Status"] == "running" and [one["Status"] for one in described["Members"]] == ["Running"] * self.size

    def reports_loss(self):
        conditions = self.site.ask("DescribeEtcdHealth", InstanceId=self.id)["Conditions"]
        return any(one["Type"] == "HistoryKept" and not one["Holds"] for one in conditions)

    def has_leader(self):
        """Asks the hosted members themselves whether they have a quorum."""
        for member in member_processes(self.site.server, self.id).values():
            with Session(replace(self.address, endpoint=client_url(member))) as session:
                if session.answers(2):
                    return True
        return False

    @contextlib.contextmanager
    def client(self, address=None):
        with Session(address or self.address) as session:
            until("the cluster serves", lambda: session.answers(5), PATIENCE, 0.5)
            yield session

    def read(self):
        """The present view, or None if the cluster does not serve."""
        with contextlib.suppress(grpc.RpcError), Session(self.address) as session:
            return session.view(self.clients.writer.acknowledged[-1], 5)
        return None

    def await_view(self):
        return until("the cluster serves", self.read, PATIENCE, 0.5)

    def back_up(self, wait=True):
        """Returns the snapshot's name and its moment."""
        name, moment = f"backup-{next(self.numbers)}", self.model.mark()
        if not wait:
            self.site.run("snapshot", "create", self.id, name, "--no-wait")
        elif self.site.run("snapshot", "create", self.id, name, self.commands.timeout, check=not self.site.is_obstructed).returncode:
            self.site.remove_obstacles()
            return until("a snapshot is taken", self._try_backup, 90, 5)
        else:
            moment.copies.add(name)
            self.last_backup = name, moment
        return name, moment

    def _try_backup(self):
        with contextlib.suppress(AssertionError):
            return self.back_up()
        return None

    def await_archive(self):
        """The model counts a write as archived once cetcd has said so."""
        if not self.archive or self.site.is_obstructed:
            return
        moment = self.model.mark()

        def is_archived():
            found = self.site.ask("DescribeEtcdArchive", InstanceId=self.id)
            # After a loss, a higher revision is that of the earlier history.
            view = found["State"] == "archiving" and found["LatestRevision"] >= moment.revision and self.read()
            return view and found["LatestRevision"] <= view.revision

        until(f"{moment} is archived", is_archived, PATIENCE, 0.5)
        moment.copies.add(ARCHIVE)

    def await_members(self):
        """Waits until every hosted member has the present data in its database file, and returns that moment."""
        moment = self.model.mark()
        for member in member_processes(self.site.server, self.id).values():
            with Session(replace(self.root_address(self.id), endpoint=client_url(member))) as session:

                def has_caught_up(session=session):
                    with contextlib.suppress(grpc.RpcError):
                        return session.status()["revision"] >= moment.revision

                until(f"{member.flag('name')} has caught up", has_caught_up, PATIENCE)
                if self.kind == "hosted":
                    session.flush()
        return moment

    # ---- cetcd's advice ----

    def remedies(self, text):
        return remedies(text, self.id, f"after-{self.id}", self.site.server.data_dir)

    def _advice(self):
        text = self.site.run("status", self.id, polled=True).text
        if "cetcd migrate status" in text:
            text += self.site.run("migrate", "status", self.id, polled=True).text
        return self.remedies(text)

    def follow(self, command, tried=()):
        """Runs a printed command. After a refusal or a preview, continues with the command that this prints."""
        self.followed.append(command)
        is_restore, flags = "restore" in command[:2], [self.commands.timeout] * ("--no-wait" not in command)
        if "--new" in command:
            flags.append(f"--size={self.size}")
        if command[0] == "recover" and self.site.source:
            # The advice says to stop the source's members first.
            self.site.stop_source()
        if is_restore:
            self.dry_run(*command)
        is_preview = command[0] == "recover" and "--yes" not in command
        last_write = self.clients.writer.attempted - 1
        done = self.commands.preview(*command) if is_preview else self.site.run(*command, *flags, check=False)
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
            self.replace_instance(self.id_of(new_name(command)), done.text)
        elif replaces_data(command):
            self.use_hosted(self.id)
        if replaces_data(command):
            self.check_result(command, last_write)
        return True

    def replace_instance(self, instance, output):
        """Moves the clients to a new instance. `settle` then deletes the old one."""
        self._replaced, self._creation = self.id, output
        self.use_hosted(instance)

    def restore_deleted(self):
        """Runs the restore that `cetcd list --deleted` prints."""
        commands = self.remedies(self.site.run("list", "--deleted").text)
        commands = [one for one in commands if self.id in one] or commands
        assert commands and self.follow(commands[0]), "dead end: `cetcd list --deleted` suggests nothing that works"

    def dry_run(self, *command):
        done = self.commands.preview(*command, "--dry-run")
        named = re.search(r"(?:the latest data is|would-restore) .*?revision (\d+)", done.text)
        # A dry run does not read the objects, so it cannot know that one is damaged.
        if named and not done.returncode and not self.has_damaged_object:
            # The archive's revision is that of its last mark, and it can have the writes of a moment later.
            slack = WRITES_AFTER_A_MARK if "archive" in named[0] else 0
            self.promises["the dry run"] = range(int(named[1]), int(named[1]) + slack + 1)

    def check_result(self, command, last_write):
        """`last_write` is the writer's last write from before the command."""
        view = self.await_view()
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
            if self.accepts_loss and self.reports_loss():
                self.site.run("accept-loss", self.id, TIMEOUT)
                self.accepts_loss = False
                continue
            view = self.read()
            moment = self.model.acceptable(view)
            quiet = quiet + 1 if moment and not command and self.is_idle() else 0
            if quiet >= quiet_polls:
                break
            problem = "the instance does not become healthy" if moment else self.model.objection(view)
            assert time.monotonic() < deadline, f"dead end: the status suggests nothing that helps: {problem}"
            if time.monotonic() > deadline - PATIENCE + OBSTACLE_SECONDS:
                self.site.remove_obstacles()
                # Nothing was lost, so no advice is to be waited for.
                assert moment or command or not (view and self.model.is_whole and self.is_idle()), f"wrong data: {problem}"
            # Nobody reacts to advice that is gone a moment later.
            if command and command == previous:
                if command[0] == "recover" and self.kind == "hosted" and self.has_leader():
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
                if command[1] == "create" and not has_worked and self.kind == "migrating":
                    self._keep_newer_copy()
                deadline, command = time.monotonic() + PATIENCE, None
            previous = command
            time.sleep(POLL_SECONDS)
        self.accepts_loss = False
        self.adopt(moment, view)
        if self._replaced:
            self._retire(self._replaced)
        if self.kind == "hosted" and self.site.source:
            self.site.stop_source()
            self.site.source = None

    def adopt(self, moment, view):
        """Continues with the data that the cluster serves."""
        named = set(re.findall(r"[\w-]+", self._creation))
        for text in self.model.user_objections(moment, view, named):
            self.site.object(text)
        if self._creation and self.uses_passwords:
            self._adopt_root_password(moment)
        self._creation = ""
        self.model.adopt(moment, view)
        self.clients.writer.await_write()

    def _adopt_root_password(self, moment):
        """A new instance has the passwords of its snapshot, so the owner sets the present one."""
        if moment.access.root_password != self.model.access.root_password:
            self.site.run("auth", "password", self.id, TIMEOUT)

    def _keep_newer_copy(self):
        """If a migration's learner gives no snapshot, the advice is to restore the backups, import its files, and compare."""
        commands, copies, self._replaced = [one for one in self._advice() if "--new" in one], {}, self.id
        for command in commands:
            done = self.site.run(*command, f"--size={self.size}", TIMEOUT, check=False)
            if not done.returncode:
                self._creation += done.text
                self.use_hosted(self.id_of(new_name(command)))
                with self.client() as client:
                    copies[self.id] = int((client.get(LAST_WRITE) or "0").removeprefix("value-"))
        assert copies, "dead end: neither the restore nor the import works"
        self.use_hosted(max(copies, key=copies.get))
        for other in copies.keys() - {self.id}:
            self.site.run("delete", other, TIMEOUT)

    def _retire(self, old):
        """Deletes the instance that a restore with `--new` has replaced, and protects the new one."""
        self._replaced, self.has_damaged_object = None, False
        if self.exists(old):
            if self.site.ask("DescribeEtcdMigration", InstanceId=old)["State"] in ("joining", "ready"):
                self.site.run("migrate", "abort", old, "--force", TIMEOUT)
            self.site.run("delete", old, "--discard-data", TIMEOUT)
        self.site.remove_obstacles()
        if self.archive:
            self.site.run("archive", "enable", self.id, TIMEOUT)
        self._prepare()
