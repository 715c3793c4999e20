"""The parts of a large upload, and their merge."""

import os
import time
from collections.abc import Iterator
from typing import NamedTuple

import pytest
from support.command import cetcd, output_of
from support.etcd import Client
from support.members import made
from support.server import Server, needs_own_members
from support.sites import host
from support.storage_providers import Refusal, Request
from support.strict_bucket import StrictBucket

pytestmark = [needs_own_members, pytest.mark.timeout(600)]
MIB = 1 << 20


class Site(NamedTuple):
    server: Server
    bucket: StrictBucket


@pytest.fixture(scope="module")
def site(version: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """A service on COS with the instance `orders`, whose snapshots have two parts."""
    with StrictBucket(provider="cos") as bucket, host(bucket.settings()) as server:
        _, etcd, certificates = made(server.start(), version, tmp_path_factory.mktemp("orders"), 1, name="orders")
        cetcd(server, "backup-policy", "delete", "orders", "default-backup-policy")
        with Client(etcd["Endpoint"], certificates) as client:
            for number in range(18):
                client.put(f"large/{number}", os.urandom(500_000).hex(), timeout=60)
        # Free pages may have old copies of the values, which would enlarge the snapshots.
        cetcd(server, "defrag", "orders")
        yield Site(server, bucket)


def is_merge(request: Request) -> bool:
    return request.method == "POST" and "uploadId" in request.query


def test_merge_that_fails_with_status_200_is_repeated(site: Site) -> None:
    failures = [(200, "InternalError")] * 2
    site.bucket.fault = lambda request, _: failures.pop() if is_merge(request) and failures else None
    cetcd(site.server, "snapshot", "create", "orders", "repeated")
    cetcd(site.server, "snapshot", "verify", "orders", "repeated")
    assert not failures


def test_merge_that_keeps_failing_is_reported(site: Site) -> None:
    site.bucket.fault = lambda request, _: (200, "InternalError") if is_merge(request) else None
    assert "InternalError" in output_of(site.server, "doctor", code=6)


@pytest.mark.variant
def test_merge_may_take_longer_than_another_request(site: Site) -> None:
    merges = []

    def delay(request: Request, _: str) -> Refusal | None:
        if is_merge(request):
            merges.append(request)
            time.sleep(65 if len(merges) == 1 else 0)
        return None

    site.bucket.fault = delay
    cetcd(site.server, "snapshot", "create", "orders", "slow")
    cetcd(site.server, "snapshot", "verify", "orders", "slow")
    assert len(merges) == 1


@pytest.mark.variant
def test_parts_of_an_import_reach_the_largest_quota(site: Site) -> None:
    site.bucket.fault = lambda *_: None
    cetcd(site.server, "snapshot", "create", "orders", "source")
    cetcd(site.server, "snapshot", "download", "orders", "source")
    quota = ("--disk-size", "300", "--option", "quota-backend-bytes=128GiB")
    instance = cetcd(site.server, "import", "source.db", "--new", "large", "--size", "1", *quota).strip()

    # The snapshot exceeds a usual part, but not one of which 10,000 hold that quota.
    (upload, *_) = site.bucket.requests("PUT", f"^{instance}/data/")
    assert "partNumber" not in upload.query and 8 * MIB < upload.uploaded < 128 * 1024 * MIB / 10_000
