"""An application with an open watch, and the ways to end its access."""

import contextlib
import threading
import uuid
from dataclasses import dataclass

import grpc

from .clients import Sdk
from .command import cetcd, output_of
from .etcd import Client, WatchCancelled, write_credentials
from .life import creation, described, wait_until_running
from .waiting import until

PASSWORD = "first password"
LOGINS = ("certificate", "password")


@dataclass(frozen=True)
class Way:
    """A command that ends access. ID and SERIAL stand for the instance and the application's certificate."""

    command: str
    logins: tuple[str, ...] = LOGINS
    user: str = "app"
    needs_auth: bool = True


WAYS = {
    "delete-user": Way("auth user delete ID app"),
    "remove-roles": Way("auth user set ID app --no-roles"),
    "replace-role": Way("auth user set ID app --role other"),
    "narrow-role": Way("auth role set ID app --prefix read=/app/public/"),
    "write-only-role": Way("auth role set ID app --prefix write=/app/"),
    "delete-role": Way("auth role delete ID app"),
    "enable-auth": Way("auth enable ID", needs_auth=False),
    "new-password": Way("auth user set ID app --password-stdin", logins=("password",)),
    "new-root-password": Way("auth password ID --password-stdin", logins=("password",), user="root"),
    "revoke": Way("credentials revoke ID SERIAL", logins=("certificate",)),
    "rotate-ca": Way("credentials rotate ID --overlap 0", logins=("certificate",)),
}


class Application:
    """May read /app/ of a new instance. If `way` needs no authentication, that is only because authentication is off."""

    def __init__(self, server, version, folder, login, way=WAYS["delete-user"], size=1, **network):
        self.server, self.way, self.serial, self.root_password = server, way, None, PASSWORD
        self.api = Sdk(server)
        clients = {"ClientAuth": "certificate" if login == "certificate" else "none"}
        self.id = self.api.extension("CreateEtcdInstance", creation(version, size, **network) | clients)["InstanceId"]
        wait_until_running(self.api, self.id, 120)

        if way.needs_auth:
            self.run("auth role set ID app --prefix read=/app/")
            self.run("auth role set ID other --prefix read=/other/")
            self.run("auth user set ID app --role app --password-stdin", PASSWORD)
            self.run("auth enable ID")
        self.login = (way.user, PASSWORD) if login == "password" and way.needs_auth else None

        self.files = folder
        if login == "certificate":
            wanted = {"InstanceId": self.id, "CommonName": way.user, "Days": 30, "AcceptBypass": True}
            issued = self.api.extension("IssueEtcdCertificate", wanted)
            self.serial = issued["SerialNumber"]
            write_credentials(issued["Credential"], folder)
        else:
            [credential] = self.api.call("DescribeEtcdCredentials", {"InstanceId": self.id})["Credentials"]
            (folder / "ca.pem").write_text(credential["CACert"])

    def run(self, command, stdin=""):
        words = [{"ID": self.id, "SERIAL": self.serial}.get(word, word) for word in command.split()]
        return output_of(self.server, *words, stdin=stdin, CETCD_ROOT_PASSWORD=self.root_password)

    def end_access(self):
        """Returns the command's output."""
        output = self.run(self.way.command, "second password")
        if self.way.user == "root":
            self.root_password = "second password"
        return output

    def write(self):
        """Writes a new value as root, and returns it."""
        value = uuid.uuid4().hex
        cetcd(self.server, "kv", "put", self.id, "/app/key", value, CETCD_ROOT_PASSWORD=self.root_password)
        return value

    @contextlib.contextmanager
    def connect(self):
        with Client(described(self.api, self.id)["Endpoint"], self.files) as client:
            if self.login:
                client.log_in(*self.login)
            yield client

    def can_read(self):
        """Whether a new connection can read the key."""
        try:
            with self.connect() as client:
                client.get("/app/key", timeout=30)
        except grpc.RpcError as error:
            assert error.code() != grpc.StatusCode.DEADLINE_EXCEEDED
            return False
        return True

    @contextlib.contextmanager
    def watch(self):
        """A watch that has received a value. It never reconnects."""
        with self.connect() as client:
            watch = Watch(client)
            try:
                until("the watch receives a value", lambda: self.write() and watch.values, 60, 0.2)
                yield watch
            finally:
                client.close()
                watch.thread.join()

    def assert_receives(self, watch):
        value = self.write()
        until("the watch receives the value or ends", lambda: value in watch.values or watch.has_ended())
        assert value in watch.values


class Watch:
    def __init__(self, client):
        self.values = []
        self.thread = threading.Thread(target=self._follow, args=[client])
        self.thread.start()

    def _follow(self, client):
        with contextlib.suppress(grpc.RpcError, WatchCancelled):
            for _, _, value in client.watch("/app/", 0, []):
                self.values.append(value)

    def has_ended(self):
        return not self.thread.is_alive()
