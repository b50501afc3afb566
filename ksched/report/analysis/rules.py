"""Read from a run's tables which rules it ran under, and which of the experiment's rules it broke.

See docs/reference/rules/eligibility.md. Results of every release are checked, as far as they have the tables.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt
import pandas as pd

from ksched.common.accounting import states
from ksched.common.accounting.names import ADMISSION, CONSTRAINTS, GANGS, GPU_DEVICES, QUOTAS, TOPOLOGY
from ksched.report.analysis.diagnosis import suspensions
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
EVICTION_KEY = "autoscaling.on_eviction"
HANDOVER = "handoverSeconds"
"""An argument of the plugin Kueue. It models a delay of the cluster, so no policy may gain by its own value."""
_STOPS = frozenset({"suspend", "migrate", "resize"})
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

    def fault(self, policy: str, other: str) -> str:
        """Say what a policy did."""
        return f"{policy} broke a rule on {self.rule} that {other} kept"

    @property
    def advice(self) -> str:
        """The key that lets the policy win."""
        return f"`studies: [{self.rule}]` allows that"


class Conflict(NamedTuple):
    """Why a comparison of two policies would not measure their decisions, so that neither can win."""

    problem: str
    evidence: str
    advice: str

    def fault(self, policy: str, other: str) -> str:
        """Say how the two ran."""
        return f"{policy} and {other} {self.problem}"


_OTHER_RULES = "ran under different rules"
_PRICED_APART = {
    KEY: Conflict(_OTHER_RULES, "suspended jobs kept their work, while preempted jobs lost it", f"set `{KEY}`"),
    EVICTION_KEY: Conflict(
        _OTHER_RULES,
        "a move by a job policy and an eviction do not cost the same",
        f"give `{EVICTION_KEY}` and `{KEY}` the same value",
    ),
}
_UNPRICED_SUSPENSIONS = Conflict(
    "cannot be compared yet",
    "one suspends jobs, which start over, since ksched chose that for preempted jobs",
    f"set `{KEY}` to `resume` or `restart`",
)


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
    run_id: str
    """The run that recorded them."""


class Rules(NamedTuple):
    """The rules under which a policy ran.

    Attributes:
        violations: The rules that it broke, except those that the experiment studies.
        lacked: The inputs that it read, and that the replay did not have.
        stops: The keys under which its job policy stopped jobs at another cost than the cluster's own interruptions.
        victims: Those of these keys under which the cluster interrupted its jobs.
        has_unpriced_suspensions: Whether its suspended jobs started over, although the user did not ask for that.
        splits_gpu_shares: Whether a share of a GPU could be spread over devices; None if no pod asked for one.
        handover_s: The time until freed quota reaches a waiting job; None if no plugin models it.
    """

    violations: tuple[Violation, ...] = ()
    lacked: frozenset[str] = frozenset()
    stops: frozenset[str] = frozenset()
    victims: frozenset[str] = frozenset()
    has_unpriced_suspensions: bool = False
    splits_gpu_shares: bool | None = None
    handover_s: float | None = None


def rules_of(run: RunTables, quotas: Quotas | None = None) -> Rules:
    """Read the rules that applied in a run, and check it against the workload's rules and these ``quotas``."""
    stops, victims = _interruptions(run)
    return Rules(
        _violations(run, quotas),
        frozenset(lacked_inputs(run.run)),
        stops,
        victims,
        _has_unpriced_suspensions(run),
        _splits_gpu_shares(run),
        _handover_s(run),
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
            merged.violations + rules.violations,
            lacked,
            merged.stops | rules.stops,
            merged.victims | rules.victims,
            merged.has_unpriced_suspensions or rules.has_unpriced_suspensions,
            splits,
            rules.handover_s,
        )
    return merged


def conflict_between(own: Rules, other: Rules) -> Conflict | None:
    """Return why neither of two policies can win, whatever their values are."""
    if lacked := own.lacked | other.lacked:
        evidence = f"one reads what the replay lacks: {', '.join(sorted(lacked))}"
        return Conflict("were not both replayed as written", evidence, "give the workload that input")
    if own.has_unpriced_suspensions or other.has_unpriced_suspensions:
        return _UNPRICED_SUSPENSIONS
    # If each has both kinds of interruptions, neither has an advantage.
    for key in sorted((own.stops & other.victims) ^ (other.stops & own.victims)):
        return _PRICED_APART[key]
    if None not in (own.handover_s, other.handover_s) and own.handover_s != other.handover_s:
        evidence = f"freed quota reaches a waiting job after {own.handover_s:g} s or {other.handover_s:g} s"
        return Conflict(_OTHER_RULES, evidence, f"give both the same `{HANDOVER}`")
    return None


