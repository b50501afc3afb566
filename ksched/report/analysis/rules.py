"""Read from a run's tables which rules it ran under, and which of the experiment's rules it broke.

See docs/reference/rules/eligibility.md. Results of every release are checked, as far as they have the tables.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.names import ADMISSION, CONSTRAINTS, GANGS, GPU_DEVICES, QUOTAS, TOPOLOGY
from ksched.report.data.column_arrays import columns_of
from ksched.report.data.job_classes import positions
from ksched.report.data.results import Run, RunTables, is_among
from ksched.units import RESOURCE_UNITS, SECOND

Floats = npt.NDArray[np.float64]

KEY = "on_preemption"
USAGE_ADVICE = "give a job table its usage with --usage FILE, take google-overcommitted, or set the key `usage`"
INPUT_ADVICE = {
    "usage": USAGE_ADVICE,
    "calls": "take the workload bytedance, or give --calls or the key `traffic`",
    "round trips": "give --round-trips or the key `traffic.round_trips`",
}
"""How to get usage and calls. A run stores the remedies for the other inputs that its policy lacked."""
DIFFERENT_RULES = f"preempted under different rules: set {KEY}"
"""The note of a comparison that this makes incomparable."""
EVICTION_KEY = "on_eviction"
DIFFERENT_MOVES = f"were charged differently for moves: set autoscaling.{EVICTION_KEY} and {KEY} to the same value"
HANDOVER = "handoverSeconds"
"""An argument of the plugin Kueue. It models a delay of the cluster, so no policy may gain by its own value."""
DIFFERENT_HANDOVERS = f"ran under different rules: give them the same {HANDOVER}"
BROKE_A_RULE = "broke a rule"
_STOPS = ("suspend", "migrate", "resize")
_SELECTORS = ("kind", "queue", "labels")
_GRACE_US = 60e6
"""The time that a cluster gets to bind or stop the rest of a gang. It is Coscheduling's default timeout."""
_MISPLACED = {
    GANGS: "without a quorum",
    CONSTRAINTS: "against a hard constraint",
    GPU_DEVICES: "without a fitting GPU device",
    TOPOLOGY: "outside a required topology domain",
}


class Violation(NamedTuple):
    """A rule that a run broke, as ``studies`` names it, and what happened."""

    rule: str
    evidence: str

    @property
    def fault(self) -> str:
        """What the policy did, in a few words."""
        return BROKE_A_RULE

    def against(self, other: str) -> str:
        """Say what the policy did, compared with another."""
        return f"{self.fault} that {other} kept"

    @property
    def advice(self) -> str:
        """The key that lets the policy win."""
        return f"`studies: [{self.rule}]` allows that"

    def __str__(self) -> str:
        return f"{self.evidence}; {self.advice}"


class MissingInput(NamedTuple):
    """An input that some policies read, and that these workloads lack. ``remedy`` says how to provide it."""

    name: str
    remedy: str
    policies: tuple[str, ...]
    workloads: tuple[str, ...]


class Quotas(NamedTuple):
    """The result tables ``quotas`` and ``job_queues``."""

    limits: pd.DataFrame
    jobs: pd.DataFrame


class Moves(NamedTuple):
    """What became of moved jobs: ``resume`` if all kept their work, ``restart`` if some lost work, else empty.

    Attributes:
        settings: The keys that price a move. Runs that differ in them were meant to.
        planned: The fate of those that a job policy moved.
        evicted: The fate of those that an autoscaler or the descheduler evicted.
    """

    settings: str = ""
    planned: str = ""
    evicted: str = ""

    @property
    def fates(self) -> frozenset[str]:
        """The fates that occurred."""
        return frozenset({self.planned, self.evicted} - {""})

    def merged(self, other: Moves) -> Moves:
        """Add the moves of another replicate."""
        return Moves(other.settings, _worse(self.planned, other.planned), _worse(self.evicted, other.evicted))


def _worse(a: str, b: str) -> str:
    return "restart" if "restart" in (a, b) else a or b


