"""Detect policies that ran under different rules, which an experiment without ``on_preemption`` allows.

The rules are read from the tables, so that results of every release are checked.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

import numpy as np
import pandas as pd

from ksched.report.data.results import RunTables

KEY = "on_preemption"
DIFFERENT_RULES = f"preempted under different rules: set {KEY}"
"""The note of a comparison that this makes incomparable."""
_SELECTORS = ("kind", "queue", "labels")


class Rules(NamedTuple):
    """The rules under which a policy ran.

    Attributes:
        settings: The keys that price a preemption. Runs that differ in them were meant to.
        victims: What became of preempted pods: ``resume``, ``restart`` or both. Empty if the experiment decided it.
        splits_gpu_shares: Whether a share of a GPU could be spread over devices; None if no pod asked for one.
    """

    settings: str = ""
    victims: frozenset[str] = frozenset()
    splits_gpu_shares: bool | None = None


def rules_of(run: RunTables) -> Rules:
    """Read the rules that applied in a run."""
    cluster = run.run.config.get("cluster") or {}
    overheads, checkpoints = cluster.get("job_overheads"), (cluster.get("faults") or {}).get("checkpoints") or ()
    is_uniform = KEY in cluster or (overheads is None and any(map(_covers_all_jobs, checkpoints)))
    victims = frozenset() if is_uniform else _victims(run, has_overheads=overheads is not None)
    return Rules(json.dumps([overheads, checkpoints], sort_keys=True), victims, _splits_gpu_shares(run))


def combined(runs: Iterable[Rules]) -> Rules:
    """Merge the rules of one policy's replicates."""
    merged = Rules()
    for rules in runs:
        splits = merged.splits_gpu_shares if rules.splits_gpu_shares is None else rules.splits_gpu_shares
        merged = Rules(rules.settings, merged.victims | rules.victims, splits)
    return merged


def preempt_differently(a: Rules, b: Rules) -> bool:
    """Test whether both sides preempted, and their victims fared differently under the same settings."""
    return a.settings == b.settings and bool(a.victims and b.victims) and a.victims != b.victims


def _covers_all_jobs(checkpoints: Mapping[str, Any]) -> bool:
    return checkpoints.get("share", 1) == 1 and not any(map(checkpoints.get, _SELECTORS))


def _victims(run: RunTables, *, has_overheads: bool) -> frozenset[str]:
    pods = run.pods[run.pods["outcome"] == "preempted"] if run.run.pending_time_meaningful else run.pods[:0]
    if not len(pods):
        return frozenset()
    # A service has no work to lose.
    pods = pods[pods["job"].isin(run.replicas["job"][run.replicas["nominal_s"].notna()])]
    useful, wasted = (pods[name].to_numpy(dtype=np.float64, na_value=0) > 0 for name in ("useful_s", "wasted_s"))
    # Overheads are wasted work too, but with them every job that a job policy stops resumes.
    resumed = _stopped_by_job_policy(run, pods) & (useful | wasted if has_overheads else useful & ~wasted)
    return frozenset(rule for rule, some in (("resume", resumed), ("restart", wasted & ~resumed)) if some.any())


def _stopped_by_job_policy(run: RunTables, pods: pd.DataFrame) -> Any:
    """Mark the pods whose job a job policy stopped while they had a node."""
    events = run.optional("job_events")
    if events is None:
        return np.zeros(len(pods), dtype=np.bool_)
    events = events[events["action"].isin(["suspend", "migrate", "resize"])]
    stops = pd.DataFrame({"job": events["job"].astype(str), "stop": events["t_us"].astype(np.int64)})
    begins = pods["t_scheduled_us"].to_numpy(dtype=np.int64, na_value=0)
    ends = pods["t_end_us"].to_numpy(dtype=np.int64, na_value=run.run.t_end_us)
    stays = pd.DataFrame({"job": pods["job"].astype(str).to_numpy(), "end": ends}).astype({"job": stops["job"].dtype})
    stays = stays.sort_values("end")
    latest = pd.merge_asof(stays, stops.sort_values("stop"), left_on="end", right_on="stop", by="job")["stop"]
    return latest.set_axis(stays.index).sort_index().to_numpy(dtype=np.float64) >= begins


def _splits_gpu_shares(run: RunTables) -> bool | None:
    config = run.run.config
    if (config.get("replay") or {}).get("gpus") == "claims" or not (run.replicas["gpu_milli"] % 1000).any():
        return None
    profiles = (config.get("policy") or {}).get("profiles") or ()
    filters = {plugin["name"] for profile in profiles for plugin in profile["plugins"]["filter"]["enabled"]}
    return "GpuShare" not in filters if filters else None
