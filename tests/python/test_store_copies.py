"""Copies of the store in a bucket that refuses some of their requests."""

import time

import pytest
from support.clients import Sdk
from support.command import cetcd
from support.members import health, made, problems
from support.minio import BUCKET, PREFIX, Minio
from support.server import NO_RATE_LIMIT, Server
from support.strict_bucket import Rules, StrictBucket
from support.waiting import until
from test_backup_azure import doctor

pytestmark = [pytest.mark.variant, pytest.mark.timeout(400)]
USABLE = "BackupStorageUsable"


def copies(minio):
    return {name for name in minio.list(f"{PREFIX}/control-plane/") if "/audit/" not in name}


def test_an_outdated_copy_is_reported_while_snapshots_work(version, tmp_path):
    with StrictBucket(Rules()) as bucket, Server({**NO_RATE_LIMIT, **bucket.settings()}) as server:
        server.start()
        until("the store is copied", lambda: copies(bucket.minio), 60)
        bucket.rules = Rules(denied_folder="control-plane")
        instance = made(server, version, tmp_path, 1)[0]
        until("the failure is reported", lambda: USABLE in problems(Sdk(server), instance), 90, 0.5)
        reported = health(Sdk(server), instance)[USABLE]
        for text in (str(reported), doctor(server)):
            assert "metadata store cannot be copied" in text and "AccessDenied" in text
        cetcd(server, "snapshot", "create", instance, "still-works")

        server.kill()
        server.start()
        assert health(Sdk(server), instance)[USABLE]["Since"] == reported["Since"]

        outdated, bucket.rules = copies(bucket.minio), Rules()
        until("the condition clears", lambda: USABLE not in problems(Sdk(server), instance), 60, 0.5)
        assert copies(bucket.minio) - outdated
        assert "metadata store" not in doctor(server)


def test_an_instance_with_its_own_bucket_reports_an_unwritable_store_bucket(version, tmp_path):
    with StrictBucket(Rules()) as bucket, Server({**NO_RATE_LIMIT, **bucket.settings()}) as server:
        bucket.minio.make_bucket("team-backups")
        server.start()
        settings = {"BackupSettings": {"BackupInterval": 86400, "MaxBackupCount": 3, "CosBucketName": "team-backups"}}
        instance = made(server, version, tmp_path, 1, AdvancedSettings=settings)[0]
        bucket.rules = Rules(denied_folder=BUCKET)
        # A restart saves the wait for the next probe.
        server.kill()
        server.start()
        until("the failure is reported", lambda: USABLE in problems(Sdk(server), instance), 60, 0.5)
        reason = health(Sdk(server), instance)[USABLE]["Reason"]
        assert "metadata store cannot be copied" in reason and "AccessDenied" in reason
        cetcd(server, "snapshot", "create", instance, "still-works")

        bucket.rules = Rules()
        until("the condition clears", lambda: USABLE not in problems(Sdk(server), instance), 60, 0.5)


def test_a_refused_deletion_does_not_repeat_the_upload():
    with Minio() as minio:
        credentials = minio.credentials_for("s3:ListBucket", "s3:GetObject", "s3:PutObject")
        with Server({**minio.settings(), **credentials}) as server:
            # Each start uploads a copy. Five are more than the service keeps.
            server.start()
            for count in range(1, 6):
                until("the store is copied", lambda count=count: len(copies(minio)) >= count, 60)
                server.kill()
                server.start()

            def is_quiet():
                before = copies(minio)
                time.sleep(12)  # longer than the pause between retries
                return copies(minio) == before

            until("the idle service stops uploading", is_quiet, 60)