class Rules(NamedTuple):
    """The rules under which a policy ran.

    Attributes:
        settings: The keys that price a preemption. Runs that differ in them were meant to.
        victims: What became of preempted pods: ``resume``, ``restart`` or both. Empty if the experiment decided it.
        splits_gpu_shares: Whether a share of a GPU could be spread over devices; None if no pod asked for one.
        handover_s: The time until freed quota reaches a waiting job; None if no plugin models it.
        violations: The rules that it broke, except those that the experiment studies.
        moves: What became of moved jobs. Empty if the experiment has one rule for all moves.
        lacked: The inputs that it read, and that the replay did not have.
    """

    settings: str = ""
    victims: frozenset[str] = frozenset()
    splits_gpu_shares: bool | None = None
    handover_s: float | None = None
    violations: tuple[Violation, ...] = ()
    moves: Moves = Moves()
    lacked: frozenset[str] = frozenset()


def rules_of(run: RunTables, quotas: Quotas | None = None) -> Rules:
    """Read the rules that applied in a run, and check it against the workload's rules and these ``quotas``."""
    cluster = run.run.config.get("cluster") or {}
    overheads, checkpoints = cluster.get("job_overheads"), (cluster.get("faults") or {}).get("checkpoints") or ()
    is_uniform = KEY in cluster or (overheads is None and any(map(_covers_all_jobs, checkpoints)))
    victims = frozenset() if is_uniform else _victims(run, has_overheads=overheads is not None)
    settings = json.dumps([overheads, checkpoints], sort_keys=True)
    return Rules(
        settings,
        victims,
        _splits_gpu_shares(run),
        _handover_s(run),
        _violations(run, quotas),
        _moves(run),
        frozenset(lacked_inputs(run.run)),
    )


def lacked_inputs(run: Run) -> dict[str, str]:
    """Map each input that a run's policy needed, and did not get, to the remedy."""
    lacked = dict(run.facts.get("lacked_inputs", {}))
    for name, advice in INPUT_ADVICE.items():
        # Earlier releases stored a fact for each of these, and so does a sizing policy that no usage can judge.
        if name in lacked or run.facts.get(f"lacked_{name}"):
            lacked[name] = advice
    return lacked


def combined(runs: Iterable[Rules]) -> Rules:
    """Merge the rules of one policy's replicates."""
    merged = Rules()
    for position, rules in enumerate(runs):
        lacked = merged.lacked | rules.lacked
        if position:  # one draw may lack a rare label or deadline that the workload has
            lacked = (merged.lacked & rules.lacked) | lacked.intersection(INPUT_ADVICE)
        splits = merged.splits_gpu_shares if rules.splits_gpu_shares is None else rules.splits_gpu_shares
        merged = Rules(
            rules.settings,
            merged.victims | rules.victims,
            splits,
            rules.handover_s,
            merged.violations + rules.violations,
            merged.moves.merged(rules.moves),
            lacked,
        )
    return merged


def preempt_differently(a: Rules, b: Rules) -> bool:
    """Test whether both sides preempted, and their victims fared differently under the same settings."""
    return a.settings == b.settings and bool(a.victims and b.victims) and a.victims != b.victims


def move_differently(a: Rules, b: Rules) -> bool:
    """Test whether the jobs that one side's policy moved fared differently from those evicted on the other side."""
    if a.moves.settings != b.moves.settings or a.moves.fates == b.moves.fates:
        return False
    return {"resume", "restart"} in ({a.moves.planned, b.moves.evicted}, {b.moves.planned, a.moves.evicted})


def difference_in_rules(a: Rules, b: Rules) -> str:
    """Return the note that says why two sides' rules make them incomparable; empty if they do not."""
    if lacked := a.lacked | b.lacked:
        inputs = " and ".join(sorted(lacked)) if lacked.issubset(INPUT_ADVICE) else "an input"
        return f"were not both replayed as written: one reads {inputs} that the replay lacks"
    if preempt_differently(a, b):
        return DIFFERENT_RULES
    if move_differently(a, b):
        return DIFFERENT_MOVES
    if None not in (a.handover_s, b.handover_s) and a.handover_s != b.handover_s:
        return DIFFERENT_HANDOVERS
    return ""


def _handover_s(run: RunTables) -> float | None:
    profiles = (run.run.config.get("policy") or {}).get("profiles") or ()
    entries = (entry for profile in profiles for entry in profile.get("pluginConfig") or ())
    values = (entry["args"].get(HANDOVER) for entry in entries)
    return min((float(value) for value in values if isinstance(value, int | float)), default=None)


def _covers_all_jobs(checkpoints: Mapping[str, Any]) -> bool:
    return checkpoints.get("share", 1) == 1 and not any(map(checkpoints.get, _SELECTORS))


