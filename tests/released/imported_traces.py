"""Replay the traces that a release imported from Kubernetes.

``python -m tests.released.imported_traces FOLDER`` stores the result, and is run once, with that release's code.
"""

from __future__ import annotations

import sys
import tempfile
from pathlib import Path

import pandas as pd

import ksched

POLICIES = {"default": {}, "best-fit": {"score": {"BestFit": 1}}}
REPLAYS = {"kubectl": [{}, {"mode": "timestamp"}], "audit-log": [{}, {"expand": "pods"}], "recording": [{}]}
"""The replay options of each trace, beginning with its defaults."""
BATCHED = {"controllers": {"job_sync_batch": "1s"}}
"""In these releases, the Job controller also waited before it replaced a pod that a job policy had stopped."""
COLUMNS = ["pod", "job", "node", "outcome", "t_create_us", "t_scheduled_us", "t_finished_us", "t_deleted_us"]


def placements(trace: Path, output: Path) -> str:
    """Return the node and times of every pod under each policy and replay, as CSV."""
    tables = []
    for number, replay in enumerate(REPLAYS[trace.name]):
        results = output / str(number)
        keys = {"replay": replay, "seed": 1, "defaults": "fixed", "cluster": BATCHED}
        ksched.evaluate(POLICIES, trace, output=results, jobs=1, progress=False, **keys)
        runs = ksched.open_results(results).finished
        tables += [run.table("pods")[COLUMNS].assign(replay=number, policy=run.axes["policy"]) for run in runs]
    return pd.concat(tables).sort_values(["replay", "policy", "pod"]).to_csv(index=False, lineterminator="\n")


if __name__ == "__main__":
    for name in REPLAYS:
        with tempfile.TemporaryDirectory() as scratch:
            text = placements(Path(sys.argv[1], name), Path(scratch))
        Path(sys.argv[1], f"{name}.csv").write_text(text)
