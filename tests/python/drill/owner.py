"""The owner of one instance, who has its credentials, uses its data and backs it up."""

import contextlib
import hashlib
import itertools
import shutil
from dataclasses import replace

import grpc
from support.etcd import write_credentials
from support.members import client_url, member_processes
from support.migration import peer_flags
from support.waiting import until

from .clients import Clients
from .commands import TIMEOUT, Commands
from .follower import Follower
from .model import ARCHIVE, Model
from .session import Address, Session
from .site import PATIENCE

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
        self.has_damaged_object = False
        self.follower = Follower(self)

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
        self.prepare()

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

    def prepare(self):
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
