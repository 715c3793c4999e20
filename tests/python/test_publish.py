"""`scripts/publish` against a real registry on loopback. The images have a small program in place of cetcd."""

import itertools
import json
import os
import shutil
import socket
import subprocess
from pathlib import Path

import pytest
from support.server import ROOT, free_port
from support.waiting import until
from test_package import prepared

VERSION = "1.2.3"
CHARTS = ("cetcd", "etcd")


def run(*command: str | Path, **options) -> str:
    return subprocess.check_output(command, text=True, **options)


@pytest.fixture
def builds(tmp_path: Path) -> list[Path]:
    for name in CHARTS:
        chart = shutil.copytree(ROOT / "deploy/helm" / name, tmp_path / name)
        run("sed", "-i", "-E", rf"s/^(version|appVersion): .*/\1: {VERSION}/", chart / "Chart.yaml")
    for machine, architecture in (("x86_64", "amd64"), ("aarch64", "arm64")):
        folder = tmp_path / architecture
        folder.mkdir()
        sbom = folder / f"cetcd-{VERSION}.cdx.json"
        sbom.write_text(machine)
        image = folder / f"cetcd-{VERSION}-linux-{machine}.oci.tar"
        run(ROOT / "scripts/image", "/bin/true", sbom, VERSION, architecture, image, env={**os.environ, "CETCD_DIST_LEVEL": "1"})
        shutil.copy(image, folder / f"cetcd-{VERSION}-linux-{machine}.with-etcd.tar")
        for name in CHARTS:
            run("tar", "-czf", folder / f"{name}-{VERSION}.tgz", "-C", tmp_path, name)
        (folder / "SHA256SUMS").write_text(run("sha256sum", *(path.name for path in folder.iterdir()), cwd=folder))
    return [tmp_path / "amd64", tmp_path / "arm64"]


@pytest.fixture
def registry(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    prepared("skopeo")
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:{prepared('kube')}")
    port = free_port()
    storage = {"filesystem": {"rootdirectory": str(tmp_path / "registry")}}
    config = tmp_path / "registry.yml"
    config.write_text(json.dumps({"version": "0.1", "log": {"level": "error"}, "storage": storage, "http": {"addr": f"127.0.0.1:{port}"}}))

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen([prepared("docker-registry"), "serve", config], stdout=subprocess.DEVNULL) as process:
        try:
            until("the registry listens", listens)
            yield f"127.0.0.1:{port}"
        finally:
            process.kill()


@pytest.mark.variant
def test_published_chart_names_an_image_for_both_architectures(builds, registry, tmp_path):
    release = tmp_path / "release"
    publish = [ROOT / "scripts/publish", "--version", VERSION, "--registry", f"{registry}/Owner", "--plain-http", "--to", release]

    damaged = shutil.copytree(builds[1], tmp_path / "damaged")
    (damaged / f"cetcd-{VERSION}.tgz").write_text("")
    for folders, error in (([builds[0]], "aarch64.oci.tar"), ([builds[0], damaged], "does not match")):
        refused = subprocess.run([*publish, *folders], capture_output=True, text=True, check=False)
        assert refused.returncode == 1 and error in refused.stderr
    assert not release.exists() and not (tmp_path / "registry").exists()

    run(*publish, *builds)
    image = f"{registry}/owner/cetcd:{VERSION}"
    for architecture, name in itertools.product(("amd64", "arm64"), (image, f"{registry}/owner/cetcd-etcd:{VERSION}")):
        config = run("skopeo", "--override-arch", architecture, "inspect", "--config", "--tls-verify=false", f"docker://{name}")
        assert json.loads(config)["architecture"] == architecture

    render = ["helm", "template", "cetcd", f"oci://{registry}/owner/charts/cetcd", "--version", VERSION, "--plain-http"]
    render += ["--set", "masterKeySecret=key,tlsSecret=tls"]
    refused = subprocess.run(render, capture_output=True, text=True, check=False)
    assert refused.returncode == 1 and "Set etcd.repository" in refused.stderr
    assert "example.com/etcd:" in run(*render, "--set", "registry=example.com")

    render += ["--set", "etcd.repository=gcr.io/etcd-development/etcd"]
    manifests = run(*render)
    assert image in manifests and "localhost/" not in manifests
    for value, expected in (("registry=example.com", f"example.com/cetcd:{VERSION}"), ("image=example.com/own:1", "example.com/own:1")):
        manifests = run(*render, "--set", value)
        assert expected in manifests and image not in manifests

    etcd = run("helm", "template", "orders", f"oci://{registry}/owner/charts/etcd", "--version", VERSION, "--plain-http")
    assert "kind: EtcdInstance" in etcd

    assert run("sha256sum", "--check", "SHA256SUMS", cwd=release).count(": OK") == 8
    assert (release / f"cetcd-{VERSION}-linux-aarch64.cdx.json").read_text() == "aarch64"