def _victims(run: RunTables, *, has_overheads: bool) -> frozenset[str]:
    is_preempted = columns_of(run, "pods").is_in("outcome", ["preempted"])
    if not run.run.pending_time_meaningful or not is_preempted.any():
        return frozenset()
    pods = run.pods[is_preempted]
    # A service has no work to lose.
    pods = pods[pods["job"].isin(run.replicas["job"][run.replicas["nominal_s"].notna()])]
    useful, wasted = (pods[name].to_numpy(dtype=np.float64, na_value=0) > 0 for name in ("useful_s", "wasted_s"))
    # Overheads are wasted work too, but with them every job that a job policy stops resumes.
    resumed = _stopped_by_job_policy(run, pods, _STOPS) & (useful | wasted if has_overheads else useful & ~wasted)
    return frozenset(rule for rule, some in (("resume", resumed), ("restart", wasted & ~resumed)) if some.any())


def _moves(run: RunTables) -> Moves:
    cluster = run.run.config.get("cluster") or {}
    autoscaling = cluster.get("autoscaling") or {}
    rule = cluster.get(KEY)
    if not run.run.pending_time_meaningful or (rule is not None and rule == autoscaling.get(EVICTION_KEY)):
        return Moves()
    overheads = cluster.get("job_overheads") or {}
    checkpoints = (cluster.get("faults") or {}).get("checkpoints") or ()
    settings = json.dumps([rule, overheads, checkpoints], sort_keys=True)
    is_stopped = columns_of(run, "pods").is_in("outcome", ["preempted", "evicted"])
    if not is_stopped.any():
        return Moves(settings)
    pods = run.pods[is_stopped]
    # A service has no work to lose.
    pods = pods[pods["job"].isin(run.replicas["job"][run.replicas["nominal_s"].notna()])]
    overhead_s = max([0, *overheads.values(), *(entry.get("restart", 0) for entry in checkpoints)]) / SECOND
    preempted = pods[pods["outcome"] == "preempted"]
    planned = _fate(preempted[_stopped_by_job_policy(run, preempted, ["migrate"])], overhead_s)
    if not any(map(autoscaling.get, ("scaler", "recorded", "descheduler"))):  # a recorded scale-down is input
        return Moves(settings, planned)
    evicted = pods[pods["reason"].isin(states.MOVES)]
    return Moves(settings, planned, _fate(evicted, overhead_s))


def _fate(pods: pd.DataFrame, overhead_s: float) -> str:
    """Say whether interrupted pods lost work. An attempt that keeps it wastes at most the overhead of its start."""
    if (pods["wasted_s"] > overhead_s).any():
        return "restart"
    return "resume" if (pods["useful_s"] > 0).any() else ""


def _stopped_by_job_policy(run: RunTables, pods: pd.DataFrame, actions: Sequence[str]) -> Any:
    """Mark the pods whose job a job policy stopped by one of these actions while they had a node."""
    events = run.optional("job_events")
    if events is None:
        return np.zeros(len(pods), dtype=np.bool_)
    events = events[events["action"].isin(actions)]
    stops = pd.DataFrame({"job": events["job"].astype(str), "stop": events["t_us"].astype(np.int64)})
    begins = pods["t_scheduled_us"].to_numpy(dtype=np.int64, na_value=0)
    ends = pods["t_end_us"].to_numpy(dtype=np.int64, na_value=run.run.t_end_us)
    stays = pd.DataFrame({"job": pods["job"].astype(str).to_numpy(), "end": ends}).astype({"job": stops["job"].dtype})
    stays = stays.sort_values("end")
    latest = pd.merge_asof(stays, stops.sort_values("stop"), left_on="end", right_on="stop", by="job")["stop"]
    return latest.set_axis(stays.index).sort_index().to_numpy(dtype=np.float64) >= begins


def _splits_gpu_shares(run: RunTables) -> bool | None:
    config = run.run.config
    if GPU_DEVICES in studied_rules(run.run):
        return None
    if (config.get("replay") or {}).get("gpus") == "claims":
        return None
    if not (columns_of(run, "replicas").ints("gpu_milli") % 1000).any():
        return None
    profiles = (config.get("policy") or {}).get("profiles") or ()
    filters = {plugin["name"] for profile in profiles for plugin in profile["plugins"]["filter"]["enabled"]}
    return "GpuShare" not in filters if filters else None


