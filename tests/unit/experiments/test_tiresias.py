"""experiments/tiresias: a small part of it against the simulator it is compared with."""

from __future__ import annotations

import runpy
from pathlib import Path
from typing import Any

import pytest
import yaml

from ksched.traces import write_trace

from .small import S, columns, run_one

FOLDER = Path(__file__).parents[3] / "experiments/tiresias"
JOBS = [
    (4, 927475), (4, 926133), (4, 575169), (4, 842781), (8, 4249), (8, 4207), (8, 4059), (8, 4112), (8, 3490),
    (8, 5095), (8, 255697), (8, 165835), (8, 28662), (8, 205061), (8, 206860), (8, 206539), (8, 193391), (8, 62371),
    (8, 43296), (32, 52066), (32, 166341), (8, 3545), (8, 37147), (8, 52940),
]  # fmt: skip
"""GPUs and seconds; they come every 400 s, to four nodes."""
PRINTED = {"srtf": (361_090, 0.02), "srsf": (389_082, 0.02), "tiresias": (492_976, 0.1)}
"""Mean completion time in s that Muri's simulator prints, without what it charges for starting again, and how far ours
may be off: for Tiresias it lets a job have GPUs on more nodes than it needs."""


@pytest.mark.parametrize("policy", PRINTED)
@pytest.mark.slow
def test_completion_times_are_those_of_the_published_simulator(tmp_path: Path, policy: str) -> None:
    rows = [f"{i},{gpus},{i * 400_000},{run * 1000},1,0" for i, (gpus, run) in enumerate(JOBS)]
    (tmp_path / "muri").mkdir()
    (tmp_path / "muri/few.csv").write_text(
        "\n".join(["job_id,num_gpu,submit_time,duration,iteration_time,priority", *rows])
    )
    script = runpy.run_path(str(FOLDER / "prepare.py"))
    write_trace(script["prepared"]("few", tmp_path, nodes=4), tmp_path / "trace")
    experiment: dict[str, Any] = yaml.safe_load((FOLDER / "experiment.yaml").read_text())
    output = run_one(
        tmp_path,
        experiment["trace"]["replay"],
        policy=experiment["axes"]["policy"][policy],
        faults={"checkpoints": [{"every": 0}]},
    )
    ended = {workload: end for workload, end in columns(output, "pods", "workload", "t_finished_us") if end is not None}
    came = dict(reversed(columns(output, "pods", "workload", "t_create_us")))
    mean = sum(ended[job] - came[job] for job in came) / len(came) / S
    assert len(ended) == len(JOBS)
    printed, tolerance = PRINTED[policy]
    assert mean == pytest.approx(printed, rel=tolerance)
