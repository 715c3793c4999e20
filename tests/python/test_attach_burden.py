"""cetcd does not overload an attached cluster, fill its quota, or count itself among its clients."""

import pytest
from support import archive
from support.command import cetcd, output_of
from support.members import problems
from support.migration import peer_flags, watch
from support.production import put_many
from support.server import free_port, installed
from support.waiting import until
from support.watched import Watched
from test_attach import served
from test_attach_data_loss import local_source

REFUSED = 3
pytestmark = pytest.mark.variant


@pytest.mark.alone  # an unoptimised build indexes these keys for most of a minute
@pytest.mark.parametrize("flags", [(), ("--archive",)], ids=["plain", "archived"])
def test_one_deletion_of_many_keys_is_recorded_and_previewed(version, tmp_path, flags):
    # These keys make a response that is larger than a fragment.
    prefix, keys = "/users/by-number/", 100_000
    with local_source(tmp_path / "source", version) as source, served(CETCD_CONSOLE_KEYS="write") as server:
        subject = Watched(server, source, tmp_path, flags)
        with subject.client() as client:
            put_many(client, prefix, keys)
        source.etcdctl("del", "--prefix", prefix)
        if flags:
            assert not archive.archived(server, subject.id, source.state()[0])["Gaps"]
        assert cetcd(server, "undo", "prod", "--prefix", prefix, "--deleted", "--dry-run", "-o", "json")["TotalCount"] == keys


def test_quota_is_found_without_metrics_on_the_client_port(tmp_path):
    source = local_source(tmp_path / "source", installed("v3.6"))
    source.flags = [f"--listen-client-http-urls=https://127.0.0.1:{free_port()}", f"--quota-backend-bytes={32 << 20}"]
    with source, served(CETCD_CONSOLE_KEYS="write") as server:
        subject = Watched(server, source, tmp_path, ())
        with subject.client() as client:
            put_many(client, "/large/", 2_200, b"x" * 10_000)
            source.etcdctl("del", "--prefix", "/large/")
            assert "does not fit the quota" in output_of(server, "undo", "prod", "--prefix", "/large/", "--deleted", "--yes", code=REFUSED)
            assert not source.etcdctl("alarm", "list").stdout
            put_many(client, "/more/", 550, b"x" * 10_000)
        until("the quota is reported", lambda: "QuotaLeft" in problems(subject.api, subject.id))


def test_watch_of_the_archive_is_not_a_client(version, tmp_path):
    with local_source(tmp_path / "source", version) as source, served() as server:
        Watched(server, source, tmp_path)
        cetcd(server, "migrate", "start", "prod", *peer_flags(source, None), "--size=1")
        until("no client is shown", lambda: "streams" not in cetcd(server, "migrate", "status", "prod"))
        with watch(source, source.urls, tmp_path / "watch"):
            until("one client is shown", lambda: "watch streams: 1," in cetcd(server, "migrate", "status", "prod"))
        until("no client is left", lambda: "streams" not in cetcd(server, "migrate", "status", "prod"))
        cetcd(server, "migrate", "finish", "prod", "--yes")
