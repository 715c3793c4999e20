"""Migrating clusters that run on another machine to hosted members.

The clients are etcdctl processes, because the threads of a gRPC library do not follow the test into its network namespace."""

import contextlib
import shlex
import ssl
import subprocess
import urllib.request

import pytest
from support import processes
from support.clients import Sdk
from support.command import cetcd, output_of
from support.guides import commands
from support.life import credentials_of, described, nothing_left
from support.members import listed, member_processes, problems
from support.migration import Writer, client_ca_flags, migration, peer_flags, roles, watch
from support.server import VERSIONS, free_port, installed_versions, newest_of_each_line, version_to_test
from support.source import HOSTS, Pki, Source, another_machine
from support.waiting import until
from test_attach import restore_tested, served
from test_other_sdks import prepared

pytestmark = pytest.mark.timeout(600)
WITH_LEARNERS = [version for version in newest_of_each_line() if not version.startswith("v3.3.")]


@pytest.fixture
def elsewhere():
    """The prefix of commands on the source's machine. Neither machine has a route to anything else."""
    with another_machine(prepared("ip")) as prefix:
        yield prefix


def pytest_generate_tests(metafunc):
    if "line" in metafunc.fixturenames:
        metafunc.parametrize("line", WITH_LEARNERS if metafunc.config.getoption("--e2e") else [version_to_test()])


def attach(server, source, *flags, **options):
    return cetcd(
        server, "attach", "prod", "--endpoints", ",".join(source.urls), *(source.pki.flags() if source.pki else []), *flags, **options
    ).strip()


def stored_keys(source, endpoints):
    """The keys below `key/`, in the order in which they were written."""
    return source.etcdctl("get", "--prefix", "key/", "--sort-by=MODIFY", "--keys-only", endpoints=endpoints).stdout.split()


def keys_in(words):
    return [word for word in words if word.startswith("key/")]


def kill_serve_at_every_change(server, api, instance, goal):
    """Kills and restarts the server whenever a member has changed its role, until the migration is in the state `goal`."""
    seen = []

    def has_arrived():
        now = migration(api, instance)
        if now["Members"] not in seen:
            seen.append(now["Members"])
            server.kill()
            server.start()
        return now["State"] == goal

    until(f"the migration is {goal}", has_arrived, 300, 0.05)


@contextlib.contextmanager
def cut_link():
    subprocess.run([prepared("ip"), "link", "set", "lan", "down"], check=True)
    try:
        yield
    finally:
        subprocess.run([prepared("ip"), "link", "set", "lan", "up"], check=True)


def test_three_members_move_without_losing_a_write_or_an_event(elsewhere, tmp_path, line):
    with contextlib.ExitStack() as stack:
        source = stack.enter_context(Source(tmp_path / "source", line, HOSTS, prefix=elsewhere))
        server = stack.enter_context(served())
        api, endpoints = Sdk(server), list(source.urls)
        instance = attach(server, source)
        with Writer(
            lambda number: not source.etcdctl("put", f"key/{number}", "value", endpoints=endpoints, check=False).returncode
        ) as writer:
            with watch(source, source.urls, tmp_path / "before") as before:
                cetcd(server, "migrate", "start", "prod", *peer_flags(source), *client_ca_flags(source), "--no-wait")
                kill_serve_at_every_change(server, api, instance, "ready")
                writer.makes_progress()
                early = keys_in(before())
            assert (roles(api, instance, "source"), roles(api, instance, "hosted")) == (["voter"] * 3, ["learner", "voter", "voter"])
            until("both sides are healthy", lambda: not problems(api, instance))
            for command in (["resize", "prod", "5"], ["compact", "prod"], ["delete", "prod"]):
                assert "is being migrated" in cetcd(server, *command, code=3), command

            endpoint = described(api, instance)["Endpoint"]
            after = stack.enter_context(watch(source, [*source.urls, endpoint], tmp_path / "after"))
            endpoints[:] = [endpoint]
            writer.makes_progress()
            # The watch knows both sides, and may be connected to the source.
            cetcd(server, "migrate", "finish", "prod", "--ignore-clients", "--no-wait")
            assert "cannot be aborted" in cetcd(server, "migrate", "abort", "prod", code=3)
            kill_serve_at_every_change(server, api, instance, "finished")
            until("the instance runs", lambda: described(api, instance)["Status"] == "running", 90)
            writer.makes_progress()

        keys = stored_keys(source, [endpoint])
        assert {f"key/{number}" for number in writer.acknowledged} <= set(keys)
        assert early and early == keys[: len(early)]
        until("the watch has every event once and in order", lambda: keys_in(after()) == keys)

        certificates = credentials_of(api, instance, tmp_path / "credentials")
        assert sorted((name, learner) for name, _, learner in listed(line, endpoint, certificates)) == [
            (f"{instance}-etcd-{n}", False) for n in range(3)
        ]
        assert "10.0.0.5" not in source.etcdctl("member", "list", endpoints=[endpoint]).stdout
        source_ca = (source.pki.folder / "ca.crt").read_text()
        for process in member_processes(server, instance).values():
            assert "," not in process.flag("listen-peer-urls")
            with open(process.flag("peer-trusted-ca-file")) as trusted:
                assert source_ca not in trusted.read()
        assert "Stop node-2" in cetcd(server, "migrate", "status", "prod")
        until("the source's members have exited", lambda: all(process.poll() is not None for process in source.processes.values()))


