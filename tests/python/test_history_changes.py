"""The list of changes, and undoing its rows, against a dictionary."""

import contextlib
import json
import re
import shlex

import pytest
from support import archive
from support.clients import Sdk
from support.command import cetcd, output_of
from support.etcd import Client, _field, _int_field, _revision
from support.members import made
from support.moments import call
from support.production import put_many
from support.server import needs_own_members
from support.terminal import on_screen
from support.undo import reversal

pytestmark = [needs_own_members]
USAGE, REFUSED, NOT_FOUND = 2, 3, 4
KEYS = [f"{folder}{name}" for folder in ("/app/", "/app/deep/", "/数据 x/", "/") for name in "abc"]


class Store:
    """An instance, and the dictionary that it should equal at each revision."""

    def __init__(self, server, instance, client, is_archived):
        self.server, self.id, self.client, self.is_archived = server, instance, client, is_archived
        self.keys, self.log = {}, {}

    def write(self, changes):
        """Makes one transaction. A value of None deletes its key."""
        operations = (
            _field(3, _field(1, key.encode())) if value is None else _field(2, _field(1, key.encode()) + _field(2, value.encode()))
            for key, value in changes.items()
        )
        request = b"".join(_field(2, operation) for operation in operations)
        revision = _revision(self.client.channel.unary_unary("/etcdserverpb.KV/Txn")(request, timeout=30))
        self.log[revision] = {key: (self.keys.get(key), value) for key, value in changes.items()}
        self.keys = {key: value for key, value in {**self.keys, **changes}.items() if value is not None}
        return revision

    def delete(self, folder):
        call(self.client, "KV/DeleteRange", _field(1, folder.encode()) + _field(2, f"{folder[:-1]}0".encode()))

    def compact(self):
        revision = self.client.put("compact_rev_key", "")
        if self.is_archived:
            archive.archived(self.server, self.id, revision)
        call(self.client, "KV/Compact", _int_field(1, revision))

    def history(self, *words):
        return cetcd(self.server, "history", self.id, *words, "-o", "json")

    def changes(self, lines):
        """The single changes behind these lines, newest first."""
        opened = (self.history("--open", line["Id"], "-n", "1000")["Changes"] if line["ChangeCount"] > 1 else [line] for line in lines)
        return sorted({one["Id"]: one for parts in opened for one in parts}.values(), key=lambda one: -one["FirstRevision"])

    def undo(self, *words, code=0):
        return output_of(self.server, "undo", self.id, *words, code=code)


@pytest.fixture
def start(patient_server, version, tmp_path):
    with contextlib.ExitStack() as stack:

        def one(is_archived):
            instance, etcd, certificates = made(patient_server, version, tmp_path, 1)
            stack.callback(cetcd, patient_server, "delete", instance)
            if is_archived:
                archive.enable(patient_server, instance)
            return Store(patient_server, instance, stack.enter_context(Client(etcd["Endpoint"], certificates)), is_archived)

        yield one


both_sources = pytest.mark.parametrize("is_archived", [False, pytest.param(True, marks=pytest.mark.variant)])


def write_randomly(store, chance, count):
    store.client.grant(7)
    for number in range(count):
        folder, kind = chance.choice(["/app/", "/app/deep/", "/数据 x/"]), chance.random()
        if kind < 0.15:
            store.client.put_leased(["session/a"], 7)
        elif kind < 0.25 and (keys := [key for key in store.keys if key.startswith(folder)]):
            store.write(dict.fromkeys(keys))
        else:
            keys = chance.sample(KEYS, chance.choice([1, 1, 1, 1, 3]))
            store.write({key: None if key in store.keys and chance.random() < 0.4 else f"value {number}" for key in keys})


def writes_of(store, row):
    """The values before and after a row, by key. Its differences must equal the log."""
    writes = {}
    for one in store.history("--change", row["Id"], "--values")["Changes"]:
        key = one["Key"].replace(r"\x20", " ")
        assert key not in writes, "a row writes a key once"
        writes[key] = tuple(one[side] and one[side]["Content"] for side in ("Previous", "Value"))
        assert writes[key] == store.log[one["Revision"]][key]
    return writes


