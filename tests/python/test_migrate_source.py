"""A migration does not harm its source, and notices when the two sides differ."""

import json
import os
import re
import signal
import time

import pytest
from support.command import cetcd, output_of
from support.members import health, member_processes, problems
from support.migration import migration, peer_flags, watch, words_of
from support.server import VERSIONS, free_port, installed_versions
from support.source import ENVIRONMENT, Source
from support.terminal import on_screen
from support.waiting import until
from test_attach_data_loss import kill_all, local_source, put, rebuild, reported_loss
from test_migrate import WITH_LEARNERS
from test_migrate_data_loss import follow, has_newest, migrating
from test_migrate_deployments import ROOT, attached, jwt_flag

pytestmark = [pytest.mark.timeout(600), pytest.mark.variant]
OLDER, NEWER = "v3.5.16", "v3.5.30"
needs_patches = pytest.mark.skipif(not {OLDER, NEWER} <= set(installed_versions()), reason=f"needs etcd {OLDER} and {NEWER}")


def with_flags(folder, version, *flags):
    return Source(folder, version, ["127.0.0.1"], ports=(free_port(), free_port()), flags=flags)


def start(server, source, *flags):
    return output_of(server, "migrate", "start", "prod", *peer_flags(source, None), "--size=1", *flags)


def leader(source):
    return f"{json.loads(source.etcdctl('endpoint', 'status', '-w', 'json').stdout)[0]['Status'].get('leader', 0):x}"


def hosted_id(api, instance):
    return next(member["MemberId"] for member in migration(api, instance)["Members"] if member["Side"] == "hosted")


@needs_patches
def test_source_with_authentication_is_joined_with_its_own_patch(tmp_path):
    with local_source(tmp_path, OLDER) as source:
        source.enable_auth("backup", "first")
        with attached(source, ETCDCTL_USER=ROOT) as (server, _, _):
            assert f"use etcd {OLDER}" in start(server, source, "--check")
            assert "a newer patch" in start(server, source, "--check", f"--version={NEWER}")


@needs_patches
def test_dropped_write_refuses_the_finish(tmp_path):
    source = local_source(tmp_path, OLDER, 2)
    source.flags = ["--bcrypt-cost=4"]
    with source:
        for command in ("role add blind", "role grant-permission blind write key", "user add blind:pass", "user grant-role blind blind"):
            source.etcdctl(*command.split())
        source.enable_auth("backup", "first")
        with attached(source, ETCDCTL_USER=ROOT) as (server, api, instance):
            start(server, source, f"--version={NEWER}")
            source.login = "blind:pass"
            source.etcdctl("txn", stdin="\nput key value --prev-kv\n\n\n")
            until("the difference is reported", lambda: "DataConsistent" in problems(api, instance))
            assert "could lose acknowledged writes" in cetcd(server, "migrate", "finish", "prod", "--force", code=3)
            cetcd(server, "migrate", "abort", "prod")


@needs_patches
def test_older_patch_gets_a_warning(tmp_path):
    with local_source(tmp_path, NEWER) as source, attached(source) as (server, _, _):
        assert "an older patch" in start(server, source, "--check", f"--version={OLDER}")


@pytest.mark.parametrize("line", WITH_LEARNERS)
@pytest.mark.parametrize("kind", ["simple", "JWT"])
def test_kind_of_token_is_found_without_a_password(tmp_path, line, kind):
    with with_flags(tmp_path, line, *([jwt_flag(tmp_path / "jwt.pem")] if kind == "JWT" else [])) as source:
        source.enable_auth("kube-etcd-healthcheck-client", "unused")
        with attached(source) as (server, _, _):
            assert f"{kind} tokens" in start(server, source, *([] if kind == "JWT" else ["--check"]))


def test_leadership_returns_to_the_source(tmp_path, version):
    with migrating(tmp_path, version, 2) as (source, server, api, instance):
        hosted = hosted_id(api, instance)
        server.kill()
        source.etcdctl("move-leader", hosted, endpoints=source.urls)
        server.start()
        until("the source leads", lambda: leader(source) not in (hosted, "0"))


def test_quota_warning_and_alarm_of_the_source_are_reported(tmp_path, version):
    with with_flags(tmp_path, version, f"--quota-backend-bytes={2 << 20}") as source, attached(source) as (server, api, instance):
        start(server, source)
        until("the source is full", lambda: source.etcdctl("put", "key", "x" * 100_000, check=False).returncode, 60, 0.01)
        until("both are reported", lambda: {"QuotaLeft", "SpaceLeft"} <= problems(api, instance))
        first = health(api, instance)["QuotaLeft"]
        assert "the source cluster" in first["Reason"] and migration(api, instance)["State"] == "joining"
        assert "etcdctl compact" in cetcd(server, "migrate", "status", "prod")
        for command in (f"compact --physical {source.state()[0]}", "defrag", "alarm disarm"):
            source.etcdctl(*command.split())
        until("the migration is ready", lambda: migration(api, instance)["State"] == "ready" and not problems(api, instance))