# ------------------------------------------------------------------------------------------------ violations


def studied_rules(run: Run) -> list[str]:
    """Return the rules that the experiment allows its policies to break."""
    return list(run.experiment.get("studies") or ())


def has_rule_tables(run: Run) -> bool:
    """Return whether a run has a table from which violations are found."""
    return any(table in run.counts for table in ("groups", "violations", "refusals", "quotas"))


def broken_rule(own: Rules, other: Rules) -> Violation | None:
    """Return a violation of a rule that the other side kept. Sides that both broke a rule are comparable."""
    waived = {violation.rule for violation in other.violations}
    if other.splits_gpu_shares:  # it kept that rule at most by chance
        waived.add(GPU_DEVICES)
    return next((violation for violation in own.violations if violation.rule not in waived), None)


def _violations(run: RunTables, quotas: Quotas | None) -> tuple[Violation, ...]:
    violations = [*_split_gangs(run), *_misplaced_pods(run), *_refused_pods(run)]
    if quotas is not None:
        violations += _exceeded_quota(run, quotas)
    return tuple(violation for violation in violations if violation.rule not in studied_rules(run.run))


def _misplaced_pods(run: RunTables) -> Iterator[Violation]:
    table = run.optional("violations")
    if table is None:
        return
    for rule, rows in table.groupby("rule"):
        first = rows.iloc[0]
        pods = "1 pod was" if len(rows) == 1 else f"{len(rows):,} pods were"
        example = f"{first['pod']} on {first['node']}: {first['reason']}"
        yield Violation(str(rule), f"{pods} bound {_MISPLACED[str(rule)]}, first {example}")


def _refused_pods(run: RunTables) -> Iterator[Violation]:
    table = run.optional("refusals")
    if table is not None:
        pods = "1 pod was" if len(table) == 1 else f"{len(table):,} pods were"
        yield Violation(ADMISSION, f"{pods} dropped although a node had the capacity, first {table['pod'].iloc[0]}")


def quotas_of(run: RunTables) -> Quotas | None:
    """Return the quotas of a run, if it has recorded any."""
    limits = run.optional("quotas")
    jobs = run.optional("job_queues")
    return None if limits is None or jobs is None else Quotas(limits, jobs)


def _exceeded_quota(run: RunTables, quotas: Quotas) -> Iterator[Violation]:
    """Yield the largest excess over a limit, relative to that limit."""
    # A pod on an unreachable node passes its quota to its replacement before it is gone.
    replaced = run.pods["t_create_us"].groupby(run.replica_rows).shift(-1).where(run.replica_rows >= 0)
    pods = run.pods.assign(pods=1, t_replaced_us=replaced)[run.held_node]
    begins = _times(pods["t_scheduled_us"])
    ends = np.min([_times(pods[name]) for name in ("t_stopped_us", "t_end_us", "t_replaced_us")], axis=0)
    ends = np.maximum(ends, begins)
    excesses = []
    for (owner, resource), rows in quotas.limits.groupby(["owner", "resource"], sort=False):
        jobs = quotas.jobs["job"][is_among(quotas.jobs["queue"], rows["queue"])]
        own = is_among(pods["job"], jobs)
        requests = pods[resource].to_numpy(dtype=np.int64)[own]
        changes = np.concatenate([-requests, requests])
        order = np.argsort(np.concatenate([ends[own], begins[own]]), kind="stable")  # at one instant, ends come first
        peak = int(np.cumsum(changes[order]).max(initial=0))
        limit = int(rows["limit"].iloc[0])
        if peak > limit:
            size, unit = RESOURCE_UNITS[str(resource).partition("_")[0]]  # a column such as cpu_milli
            text = f"{owner} held {peak / size:g} {unit}, {(peak - limit) / size:g} above its quota of {limit / size:g}"
            excesses.append((limit / peak, text))
    if excesses:
        yield Violation(QUOTAS, min(excesses)[1])


