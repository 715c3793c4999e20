"""The package and the image: what is in them, that they run, and that the service does not take clusters down with it."""

import configparser
import json
import os
import shutil
import subprocess
import tarfile
import tempfile
from pathlib import Path

import pytest
from support.server import BINARY, ROOT, VERSIONS
from support.waiting import until
from test_disaster_recovery import blocks
from test_docs import dead_links
from test_other_sdks import prepared


def pack(binary, to, *options):
    with tempfile.TemporaryDirectory() as folder:
        # Most of a debug build is symbols, which take long to compress.
        stripped = Path(folder, "cetcd")
        subprocess.run(["strip", "-o", stripped, binary], check=True)
        subprocess.run([ROOT / "scripts/dist", "--binary", stripped, "--to", to, *options], check=True,
                       env={**os.environ, "CETCD_DIST_LEVEL": "1"})


@pytest.fixture(scope="module")
def packed(tmp_path_factory):
    """The folder of the packages, and the package unpacked."""
    if not shutil.which("dpkg-deb"):
        pytest.skip("dpkg-deb is not on this machine")
    folder = tmp_path_factory.mktemp("dist")
    pack(BINARY, folder)
    (package,) = folder.glob("*.deb")
    subprocess.run(["dpkg-deb", "--extract", str(package), str(folder / "root")], check=True)
    return folder, folder / "root"


@pytest.mark.variant
def test_the_installed_service_ends_alone(packed):
    unit = configparser.ConfigParser(strict=False, interpolation=None)
    unit.optionxform = str
    unit.read(packed[1] / "usr/lib/systemd/system/cetcd.service")
    service = unit["Service"]
    assert (service["KillMode"], service["Delegate"], service["OOMPolicy"]) == ("process", "yes", "continue")
    assert os.access(packed[1] / service["ExecStopPost"].lstrip("-/"), os.X_OK)
    command = service["ExecStart"].split()
    assert (packed[1] / command[0].lstrip("/")).exists() and (packed[1] / command[-1].lstrip("/")).exists()


@pytest.mark.variant
def test_systemd_takes_the_unit_as_it_is(packed):
    if not shutil.which("systemd-analyze"):
        pytest.skip("systemd-analyze is not on this machine")
    root = packed[1]
    # What the unit names beside the package's own files.
    (root / "bin").mkdir(exist_ok=True)
    shutil.copy("/bin/kill", root / "bin/kill")
    done = subprocess.run(["systemd-analyze", "verify", "--man=no", f"--root={root}", "/usr/lib/systemd/system/cetcd.service"], capture_output=True,
                          text=True, check=False)
    told = [line for line in done.stderr.splitlines() if "cetcd.service" in line and "Failed to create" not in line]
    assert not told, done.stderr


@pytest.mark.variant
def test_the_installed_program_runs_with_the_installed_settings(packed, tmp_path):
    root = packed[1]
    told = subprocess.run([str(root / "usr/bin/cetcd"), "--version"], capture_output=True, text=True, check=True).stdout
    assert told.startswith("cetcd ")
    assert (root / "etc/cetcd/cetcd.toml").stat().st_mode & 0o777 == 0o640
    settings = (root / "etc/cetcd/cetcd.toml").read_text()
    assert "/var/cache/cetcd/versions" in settings
    assert "_cetcd" in (root / "usr/share/bash-completion/completions/cetcd").read_text()
    assert (root / "usr/share/man/man1/cetcd-snapshot-restore.1.gz").exists()
    sums = subprocess.run(["sha256sum", "--check", "SHA256SUMS"], cwd=packed[0], capture_output=True, text=True, check=False)
    assert sums.returncode == 0, sums.stdout + sums.stderr


