"""`cetcd versions add`, against a local download site."""

import functools
import hashlib
import http.server
import os
import platform
import shutil
import stat
import subprocess
import tarfile
import threading

import pytest
from support.server import BINARY

VERSION = "v3.6.999"
ARCHIVE = f"etcd-{VERSION}-linux-{'arm64' if platform.machine() == 'aarch64' else 'amd64'}"


class Site:
    """A download site with one release, and a host that uses it."""

    def __init__(self, folder, port):
        self.folder, self.versions, self.release = folder, folder / "versions", folder / "site" / VERSION
        self.url = f"http://127.0.0.1:{port}/{{version}}/etcd-{{version}}-{{os}}-{{arch}}.tar.gz"
        self.release.mkdir(parents=True)

    def publish(self, reports=VERSION, comment=""):
        program = self.folder / "etcd"
        program.write_text(f"#!/bin/sh\n# {comment}\necho 'etcd Version: {reports[1:]}'\n")
        archive = self.release / f"{ARCHIVE}.tar.gz"
        with tarfile.open(archive, "w:gz") as files:
            files.add(program, f"{ARCHIVE}/etcd")
        line = f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}\n"
        (self.release / "SHA256SUMS").write_text(f"{'0' * 64}  etcd-{VERSION}-windows-amd64.zip\n{line}")
        return line

    def add(self, version=VERSION, download="true"):
        environment = {name: value for name, value in os.environ.items() if not name.startswith("CETCD_")} | {
            "CETCD_DATA_DIR": str(self.folder / "data"),
            "CETCD_ETCD_VERSIONS_DIR": str(self.versions),
            "CETCD_ETCD_DOWNLOAD": download,
            "CETCD_ETCD_DOWNLOAD_URL": self.url,
            "CETCD_ETCD_SEARCH_PATH": "false",
            "NO_PROXY": "127.0.0.1",
        }
        command = [BINARY, "versions", "add", version]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False, umask=0o077)


@pytest.fixture
def site(tmp_path):
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=tmp_path / "site")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as httpd:
        threading.Thread(target=httpd.serve_forever, kwargs={"poll_interval": 0.02}).start()
        yield Site(tmp_path, httpd.server_port)
        httpd.shutdown()


def test_release_is_verified_installed_and_pinned(site):
    line = site.publish()
    done = site.add(VERSION[1:])
    assert done.returncode == 0, done.stderr
    for said in ("trusts the download site", f"`cetcd create` uses {VERSION}", "automatic patching", line[:64]):
        assert said in done.stderr
    assert (site.versions / "SHA256SUMS").read_text() == line
    modes = [stat.S_IMODE((site.versions / name).stat().st_mode) for name in (VERSION, f"{VERSION}/etcd", "SHA256SUMS")]
    assert modes == [0o755, 0o755, 0o644], "the service's user can read them"
    assert "already installed" in site.add().stderr


def test_version_probe_lets_etcd_3_4_run_on_arm64(site):
    site.publish(comment='The check of etcd 3.4 on arm64:\n[ "$ETCD_UNSUPPORTED_ARCH" = arm64 ] || exit 1')
    done = site.add()
    assert done.returncode == 0, done.stderr


def test_pinned_sum_outlasts_a_changed_site(site):
    line = site.publish()
    assert site.add().returncode == 0
    shutil.rmtree(site.versions / VERSION)
    site.publish(comment="replaced")
    done = site.add()
    assert done.returncode == 1 and f"not {line[:64]}" in done.stderr, done.stderr
    assert os.listdir(site.versions) == ["SHA256SUMS"]


@pytest.mark.parametrize(
    ("fault", "said"),
    [
        (lambda site: (site.release / f"{ARCHIVE}.tar.gz").write_text("other"), "The download was discarded"),
        (lambda site: (site.release / f"{ARCHIVE}.tar.gz").unlink(), "cannot download"),
        (lambda site: (site.release / "SHA256SUMS").unlink(), "is a published release"),
        (lambda site: (site.release / "SHA256SUMS").write_text("<html>Sign in</html>"), f"no line for {ARCHIVE}"),
        (lambda site: site.publish(reports="v3.6.1"), "reports version v3.6.1"),
    ],
)
def test_failed_download_installs_and_pins_nothing(site, fault, said):
    site.publish()
    fault(site)
    done = site.add()
    assert done.returncode == 1 and said in done.stderr, done.stderr
    assert os.listdir(site.versions) == []


@pytest.mark.parametrize("version", ["v3.5.0", "v3.5.2", "v3.8.0", "v3.6.0-rc.1", "v3.4.13.tke.2"])
def test_unsupported_version_is_refused(site, version):
    done = site.add(version)
    assert done.returncode == 1 and f"etcd {version} is not supported" in done.stderr, done.stderr


def test_nothing_is_downloaded_while_downloads_are_off(site):
    site.publish()
    done = site.add(download="false")
    assert done.returncode == 1 and "CETCD_ETCD_DOWNLOAD=true" in done.stderr, done.stderr
