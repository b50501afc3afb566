"""``ksched.start_trace``: one run of the study that ``ksched.evaluate`` would make, paused at each decision."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ksched.common.documents import merge
from ksched.errors import InputError
from ksched.experiments.evaluation.run import inline_experiment, label_of
from ksched.experiments.file import DEFAULT_SEED
from ksched.experiments.inline import Inputs
from ksched.experiments.inspection.session import RunSession
from ksched.experiments.study.loading import plan_one_run

_CALLER = "ksched.start_trace"


def start_trace(
    trace: Any,
    *,
    nodes: Any = None,
    policy: Any = None,
    seed: int = DEFAULT_SEED,
    replay: Mapping[str, Any] | None = None,
    cluster: Mapping[str, Any] | None = None,
    data: Path | str | None = None,
    **keys: Any,
) -> RunSession:
    """Start the run that :func:`ksched.evaluate` makes of a workload and one policy, without storing it.

    Args:
        trace: A workload, as for :func:`ksched.evaluate`.
        nodes: A node table, which replaces the trace's own nodes.
        policy: One policy, as for :func:`ksched.evaluate`; by default kube-scheduler's profile.
        seed: The seed of all random draws.
        replay: The keys of ``replay`` in an experiment file.
        cluster: The keys of ``cluster`` in an experiment file.
        data: The folder of public traces (default: $KSCHED_DATA).
        **keys: Further keys and import options, as for :func:`ksched.evaluate`.

    Returns:
        The session, paused before its first decision.

    Raises:
        InputError: An argument is invalid.

    Examples:
        >>> jobs = [{"submit": 0, "run": 100, "cpu": 4, "mem_gb": 1}]
        >>> ksched.start_trace(jobs, nodes=[{"name": "a", "cpu": 4, "mem_gb": 16}]).step().node
        'a'
    """
    label = label_of(policy)
    keys = {"name": "trace", "seed": seed, "replay": replay, "cluster": cluster, **keys}
    if isinstance(trace, Mapping) and "replicates" in trace:
        trace = dict(trace)
        keys["replicates"] = merge(trace.pop("replicates"), keys.get("replicates", {}))
    keys["replicates"] = _run_singly(keys.get("replicates"))
    given = inline_experiment({label: policy}, trace, nodes, (), Inputs(), keys, _CALLER)
    return RunSession(plan_one_run(given, {"policy": label}, data))


def _run_singly(replicates: Any) -> Any:
    """Return replicates that each have a run of their own: no report measures a part of the whole replay."""
    if not isinstance(replicates, Mapping) or replicates.get("draws") or replicates.get("cells"):
        return replicates
    if replicates.get("periods"):
        hint = "leave 'replicates' out, or choose 'windows' or 'draws'"
        raise InputError("periods measure a whole replay in a report, and cannot be run one by one", hint=hint)
    if "draws" in replicates:  # none of them, so the trace itself
        return replicates
    return {"separate": True, **replicates}
