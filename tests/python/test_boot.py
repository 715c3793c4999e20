"""The package on a booted Debian: limits, an upgrade, a reboot and a power cut. Run it with `make boot-test`.

A boot is expensive, so the tests share one guest and build on each other in the order of this file."""

import contextlib
import itertools
import os
import re
import subprocess
import threading
from pathlib import Path

import grpc
import pytest
from support.etcd import Client, write_credentials
from support.guest import ADDRESS, NETWORK, PATIENCE, PUBLIC_PORT, Guest
from support.server import ROOT, VERSIONS, version_to_test
from support.waiting import until

pytestmark = [
    pytest.mark.skipif("CETCD_TEST_GUEST" not in os.environ, reason="needs a guest: run `make boot-test`"),
    pytest.mark.variant,
    pytest.mark.timeout(4 * PATIENCE),
]

SET_LIMITS = "cetcd settings orders --limits cpu=900m,memory=256Mi"
LIMITS = ["90000", "100000", str(256 << 20)]
ALARMING = ["lost quorum", "cetcd recover", "may be lost", "is down", "abnormal"]
# The client gets a single attempt at boot, and writes once more when it is stopped.
APPLICATION = """
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh /root/etcdctl put started %b
ExecStop=/bin/sh /root/etcdctl put stopped %b
[Install]
WantedBy=multi-user.target
"""


def uncompressed(variable, folder):
    """Repacks the package in the folder that `variable` names, because an emulated CPU decompresses slowly."""
    (package,) = Path(os.environ[variable]).glob("*.deb")
    subprocess.run(["dpkg-deb", "--raw-extract", package, folder / "tree"], check=True)
    subprocess.run(["dpkg-deb", "-Znone", "--build", folder / "tree", folder / package.name], check=True)
    return folder / package.name


@pytest.fixture(scope="module")
def guest(tmp_path_factory):
    version = version_to_test()
    copies = {
        "root/new.deb": uncompressed("CETCD_TEST_DIST", tmp_path_factory.mktemp("package")),
        "root/former.deb": uncompressed("CETCD_TEST_FORMER_DIST", tmp_path_factory.mktemp("package")),
        f"var/cache/cetcd/versions/{version}": VERSIONS / version,
    }
    machine = Guest(Path(os.environ["CETCD_TEST_GUEST"]), tmp_path_factory.mktemp("guest"), copies)
    try:
        machine.boot()
        yield machine
    finally:
        try:
            if machine.process and machine.process.poll() is None:
                print(machine.attempt("journalctl -b -u 'cetcd*' -u app | grep -v request_id= | tail -n 80").stdout)
        finally:
            machine.cut_power()


def wait(what, check):
    return until(what, check, PATIENCE, pause=3)


def start_service(guest, command="systemctl restart cetcd"):
    guest.run(command)
    guest.run(f"curl -sf --retry {PATIENCE // 3} --retry-delay 2 --retry-all-errors http://127.0.0.1:8379/readyz")


def members(guest):
    """The members' process IDs. The brackets keep the pattern from matching the shell that runs it."""
    return guest.run("pgrep -f '/[e]tcd .*/runtime/members/'").split()


def limits(guest, pid):
    """The limits that the kernel applies to a process."""
    return guest.run(f"cd /sys/fs/cgroup$(cut -d: -f3 /proc/{pid}/cgroup); cat cpu.max memory.max").split()


def doctor(guest):
    report = guest.attempt("cetcd doctor").stdout
    return re.search(r"member limits +(.*)", report)[1]


def test_upgrade_keeps_the_members_and_their_limits(guest):
    start_service(guest, "dpkg -i former.deb")
    guest.run(f"cetcd create orders --size 1 --timeout 14m; {SET_LIMITS}")
    (pid,) = members(guest)
    assert limits(guest, pid) == LIMITS

    start_service(guest, "dpkg -i new.deb")
    assert members(guest) == [pid]
    assert limits(guest, pid) == LIMITS
    assert guest.cetcd("settings orders")["LimitsEnforced"] is True
    assert doctor(guest).startswith("ok")
    assert guest.run("systemctl is-active cetcd-shutdown") == "active"