@both_sources
def test_undoing_random_changes_agrees_with_a_dictionary(start, chance, is_archived):
    store = start(is_archived)
    write_randomly(store, chance, 40)
    listed = store.history()
    rows = listed["Changes"]
    assert listed["HiddenCount"] == 40 - len(store.log)
    assert sum(row[f"{action}Count"] for row in rows for action in ("Created", "Updated", "Deleted")) == sum(map(len, store.log.values()))
    paged, page = [], {"Next": ""}
    while page["Next"] is not None:
        page = Sdk(store.server).extension("DescribeEtcdChanges", {"InstanceId": store.id, "Limit": 3, "After": page["Next"]})
        paged += page["Changes"]
    rows, paged = store.changes(rows), store.changes(paged)
    # With times, a change that reaches across the end of a page is partly listed again.
    assert is_archived or [row["Id"] for row in paged] == [row["Id"] for row in rows]
    assert all(any(row["FirstRevision"] <= revision <= row["LastRevision"] for row in paged) for revision in store.log)
    if is_archived:
        store.compact()

    # The newest rows in their order, which mostly revert, and then any, whose keys were mostly written again.
    for row in rows[:6] + chance.sample(rows[6:], min(6, len(rows[6:]))):
        writes = writes_of(store, row)
        is_blocked = any(store.keys.get(key) not in values for key, values in writes.items())
        reverted = {key: before for key, (before, after) in writes.items() if store.keys.get(key) == after}
        store.undo("--change", row["Id"], code=int(is_blocked))
        store.keys = {key: value for key, value in {**store.keys, **reverted}.items() if value is not None}
        assert store.client.prefix("/") == store.keys, row


@pytest.mark.variant
@both_sources
def test_a_deleted_key_returns_with_its_last_value(start, is_archived):
    store = start(is_archived)
    for key, value in (("a", "old"), ("tmp", "old"), ("tmp", None), ("a", "new"), ("b", "new")):
        store.write({f"/flags/{key}": value})
    store.delete("/flags/")
    row, expected = store.history()["Changes"][0], {"/flags/a": "new", "/flags/b": "new"}
    preview = store.undo("--prefix", "/flags/", "--deleted", "--dry-run")
    output = store.undo("--change", row["Id"])
    assert store.client.prefix("/") == expected
    assert (row["Time"] or "time is unknown") in output
    cetcd(store.server, *reversal(output))
    assert not store.client.prefix("/")
    store.undo("--prefix", "/flags/", "--deleted", *shlex.split(re.search(r"To include them, add `(.*?)`", preview)[1]))
    assert store.client.prefix("/") == {**expected, "/flags/tmp": "old"}

    for number in range(150):
        store.client.put(f"/services/{number}/address", "a")
    store.delete("/services/")
    assert store.history()["Changes"][0]["Summary"] == "deleted 150 keys in /services/"


def test_a_reversal_keeps_a_restored_object_that_was_edited(start):
    def value(kind, uid, **fields):
        return json.dumps({"apiVersion": "v1", "kind": kind, "metadata": {"uid": uid}, **fields})

    store, folder = start(False), "/registry/configmaps/kube-system/"
    store.write({"/registry/namespaces/kube-system": value("Namespace", "1")})
    target = store.write({f"{folder}edited": value("ConfigMap", "2", data="old"), f"{folder}observed": value("ConfigMap", "3")})
    store.delete(folder)
    output = store.undo("--prefix", folder, "--to", str(target))
    edit = {f"{folder}edited": value("ConfigMap", "2", data="new")}
    store.write({**edit, f"{folder}observed": value("ConfigMap", "3", status="ready")})

    said = output_of(store.server, *reversal(output))
    assert store.client.prefix(folder) == edit
    assert "has changed since" in said


