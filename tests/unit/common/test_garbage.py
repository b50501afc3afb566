"""A program that starts run after run still has its own garbage collected."""

import subprocess
import sys

PROGRAM = """
import sys
from ksched.common.garbage import rare_collections

for _ in range(100):
    cycle = [[] for _ in range(5000)]
    cycle.append(cycle)
    with rare_collections():
        print(sys.getallocatedblocks())
"""


def test_cycles_that_outlive_a_run_do_not_pile_up():
    blocks = list(map(int, subprocess.check_output([sys.executable, "-c", PROGRAM]).split()))
    assert max(blocks) < 3 * blocks[0]
