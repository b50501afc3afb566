"""The migrations of result directories: turn what earlier releases stored into today's form, without changing a file.

:func:`migrated_facts` applies when a ``run.json`` is read, and :func:`added_columns` when a table is. The other
functions state what a release implied, so that its runs can be simulated again.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence
from copy import deepcopy
from typing import Any

Row = dict[str, Any]
Columns = dict[str, list[Any]]
ReadRows = Callable[[str, Sequence[str] | None], list[Row]]
"""Returns the rows of one of a run's tables, with the given columns or all."""

# -- run.json ---------------------------------------------------------------------------------------------------

TRACE_CLOCK = "keeps_trace_clock"
"""The fact that a run's times are those of its trace, and do not begin at 0."""
_REMOVED_OPTIONS = {"autoscaling": ("fixed_order", "former_disruption"), "faults": ("idle_syncs",)}
"""By feature, the keys that releases up to 0.18 could store. They chose models that no longer exist."""


def migrated_facts(facts: dict[str, Any]) -> dict[str, Any]:
    """Complete the content of a ``run.json``."""
    config = facts.get("config")
    if not isinstance(config, dict):
        return facts
    cluster = _without_removed_options(config.get("cluster") or {})
    if "kubernetes" in cluster:
        return facts | {"config": config | {"cluster": cluster}}
    # 0.1.0 knew one version of Kubernetes, and did not write it down.
    cluster["kubernetes"] = "1.30"
    is_timed = (config.get("replay") or {}).get("mode") == "timestamp"
    return facts | {"config": config | {"cluster": cluster}, TRACE_CLOCK: is_timed}