@both_sources
def test_an_edit_is_undone_without_the_work_around_it(start, is_archived):
    store, policy = start(is_archived), "/vault/policy/ops"
    store.write({policy: "good", "/vault/db/password": "old"})
    store.write({"/vault/db/password": "new"})
    for number in range(20):
        store.write({f"/vault/team/{number}": "secret"})
        if number == 10:
            bad = store.write({policy: "bad"})
    change = next(
        row["Id"] for row in store.history()["Changes"] if row["FirstRevision"] <= bad <= row["LastRevision"] and row["UpdatedCount"]
    )
    output = store.undo("--change", change)
    assert store.client.prefix("/") == {**store.keys, policy: "good"}

    cetcd(store.server, *reversal(output))
    summaries = [row["Summary"] for row in store.history("-n", "2")["Changes"]]
    assert summaries == [f"reversal of the undo of {change}: updated {policy}", f"undo of {change}: updated {policy}"]
    assert "--change ID" in store.undo(code=USAGE)
    assert f"cetcd undo {store.id} --change {change}" in store.undo(change, code=USAGE)


@pytest.mark.variant
@both_sources
def test_deleted_keys_with_live_leases_return_and_expired_ones_stay_hidden(start, is_archived):
    store = start(is_archived)
    for lease in (7, 8):
        store.client.grant(lease)
    store.client.put_leased([f"/nodes/all/n{number}" for number in range(21)], 7)
    store.write({"/nodes/settings": "1"})
    expected = store.client.prefix("/")
    for folder, count in (("/nodes/", 22), ("/nodes/all/", 21)):
        store.delete(folder)
        assert f"Put back {count} of {count}" in store.undo("--change", store.history()["Changes"][0]["Id"])
        assert store.client.prefix("/") == expected

    store.delete("/nodes/all/")
    store.client.put_leased(["/nodes/expired"], 8)
    store.client.revoke(8)
    assert store.history()["Changes"][0]["Summary"] == "deleted 21 keys in /nodes/all/"
    assert "Put back 21 of 21" in store.undo("--prefix", "/nodes/", "--deleted")


@pytest.mark.variant
@both_sources
def test_a_bad_edit_stays_reachable_after_many_fixes(start, is_archived):
    store = start(is_archived)
    _, bad, *_ = (store.write({"/app/limit": value}) for value in ("good", "bad", "1", "2", "3"))
    assert f"/app/@{bad}" in [row["Id"] for row in store.history()["Changes"]]
    for number in range(4, 10):
        store.write({"/app/limit": str(number)})
    command = re.search(r"run: cetcd (history .*)", output_of(store.server, "history", store.id))[1]
    assert f"/app/@{bad} " in output_of(store.server, *shlex.split(command))
    store.undo("--change", f"/app/@{bad}", "--allow", "changed-since")
    assert store.client.prefix("/") == {"/app/limit": "good"}


@pytest.mark.variant
def test_a_script_amid_heartbeats_takes_one_command(start):
    store, keys = start(False), [f"/app/{number}/config" for number in range(300)]
    for key in ("/app/heartbeat", *keys):
        store.write({key: "good"})
    for number, key in enumerate(keys):
        store.write({key: "bad"})
        if number % 20 == 19:
            store.write({"/app/heartbeat": str(number)})
    heartbeat, script, *_ = store.history()["Changes"]
    assert (heartbeat["Running"], script["Summary"]) == (True, "300 changes: updated 300 keys in /app/")

    parts = store.changes([script])
    page = store.history("--open", script["Id"], "-n", "200")
    assert page["Changes"] + store.history("--open", script["Id"], "-n", "200", "--after", page["Next"])["Changes"] == parts
    command = re.search(r"To undo them all, run `cetcd (.*?)`", store.undo("--change", parts[150]["Id"]))[1]
    output = output_of(store.server, *shlex.split(command))
    assert "/app/* (300)" in " ".join(output.split())
    assert store.client.prefix("/") == {**dict.fromkeys(keys, "good"), "/app/heartbeat": "299"}


