"""The owner's steps for etcd's users and the certificates. Each public method is a step, with `-` in place of `_`."""

import json
import subprocess
import time
from dataclasses import replace

from support.server import VERSIONS
from support.source import ENVIRONMENT

from .conditions import lasting_cause
from .model import LAST_WRITE
from .reports import GRACE_SECONDS
from .session import Address


class AccessChanges:
    """Each step ends with a write, so that the keys of a copy show which users it must have."""

    def __init__(self, changes):
        self._changes, self._owner, self._site, self._model = changes, changes.owner, changes.site, changes.model

    def grant(self, name=None):
        """Gives a new application a prefix of its own. That turns authentication on. It can get a deleted user's name `again`."""
        owner, access = self._owner, self._model.access
        number = next(owner.numbers)
        user = max(access.deleted_users, key=_age) if name else f"app-{number}"
        folder = self._site.folder / f"app-{number}"
        if not access.root_password:
            owner.set_root_password(owner.new_password())

        command = ("auth", "grant", owner.id, user, f"--write-prefix={user}/", f"--out={folder}", "--enable-auth", "--accept-bypass")
        owner.commands.preview(*command, "--dry-run")
        self._site.run(*command)

        address = Address(owner.address.endpoint, owner.read_certificates(folder))
        if owner.uses_passwords:
            address = replace(address, user=user, passwords=((folder / "password").read_text().strip(),))
        self._model.change_access(is_on=True, users=access.users | {"root", user}, granted=access.granted | {(user, address, f"{user}/")})
        self._model.change_access(deleted_users=access.deleted_users - {user})
        owner.use_hosted(owner.id)
        self._changes.write()

    def issue_early(self):
        """Asks for a limited user's certificate. While authentication is off, that must be refused."""
        owner = self._owner
        self._site.run("auth", "role", "set", owner.id, "early", "--prefix=read=early/")
        self._site.run("auth", "user", "set", owner.id, "early", "--role=early")
        done = self._site.run("credentials", "issue", owner.id, "--user=early", f"--write={self._site.folder / 'early'}", check=False)
        if not done.returncode and not self._model.access.is_on:
            self._site.object("a limited user got a certificate with full access")
        self._site.run("auth", "user", "delete", owner.id, "early")
        self._changes.write()

    def dismiss(self, writes=True):
        """Deletes the user of the oldest application."""
        access = self._model.access
        user = min((name for name in access.users if name.startswith("app-")), key=_age)
        self._owner.commands.preview("auth", "user", "delete", self._owner.id, user, "--dry-run")
        self._site.run("auth", "user", "delete", self._owner.id, user)
        self._site.run("auth", "role", "delete", self._owner.id, user)
        self._model.change_access(users=access.users - {user}, deleted_users=access.deleted_users | {user})
        self._end(lambda name: name == user, "the credentials of the deleted user {}", writes)

    def revoke(self):
        """Revokes the certificate of the newest application."""
        user = max((name for name, _, _ in self._model.access.granted), key=_age)
        listed = json.loads(self._site.run("credentials", "list", self._owner.id, "--output=json").stdout)
        (serial,) = [one["SerialNumber"] for one in listed if one["CommonName"] == user]
        self._site.run("credentials", "revoke", self._owner.id, serial)
        self._end(lambda name: name == user, "the revoked certificate of {}")

    def rotate(self, started=False):
        """Replaces the CA, gives the clients new files, and ends the overlap."""
        owner = self._owner
        former = owner.address
        if not started:
            owner.commands.change("credentials", "rotate", owner.id)
        owner.use_hosted(owner.id)
        owner.commands.change("credentials", "rotate", owner.id, "--end-overlap")
        owner.use_hosted(owner.id)

        if owner.uses_passwords:
            granted = self._model.access.granted
            renewed = {(user, replace(address, certificates=owner.address.certificates), key) for user, address, key in granted}
            self._model.change_access(granted=frozenset(renewed))
        else:
            self._model.change_access(ended=self._model.access.ended | {("root's certificate from the former CA", former, LAST_WRITE)})
            self._end(lambda _: True, "the certificate of {} from the former CA")

    def grant_root(self, how=None):
        """Grants the role root a prefix, or has it `revoked`. Neither has an effect on access."""
        verb = ("revoke-permission", "root") if how else ("grant-permission", "root", "read")
        self._etcdctl(self._owner.address, "role", *verb, "--prefix", "for-root/")

    def change_password(self):
        """Changes root's password with etcdctl. The owner reads the status only after a while."""
        owner, former = self._owner, self._model.access.root_password
        login = replace(owner.address, user="root", passwords=(former,))
        owner.set_root_password(owner.new_password())
        self._etcdctl(login, "user", "passwd", "root", "--interactive=false", stdin=self._model.access.root_password)
        self._model.change_access(ended=self._model.access.ended | {("a former password of root", login, LAST_WRITE)})

        if owner.uses_passwords:
            owner.move_clients(replace(owner.address, passwords=owner.root_passwords))
            with lasting_cause(owner, "Quorum", "MembersHealthy", "Reconciled", "ClusterAccessible"):
                time.sleep(2 * GRACE_SECONDS)
            owner.follower.settle()
        self._changes.write()

    def _etcdctl(self, address, *words, stdin=""):
        files = {"cacert": "ca.pem", "cert": "client.pem", "key": "client.key"}
        flags = [f"--{flag}={address.certificates / name}" for flag, name in files.items() if (address.certificates / name).exists()]
        flags += [f"--endpoints={address.endpoint}", "--dial-timeout=30s"]
        flags += [f"--user={address.user}:{password}" for password in address.passwords[:1]]
        program = VERSIONS / self._owner.described()["Version"] / "etcdctl"
        subprocess.run([program, *flags, "--command-timeout=30s", *words], input=stdin, text=True, check=True, env=ENVIRONMENT)
        self._site.note(f"$ etcdctl {' '.join(words)}")

    def _end(self, is_affected, description, writes=True):
        access = self._model.access
        affected = {entry for entry in access.granted if is_affected(entry[0])}
        ended = {(description.format(user), address, key) for user, address, key in affected}
        self._model.change_access(granted=access.granted - affected, ended=access.ended | ended)
        if writes:
            self._changes.write()


def _age(user):
    return int(user.removeprefix("app-"))
