"""The recipes for attaching and migrating each kind of deployment work together, as written."""

import re
import shlex

import pytest
from support.command import cetcd
from support.guides import commands
from support.source import HOSTS, Source, another_machine
from test_attach import served
from test_migrate_deployments import K3s, jwt_flag
from test_other_sdks import prepared

DEPLOYMENTS = ["kubeadm", "k3s", "bitnami", "patroni"]


@pytest.mark.timeout(300)
@pytest.mark.parametrize("deployment", DEPLOYMENTS)
@pytest.mark.variant
def test_recipe_attaches_and_starts_a_migration(deployment, tmp_path, version):
    attaches = [line for line in commands("docs/guides/attach.md", "Recipes") if line.startswith("cetcd attach ")]
    heading, name = ("Start", "prod") if deployment == "kubeadm" else ("Recipes for other deployments", deployment)
    *_, start = (line for line in commands("docs/guides/migrate.md", heading) if line.startswith(f"cetcd migrate start {name} "))
    recipe = [dict(zip(DEPLOYMENTS, attaches, strict=True))[deployment], start.replace(f" {name} ", " prod ")]
    with another_machine(prepared("ip")) as prefix:
        if deployment == "k3s":
            source, folder = K3s(tmp_path, version, HOSTS[:1], prefix), tmp_path
            for ending in ("crt", "key"):
                (folder / f"client.{ending}").symlink_to(source.pki.folder / f"healthcheck-client.{ending}")
        else:
            flags = [jwt_flag(tmp_path / "jwt.pem")] if deployment == "bitnami" else []
            source = Source(tmp_path, version, HOSTS[:1], prefix=prefix, tls=deployment == "kubeadm", flags=flags)
            folder = tmp_path / "pki/etcd"
        with source, served() as server:
            if deployment == "bitnami":
                source.enable_auth("backup", "first")
            before = source.state()
            for line in recipe:
                local = re.sub(r"\$TLS|\$T|/etc/kubernetes/pki/etcd", str(folder), line.replace("URLS", source.urls[0]))
                cetcd(server, *shlex.split(local)[1:], stdin="password-of-root\n")
            cetcd(server, "migrate", "abort", "prod")
            assert source.state() == before