@pytest.mark.variant
def test_cut_link_and_abort_leave_the_source_as_it_was(elsewhere, tmp_path, version):
    with Source(tmp_path, version, HOSTS, prefix=elsewhere) as source, served() as server:
        api = Sdk(server)
        instance = attach(server, source)
        _, members = source.state()
        cetcd(server, "migrate", "start", "prod", *peer_flags(source), "--size=1")
        assert roles(api, instance, "hosted") == ["voter"]
        assert "A migration is open and ready" in cetcd(server, "status", "prod")

        with cut_link():
            until("the source accepts writes", lambda: not source.etcdctl("put", "during", "cut", prefix=elsewhere, check=False).returncode)
            until("the cut is reported", lambda: "Quorum" in problems(api, instance))
            assert "not ready" in cetcd(server, "migrate", "finish", "prod", code=3)
            cetcd(server, "migrate", "abort", "prod", "--no-wait")
            until("the abort waits for the source", lambda: "--force" in migration(api, instance)["Reason"])
            assert len(member_processes(server, instance)) == 1
        kill_serve_at_every_change(server, api, instance, "aborted")

        until("the instance is external and healthy", lambda: described(api, instance)["Status"] == "running")
        assert described(api, instance)["VpcId"] == "(external)"
        assert source.state()[1] == members and source.etcdctl("get", "during", "--print-value-only").stdout.strip() == "cut"
        assert not member_processes(server, instance)
        cetcd(server, "delete", "prod")
        nothing_left(server, instance)


@pytest.mark.variant
def test_one_member_with_authentication_and_a_supplied_certificate(elsewhere, tmp_path, version):
    with Source(tmp_path / "source", version, HOSTS[:1], prefix=elsewhere) as source, served() as server:
        api, pki = Sdk(server), source.pki
        lease = source.etcdctl("lease", "grant", "3600").stdout.split()[1]
        source.etcdctl("put", "leased", "value", f"--lease={lease}")
        source.enable_auth("backup", "first")
        instance = attach(server, source, ETCDCTL_USER="backup:first")
        pki.names += ",IP:10.0.0.5"
        pki.issue("guest")
        flags = [
            f"--peer-ca={pki.folder}/ca.crt",
            f"--peer-cert={pki.folder}/guest.crt",
            f"--peer-key={pki.folder}/guest.key",
            "--peer-address=10.0.0.5",
        ]
        printed = output_of(server, "migrate", "start", "prod", *flags, "--max-request-bytes=2000000", "--max-txn-ops=256", "--size=1")
        assert "stays a learner" in printed and "JWT" in printed
        assert "cetcd internet enable prod" in cetcd(server, "migrate", "status", "prod")
        address = cetcd(server, "internet", "enable", "prod", "--allow", "10.0.0.0/24").strip()
        advice = cetcd(server, "migrate", "status", "prod")
        assert f"{address} serves clients" in advice and "internet enable" not in advice
        assert roles(api, instance, "hosted") == ["learner"]
        restore_tested(api, instance, "from-the-source")

        # A finish that cannot reach the source waits for the link.
        with cut_link():
            cetcd(server, "migrate", "finish", "prod", "--force", "--no-wait")
            until("the cut is reported", lambda: "Quorum" in problems(api, instance))
        assert "Stop node-0" in output_of(server, "migrate", "finish", "prod")
        assert "leased" in cetcd(server, "ctl", "prod", "--", "lease", "timetolive", lease, "--keys")
        assert "backup" in cetcd(server, "ctl", "prod", "--", "user", "list")
        (process,) = member_processes(server, instance).values()
        assert (process.flag("max-request-bytes"), process.flag("max-txn-ops")) == ("2000000", "256")


@pytest.mark.variant
def test_learner_that_the_source_cannot_reach_gets_no_vote(elsewhere, tmp_path, version):
    with Source(tmp_path, version, HOSTS[:2], prefix=elsewhere) as source, served() as server:
        api = Sdk(server)
        instance = attach(server, source)
        before = source.state()
        # No machine has this address, as if a firewall blocked the way to the hosted members.
        cetcd(server, "migrate", "start", "prod", *peer_flags(source, "10.0.0.99"), "--no-wait")
        until("the learner has started", lambda: "has not connected" in migration(api, instance)["Reason"], 60)
        (learner,) = (member["MemberId"] for member in migration(api, instance)["Members"] if member["Role"] == "learner")

        context = ssl.create_default_context(cafile=source.pki.folder / "ca.crt")
        context.verify_flags = ssl.VERIFY_DEFAULT
        context.load_cert_chain(source.pki.folder / "peer.crt", source.pki.folder / "peer.key")
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))

        def has_probed_twice():
            with opener.open(f"{source.urls[0]}/metrics", timeout=5) as response:
                lines = response.read().decode().splitlines()
            return any(
                int(line.split()[1]) >= 2
                for line in lines
                if line.startswith(f'etcd_network_peer_round_trip_time_seconds_count{{To="{learner}"}}')
            )

        until("the source has probed the learner twice", has_probed_twice, 90)
        assert "voter" not in roles(api, instance, "hosted")
        cetcd(server, "migrate", "abort", "prod")
        assert source.state() == before


