"""How the owner runs a change: first as a dry run, and then under the conditions that hold."""

from support.waiting import until

from .relay import Interrupted
from .site import PATIENCE

# A recovery at the end of a migration also replaces and restarts members.
COMMAND_SECONDS = 2 * PATIENCE
TIMEOUT = f"--timeout={COMMAND_SECONDS}s"
# After this time, the owner removes an obstacle that cetcd is waiting for.
OBSTACLE_SECONDS = 25
ENDED = ("done", "failed")


class Commands:
    def __init__(self, owner):
        self._owner, self._site = owner, owner.site
        # `suspended` or `killed`, while that happens to each command with a task.
        self.interruption = None
        self._suspended = []

    @property
    def timeout(self):
        return f"--timeout={OBSTACLE_SECONDS}s" if self._site.is_obstructed else TIMEOUT

    def tasks(self):
        """The state of each task of the instance, by its ID."""
        found = self._site.ask("DescribeEtcdTasks", Filters=[{"Name": "resourceId", "Values": [self._owner.id]}])["Tasks"]
        return {task["TaskID"]: task["LifeState"] for task in found}

    def await_tasks(self, ids):
        """Returns their final states."""
        until(
            f"the tasks {sorted(ids)} end",
            lambda: all(state in ENDED for one, state in self.tasks().items() if one in ids),
            COMMAND_SECONDS,
            0.5,
        )
        states = self.tasks()
        return [states[one] for one in ids]

    def audited_changes(self):
        """The actions of the newest changes in the audit log, by their request IDs."""
        records = self._site.ask("DescribeEtcdAuditLog", OnlyChanges=True, Limit=100)["Records"]
        return {record["Request"]: record["Action"] for record in records}

    def preview(self, *words, **variables):
        """Runs a check or a dry run, which must change nothing and must not be audited as a change."""
        audited, state = self.audited_changes(), self._state()
        done = self._site.run(*words, check=False, **variables)

        command = " ".join(word for word in words if word in ("--check", "--dry-run") or word.isalpha())
        for action in {action for request, action in self.audited_changes().items() if request not in audited}:
            self._site.object(f"`cetcd {command}` was audited as the change {action}")
        for part, value in self._state().items():
            if state.get(part, value) != value:
                self._site.object(f"`cetcd {command}` changed {part}")
        return done

    def _state(self):
        owner = self._owner
        state = {"the instances": {one["InstanceId"] for one in owner.instances()}}
        if owner.exists(owner.id):
            state["the tasks"] = set(self.tasks())
        if owner.model.is_whole and (view := owner.read()):
            state |= {"the keys": view.keys, "the users": view.users}
        return state

    def change(self, *words, wait=True):
        """Runs a command that has a task. With `wait`, the change has been made when this returns."""
        self.preview(*words, "--dry-run")
        if not wait:
            self._site.run(*words, "--no-wait")
            return
        if not self.interruption and not self._site.is_obstructed:
            self._site.run(*words, TIMEOUT)
            return

        earlier = self.tasks()
        if self.interruption:
            self._interrupt(words)
        elif not self._site.run(*words, self.timeout, check=False).returncode:
            return

        # cetcd has refused the change, has given it up, or goes on with it.
        self._site.remove_obstacles()
        if "done" not in self.await_tasks(self.tasks().keys() - earlier.keys()):
            assert not self.interruption or self.tasks().keys() == earlier.keys(), f"`cetcd {' '.join(words)}` needed its command to finish"
            until(f"`cetcd {' '.join(words)}` works", lambda: not self._site.run(*words, TIMEOUT, check=False).returncode, 60, 5)

    def _interrupt(self, words):
        # The timeout must outlast the steps during which the command is suspended.
        command = Interrupted(self._site, (*words, "--timeout=1h"), self.interruption)
        if self.interruption == "suspended":
            self._suspended.append(command)
        else:
            command.finish()

    def resume_all(self):
        """A resumed command may find its instance changed or gone, but must change nothing itself."""
        self.interruption = None
        audited = self.audited_changes()
        while self._suspended:
            self._suspended.pop().finish()
        for action in {action for request, action in self.audited_changes().items() if request not in audited}:
            self._site.object(f"a command sent {action} after its change was done")