def stored(kind, name, data="", **metadata):
    return json.dumps({"apiVersion": "v1", "kind": kind, "metadata": {"uid": name, **metadata}, "data": {"a": data}}, separators=(",", ":"))


@pytest.mark.variant
@both_sources
def test_a_mark_counts_as_a_deletion_and_secrets_stay_hidden(start, is_archived):
    store, held, secret = start(is_archived), "/registry/configmaps/shop/held", "/registry/secrets/shop/db"
    store.write({f"/registry/namespaces/{name}": stored("Namespace", name) for name in ("kube-system", "shop")})
    store.write({secret: stored("Secret", "db", "b2xk"), held: stored("ConfigMap", "held")})
    store.write({secret: stored("Secret", "db", "bmV3")})
    mark = store.write({held: stored("ConfigMap", "held", deletionTimestamp="2026-01-01T00:00:00Z", finalizers=["a", "b"])})
    store.write({held: stored("ConfigMap", "held", deletionTimestamp="2026-01-01T00:00:00Z", finalizers=["a"])})
    deletion, edit, *_ = store.history()["Changes"]
    assert [deletion["Summary"], edit["Summary"]] == ["deleted configmap/held", "secret/db: data"]
    for flags in ([], ["-o", "json"], ["--show-secrets"]):
        assert ("bmV3" in output_of(store.server, "history", store.id, "--change", edit["Id"], *flags)) == ("--show-secrets" in flags)
    for scope in ([], ["--namespace", "shop"], [held]):
        assert [(one["Revision"], one["MarksDeletion"]) for one in store.history("--deleted", *scope)["Changes"]] == [(mark, True)]
    for scope in (["--namespace", "shop"], ["--prefix", "/registry/configmaps/", "--deleted"], [held, "--deleted"]):
        assert f"began at revision {mark}" in store.undo(*scope, "--dry-run")


@pytest.mark.variant
def test_an_id_without_its_history_is_refused(start):
    store = start(False)
    revision = store.write({"/a/1": "one"})
    for command in ("history", "undo"):
        assert "must be an ID" in cetcd(store.server, command, store.id, "--change", "nonsense", code=REFUSED)
        for change in (f"/b/@{revision}", "/a/@2-99"):
            assert "no change" in cetcd(store.server, command, store.id, "--change", change, code=NOT_FOUND)
    output = store.undo("--change", f"/a/@{revision}")
    store.compact()
    assert not store.history()["Changes"]
    assert "gap" in store.undo("--change", f"/a/@{revision}", code=REFUSED)
    cetcd(store.server, *reversal(output))
    assert store.client.prefix("/") == {"/a/1": "one"}


@pytest.mark.variant
def test_the_list_continues_in_etcd_where_the_archive_ends(start):
    store = start(False)
    put_many(store.client, "/before/", 5000)
    archive.enable(store.server, store.id)
    store.delete("/before/")
    archive.archived(store.server, store.id, store.client.status()["revision"])
    cetcd(store.server, "archive", "disable", store.id)
    store.write({"/after/a": "1"})
    rows, after = [], []
    while after is not None:
        page = store.history("-n", "1", *after)
        rows += page["Changes"]
        after = page["Next"] and ["--after", page["Next"]]
    assert [row["Summary"] for row in rows] == [
        "created /after/a",
        "deleted 5000 keys in /before/",
        f"{rows[2]['ChangeCount']} changes: created 5000 keys in /before/",
    ]
    assert cetcd(store.server, "undo", store.id, "--change", rows[1]["Id"], "--dry-run", "-o", "json")["TotalCount"] == 5000


def ids_on_screen(store, *words):
    return re.findall(r"^(\S+@\S+) ", "\n".join(on_screen(store.server, "history", store.id, *words, columns=160).lines), re.MULTILINE)