@pytest.mark.variant
def test_preflight_refuses_and_changes_nothing(elsewhere, tmp_path, version):
    other = Pki(tmp_path / "other", HOSTS)
    with served() as server:
        with Source(tmp_path / "tls", version, HOSTS[:1], prefix=elsewhere, flags=[f"--quota-backend-bytes={4 << 30}"]) as source:
            instance, before, start = attach(server, source), source.state(), ["migrate", "start", "prod"]
            foreign = [flag.replace(str(source.pki.folder), str(other.folder)) for flag in peer_flags(source)]
            for flags, cause in (
                ([*peer_flags(source), "--disk-size=2"], "--disk-size` of at least 9"),
                (peer_flags(source, None), "--peer-address"),
                (foreign, "cannot connect to the source's peer URL"),
                ([foreign[0], *peer_flags(source)[1:]], "does not belong to the peer CA"),
                *(([*peer_flags(source), f"--version={one}"], "same minor version") for one in WITH_LEARNERS if one[:4] != version[:4]),
            ):
                assert cause in cetcd(server, *start, *flags, code=3), flags
            (tmp_path / "empty").write_text("")
            assert "empty is empty" in cetcd(server, *start, f"--peer-ca={tmp_path}/empty", *peer_flags(source)[1:], code=1)
            assert "--max-txn-ops" in cetcd(server, *start, *peer_flags(source)[:2], code=2)
            assert "passes through a tie" in output_of(server, *start, *peer_flags(source), "--check")
            assert migration(Sdk(server), instance)["State"] == "none" and source.state() == before
            cetcd(server, "delete", "prod")
        with Source(tmp_path / "plain", version, HOSTS[:1], prefix=elsewhere, tls=False) as plain:
            attach(server, plain)
            assert "cetcd import" in cetcd(server, *start, *foreign, code=3)


@pytest.mark.variant
def test_backup_of_a_source_with_a_missing_version_is_restore_tested(tmp_path):
    patches = [version for version in installed_versions() if version.startswith("v3.5.")]
    (tmp_path / "versions").mkdir()
    (tmp_path / "versions" / patches[-1]).symlink_to(VERSIONS / patches[-1])
    settings = {"CETCD_ETCD_VERSIONS_DIR": str(tmp_path / "versions"), "CETCD_ETCD_SEARCH_PATH": "false", "CETCD_ETCD_DOWNLOAD": "false"}
    with Source(tmp_path / "source", patches[0], ["127.0.0.1"], ports=(free_port(), free_port())) as source, served(**settings) as server:
        api, instance = Sdk(server), attach(server, source)
        until("the source was observed", lambda: described(api, instance)["Status"] == "running")
        cetcd(server, "migrate", "start", "prod", *peer_flags(source, None), "--size=1")
        restore_tested(api, instance, "from-the-source")
        cetcd(server, "migrate", "abort", "prod")


@pytest.mark.variant
def test_store_from_before_the_migration_reports_the_hosted_members(tmp_path, version):
    with Source(tmp_path / "source", version, ["127.0.0.1"], ports=(free_port(), free_port())) as source, served() as server:
        api, instance = Sdk(server), attach(server, source)
        until("the source was observed", lambda: described(api, instance)["Status"] == "running")
        cetcd(server, "store", "backup", str(tmp_path / "before.db"))
        cetcd(server, "migrate", "start", "prod", *peer_flags(source, None), "--size=1")
        assert server.stop() == 0
        try:
            for file in server.data_dir.glob("cetcd.db*"):
                file.unlink()
            printed = output_of(server, "store", "restore", str(tmp_path / "before.db"))
        finally:
            processes.end_all(server.data_dir)
        assert "migration started after the copy" in printed


@pytest.mark.variant
def test_commands_of_the_guide_work(elsewhere, tmp_path, version, e2e):
    with Source(tmp_path, version, HOSTS if e2e else HOSTS[:1], prefix=elsewhere) as source, served() as server:
        instance = attach(server, source)
        for command in commands("docs/guides/migrate.md", without=["Recipes for other deployments"]):
            program, *arguments = shlex.split(command.replace("/etc/kubernetes/pki/etcd", str(source.pki.folder)))
            assert program == "cetcd"
            cetcd(server, *arguments, code=3 if "abort" in arguments else 0)  # The guide's abort comes after its finish.
        assert roles(Sdk(server), instance, "hosted") == ["voter"] * 3
