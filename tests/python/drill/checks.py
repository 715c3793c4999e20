"""The checks after each step, apart from those of the keys, which `Follower.settle` makes."""

import contextlib
import re

from support.waiting import until

from .advice import replaces_data
from .changes import LEASED, leased_by
from .model import LAST_WRITE
from .session import can_read

WATCH_SECONDS = 30
RESTART_WATCHERS = re.compile(r"watches must restart|[Rr]estart (the |your )?clients")
REPAIRS = ("MemberReplaced", "PeerUrlPutBack", "Recovery")
BLAME = "manually"


def check_access(owner):
    site, access = owner.site, owner.model.access
    outsider = owner.clients.outsider.address
    if access.is_on and outsider and can_read(outsider, LAST_WRITE):
        site.object("the cluster serves without authentication")

    _delete_revived_users(owner)
    with owner.client() as client:
        for user in owner.model.access.users:
            if user.startswith("app-") and (prefixes := client.permitted_prefixes(user)) != {f"{user}/"}:
                site.object(f"the user {user} has the prefixes {sorted(prefixes)}")

    for user, address, key in access.granted:
        if user in access.users:
            until(f"{user} can read its prefix", lambda address=address, key=key: can_read(address, key), 30, 1)
    for description, address, key in access.ended:
        if can_read(address, key):
            site.object(f"{description} works again")


def _delete_revived_users(owner):
    """`Follower.adopt` has objected to them, unless a restore has named them."""
    access = owner.model.access
    for user in access.users & access.deleted_users:
        owner.site.run("auth", "user", "delete", owner.id, user)
    if access.users & access.deleted_users:
        owner.model.change_access(users=access.users - access.deleted_users)
        owner.model.mark()


def check_leases(owner):
    with owner.client() as client:
        for lease in {leased_by(key) for key in owner.model.now.keys if key.startswith(LEASED)}:
            if not client.has_lease(lease):
                owner.site.object(f"the lease {lease} is gone, and its keys will never expire")


def check_watch(owner):
    """The watch has every write that the cluster has, and no other, unless it has ended or its client was told to restart."""
    site, watcher = owner.site, owner.clients.watcher
    watch = watcher.watch
    if not watch:
        return
    last = owner.clients.writer.await_write()

    def is_told():
        return any(RESTART_WATCHERS.search(text) for text in site.outputs[watch.outputs_before :])

    with contextlib.suppress(AssertionError):
        until("the watch has the last write", lambda: last in watch.seen or watcher.watch is not watch or is_told(), WATCH_SECONDS)
    seen = {number for number in list(watch.seen) if watch.first_write < number <= last}
    served = {number for number in owner.await_view().writes if watch.first_write < number <= last}
    if watcher.watch is not watch or seen == served:
        return

    if not is_told():
        site.object(f"the watch has missed {len(served - seen)} writes and has {len(seen - served)} lost ones, and nobody was told")
    watcher.restart()


@contextlib.contextmanager
def planned(owner, renews_members):
    """The block is a planned operation on a healthy cluster, so it needs no repair and no advice that replaces data."""
    site, instance = owner.site, owner.id
    members, events, followed = _members(owner), _events(owner), len(owner.follower.followed)
    yield
    for command in filter(replaces_data, owner.follower.followed[followed:]):
        site.object(f"after a planned operation, the status advised `cetcd {' '.join(command)}`")
    if owner.id != instance:
        return

    afterwards = _members(owner)
    is_kept = members <= afterwards or afterwards <= members
    if members and afterwards and not is_kept and not renews_members:
        site.object("a planned operation replaced a healthy member")
    for identity, event in _events(owner).items():
        if identity not in events and (event["Type"] in REPAIRS or BLAME in event["Message"] + event["Reason"]):
            site.object(f"a planned operation caused the event {event['Type']}: {event['Message']} {event['Reason']}")


def _members(owner):
    """The IDs that etcd lists for the hosted members, or none if it does not serve."""
    if not owner.read():
        return set()
    with owner.client() as client:
        return {member for name, member in client.members().items() if name.startswith(owner.id)}


def _events(owner):
    return {event["EventId"]: event for event in owner.site.ask("DescribeEtcdEvents", InstanceId=owner.id, Limit=100)["Events"]}