def _split_gangs(run: RunTables) -> Iterator[Violation]:
    """Count the gangs of which a member started without a quorum, or ran on after the quorum was lost."""
    groups = run.optional("groups")
    if groups is None:
        return
    quorums = np.minimum(groups["gang_min"].to_numpy(dtype=np.int64), groups["pods"].to_numpy(dtype=np.int64))
    pods = run.pods[run.pods["t_scheduled_us"].notna() & is_among(run.pods["workload"], groups["workload"])]
    gangs = positions(pods["workload"], groups["workload"])
    stays = _Spans(gangs, _times(pods["t_scheduled_us"]), _times(pods["t_end_us"]))
    is_finished = pods["t_finished_us"].notna().to_numpy()
    is_interrupted = (pods["outcome"] != "scheduled").to_numpy(dtype=np.bool_)

    # Members that have completed, or that the trace has deleted, count for ever.
    present = stays._replace(ends=np.where(is_finished, np.inf, stays.ends))
    deleted = run.replicas[run.replicas["state"].isin([states.DELETED, states.NEVER_STARTED])]
    deleted_gangs = positions(deleted["workload"], groups["workload"])
    excused = _Spans(deleted_gangs, _times(deleted["t_end_us"]), np.full(len(deleted), np.inf))

    def lacks_quorum(during: _Spans) -> npt.NDArray[np.bool_]:
        members = present.overlapping(during) + excused.overlapping(during)
        return np.asarray((members < quorums[during.gangs]) & ~_is_disturbed(run, during))

    lag_us = _binding_lag_us(run)
    starts = _Spans(gangs, stays.begins - lag_us, stays.begins + lag_us)
    has_run = is_finished | (np.minimum(stays.ends, run.run.t_end_us) > starts.ends)
    split = set(gangs[lacks_quorum(starts) & has_run])

    settled_us = stays.ends[is_interrupted] + _GRACE_US + lag_us
    losses = _Spans(gangs[is_interrupted], settled_us - lag_us, settled_us + lag_us)
    survivors = _Spans(*(values[~is_interrupted] for values in stays))
    runs_on = survivors.overlapping(_Spans(losses.gangs, settled_us, settled_us)) > 0
    runs_on &= losses.ends < run.run.t_end_us
    split.update(losses.gangs[lacks_quorum(losses) & runs_on])
    if split:
        count = "1 gang ran below its" if len(split) == 1 else f"{len(split):,} gangs ran below their"
        yield Violation(GANGS, f"{count} quorum, first {groups['workload'].iloc[min(split)]}")


class _Spans(NamedTuple):
    """Closed intervals of time, each of which belongs to a gang."""

    gangs: npt.NDArray[Any]
    begins: Floats
    ends: Floats

    def overlapping(self, others: _Spans) -> npt.NDArray[np.intp]:
        """Count, for each of the others, the intervals of its gang that overlap it."""
        begun = np.searchsorted(np.sort(self._keys(self.begins)), others._keys(others.ends), side="right")
        ended = np.searchsorted(np.sort(self._keys(self.ends)), others._keys(others.begins), side="left")
        return begun - ended

    def _keys(self, times: Floats) -> npt.NDArray[np.complex128]:
        """Return keys that sort by gang and then by time, as complex numbers do by their two parts."""
        keys = self.gangs.astype(np.complex128)
        keys.imag = times
        return keys


def _binding_lag_us(run: RunTables) -> float:
    """Return how far apart the control plane may bind pods that were permitted together."""
    cluster = run.run.config.get("cluster") or {}
    scheduler = cluster.get("scheduler") or {}
    is_external = "external" in (run.run.config.get("policy") or {})
    is_slow = any(_has_delay(cluster.get(part)) for part in ("etcd", "apiserver", "scheduler"))
    return _GRACE_US if is_slow or is_external or scheduler.get("rate_limit") else 0


def _has_delay(options: object) -> bool:
    if not isinstance(options, Mapping):
        return False
    if "kind" in options:
        return options.get("value") != 0
    return any(map(_has_delay, options.values()))


def _is_disturbed(run: RunTables, spans: _Spans) -> npt.NDArray[np.bool_]:
    """Mark the intervals in which a fault of the control plane may have held up bindings or evictions."""
    disturbed = np.zeros(len(spans.gangs), dtype=np.bool_)
    faults = run.optional("faults")
    if faults is not None:
        outages = faults[faults["nodes"].map(len) == 0]
        for begin, end in zip(_times(outages["t_begin_us"]), _times(outages["t_end_us"]), strict=True):
            disturbed |= (spans.ends >= begin) & (spans.begins <= end + _GRACE_US)
    return disturbed


def _times(column: pd.Series[Any]) -> Floats:
    """Convert times, with infinity for those that never came."""
    return column.to_numpy(dtype=np.float64, na_value=np.inf)
