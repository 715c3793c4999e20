"""The ports that tests give to their servers."""

import subprocess
import sys
from pathlib import Path

from support.server import free_port

# With this many, two random choices among all candidates almost certainly collide.
COUNT = 600


def test_no_port_is_given_twice_across_processes():
    own = [free_port() for _ in range(COUNT)]
    program = f"from support.server import free_port; print(*(free_port() for _ in range({COUNT})))"
    others = subprocess.check_output([sys.executable, "-c", program], cwd=Path(__file__).parent, text=True).split()
    assert len({*own, *map(int, others)}) == 2 * COUNT