def test_going_back_keeps_the_members_and_their_limits(guest):
    (pid,) = members(guest)
    start_service(guest, "dpkg -i former.deb")
    assert members(guest) == [pid]
    assert limits(guest, pid) == LIMITS


def test_new_installation_enforces_limits(guest):
    guest.run("systemctl stop cetcd; cetcd shutdown --yes; dpkg --purge cetcd; find /var/lib/cetcd -mindepth 1 -delete")
    start_service(guest, "dpkg -i new.deb")
    guest.run(f"cetcd create orders --size 1 --timeout 14m; {SET_LIMITS}")

    (pid,) = members(guest)
    assert limits(guest, pid) == LIMITS
    assert guest.cetcd("settings orders")["LimitsEnforced"] is True


def test_members_and_limits_outlast_a_stop_and_a_crash(guest):
    (pid,) = members(guest)
    guest.run("systemctl stop cetcd cetcd-shutdown")
    assert members(guest) == [pid]

    guest.run("cat >>/etc/cetcd/cetcd.toml", f'[internet]\naddress = "{ADDRESS}"\nports = "{PUBLIC_PORT}-{PUBLIC_PORT}"\n')
    crash = "pid=$(systemctl show -P MainPID cetcd); kill -KILL $pid; tail --pid=$pid -f /dev/null"
    for command in ("systemctl start cetcd", crash):
        start_service(guest, command)
        assert members(guest) == [pid]
        assert limits(guest, pid) == LIMITS


def test_oom_kill_is_named_and_the_member_restarts(guest):
    (pid,) = members(guest)

    # A helper fills the member's group. The score makes the kernel choose the member first.
    group = f"/sys/fs/cgroup$(cut -d: -f3 /proc/{pid}/cgroup)"
    fill = "dd if=/dev/zero of=/dev/null bs=300M count=1"
    guest.attempt(f"echo 1000 >/proc/{pid}/oom_score_adj; echo $$ >{group}/cgroup.procs; exec {fill}")
    assert f"Killed process {pid} (etcd)" in guest.run("dmesg")

    guest.run("cetcd wait orders --for serving")
    assert "OOM-killed. Its memory limit is 256 MiB" in guest.run("cetcd events orders")
    assert limits(guest, *members(guest)) == LIMITS


@pytest.fixture(scope="module")
def orders(guest):
    """Adds the guide's dependent unit. Returns a function that connects from outside the guest."""
    guest.run(f"cetcd internet enable orders --allow {NETWORK}")
    etcdctl = guest.run("cetcd credentials orders --address private --write tls")
    guest.run("cat >etcdctl", f'/var/cache/cetcd/versions/{version_to_test()}/{etcdctl} --command-timeout 30s "$@"')

    unit = re.search(r"```ini\n(.*?)```", (ROOT / "docs/guides/install.md").read_text(), re.DOTALL)[1]
    guest.run("cat >/etc/systemd/system/app.service; systemctl enable --now app", unit + APPLICATION)

    names = {"CACert": "ca.crt", "Cert": "client.crt", "Key": "client.key"}
    texts = {field: guest.run(f"cat tls/{name}") + "\n" for field, name in names.items()}
    certificates = write_credentials(texts, guest.folder / "tls")
    return lambda: Client(f"https://127.0.0.1:{guest.public_port}", certificates, connect_ms=30_000)


@contextlib.contextmanager
def writing(connect, prefix):
    """Writes until the block is left, and yields the acknowledged writes."""
    acknowledged = {}
    stop = threading.Event()

    def write(client):
        for number in itertools.count():
            with contextlib.suppress(grpc.RpcError):
                client.put(f"{prefix}{number}", str(number), timeout=30)
                acknowledged[f"{prefix}{number}"] = str(number)
            if stop.wait(0.5):
                return

    with connect() as client:
        writer = threading.Thread(target=write, args=[client])
        writer.start()
        try:
            wait("writes are acknowledged", lambda: acknowledged)
            yield acknowledged
        finally:
            stop.set()
            writer.join()


