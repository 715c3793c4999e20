"""Requests one long operation during a step of another. The second is refused, or waits, or both end right."""

import shutil
from dataclasses import dataclass, replace
from functools import partial

from support.waiting import until

from .changes import next_version
from .commands import ENDED
from .disasters import crash
from .imports import MANY_KEYS, KeyChange, prepare_import, run_to_end, undo_of
from .model import below
from .relay import Interrupted
from .site import PATIENCE

OPERATIONS = ("restore", "recover", "delete", "finish", "upgrade", "hibernate", "rotate", "import", "undo")
# An open task is no reason to refuse these.
EMERGENCIES = ("restore", "recover", "delete")
# A quorum that is lost during these leaves a survivor with the data.
KEEP_MEMBERS = ("upgrade", "rotate", "import", "undo")


@dataclass
class Operation:
    name: str
    words: tuple[str, ...]
    # Set for an import or an undo, which has no task.
    keys: KeyChange | None = None
    task: str | None = None
    # `refused`, `done` or `failed`.
    result: str | None = None
    output: str = ""
    # Whether its command ran again after the other operation had ended.
    was_suspended: bool = False


class Crossings:
    def __init__(self, changes, access, chance):
        self._changes, self._access, self._chance = changes, access, chance
        self._owner, self._site, self._model = changes.owner, changes.site, changes.model
        self._flushed = None

    def cross(self, first, second, step=None):
        """`step` names a step of the first one's task, or numbers a request of its command. By default, it is a random one."""
        owner, instance = self._owner, self._owner.id
        backup = owner.last_backup
        first, second = self._prepare(first), self._prepare(second)
        self._changes.write()
        before = self._flushed = owner.await_members()

        if first.keys:
            command = Interrupted(self._site, first.words, "suspended", int(step or self._chance.randint(1, 2)))
            first.was_suspended = command.was_interrupted
        else:
            self._request(first, loses_quorum=True)
            assert first.task or first.name == "upgrade", f"the {first.name} did not start: {first.output}"
            self._await_step(first.task, step)
        self._request(second, loses_quorum=owner.size == 3 and first.name in KEEP_MEMBERS, beside=first)

        for operation in (second, first):
            if operation.task:
                (operation.result,) = owner.commands.await_tasks([operation.task])
        if first.keys:
            self._note_exit(first, command.finish())
        self._site.note(f"The {first.name} ended with {first.result}, and the {second.name} with {second.result}.")

        self._expect({one.name: one for one in (first, second)}, backup)
        self._resume_service({one.name for one in (first, second) if one.result == "done"})
        for operation in (first, second):
            if operation.name == "import" and operation.result == "failed" and owner.id == instance:
                self._take_back(operation, before)

    def _prepare(self, name):
        owner = self._owner
        if name == "import":
            change = prepare_import(owner, "imported", MANY_KEYS)
            return Operation(name, change.words, change)
        if name == "undo":
            imported = prepare_import(owner, "undone", MANY_KEYS)
            change = undo_of(imported, run_to_end(owner, imported))
            return Operation(name, change.words, change)

        commands = {
            "restore": lambda: ("snapshot", "restore", owner.id, owner.last_backup[0], "--replace"),
            "recover": lambda: ("recover", owner.id, "--yes"),
            "delete": lambda: ("delete", owner.id),
            "finish": lambda: ("migrate", "finish", owner.id, "--ignore-clients"),
            "upgrade": lambda: ("upgrade", owner.id, next_version(owner)),
            "hibernate": lambda: ("hibernate", owner.id),
            "rotate": lambda: ("credentials", "rotate", owner.id),
        }
        return Operation(name, (*commands[name](), "--no-wait"))

    def _request(self, operation, loses_quorum, beside=None):
        if operation.keys:
            self._note_exit(operation, self._site.run(*operation.words, check=False))
            return

        commands = self._owner.commands
        earlier = commands.tasks()
        if operation.name == "recover" and loses_quorum:
            self._lose_quorum()
            until("the recovery is accepted", partial(self._send, operation, beside), PATIENCE, 2)
        else:
            self._send(operation, beside)
        operation.task = next(iter(commands.tasks().keys() - earlier.keys()), None)

    def _send(self, operation, beside):
        done = self._site.run(*operation.words, check=False)
        operation.output = done.text
        # A request that changes nothing has no task, and counts as refused.
        operation.result = "refused"
        if done.returncode and operation.name in EMERGENCIES and beside and beside.task and beside.task in done.text:
            self._site.object(f"the {operation.name} was refused because of the open task of the {beside.name}")
        return not done.returncode

    def _lose_quorum(self):
        """A member may be restarting, so the survivor is sure to have only the writes of a while ago."""
        crash(self._owner, self._chance, shutil.rmtree, shutil.rmtree)
        self._model.members_have(self._flushed)

    def _note_exit(self, operation, done):
        operation.output = done.text
        operation.result = "failed" if done.returncode else "done"

    def _await_step(self, task, name):
        def steps():
            return {one["Step"]: one["LifeState"] for one in self._site.ask("DescribeEtcdTaskSteps", TaskID=task)["Steps"]}

        if task:
            name = name or self._chance.choice(list(steps()))
            until(
                f"the step {name} begins", lambda: steps()[name] != "pending" or self._owner.commands.tasks()[task] in ENDED, PATIENCE, 0.05
            )
            self._site.note(f"The task's steps are {steps()}.")

    def _expect(self, operations, backup):
        """Tells the model which data both operations may have left."""
        model = self._model
        restore = operations.get("restore", Operation("restore", (), result="refused"))
        model.has_unseen_jump = restore.result != "refused"
        if restore.result == "done":
            model.return_to(backup[1])
        elif restore.result == "failed":
            # A restore in place keeps the present users, however far it got.
            model.alternative = replace(backup[1], access=model.access, copies=set())

        for operation in operations.values():
            if operation.keys:
                # A restore also replaces the writes that arrive while it is prepared.
                is_replaceable = restore.result != "refused" and not operation.was_suspended
                model.undecided[operation.keys.prefix] = partial(_is_right, operation, is_replaceable)

    def _resume_service(self, succeeded):
        """Takes the steps that the owner needs after the operations that have succeeded."""
        owner = self._owner
        if "delete" in succeeded:
            owner.follower.restore_deleted()
        else:
            if "hibernate" in succeeded and self._site.ask("DescribeEtcdHealth", InstanceId=owner.id)["Hibernation"]:
                self._changes.wake()
            # A restore takes over the task of a finish that has removed the source, and the migration still completes.
            if owner.kind == "migrating" and self._site.ask("DescribeEtcdMigration", InstanceId=owner.id)["State"] == "finished":
                owner.use_hosted(owner.id)
        owner.follower.settle()
        if "rotate" in succeeded and "delete" not in succeeded:
            self._access.rotate(started=True)

    def _take_back(self, operation, before):
        """A printed undo must work, or be refused and change nothing."""
        undo = undo_of(operation.keys, operation.output)
        if not undo:
            return
        done = self._site.run(*undo.words, check=False)
        view = self._owner.await_view()
        if not done.returncode:
            self._model.undecided[undo.prefix] = lambda keys, _: keys == below(before.keys, undo.prefix)
        assert self._model.acceptable(view), f"after the printed undo: {self._model.objection(view)}"


def _is_right(operation, is_replaceable, keys, before):
    if operation.result == "done":
        return keys == operation.keys.goal or (is_replaceable and keys == before)
    return operation.keys.is_partly_done(keys, before)
