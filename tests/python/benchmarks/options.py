"""The options that the benchmarks share."""

import argparse
from pathlib import Path

from support.server import installed_versions, version_to_test

from . import machine


def number(text: str, least: int, most: int) -> int:
    if not (text.isdecimal() and least <= int(text) <= most):
        raise argparse.ArgumentTypeError(f"expected a number from {least} to {most} (got {text!r})")
    return int(text)


def parse_with_common_options(parser: argparse.ArgumentParser, arguments: list[str]) -> argparse.Namespace:
    # The script turns this option into CETCD_BIN.
    parser.add_argument("--cetcd", metavar="FILE", help="the binary (default: CETCD_BIN, or else a new release build)")
    parser.add_argument("--etcd", metavar="VERSION", help="an installed version (default: the recommended one)")
    parser.add_argument("--table", type=Path, metavar="FILE", help="also write the table to this file")
    options = parser.parse_args(arguments)
    options.etcd = "v" + (options.etcd or version_to_test()).removeprefix("v")
    if options.etcd not in installed_versions():
        parser.error(f"etcd {options.etcd} is not installed. Run: scripts/versions {options.etcd}")
    return options


def publish(table: str, options: argparse.Namespace) -> None:
    """Prints the table with the machine's description, and writes both to the file of --table."""
    text = f"{table}\n\n{machine.describe(options.etcd)}\n"
    print(text, end="")
    if options.table:
        options.table.write_text(text)
