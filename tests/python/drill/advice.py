"""Finds the commands in cetcd's output that an owner who wants the data back would run."""

import re
import shlex

COMMAND = re.compile(r"`(?:sudo )?cetcd ([^`]+)`|(?:Next: |\$ |^ +)cetcd ([^`\n(]+)", re.MULTILINE)
REMEDY = re.compile(
    r"(snapshot )?restore |import |recover |accept-loss |snapshot create |migrate finish .*--force|store recover|auth password "
)


def remedies(text, instance, name, data_dir):
    """The commands in their printed order, as tuples of words. A command is left out if the owner would have to guess a part."""
    found = []
    text = re.sub(r"`cetcd import` with (\S+) in the server's data directory", rf"`cetcd import {data_dir}/\1 --new NAME`", text)
    for match in COMMAND.finditer(text):
        line = re.sub(r"\bID\b", instance, match[1] or match[2]).replace("--new NAME", f"--new {name}")
        if named := re.search(r"last snapshot from before the loss is ([\w-]+)", text):
            line = line.replace("SNAPSHOT", named[1])
        if REMEDY.match(line) and not re.search(r" [A-Z]+\b", line):
            found.append(tuple(shlex.split(line)))
    return found


def new_name(command):
    return command[command.index("--new") + 1]


def replaces_data(command):
    return "restore" in command[:2] or command[0] == "import" or (command[0] == "recover" and "--yes" in command)


def printed_undo(text):
    """The words of the last undo in the text, or None."""
    found = re.findall(r"cetcd (undo [^`\n]+)", text)
    return tuple(shlex.split(found[-1])) if found else None
