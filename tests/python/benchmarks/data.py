"""Generates the keys and values that the jobs work on. They are the same in every run."""

import random
from collections.abc import Callable, Iterator

PREFIX = "/data/"
FOLDERS = 97
# etcd's default limit on the operations in a transaction, and a size below its limit on a request.
BATCH_KEYS, BATCH_BYTES = 128, 1_000_000

Pairs = dict[str, str]

SHAPES: dict[str, Callable[[int], str]] = {
    "folders": lambda number: f"team-{number % FOLDERS:02}/key-{number:07}",
    "flat": lambda number: f"key-{number:07}",
    "deep": lambda number: "/".join(f"level-{digit}" for digit in reversed(f"{number:07}")),
    "long": lambda number: f"team-{number % FOLDERS:02}/{'name-' * 40}{number:07}",
}


def generate(count: int, shape: str, value_bytes: tuple[int, int]) -> Pairs:
    """Returns keys below PREFIX in etcd's order, with values of random hexadecimal digits."""
    drawn = random.Random(count)
    pairs = {}
    for key in sorted(PREFIX + SHAPES[shape](number) for number in range(count)):
        size = drawn.randint(*value_bytes)
        pairs[key] = drawn.randbytes(size // 2 + 1).hex()[:size]
    return pairs


def batches(pairs: Pairs, most_keys: int = BATCH_KEYS) -> Iterator[list[tuple[str, str]]]:
    """Splits the pairs into transactions that etcd accepts."""
    batch: list[tuple[str, str]] = []
    size = 0
    for key, value in pairs.items():
        size += len(key) + len(value)
        if batch and (len(batch) == most_keys or size > BATCH_BYTES):
            yield batch
            batch, size = [], len(key) + len(value)
        batch.append((key, value))
    if batch:
        yield batch


def entries(keys: list[str]) -> list[str]:
    """The keys and folders directly under PREFIX."""
    names = (key.removeprefix(PREFIX).partition("/") for key in keys)
    return sorted({PREFIX + name + slash for name, slash, _ in names})


def end_of(prefix: str) -> str:
    """The first key after those with this prefix."""
    return prefix[:-1] + chr(ord(prefix[-1]) + 1)
