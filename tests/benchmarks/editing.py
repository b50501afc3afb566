"""What the author of a score waits for, in CPU time, with ``experiments/ssd``. It needs the files of ``azure-ssd``.

python tests/benchmarks/editing.py compare FOLDER   # a comparison after an edit, against its replays
python tests/benchmarks/editing.py check FOLDER     # ksched plugins check --trace
python tests/benchmarks/editing.py effects FOLDER   # replays with and without counting the plugins' effects (Linux)

FOLDER keeps the runs for the next measurement. The exit status is 1 if a ratio exceeds its limit.
"""

from __future__ import annotations

import argparse
import multiprocessing
import os
import re
import subprocess
import sys
from concurrent.futures import ProcessPoolExecutor
from contextlib import nullcontext
from pathlib import Path
from statistics import median
from unittest.mock import patch

from ksched.cli.plugin_trial import trial_run
from ksched.common.result_directory.layout import ResultDirectory
from ksched.experiments import load_experiment
from ksched.experiments.study.planner import StudyPlanner
from ksched.framework.configure import registry
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import simulate
from measuring import cpu_seconds

ROOT = Path(__file__).resolve().parents[2]
WORKLOAD = "azure-ssd"
REPLICATES = 8
POLICY = Path("ssd.py")
MAX_AFTER_EDIT = 1.4
MAX_WITH_EFFECTS = 1.05
PAIRS = 5


def command_seconds(arguments: str) -> float:
    """Run a command of ksched, and return its CPU time with that of its children."""
    before = os.times()
    subprocess.run([sys.executable, "-m", "ksched", *arguments.split()], check=True)
    after = os.times()
    return after.children_user + after.children_system - before.children_user - before.children_system


def compare() -> bool:
    command = f"compare {WORKLOAD} --policy {POLICY} -j 1 -o results"
    command_seconds(command)
    return max(after_edit(command), after_edit(f"{command} --no-figures")) <= MAX_AFTER_EDIT


def after_edit(command: str) -> float:
    """Change a weight, and return the time of a command as a multiple of that of its replays."""
    results = ResultDirectory(Path("results"))
    earlier = set(results.run_ids())
    # A weight that no earlier measurement in this folder has had.
    POLICY.write_text(re.sub(r"memory=[\d.]+", f"memory={0.3 + len(earlier) / 1000}", POLICY.read_text()))
    total = command_seconds(command)
    replays = [results.timing(run_id)["cpu_s"] for run_id in set(results.run_ids()) - earlier]
    assert len(replays) == REPLICATES
    print(f"{command}: {total:.1f} s, {total / sum(replays):.2f} times the {sum(replays):.1f} s of its replays")
    return total / sum(replays)


def check() -> bool:
    command = f"plugins check {POLICY} --trace {WORKLOAD}"
    command_seconds(command)
    print(f"with a cached workload: {median(command_seconds(command) for _ in range(3)):.1f} s")
    return True


def replay_seconds(spec: RunSpec, counts: bool) -> float:
    with nullcontext() if counts else patch("ksched.runs.simulation.count_effects"):
        return cpu_seconds(lambda: simulate(spec, lambda done, total: None))


def effects() -> bool:
    # Two processes on one core share the drift of its speed.
    os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
    reference = f"{POLICY}:Ssd"
    plugin = registry.find(reference, base=Path.cwd()).record
    specs = {
        WORKLOAD: trial_run(reference, plugin, {}, Path(WORKLOAD), data=None, prices={}),
        "quickstart": StudyPlanner(load_experiment(ROOT / "experiments/quickstart/experiment.yaml")).plan().selected[0],
    }
    medians = []
    for name, spec in specs.items():
        replay_seconds(spec, True)  # imports the plugins and loads the trace
        ratios = []
        with ProcessPoolExecutor(2, multiprocessing.get_context("fork")) as pool:
            for _ in range(PAIRS):
                counted, plain = pool.map(replay_seconds, [spec, spec], [True, False])
                ratios.append(counted / plain)
        medians.append(median(ratios))
        print(f"{name}: {medians[-1]:.3f} times a replay of {plain:.2f} s ({min(ratios):.3f} to {max(ratios):.3f})")
    return max(medians) <= MAX_WITH_EFFECTS


def main() -> None:
    measurements = {"compare": compare, "check": check, "effects": effects}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
    parser.add_argument("measurement", choices=measurements)
    parser.add_argument("folder", type=Path)
    arguments = parser.parse_args()
    arguments.folder.mkdir(parents=True, exist_ok=True)
    os.chdir(arguments.folder)
    POLICY.write_bytes((ROOT / "experiments/ssd/ssd.py").read_bytes())
    sys.exit(0 if measurements[arguments.measurement]() else 1)


if __name__ == "__main__":
    main()
