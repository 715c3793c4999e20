"""An attached cluster whose archive a watch feeds."""

import shutil

from .clients import Sdk
from .command import output_of
from .etcd import Client, _field, _int_field
from .moments import Archived, call


def root_certificates(source, directory):
    """Returns a folder with a client certificate of the source's user root."""
    source.pki.issue("root-client", "/CN=root")
    directory.mkdir()
    for name, file in (("ca.pem", "ca.crt"), ("client.pem", "root-client.crt"), ("client.key", "root-client.key")):
        shutil.copy(source.pki.folder / file, directory / name)
    return directory


def pairs(client, revision=0):
    """Every key as etcd encodes it: with its value, lease, version and revisions."""
    found = call(client, "KV/Range", _field(1, b"\0") + _field(2, b"\0") + _int_field(4, revision))
    return [value for number, value in found if number == 2]


class Watched(Archived):
    """Attaches a source with TLS as `prod`. `printed` is the output of that command."""

    def __init__(self, server, source, directory, flags=("--archive",), certificate="healthcheck-client", **environment):
        self.server, self.source, self.version, self.directory, self.api = server, source, source.version, directory, Sdk(server)
        self.endpoint, self.certificates = source.urls[0], root_certificates(source, directory / "root")
        words = ["attach", "prod", "--endpoints", ",".join(source.urls), *source.pki.flags(certificate), *flags]
        self.printed = output_of(server, *words, **environment)
        self.id = next(line for line in self.printed.splitlines() if line.startswith("etcd-"))

    def client(self, member=0):
        return Client(self.source.urls[member], self.certificates)

    def restored(self, key, **point):
        """The value of a key in a copy of that moment."""
        with self.copy(**point) as (client, _):
            return client.get(key)
