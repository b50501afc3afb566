"""Selection of each episode's run."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from ksched.errors import InputError
from ksched.evaluation.run import inline_experiment
from ksched.experiments.file import FILE, load_experiment
from ksched.experiments.identity import canonical_json
from ksched.experiments.inline import Inputs
from ksched.experiments.plan import make_plan
from ksched.runs.run_spec import RunSpec
from ksched.runs.source import trace_of

CALLER = "ksched.gym.make"
_DRAWN_SEEDS = (2**32, 2**33)
"""The seed range of unseeded episodes, chosen to avoid the usual evaluation seeds."""


class Episodes:
    """The runs an environment chooses from: those of an experiment file, or of a workload and its replicates.

    They have one policy. Their seeds do not count: every episode gets its own.
    """

    def __init__(
        self,
        source: Any,
        *,
        nodes: Any,
        only: Iterable[str],
        policy: Mapping[str, Any] | str | None,
        replay: Mapping[str, Any] | None,
        cluster: Mapping[str, Any] | None,
        data: Path | str | None,
    ) -> None:
        chosen = [*only]
        path = Path(source) if isinstance(source, str | Path) else None
        if path is not None and (path.is_file() or (path / FILE).is_file()):
            if replay or cluster or nodes is not None or isinstance(policy, Mapping):
                raise InputError(
                    "an experiment file already defines the replay and the cluster",
                    where=str(path),
                    hint='choose among its runs: policy="default", only=["trace=monday"]',
                )
            experiment = load_experiment(path)
            if policy is not None or not any(one.startswith("policy=") for one in chosen):
                chosen.append(f"policy={policy or experiment.axes['policy'].names[0]}")
        else:
            if chosen:
                raise InputError("only= chooses among the runs of an experiment file", where=str(source))
            given = {"replay": replay, "cluster": cluster}
            keys = {"name": "gym", **{key: value for key, value in given.items() if value}}
            experiment = inline_experiment({"agent": policy}, source, nodes, (), Inputs(), keys, CALLER)
        plan = make_plan(experiment, only=chosen, data=None if data is None else Path(data))
        self.runs = [*{canonical_json([run.trace, run.config]): run for run in plan.selected}.values()]
        if any(run.external for run in self.runs):
            raise InputError("an agent cannot act for an external scheduler", where=CALLER)
        self.nodes = max(trace_of(run).nodes.num_rows for run in self.runs)
        """The most nodes that any of the traces has."""

    def choose(self, seed: int | None, rng: np.random.Generator) -> tuple[int, RunSpec]:
        """Return the number of the next episode's run, and that run with ``seed`` if one is given."""
        drawn = int(rng.integers(*_DRAWN_SEEDS))
        number = int(rng.integers(len(self.runs)))
        return number, replace(self.runs[number], seed=drawn if seed is None else seed)
