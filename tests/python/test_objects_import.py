"""Importing the data of a real kube-apiserver."""

import pytest
from support.apiserver import apiserver
from support.clients import Sdk
from support.imports import Source, expect_same_keys, imported, keys_of
from support.light_bed import needs_light_bed

pytestmark = [*needs_light_bed, pytest.mark.variant]


def test_data_of_a_kube_apiserver_is_imported(own_server, version, tmp_path):
    home = tmp_path / "kubernetes"
    home.mkdir()
    with apiserver(home, version, "default") as (kubectl, _):
        kubectl("create", "configmap", "marker", "--from-literal=moved=yes")
    # The API server and its etcd have been killed. Starting etcd again replays the WAL, and nothing else writes.
    (home / "store/m0").rename(tmp_path / "source")
    with Source(tmp_path, version) as source:
        # Events and the API server's own lease would expire during the comparison.
        for lease in source.ctl("lease", "list").splitlines()[1:]:
            source.ctl("lease", "revoke", lease)
        keys, snapshot = keys_of(version, source.url), source.save(tmp_path / "kubernetes.db")
    assert len(keys[1]) > 100 and b"/registry/configmaps/default/marker" in snapshot.read_bytes()
    expect_same_keys(Sdk(own_server), imported(own_server, snapshot), keys, tmp_path)
