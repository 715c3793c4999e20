"""Finds the commands in cetcd's output that an owner who wants the data back would run."""

import re
import shlex

COMMAND = re.compile(r"`(?:sudo )?cetcd ([^`]+)`|(?:Next: |\$ |^ +)cetcd ([^`\n(]+)", re.MULTILINE)
REMEDY = re.compile(r"(snapshot )?restore |recover |accept-loss |snapshot create |migrate finish .*--force|store recover")


def remedies(text, instance, new_name):
    """The commands in their printed order, as tuples of words. A command is left out if the owner would have to guess a part."""
    found = []
    for match in COMMAND.finditer(text):
        line = re.sub(r"\bID\b", instance, match[1] or match[2]).replace("--new NAME", f"--new {new_name}")
        if named := re.search(r"last snapshot from before the loss is ([\w-]+)", text):
            line = line.replace("SNAPSHOT", named[1])
        if REMEDY.match(line) and not re.search(r" [A-Z]+\b", line):
            found.append(tuple(shlex.split(line)))
    return found


def replaces_data(command):
    return "restore" in command[:2] or (command[0] == "recover" and "--yes" in command)