@pytest.mark.variant
@pytest.mark.alone
def test_lintian_reports_no_errors(packed):
    (package,) = packed[0].glob("*.deb")
    done = subprocess.run([prepared("lintian"), "--fail-on", "error", package], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.variant
def test_only_the_tarball_has_a_readme_at_its_top(packed):
    (tarball,) = packed[0].glob("*.tar.gz")
    with tarfile.open(tarball) as archive:
        top = {name.split("/")[1] for name in archive.getnames() if "/" in name}
    assert top == {"README.md", "README.zh-CN.md", "etc", "usr"}
    assert not list(packed[1].glob("*.md"))


@pytest.mark.variant
def test_the_installed_manual_has_no_dead_links(packed):
    assert dead_links(packed[1] / "usr/share/doc/cetcd") == []


def with_stubs(folder, **scripts):
    """Returns an environment in which these shell scripts replace the programs of the same names."""
    folder.mkdir()
    for name, script in scripts.items():
        path = folder / name.replace("_", "-")
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
    return {"PATH": f"{folder}:/usr/bin:/bin"}


@pytest.mark.parametrize(("previous", "action"), [("", "enable"), ("0.0.1", "update-state")])
@pytest.mark.variant
def test_only_the_first_installation_enables_the_service(tmp_path, previous, action):
    record = f'echo "${{0##*/}} $*" >>{tmp_path}/calls'
    environment = with_stubs(tmp_path / "bin", getent="true", systemctl=record, deb_systemd_helper=record, deb_systemd_invoke=record)
    subprocess.run([ROOT / "deploy/deb/postinst", "configure", previous], env={**environment, "DPKG_ROOT": str(tmp_path)}, check=True)
    calls = (tmp_path / "calls").read_text().splitlines()
    assert [call for call in calls if "enable" in call or "update-state" in call] == [f"deb-systemd-helper {action} cetcd.service"]


@pytest.mark.parametrize(
    ("before", "unit_group", "after"),
    [((0, 0o640), "", (4242, 0o640)), ((0, 0o644), "", (4242, 0o640)), ((0, 0o666), "4343", (4343, 0o640)), ((7, 0o660), "", (7, 0o660))],
    ids=["installation", "upgrade", "drop-in", "closed-by-hand"],
)
def test_only_root_and_the_service_can_read_the_settings(tmp_path, before, unit_group, after):
    if os.geteuid():
        pytest.skip("giving files away takes root")
    settings, old = tmp_path / "etc/cetcd/cetcd.toml", tmp_path / "etc/cetcd/cetcd.toml.dpkg-old"
    settings.parent.mkdir(parents=True)
    for file in (settings, old):
        file.touch()
        os.chown(file, 0, before[0])
        file.chmod(before[1])
    # This machine has no group cetcd, so the number 4242 stands for it.
    chgrp = 'exec chown ":$(echo "$1" | sed s/cetcd/4242/)" "$2"'
    stubs = {"getent": '[ -n "$2" ]', "systemctl": f"echo {unit_group}", "chgrp": chgrp, "dpkg_statoverride": "false"}
    environment = with_stubs(tmp_path / "bin", **stubs, deb_systemd_helper="true", deb_systemd_invoke="true")

    subprocess.run([ROOT / "deploy/deb/postinst", "configure", "0.7.0"], env={**environment, "DPKG_ROOT": str(tmp_path)}, check=True)
    assert (settings.stat().st_gid, settings.stat().st_mode & 0o777) == after
    assert not old.stat().st_mode & 0o007


@pytest.mark.parametrize(("systemd", "result", "released"), [(257, "success", False), (257, "resources", True), (258, "success", True)])
@pytest.mark.variant
def test_controllers_are_released_only_if_systemd_needs_it(packed, tmp_path, systemd, result, released):
    unit = tmp_path / "cetcd.service"
    deepest_first = [unit / "cetcd/0123456789abcdef", unit / "cetcd", unit]
    deepest_first[0].mkdir(parents=True)
    for group in deepest_first:
        (group / "cgroup.subtree_control").write_text("cpu io memory\n")
    environment = {**with_stubs(tmp_path / "bin", systemctl=f"echo 'systemd {systemd} ({systemd}.1-1)'"), "SERVICE_RESULT": result}
    log = subprocess.check_output([packed[1] / "usr/lib/cetcd/release-cgroups", unit], env=environment, text=True)
    assert [Path(line.split(" in ")[1]) for line in log.splitlines()] == (deepest_first if released else [])
    written = {(group / "cgroup.subtree_control").read_text() for group in deepest_first}
    assert written == {"-cpu -io -memory\n" if released else "cpu io memory\n"}


@pytest.mark.parametrize(("leaf", "status", "released"), [("main", "KILL", True), ("serve", "219", True), ("serve", "KILL", False)])
@pytest.mark.variant
def test_controllers_are_released_without_a_delegated_subgroup(tmp_path, leaf, status, released):
    (tmp_path / leaf).mkdir()
    control = tmp_path / "cgroup.subtree_control"
    control.write_text("cpu memory\n")
    environment = {**with_stubs(tmp_path / "bin", systemctl="echo 'systemd 257'"), "EXIT_STATUS": status}
    subprocess.run([ROOT / "deploy/systemd/release-cgroups", tmp_path], env=environment, check=True)
    assert control.read_text() == ("-cpu -memory\n" if released else "cpu memory\n")


@pytest.mark.parametrize(("systemd", "previous", "delegated"), [(257, "", True), (252, "", False), (257, "0.7.0", True)])
@pytest.mark.variant
def test_installation_and_upgrade_delegate_a_subgroup_if_systemd_can(tmp_path, systemd, previous, delegated):
    shipped = tmp_path / "usr/share/cetcd"
    shipped.mkdir(parents=True)
    shutil.copy(ROOT / "deploy/systemd/subgroup.conf", shipped)
    stubs = with_stubs(tmp_path / "bin", getent="true", systemctl=f"echo 'systemd {systemd}'", deb_systemd_helper="true", deb_systemd_invoke="true")

    for script, arguments, expected in [("postinst", ["configure", previous], delegated), ("postrm", ["purge"], False)]:
        subprocess.run([ROOT / "deploy/deb" / script, *arguments], env={**stubs, "DPKG_ROOT": str(tmp_path)}, check=True)
        assert (tmp_path / "etc/systemd/system/cetcd.service.d/cetcd-subgroup.conf").exists() == expected


@pytest.mark.parametrize("state", ["running", "degraded", "", "stopping"])
@pytest.mark.variant
def test_clusters_are_stopped_only_at_system_shutdown(tmp_path, state):
    start = "{ path=/usr/bin/cetcd ; argv[]=/usr/bin/cetcd serve --data-dir /srv/etcd data --config /etc/c.toml ; ignore_errors=no }"
    systemctl = f"case $* in is-system-running) echo {state} ;; *ExecStart*) echo '{start}' ;; *) echo etcds ;; esac"
    environment = with_stubs(tmp_path / "bin", systemctl=systemctl, setpriv='printf "%s|" "$@"', grep="false")
    called = subprocess.check_output([ROOT / "deploy/systemd/stop-clusters"], env=environment, text=True)
    shutdown = "--reuid=etcds|--regid=etcds|--init-groups|cetcd|--data-dir|/srv/etcd data|shutdown|--yes|"
    assert called == (shutdown if state == "stopping" else "")


@pytest.mark.variant
def test_the_same_program_gives_the_same_packages(packed, tmp_path):
    pack(BINARY, tmp_path)
    assert (tmp_path / "SHA256SUMS").read_text() == (packed[0] / "SHA256SUMS").read_text()


@pytest.mark.variant
def test_the_sbom_names_what_is_shipped_and_nothing_that_only_tests_use(packed):
    components = json.loads((packed[1] / "usr/share/doc/cetcd/sbom.cdx.json").read_text())["components"]
    names = {one["purl"].rpartition("@")[0] for one in components}
    assert {"pkg:cargo/rustls", "pkg:cargo/libsqlite3-sys", "pkg:npm/react"} <= names
    assert not {"pkg:cargo/proptest", "pkg:npm/playwright-core"} & names
    assert [one["purl"] for one in components if not one["licenses"]] == []


@pytest.mark.variant
def test_the_published_schema_is_that_of_the_binary(packed):
    (schema,) = packed[0].glob("*.schema.json")
    assert schema.read_bytes() == subprocess.check_output([BINARY, "api", "schema"])


@pytest.mark.variant
def test_every_release_file_has_a_checksum(packed):
    listed = [line.split()[1] for line in (packed[0] / "SHA256SUMS").read_text().splitlines()]
    assert sorted([*listed, "SHA256SUMS"]) == sorted(file.name for file in packed[0].iterdir() if file.is_file())


@pytest.mark.variant
def test_the_packaged_chart_runs_the_packaged_image(packed):
    (chart,), (image,) = packed[0].glob("cetcd-*.tgz"), packed[0].glob("*.oci.tar")
    with tarfile.open(image) as archive:
        (name,) = json.load(archive.extractfile("manifest.json"))[0]["RepoTags"]
    helm = [Path(prepared("kube"), "helm"), "template", chart, "--kube-version=1.34.0", "--include-crds", "--set=masterKeySecret=key,tlsSecret=api"]
    rendered = subprocess.check_output(helm, text=True)
    assert f'image: "{name}"' in rendered and "kind: CustomResourceDefinition" in rendered


@pytest.mark.variant
def test_the_packaged_etcd_chart_has_the_files_that_it_links_to(packed):
    (chart,) = packed[0].glob("etcd-*.tgz")
    helm = [Path(prepared("kube"), "helm"), "template", "orders", chart, "--kube-version=1.34.0"]
    assert "kind: EtcdInstance" in subprocess.check_output(helm, text=True)


@pytest.mark.parametrize("transport", ["docker-archive", "oci-archive"])
@pytest.mark.variant
def test_the_image_is_readable_in_both_archive_formats(packed, tmp_path, transport):
    (image,), skopeo = packed[0].glob("*.oci.tar"), prepared("skopeo")
    # Copying checks the digest of the layer.
    subprocess.run([skopeo, "--insecure-policy", "copy", f"{transport}:{image}", f"dir:{tmp_path}/copy"], check=True)
    config = json.loads(subprocess.check_output([skopeo, "inspect", "--config", f"dir:{tmp_path}/copy"]))["config"]
    assert (config["Entrypoint"], config["User"]) == (["/usr/bin/cetcd"], "65532:65532")


@pytest.fixture
def in_container(packed, tmp_path):
    """What to put before a command so that it runs in a container of the image, whose root cannot be written."""
    if subprocess.run(["unshare", "--mount", "--net", "true"], check=False).returncode:
        pytest.skip("only where namespaces may be made, as by root")
    static = [etcd.parent for etcd in VERSIONS.glob("v*/etcd") if subprocess.run(["ldd", etcd], capture_output=True, check=False).returncode]
    etcd = max(static) if static else pytest.skip("no etcd here is static, as its own releases are")
    umoci, runc = prepared("umoci"), [prepared("runc"), "--root", tmp_path / "state"]
    (image,) = packed[0].glob("*.oci.tar")
    shutil.unpack_archive(image, tmp_path / "image")
    tag = subprocess.run([umoci, "list", "--layout", "image"], cwd=tmp_path, check=True, capture_output=True, text=True).stdout.strip()
    subprocess.run([umoci, "unpack", "--image", f"image:{tag}", "bundle"], cwd=tmp_path, check=True)
    bundle = tmp_path / "bundle"
    config = json.loads((bundle / "config.json").read_text())
    config["root"]["readonly"], config["process"]["terminal"] = True, False
    config["process"]["env"].append("CETCD_ETCD_VERSIONS_DIR=/versions")
    # A new volume begins as the image's folder.
    bound = {"/var/lib/cetcd": bundle / "rootfs/var/lib/cetcd", "/tmp": bundle / "rootfs/tmp", f"/versions/{etcd.name}": etcd}
    config["mounts"] = [mount for mount in config["mounts"] if mount["destination"] not in bound]
    config["mounts"] += [{"destination": to, "source": str(source), "type": "bind", "options": ["bind"]} for to, source in bound.items()]
    (bundle / "config.json").write_text(json.dumps(config))
    name = f"cetcd-test-{os.getpid()}"
    with subprocess.Popen([*runc, "run", "--bundle", bundle, name], stdin=subprocess.DEVNULL):
        try:
            until("it serves", (bundle / "rootfs/var/lib/cetcd/data/api.url").exists)
            yield [*runc, "exec", name]
        finally:
            subprocess.run([*runc, "delete", "--force", name], check=False)


@pytest.mark.variant
def test_a_container_of_the_image_runs_a_cluster(in_container):
    for command in ("create orders", "ctl orders -- put hello world", "ctl orders -- get hello"):
        said = subprocess.run([*in_container, "cetcd", *command.split()], check=True, stdout=subprocess.PIPE, text=True, timeout=60).stdout
    assert said.split() == ["hello", "world"]


@pytest.fixture
def under_systemd(tmp_path, e2e):
    """What to put before a command so that it runs under a real systemd, with `tmp_path` at /mnt."""
    unified = [line.split()[1] for line in Path("/proc/mounts").read_text().splitlines() if line.split()[2] == "cgroup2"]
    if not (e2e and unified and os.access(unified[0], os.W_OK) and Path("/usr/lib/systemd/systemd").exists() and shutil.which("dpkg-deb")):
        pytest.skip("only in the long form, as root on Debian or Ubuntu, with systemd installed and control groups of version 2")
    own = Path("/proc/self/cgroup").read_text().split("0::/")[1].strip()
    group = Path(unified[0], own, f"cetcd-test-{os.getpid()}")
    group.mkdir()
    namespaces = ["--mount", "--pid", "--cgroup", "--net", "--uts", "--ipc"]
    with subprocess.Popen(["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', group,
                           "unshare", *namespaces, "--kill-child", ROOT / "tests/systemd/boot", tmp_path]) as machine:
        try:
            init = until("it has a first process", lambda: subprocess.run(["pgrep", "-P", str(machine.pid)], capture_output=True, check=False).stdout)
            init = init.decode().strip()
            # Only from then on is its root not this machine's.
            until("that is systemd", lambda: Path(f"/proc/{init}/comm").read_text() == "systemd\n")
            inside = ["nsenter", "--target", init, *namespaces, "--root", "--wd", "env", "-i", "PATH=/usr/sbin:/usr/bin"]
            until("systemd has started", lambda: subprocess.run([*inside, "systemctl", "is-active", "multi-user.target"], check=False).returncode == 0)
            yield inside
        finally:
            machine.kill()
            until("all of it has ended", lambda: "populated 0" in (group / "cgroup.events").read_text())
            for folder, _, _ in os.walk(group, topdown=False):
                os.rmdir(folder)


@pytest.mark.e2e
@pytest.mark.timeout(600)
@pytest.mark.variant
@pytest.mark.parametrize("first", ["former", "next"])
def test_clusters_continue_while_systemd_stops_downgrades_and_upgrades_the_service(under_systemd, tmp_path, version, first):
    if former := os.environ.get("CETCD_TEST_FORMER_DIST"):
        shutil.copytree(former, tmp_path / "former")
    else:
        pack(BINARY, tmp_path / "former", "--version", "0.0.1")
    pack(BINARY, tmp_path / "next")
    subprocess.run([BINARY, "versions", "export", tmp_path / "bundle.tar.gz", version], check=True)
    shutil.copy(ROOT / "tests/systemd/life", tmp_path)
    subprocess.run([*under_systemd, "/mnt/life", first], check=True, timeout=240)


@pytest.mark.e2e
@pytest.mark.variant
def test_upgrade_keeps_a_disabled_service_disabled(under_systemd, packed, tmp_path):
    (package,) = packed[0].glob("*.deb")
    shutil.copy(package, tmp_path / "cetcd.deb")
    shutil.copy(ROOT / "tests/systemd/upgrades", tmp_path)
    subprocess.run([*under_systemd, "/mnt/upgrades"], check=True, timeout=240)


@pytest.mark.e2e
@pytest.mark.timeout(900)
@pytest.mark.variant
def test_lost_host_is_recovered_with_the_three_commands_of_the_guide(under_systemd, packed, tmp_path, version):
    commands = "".join(blocks("Recover a lost host", "sh"))
    assert len(commands.splitlines()) <= 3
    (tmp_path / "guide").write_text(commands)
    (package,) = packed[0].glob("*.deb")
    shutil.copy(package, tmp_path / "cetcd.deb")
    shutil.copy(prepared("minio"), tmp_path / "minio")
    subprocess.run([BINARY, "versions", "export", tmp_path / "bundle.tar.gz", version], check=True)
    shutil.copy(ROOT / "tests/systemd/lost-host", tmp_path)
    (tmp_path / "safe").mkdir()
    subprocess.run([*under_systemd, "/mnt/lost-host", version], stdin=subprocess.DEVNULL, check=True, timeout=600)