def settle(guest, acknowledged):
    """Waits for more writes to a healthy member. Commands can overload an emulated CPU until health checks time out."""
    guest.run("cetcd wait orders --for running")
    goal = len(acknowledged) + 20
    wait("more writes are acknowledged", lambda: len(acknowledged) >= goal)


def boot_id(guest):
    return guest.run("tr -d - </proc/sys/kernel/random/boot_id")


def boot_and_watch(guest):
    """Boots the guest, and returns each status and new event up to the moment at which the instance runs."""
    guest.boot()
    start_service(guest, "true")
    reports = []

    def is_running():
        instances = guest.cetcd("status")
        reports.extend(f"{one['Name']} {one['Status']} {one['Health']}" for one in instances)
        return all(one["Status"] == "running" for one in instances)

    wait("the instance runs", is_running)
    booted = guest.run("uptime --since").replace(" ", "T")
    reports.extend(f"event: {event}" for event in guest.cetcd("events orders") if event["Time"] >= booted)
    return reports


def assert_routine(reports):
    alarming = [report for report in reports if any(words in report for words in ALARMING)]
    assert not alarming, "\n".join(alarming)
    assert any(one.startswith("event:") and "host restarted" in one for one in reports), reports


def assert_stopped_in_order(console):
    assert "FAILED" not in console, console
    clusters = console.rindex("Stopped cetcd-shutdown.service")
    assert clusters < console.index("Stopped target network.target")
    assert clusters < console.index("Unmounted var-lib-cetcd.mount")


def assert_kept(guest, connect, prefix, acknowledged):
    wait("the application has started", lambda: not guest.run("systemctl show -P Job app"))
    with connect() as client:
        assert client.get("started", timeout=60) == boot_id(guest)
        assert acknowledged.items() <= client.prefix(prefix, timeout=60).items()
    print(f"All {len(acknowledged)} acknowledged writes were kept.")


def test_reboot_stops_in_order_and_is_routine(guest, orders):
    first_boot = boot_id(guest)
    with writing(orders, "reboot/") as acknowledged:
        settle(guest, acknowledged)
        guest.shut_down("reboot")
    console = guest.console()

    reports = boot_and_watch(guest)
    assert_stopped_in_order(console)
    log = guest.run("journalctl -b -1 -u cetcd-shutdown")
    assert "members: 1" in log
    assert "remaining processes" not in log

    assert_kept(guest, orders, "reboot/", acknowledged)
    with orders() as client:
        assert client.get("stopped", timeout=60) == first_boot
    assert limits(guest, *members(guest)) == LIMITS
    assert_routine(reports)


def test_power_cut_keeps_writes_and_reported_files(guest, orders):
    checksums = "sha256sum store.db export.json issued/tls/*"
    with writing(orders, "cut/") as acknowledged:
        guest.run("cetcd store backup store.db --without-key; cetcd kv export orders >export.json")
        guest.run("cetcd credentials issue orders --write issued/tls; echo text >unflushed")
        written = guest.run(checksums)
        settle(guest, acknowledged)
        guest.cut_power()

    reports = boot_and_watch(guest)
    assert guest.attempt("test -s unflushed").returncode == 1, "the power cut must lose unflushed data"
    assert guest.run(checksums) == written
    assert_kept(guest, orders, "cut/", acknowledged)
    assert_routine(reports)


def test_poweroff_stops_a_hung_member_of_a_stopped_service(guest):
    (pid,) = members(guest)
    guest.run(f"systemctl stop app cetcd; kill -STOP {pid}")
    guest.shut_down("poweroff")
    assert_stopped_in_order(guest.console())