def test_finish_disconnects_clients_only_if_that_is_accepted(tmp_path, version):
    with migrating(tmp_path, version, 1) as (source, server, api, instance):
        lock = [VERSIONS / version / "etcdctl", f"--endpoints={source.urls[0]}", *source.pki.flags(), "lock", "name"]
        counted, finish = "watch streams: 1, lease streams: 1", ["migrate", "finish", "prod"]
        with watch(source, source.urls, tmp_path / "watch"), words_of(lock, tmp_path / "lock", ENVIRONMENT):
            until("the clients are shown", lambda: counted in cetcd(server, "migrate", "status", "prod"))
            for flags in ([], ["--yes"], ["--dry-run"], ["--force", "--refuse-if-clients"]):
                refusal = cetcd(server, *finish, *flags, code=3)
                assert counted in refusal and "--ignore-clients" in refusal
            assert counted in on_screen(server, *finish, answers=["wrong"], code=1).text
            request = json.dumps({"InstanceId": instance})
            assert counted in cetcd(server, "api", "call", "FinishEtcdMigration", "--json", request, "--yes", code=3)
            assert migration(api, instance)["State"] == "ready"
        until("the clients are gone", lambda: "streams" not in cetcd(server, "migrate", "status", "prod"))
        cetcd(server, *finish, "--dry-run")
        with watch(source, source.urls, tmp_path / "watch"):
            until("the client is shown", lambda: "streams" in cetcd(server, "migrate", "status", "prod"))
            assert "still connected" in output_of(server, *finish, "--ignore-clients")


@pytest.mark.alone
def test_source_with_slow_logins_is_migrated(tmp_path, version):
    source = with_flags(tmp_path, version)
    # Each step of the bcrypt cost doubles the time of a login.
    for cost in range(14, 19):
        source.flags = [f"--bcrypt-cost={cost}"]
        with source:
            began = time.monotonic()
            source.etcdctl("user", "add", f"cost-{cost}:password")
            if time.monotonic() - began > 1.8:
                break
    with source:
        source.enable_auth("backup", "first")
        with attached(source, ETCDCTL_USER=ROOT) as (server, _, _):
            start(server, source)


def test_learner_of_a_lost_source_is_rescued(tmp_path, version):
    with migrating(tmp_path, version, 1) as (source, server, api, instance):
        kill_all(source)
        until("the outage is reported", lambda: "Quorum" in problems(api, instance))
        cetcd(server, "migrate", "finish", "prod", "--force", "--no-wait")
        assert "from a learner" in api.extension("RecoverEtcdInstance", {"InstanceId": instance, "DryRun": True})["Reason"]
        follow(server, "snapshot create")
        follow(server, "snapshot restore")
        assert has_newest(server, "rescued")
        follow(server, "migrate abort")


@pytest.mark.parametrize("line", WITH_LEARNERS)
def test_hosted_voter_cannot_win_an_election_of_a_restored_source(tmp_path, line):
    with migrating(tmp_path, line, 2) as (source, server, api, instance):
        hosted, log = hosted_id(api, instance), tmp_path / "node-0.log"
        (voter,) = member_processes(server, instance).values()
        put(source, "longer-log", 5)
        server.kill()
        try:
            # The voter is kept out of the first election, so that the source has a write of its own to lose.
            os.kill(voter.pid, signal.SIGSTOP)
            try:
                rebuild(source, tmp_path / "old.db")
                put(source, "after-the-restore")
                kill_all(source)
            finally:
                os.kill(voter.pid, signal.SIGCONT)
            # Alone, this member can elect only the hosted voter.
            log.unlink()
            source.start(0)
            won, vote = f"elected leader {hosted}", f"MsgPreVote (for|from) {hosted}"
            until("the voter has campaigned", lambda: won in log.read_text() or len(re.findall(vote, log.read_text())) >= 3, 60)
            assert won not in log.read_text()
            source.start(1)
            until("the source serves", lambda: not source.etcdctl("get", "old", check=False).returncode, 60)
            assert source.etcdctl("get", "", "--prefix", "--keys-only").stdout.split() == ["after-the-restore", "old"]
        finally:
            server.start()
        reported_loss(api, instance)
        follow(server, "snapshot create")
        follow(server, "snapshot restore")
        assert has_newest(server, "rescued")
