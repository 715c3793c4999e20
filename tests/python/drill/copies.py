"""Boots a copy of the host beside the original, and checks that the original keeps its backups."""

import shutil
import time

from support.clones import cloned

from .site import copy

# Long enough for the copy to ask for the storage, and then to use it.
RUN_SECONDS = 12
PATIENCE = "--timeout=60s"


def run_copy(owner, image, has_own_url):
    """The copy's user follows its advice, writes, and then deletes the instance with its backups."""
    site = owner.site
    settings = dict(site.server.settings)
    if has_own_url:
        settings["CETCD_BACKUP_URL"] = f"file://{site.folder}/staging-{next(owner.numbers)}"
    before = site.bucket.names(f"{owner.id}/data")
    site.has_other_writers |= not has_own_url

    with cloned(image.path(site.server.data_dir), settings) as clone:

        def run(*words):
            done = clone.run(*words, check=False)
            site.note(f"On the copy: $ cetcd {' '.join(words)}  # exit code {done.returncode}\n{done.stdout}")

        if not clone.start():
            site.note(clone.server.log_tail(3))
            run(*owner.follower.remedies(clone.server.log_tail(3))[0])
            assert clone.start(), "dead end: the copy does not start after its own advice"
        run("kv", "put", owner.id, "key/stray", "written on the copy")
        time.sleep(RUN_SECONDS)
        run("settings", owner.id, "--delete-backups", "on", PATIENCE)
        run("delete", owner.id, "--discard-data", PATIENCE)
        clone.server.stop()

    deleted = before - site.bucket.names(f"{owner.id}/data")
    assert not deleted, f"the copy deleted the original's backups: {sorted(deleted)}"


def run_in_place(owner):
    """The copy has production's path and no `backup.machine`. Its user writes, backs up, and deletes production's snapshots."""
    site, server = owner.site, owner.site.server
    before = site.bucket.names(owner.id) | site.bucket.names("archive") | site.bucket.names("control-plane")
    settings = server.settings
    original = server.data_dir.rename(site.spare("production"))
    copy(original, server.data_dir)
    server.settings = {name: value for name, value in settings.items() if name != "CETCD_BACKUP_MACHINE"}

    site.note("On the copy:")
    site.power_on()
    with owner.client() as client:
        client.put("key/stray", "written on the copy")
    site.run("snapshot", "create", owner.id, "of-the-copy", PATIENCE)
    for snapshot in site.ask("DescribeEtcdSnapshots", InstanceId=owner.id)["Snapshots"]:
        if snapshot["Name"] != "of-the-copy":
            site.run("snapshot", "delete", owner.id, snapshot["Name"], PATIENCE, check=False)
    server.stop()
    site.power_off()

    after = site.bucket.names(owner.id) | site.bucket.names("archive") | site.bucket.names("control-plane")
    assert after == before, f"the copy changed the original's backups: {sorted(after ^ before)}"
    shutil.rmtree(server.data_dir)
    original.rename(server.data_dir)
    server.settings = settings
    site.has_other_writers = True
