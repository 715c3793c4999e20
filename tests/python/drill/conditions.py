"""Conditions that last for several steps. Each public method is a step, with `-` in place of `_`."""

import contextlib
import shutil
import subprocess

from support.disk import leave_free
from support.shifted_clock import DAY

from .reports import Alerts
from .site import CLOCK_BEHIND, DISK_SIZE

FREE_BYTES = {"small": 190 << 20, "full": 60 << 20}
CLOCK_ERRORS = {"ahead": 21 * DAY, "behind": -21 * DAY}


class Conditions:
    def __init__(self, owner):
        self._owner, self._site = owner, owner.site

    def disk(self, how):
        """The host's disk is `small` or `full`."""
        home = self._site.server.home
        shutil.rmtree(self._site.spare())
        leave_free(home, FREE_BYTES[how])
        self._site.obstruct().callback(subprocess.run, ["mount", "-o", f"remount,size={DISK_SIZE}", home], check=True)

    def storage(self, _away):
        obstacles = self._site.obstruct()
        obstacles.enter_context(self._site.bucket.away(self._site.frozen))
        obstacles.enter_context(lasting_cause(self._owner, "BackupStorageUsable"))

    def clock(self, how):
        """The host's clock is weeks `ahead` or `behind`, or `right`."""
        clock = self._site.clock
        clock.set_forward(clock.behind - CLOCK_BEHIND + CLOCK_ERRORS.get(how, 0))

    def cli(self, how):
        """The command of each change that has a task is `suspended` or `killed` once the service has accepted it."""
        self._owner.commands.interruption = how

    def all_clear(self):
        """Ends every condition, and resumes the suspended commands."""
        self._site.remove_obstacles()
        if self._site.clock:
            self.clock("right")
        self._owner.commands.resume_all()
        self._owner.await_archive()


@contextlib.contextmanager
def lasting_cause(owner, *conditions):
    """The block holds a fault for these conditions, so none of their alerts may be resolved in it. Yields its alerts."""
    instance = owner.id
    alerts = Alerts(owner.site.receiver, instance)
    yield alerts
    if owner.exists(instance):
        for name in alerts.resolved(conditions):
            owner.site.object(f"the alert {name} was resolved while its cause remained")
