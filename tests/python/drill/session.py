"""A connection to etcd as one user, with the reads that the checks need."""

import contextlib
from dataclasses import dataclass
from pathlib import Path

import grpc
from support.etcd import Client, _field, _fields, _int_field, _revision

from .model import PREFIX, WRITER_PREFIX, View

STALE_TOKEN = ("invalid auth token", "revision of auth store is old")
# etcd's default limit on the operations of a transaction.
TRANSACTION_SIZE = 128


@dataclass(frozen=True)
class Address:
    """All that a client needs to connect. The passwords are tried in their order."""

    endpoint: str
    certificates: Path
    user: str | None = None
    passwords: tuple[str, ...] = ()


class LoggedIn:
    """A gRPC channel that logs in when it has no valid token, as etcd's own client does."""

    def __init__(self, channel, address):
        self._channel = channel
        self._address = address
        self._metadata = []
        self.close = channel.close

    def _log_in(self, timeout):
        authenticate = self._channel.unary_unary("/etcdserverpb.Auth/Authenticate")
        for password in self._address.passwords:
            try:
                answer = authenticate(_field(1, self._address.user.encode()) + _field(2, password.encode()), timeout=max(timeout, 10))
            except grpc.RpcError as error:
                if "authentication failed" not in error.details() or password == self._address.passwords[-1]:
                    raise
            else:
                self._metadata = [("token", dict(_fields(answer))[2].decode())]
                return

    def unary_unary(self, path):
        send = self._channel.unary_unary(path)

        def call(request, timeout):
            if self._metadata:
                try:
                    return send(request, timeout=timeout, metadata=self._metadata)
                except grpc.RpcError as error:
                    if not any(text in error.details() for text in STALE_TOKEN):
                        raise
            self._log_in(timeout)
            return send(request, timeout=timeout, metadata=self._metadata)

        return call

    def stream_stream(self, path):
        return lambda requests: self._channel.stream_stream(path)(requests, metadata=self._metadata)


class Session(Client):
    def __init__(self, address):
        super().__init__(address.endpoint, address.certificates, connect_ms=250, wrap=lambda channel: LoggedIn(channel, address))

    def _call(self, method, request=b"", timeout=30):
        """Returns the values of the response's field 2, which is its first after the header."""
        answer = self.channel.unary_unary(f"/etcdserverpb.{method}")(request, timeout=timeout)
        return [value for number, value in _fields(answer) if number == 2]

    def _pairs(self, prefix, timeout):
        start = prefix.encode()
        answer = self._range(_field(1, start) + _field(2, start[:-1] + bytes([start[-1] + 1])), timeout=timeout)
        return [dict(_fields(value)) for number, value in _fields(answer) if number == 2], _revision(answer)

    def view(self, last_write, timeout=10):
        """`last_write` is the number of the writer's last acknowledged write before this call."""
        pairs, revision = self._pairs(PREFIX, timeout)
        keys = {pair[1].decode(): with_lease(pair.get(5, b"").decode(), pair.get(6)) for pair in pairs}

        written, _ = self._pairs(WRITER_PREFIX, timeout)
        writes = {int(pair[1].decode().removeprefix(WRITER_PREFIX)): pair[3] for pair in written}

        users = frozenset(name.decode() for name in self._call("Auth/UserList", timeout=timeout))
        return View(keys, revision, writes, last_write, users)

    def put_all(self, keys):
        """Returns the revision afterwards."""
        puts = [_field(2, _field(2, _field(1, key.encode()) + _field(2, value.encode()))) for key, value in keys.items()]
        for start in range(0, len(puts), TRANSACTION_SIZE):
            answer = self._txn(b"".join(puts[start : start + TRANSACTION_SIZE]), timeout=30)
        return _revision(answer)

    def has_lease(self, lease):
        answer = self.channel.unary_unary("/etcdserverpb.Lease/LeaseTimeToLive")(_int_field(1, lease), timeout=30)
        return dict(_fields(answer)).get(4, 0) > 0

    def permitted_prefixes(self, user):
        """The first keys of the ranges that the user's roles open."""
        roles = self._call("Auth/UserGet", _field(1, user.encode()))
        permissions = [permission for role in roles for permission in self._call("Auth/RoleGet", _field(1, role))]
        return {dict(_fields(permission))[2].decode() for permission in permissions}

    def members(self):
        """The IDs by name."""
        listed = [dict(_fields(member)) for member in self._call("Cluster/MemberList")]
        return {member.get(2, b"").decode(): member[1] for member in listed}


def with_lease(value, lease):
    """A key's value in the model, which includes its lease."""
    return f"{value} with lease {lease}" if lease else value


def can_read(address, key):
    with contextlib.suppress(grpc.RpcError), Session(address) as session:
        session.get(key, 10)
        return True
    return False
