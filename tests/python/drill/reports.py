"""Compares cetcd's status and alerts with what the drill knows to be true."""

import contextlib
import http.client
import threading
import time

# The status follows the cluster after a few observations, which take longer on a busy machine.
GRACE_SECONDS = 15
POLL_SECONDS = 2


class StatusMonitor(threading.Thread):
    """Objects to a status that reports an outage while every write succeeds."""

    def __init__(self, owner):
        super().__init__(daemon=True)
        self._owner = owner
        self._over = threading.Event()

    def run(self):
        writer = self._owner.clients.writer
        reported = None
        while not self._over.wait(POLL_SECONDS):
            writes_since, last_write = writer.succeeding_since, writer.acknowledged[-1]
            # The writes succeeded for a good while before the last report, and have succeeded since.
            if reported and reported[0] == writes_since and last_write > reported[1] + 1:
                self._owner.site.object("the status reported an outage while every write succeeded")

            is_steady = writes_since and time.monotonic() - writes_since > GRACE_SECONDS
            reported = is_steady and self._reports_outage() and (writes_since, writer.acknowledged[-1])

    def _reports_outage(self):
        owner = self._owner
        # After a loss, the source of a migration can serve as a cluster of its own.
        if owner.kind != "hosted" and not owner.model.is_whole:
            return False
        # The service or the instance may be away.
        with contextlib.suppress(AssertionError, OSError, http.client.HTTPException):
            health = owner.site.ask("DescribeEtcdHealth", InstanceId=owner.id)
            if health["State"] == "not_serving" and not health["StaleSince"]:
                failing = [f"{one['Type']}: {one['Reason']}" for one in health["Conditions"] if not one["Holds"]]
                owner.site.note("The status reports an outage. " + " ".join(failing))
                return True
        return False

    def end(self):
        self._over.set()
        self.join()


class Alerts:
    """The notifications about one instance, from the creation of this object on."""

    def __init__(self, receiver, instance):
        self._receiver = receiver
        self._instance = instance
        self._skipped = len(receiver.bodies)

    def _all(self):
        alerts = [alert for body in self._receiver.bodies[self._skipped :] for alert in body["alerts"]]
        return [alert for alert in alerts if self._instance in alert["labels"].values()]

    def has_fired(self, condition):
        return any(alert["status"] == "firing" and alert["labels"]["condition"] == condition for alert in self._all())

    def resolved(self, conditions):
        """The names of the alerts for these conditions that fired and were then resolved."""
        return resolved_alerts([alert for alert in self._all() if alert["labels"]["condition"] in conditions])


def resolved_alerts(alerts):
    """A change of severity resolves one alert and fires another, and does not count."""
    names = set()
    for place, alert in enumerate(alerts):
        labels = alert["labels"]
        earlier = [one for one in alerts[:place] if one["status"] == "firing" and one["labels"] == labels]
        related = [one for one in alerts if one["labels"]["condition"] == labels["condition"]]
        spot = next(index for index, one in enumerate(related) if one is alert)
        has_successor = any(one["status"] == "firing" and one["labels"] != labels for one in related[max(spot - 1, 0) : spot + 2])
        if alert["status"] == "resolved" and earlier and not has_successor:
            names.add(labels["alertname"])
    return names