@both_sources
def test_filters_select_the_same_lines_at_a_terminal_and_in_a_pipe(start, is_archived):
    store = start(is_archived)
    created = store.write({f"/shop/prices/{number}": "1" for number in range(30)})
    deleted = store.write(dict.fromkeys(store.keys))
    other = store.write({"/other/a": "1"})
    ids = {row["FirstRevision"]: row["Id"] for row in store.history()["Changes"]}

    assert ids_on_screen(store, "--deleted") == [ids[deleted]]
    assert ids_on_screen(store, "--prefix", "/shop/prices/1") == [ids[deleted], ids[created]]
    assert ids_on_screen(store, "/other/", "--prefix") == [ids[other]]
    assert ids_on_screen(store, "--prefix", "/other/", "--deleted") == []

    for words in (["--deleted"], ["--prefix", "/shop/prices/1"], ["--deleted", "-o", "table"]):
        heading, *rows = cetcd(store.server, "history", store.id, *words).splitlines()
        assert heading.split() == ["ID", "TIME", "BY", "CHANGE"] and "deleted 30 keys in /shop/prices/" in rows[0]
        assert [row.split()[0] for row in rows] == ids_on_screen(store, *words)

    assert len(store.history("--deleted", "-n", "100")["Changes"]) == 30
    assert len(store.history("--prefix", "/shop/", "-n", "100")["Changes"]) == 60
    values = on_screen(store.server, "history", store.id, "/other/a", "--values", columns=160).lines
    assert values[0].split() == ["TIME", "REVISION", "OPERATION", "CAUSE", "USER", "SIZE", "KEY"]
    assert values[0].index("KEY") == values[1].index("/other/a")


@pytest.mark.variant
@both_sources
@pytest.mark.parametrize("job", ["/jobs/{}", "/jobs/{}/spec"])
def test_deleted_folder_stays_in_sight_amid_steady_deletions(start, is_archived, job):
    store = start(is_archived)
    store.write({f"/shop/prices/{number}": "1" for number in range(30)})
    store.delete("/shop/prices/")
    for number in range(80):
        store.client.put(f"/records/{number}", "1")
        store.client.put(job.format(number), "1")
        store.client.delete(job.format(number))

    lines = on_screen(store.server, "history", store.id, "--deleted", columns=160).lines
    (line,) = (line for line in lines if "deleted 30 keys in /shop/prices/" in line)
    store.undo("--change", line.split()[0])
    assert len(store.client.prefix("/shop/prices/")) == 30


def test_key_keeps_its_values_from_before_the_archive(start):
    store = start(is_archived=False)
    for value in ("first", "second"):
        store.write({"/key": value})
    archive.enable(store.server, store.id)
    archive.archived(store.server, store.id, store.write({"/key": "third"}))

    for limit in ("50", "2", "1"):
        values, after = [], []
        while after is not None:
            page = store.history("/key", "--values", "-n", limit, *after)
            values += [change["Value"]["Content"] for change in page["Changes"]]
            after = page["Next"] and ["--after", page["Next"]]
        assert values == ["third", "second", "first"], limit


@pytest.mark.variant
def test_deleted_top_folder_of_seaweedfs_is_one_change(start):
    store = start(is_archived=True)
    store.write({"seaweedfs./\0photos": "folder", "seaweedfs./\0other": "folder"})
    store.write({f"seaweedfs./photos\0{number}.jpg": "file" for number in range(12)})
    before = store.client.prefix("seaweedfs.")
    call(store.client, "KV/DeleteRange", _field(1, b"seaweedfs./photos\0") + _field(2, b"seaweedfs./photos\1"))
    archive.archived(store.server, store.id, store.client.delete("seaweedfs./\0photos"))

    assert store.history()["Changes"][0]["DeletedCount"] == 13
    store.undo("--prefix", "seaweedfs.", "--deleted")
    assert store.client.prefix("seaweedfs.") == before


def test_restore_to_a_time_says_that_the_archive_is_off(start):
    store = start(is_archived=False)
    cetcd(store.server, "snapshot", "create", store.id, "any")
    refusal = cetcd(store.server, "restore", store.id, "--at", "1 minute ago", "--new", "copy", code=REFUSED)
    assert "archive is off" in refusal and f"cetcd archive enable {store.id}" in refusal