def _without_removed_options(cluster: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of a run's cluster options without the keys that today's models would refuse."""
    kept = dict(cluster)
    for feature, removed in _REMOVED_OPTIONS.items():
        if options := cluster.get(feature):
            kept[feature] = {key: value for key, value in options.items() if key not in removed}
    return kept


# -- experiment.yaml --------------------------------------------------------------------------------------------


def migrated_experiment(keys: dict[str, Any]) -> dict[str, Any]:
    """Rename the metrics that an experiment names. Totals to a run's own end had names of their own up to 0.17.

    Releases up to 0.18 also had a limit on the work in their measured period.
    """
    if isinstance(tolerances := keys.get("risk_limits"), dict):
        keys = keys | {"risk_limits": {name: size for name, size in tolerances.items() if name != "work_in_period"}}
    if not isinstance(keys.get("primary"), list):
        return keys
    totals = {f"{name}_to_own_end": name for name in ("energy", "energy_price", "carbon")}
    return keys | {"primary": [totals.get(str(name), name) for name in keys["primary"]]}


# -- tables -----------------------------------------------------------------------------------------------------

_UNKNOWN_THEN = {
    "node_replicas": ("rule", "reason"),
    "offerings": ("assumed",),
    "recorded_groups": ("kept_nodes", "is_max_guessed"),
    "requests": ("wanted_cpu_milli", "wanted_memory_b"),
}
"""Columns that nothing stored can replace. They are null."""
_UNCHECKED_THEN = ("rollout strategies", "init containers", "environment variables", "gaps in usage")
MIGRATED_TABLES = frozenset({"faults", *_UNKNOWN_THEN})


def added_columns(table: str, stored: Collection[str], length: int, read: ReadRows) -> Columns:
    """Return the columns that a table with the columns ``stored`` and ``length`` rows lacks."""
    added: Columns = {name: [None] * length for name in _UNKNOWN_THEN.get(table, ())}
    if table == "faults" and "nodes" not in stored:
        added["nodes"] = _crashed_nodes(read)
    if table == "requests":
        added["unchecked"] = [json.dumps(_UNCHECKED_THEN)] * length
    if table == "requests" and "objections" not in stored:
        added |= _advice_columns(read(table, None))
    return {name: values for name, values in added.items() if name not in stored}


def _crashed_nodes(read: ReadRows) -> list[list[str]]:
    """List the nodes of each fault that is a crash: the one that it names, or else those that lost a pod."""
    placements = defaultdict(list)
    for pod in read("pods", ("pod", "node", "t_scheduled_us", "t_end_us")):
        if pod["t_scheduled_us"] is not None:
            placements[pod["pod"]].append(pod)
    lost_at = defaultdict(set)
    for loss in read("losses", ("pod", "cause", "t_us")):
        for pod in placements[loss["pod"]]:
            has_ended = pod["t_end_us"] is not None and pod["t_end_us"] < loss["t_us"]
            if loss["cause"] == "node_crash" and pod["t_scheduled_us"] <= loss["t_us"] and not has_ended:
                lost_at[loss["t_us"]].add(pod["node"])
    nodes: list[list[str]] = []
    for fault in read("faults", ("kind", "target", "t_begin_us")):
        if fault["kind"] != "node_crash":
            nodes.append([])
        elif fault["target"].startswith("node "):
            nodes.append([fault["target"].removeprefix("node ").partition(",")[0]])
        else:
            nodes.append(sorted(lost_at[fault["t_begin_us"]]))
    return nodes


def _advice_columns(rows: Sequence[Row]) -> Columns:
    """Complete the table ``requests`` of 0.11, which advised what it had tested."""
    return {
        "advised_cpu_milli": [row["cpu_milli"] for row in rows],
        "advised_memory_b": [row["memory_b"] for row in rows],
        "current_replicas": [row["replicas"] for row in rows],
        "written_requests": [None] * len(rows),
        "has_bursts": [False] * len(rows),
        "objections": [json.dumps(_objections(row)) for row in rows],
    }


def _objections(row: Row) -> list[dict[str, str]]:
    notes = {
        "kept_for": f"left alone for {row['kept_for']}",
        "autoscaled": f"{row['autoscaled']} left alone for a HorizontalPodAutoscaler",
        "loses_guaranteed": "no longer Guaranteed",
        "capped": f"usage capped by the limit of {row['capped']}",
        "recorded_oom_kills": "usage capped by an OOM kill",
        "resized_in_place": "resized in place, which overstates the current request",
    }
    objections = []
    for kind, text in notes.items():
        if row[kind]:
            objections.append({"kind": kind, "effect": "note", "text": text, "container": row["container"]})
    effect = "check" if row["kind"] in ("Deployment", "StatefulSet", "DaemonSet") else "no patch"
    text = "computed from half of the history; compare again"
    return [*objections, {"kind": "half-history", "effect": effect, "text": text}]


# -- simulating again -------------------------------------------------------------------------------------------

_JOB_POLICIES = frozenset(
    {"Backfill", "DominantResourceFairness", "EarliestDeadlineFirst", "FairShare", "Fifo", "Kueue"}
    | {"LeastAttainedService", "ShortestJobFirst", "ShortestRemainingTime"}
)
"""Up to 0.2, these were plugins for pods."""


_RELEASED_AS = {"0.18.0.dev0": "0.17.0"}
"""A version that was released with the behaviour of another."""


def implied_trace_keys(facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keys with which the trace of a run's experiment gives the workload that the run had."""
    replicate = facts["config"].get("replicate") or {}
    if "windows" in replicate:
        return {}
    if replicate.get("kind") == "table" and _release(facts) < (0, 17):  # each had its own proposed nodes
        return {"propose_for": []}
    if replicate.get("kind") == "window":  # windows were replayed separately, without being asked to
        return {"replicates": {"separate": True}}
    if facts["seed"] and replicate.get("resampled") and "parts" not in replicate:  # 0.5.0 drew as the edit does
        return {"edit": {"draw": abs(facts["seed"]), "resample": replicate["resampled"]}, "replicates": None}
    return {}


def has_comparable_prices(facts: Mapping[str, Any]) -> bool:
    """Return whether a price list gives today the table that it gave a run. Up to 0.10, that had fewer facts."""
    return _release(facts) >= (0, 11)


def implied_config(facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return a run's configuration, with the options that make today's model behave as its release did."""
    config: dict[str, Any] = deepcopy(facts["config"])
    for since, migrate in _CONFIG_MIGRATIONS:
        if _release(facts) < since:
            migrate(config)
    if _release(facts) < (0, 17) and not facts.get("forecast"):
        _restore_solar_day(config)
    return config


def _restore_solar_day(config: dict[str, Any]) -> None:
    """CarbonDelay planned by a built-in day if it had no forecast to read."""
    for profile in config["policy"].get("profiles", ()):
        for plugin in profile.get("pluginConfig", ()):
            if plugin["name"] == "CarbonDelay" and not plugin["args"].get("intensity"):
                plugin["args"]["intensity"] = [400] * 9 + [200] * 7 + [400] * 8


def release_of(facts: Mapping[str, Any]) -> str:
    """Return the release of ksched that made a run."""
    version: str = facts["ksched"]["version"]
    return _RELEASED_AS.get(version, version)


def _release(facts: Mapping[str, Any]) -> tuple[int, int]:
    major, minor, *_ = release_of(facts).split(".")
    return int(major), int(minor)


def _move_job_policies(config: dict[str, Any]) -> None:
    """Job policies were enabled at the extension points of pods. FairShare still follows Reserve."""
    for profile in config["policy"].get("profiles", ()):
        policies = {}
        for point, plugins in profile["plugins"].items():
            for plugin in list(plugins["enabled"]):
                if plugin["name"] in _JOB_POLICIES and (plugin["name"], point) != ("FairShare", "reserve"):
                    plugins["enabled"].remove(plugin)
                    policies[plugin["name"]] = plugin
        if policies:
            profile["plugins"]["jobs"] = {"enabled": list(policies.values())}


def _unset_prices(config: dict[str, Any]) -> None:
    """A node group's price of 0 stood for none."""
    options = config["cluster"].get("autoscaling") or {}
    for key in ("groups", "overrides"):
        for group in options.get(key, {}).values():
            group["price"] = group.get("price") or None


def _enable_proxies(config: dict[str, Any]) -> None:
    """Traffic always ran kube-proxies, and the names drawn for EndpointSlices shift those of the pods."""
    cluster = config["cluster"]
    if (cluster.get("traffic") or {}).get("calls"):
        cluster["proxy"] = (cluster.get("proxy") or {}) | {"enabled": True}


def _restore_controllers(config: dict[str, Any]) -> None:
    """Controllers had no rate limit."""
    config["cluster"].setdefault("controllers", {}).setdefault("client", None)


def _unset_overhead(config: dict[str, Any]) -> None:
    """An overhead of 1 in PowerAware's power model stood for none."""
    for profile in config["policy"].get("profiles", ()):
        for plugin in profile.get("pluginConfig", ()):
            energy = plugin["args"].get("energy") if plugin["name"] == "PowerAware" else None
            if energy and energy.get("overhead") == 1:
                energy["overhead"] = None


def _keep_unfit_jobs(config: dict[str, Any]) -> None:
    """No job was rejected at its submission."""
    if config["replay"]["mode"] == "timestamp":
        config["replay"]["unfit_jobs"] = "wait"


def _restore_kueue(config: dict[str, Any]) -> None:
    """Kueue waited for pods without a limit, and had no default priority class."""
    for profile in config["policy"].get("profiles", ()):
        for plugin in profile.get("pluginConfig", ()):
            if plugin["name"] == "Kueue":
                plugin["args"].setdefault("waitForPodsReady", None)
                plugin["args"].setdefault("workloadPriorityClassDefaulting", False)


_CONFIG_MIGRATIONS = (
    ((0, 3), _move_job_policies),
    ((0, 11), _unset_prices),
    ((0, 12), _enable_proxies),
    ((0, 13), _restore_controllers),
    ((0, 15), _unset_overhead),
    ((0, 17), _keep_unfit_jobs),
    ((0, 18), _restore_kueue),
)
"""Each applies to the runs of the releases before its own."""
