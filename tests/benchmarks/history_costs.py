"""Measure what Karpenter and the plugins that set requests add to the replay of a cluster's history.

    python tests/benchmarks/history_costs.py HISTORY PRICES [--only NAME ...] [--compare] [--source CHECKOUT]

The history needs usage. All of it is replayed, and requests are set from its middle on; Karpenter gets the first twelve
hours. A figure is the CPU time of one ``ksched run``. Two checkouts made equal decisions if their checksums are equal.
``--compare`` adds the whole command of the guide for operators, with its report.
"""

from __future__ import annotations

import argparse
import hashlib
import tempfile
from pathlib import Path

import yaml

from ksched.traces import load_trace
from replays import ROOT, command, schedule

IDLE = """
class Idle:
    name = "Idle"

    def set_requests(self, pod):
        return None

    def replace_pods(self, workload):
        return []
"""
POLICIES = {
    "default": {},
    "karpenter": {},
    "krr": {"plugins": ["KRR"]},
    "idle": {"plugins": ["idle.py:Idle"]},
    "vpa": {"plugins": ["VerticalPodAutoscaler"], "args": {"VerticalPodAutoscaler": {"mode": "Recreate"}}},
}


def experiment(name: str, history: Path, prices: Path) -> dict:
    """Return the keys of one replay."""
    manifest = load_trace(history).manifest
    half_s = (manifest.t_end_us - manifest.t_start_us) // 2_000_000
    replay = {"start": "recorded", "decisions": "none"}
    cluster = {
        "autoscaling": {"recorded": True, "on_eviction": "restart"},
        "usage": {"warm_start": False, "memory_peaks": True},
        "right_sizing": {"after": f"{half_s}s"},
    }
    if name == "karpenter":
        cluster["autoscaling"]["scaler"] = "karpenter"
        del cluster["right_sizing"]
        replay["horizon"] = "12h"
    return {
        "name": name,
        "trace": {"path": str(history.resolve()), "replay": replay},
        "prices": str(prices.resolve()),
        "cluster": cluster,
        "axes": {"policy": {name: POLICIES[name]}, "seed": [1]},
    }


def main() -> None:
    """Print a row for each replay."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("history", type=Path)
    parser.add_argument("prices", type=Path)
    parser.add_argument("--only", nargs="+", choices=POLICIES, default=list(POLICIES), metavar="NAME")
    parser.add_argument("--source", type=Path, default=ROOT, metavar="CHECKOUT")
    parser.add_argument("--compare", action="store_true")
    options = parser.parse_args()
    print("| replay | pods | CPU time | memory | checksum |")
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch)
        (folder / "idle.py").write_text(IDLE)
        for name in options.only:
            (folder / "experiment.yaml").write_text(yaml.safe_dump(experiment(name, options.history, options.prices)))
            cost = command(options.source.resolve(), folder, "run", "experiment.yaml", "-j", 1, "-o", name)
            pods = schedule(folder / name)
            checksum = hashlib.sha256(pods.to_csv().encode()).hexdigest()[:8]
            print(f"| {name} | {len(pods):,} | {cost['cpu_s']} s | {cost['memory_mib']} MiB | {checksum} |", flush=True)
        if options.compare:
            words = ["compare", options.history.resolve(), "--policy", "KRR", "--autoscale"]
            cost = command(options.source.resolve(), folder, *words, "--price", options.prices.resolve(), "-j", 1)
            print(f"| compare | | {cost['cpu_s']} s | {cost['memory_mib']} MiB | |")


if __name__ == "__main__":
    main()