def _handover_s(run: RunTables) -> float | None:
    profiles = (run.run.config.get("policy") or {}).get("profiles") or ()
    entries = (entry for profile in profiles for entry in profile.get("pluginConfig") or ())
    values = (entry["args"].get(HANDOVER) for entry in entries)
    return min((float(value) for value in values if isinstance(value, int | float)), default=None)


def _checkpoints(cluster: Mapping[str, Any]) -> Sequence[Mapping[str, Any]]:
    return (cluster.get("faults") or {}).get("checkpoints") or ()


def _checkpoints_all_jobs(cluster: Mapping[str, Any]) -> bool:
    return any(rule.get("share", 1) == 1 and not any(map(rule.get, _SELECTORS)) for rule in _checkpoints(cluster))


def _has_unpriced_suspensions(run: RunTables) -> bool:
    cluster = run.run.config.get("cluster") or {}
    if f"cluster.{KEY}" not in run.run._chosen_keys or cluster.get(KEY) != "restart":
        return False
    # With checkpoints, the user has stated what a job that is stopped loses.
    return not _checkpoints_all_jobs(cluster) and _suspends_by_choice(run)


def _suspends_by_choice(run: RunTables) -> bool:
    """Return whether a job policy suspended a job while none of a higher priority waited. The cluster would not."""
    events = suspensions(run.run)
    if not len(events):
        return False
    pods = run.pods
    priorities = pods.groupby(pods["job"].astype(str))["priority"].max()
    for priority, times in events["t_us"].groupby(events["job"].astype(str).map(priorities)):
        higher = pods[pods["priority"] > priority]
        arrived = np.searchsorted(np.sort(_times(higher["t_create_us"])), times, side="right")
        placed = np.searchsorted(np.sort(_times(higher["t_scheduled_us"])), times, side="left")
        if (arrived == placed).any():
            return True
    return False


def _interruptions(run: RunTables) -> tuple[frozenset[str], frozenset[str]]:
    """Return ``stops`` and ``victims`` of :class:`Rules`. Both are empty if every interruption has the same cost."""
    pods = columns_of(run, "pods")
    if not run.run.pending_time_meaningful or not pods.is_in("outcome", ["preempted", "evicted"]).any():
        return frozenset(), frozenset()
    cluster = run.run.config.get("cluster") or {}
    events = run.optional("job_events")
    actions = set() if events is None else set(events["action"])
    # A service has no work to lose.
    is_batch = np.append(columns_of(run, "replicas").is_known("nominal_s"), False)[run.replica_rows]
    stops = set()
    victims = set()

    overheads = cluster.get("job_overheads")
    if KEY not in cluster and (overheads is not None or not _checkpoints_all_jobs(cluster)):
        is_preempted = is_batch & pods.is_in("outcome", ["preempted"])
        # An attempt that keeps its work wastes at most the overhead of its start.
        overhead_ns = max([0, *(overheads or {}).values(), *(rule.get("restart", 0) for rule in _checkpoints(cluster))])
        lost_work = pods.floats("wasted_s") > overhead_ns / SECOND
        if actions & _STOPS and (is_preempted & ~lost_work & (pods.floats("useful_s") > 0)).any():
            stops.add(KEY)
        if (is_preempted & lost_work).any():
            victims.add(KEY)

    autoscaling = cluster.get("autoscaling") or {}
    if cluster.get(KEY, "resume") != (autoscaling.get("on_eviction") or "restart"):
        if "migrate" in actions:
            stops.add(EVICTION_KEY)
        has_evictor = any(map(autoscaling.get, ("scaler", "recorded", "descheduler")))  # a recorded scale-down is input
        if has_evictor and (is_batch & pods.is_in("reason", states.MOVES)).any():
            victims.add(EVICTION_KEY)
    return frozenset(stops), frozenset(victims)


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
    return None if limits is None or jobs is None else Quotas(limits, jobs, run.run.run_id)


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
