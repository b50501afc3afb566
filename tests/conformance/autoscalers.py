"""Replay the recordings of Karpenter and cluster-autoscaler with their true settings.

`python -m tests.conformance.autoscalers [RUN ...]` prints the figures of docs/conformance.md.
"""

import sys
from collections import defaultdict
from functools import cache
from operator import attrgetter
from pathlib import Path
from typing import NamedTuple
from unittest.mock import patch

import numpy as np
import pandas as pd
from scipy import stats

import ksched
from ksched.features.autoscaling.karpenter.termination import DISRUPTED
from ksched.features.autoscaling.options import AutoscalingOptions
from ksched.features.autoscaling.recorded import recorded_groups, recorded_scaler
from ksched.objects import Node, PodDisruptionBudget
from ksched.runs.drivers import Timestamp
from ksched.traces.formats.recording import recorded_lines

DATA = Path(__file__).parent / "data" / "autoscalers"
EXAMPLE = Path(__file__).parents[2] / "experiments" / "karpenter"
PRICES = EXAMPLE / "prices.csv"
TRUTH = pd.read_csv(DATA / "truth.csv", index_col="run")
TYPES = pd.read_csv(PRICES, index_col="name")
RECORDINGS = {path.name.removesuffix(".jsonl.gz"): path for path in DATA.glob("*.jsonl.gz")}
RECORDINGS["karpenter-default-1"] = EXAMPLE / "recording.jsonl.gz"
RECORDINGS["karpenter-most-2"] = EXAMPLE / "after.jsonl.gz"
RUNS = sorted(RECORDINGS)
SWITCHED = [run for run in RUNS if run.startswith(("karpenter-default", "karpenter-most"))]
"""The runs of Karpenter that differ only in their profile."""
PAIRED_SEEDS = range(2)
"""Those with which a recording is also replayed under other settings than its own."""
SECONDS = 900
START_UP_S = 32
REGISTRATION_S = 20
"""Karpenter's fake machines took this long to register, so no replacement began its drain sooner."""


class Budgets(NamedTuple):
    """The status of each budget (columns) in each second (rows)."""

    expected: pd.DataFrame
    allowed: pd.DataFrame

    @classmethod
    def of(cls, changes):
        """Sample lists of (seconds, expectedPods, disruptionsAllowed). The first entry counts from the start."""
        expected = {}
        allowed = {}
        for name, rows in sorted(changes.items()):
            times, expected_pods, disruptions = np.array(rows).T
            latest = np.maximum(np.searchsorted(times, np.arange(SECONDS) + 0.5) - 1, 0)
            expected[name] = expected_pods[latest]
            allowed[name] = disruptions[latest]
        return cls(pd.DataFrame(expected), pd.DataFrame(allowed))

    @property
    def blocked_share(self):
        return (self.allowed == 0).mean(axis=None)

    def agreement(self, other):
        return (self.expected == other.expected).mean(axis=None)


class Evictions(NamedTuple):
    """Karpenter's evictions, by the kind of command that drained the node."""

    replacements: int
    deletions: int

    @classmethod
    def of(cls, tainted, evicted):
        """Classify (node, seconds) pairs by the time from a node's taint to its first eviction.

        A recording has no commands. A deletion drains at once, and a replacement first waits for its machine.
        """
        drained = {}
        for node, seconds in sorted(evicted):
            drained.setdefault(node, seconds)
        replacements = sum(drained[node] - tainted.get(node, np.inf) >= REGISTRATION_S for node, _ in evicted)
        return cls(replacements, len(evicted) - replacements)


class Replayed(NamedTuple):
    price: float
    recorded_price: float
    launches: int
    evictions: int
    by_command: Evictions
    node_costs: pd.DataFrame
    budgets: Budgets


@cache
def history(run):
    return ksched.load_trace("recording", data=RECORDINGS[run])


def real_budgets(run):
    header, *lines = (line for _, line in recorded_lines(RECORDINGS[run]))
    changes = defaultdict(list)
    for line in lines:
        if line.get("object", {}).get("kind") == PodDisruptionBudget.KIND:
            status = line["object"]["status"]
            change = (line["time"] - header["time"], status["expectedPods"], status["disruptionsAllowed"])
            changes[line["object"]["metadata"]["name"]].append(change)
    return Budgets.of(changes)


def real_evictions(run):
    header, *lines = (line for _, line in recorded_lines(RECORDINGS[run]))
    tainted = {}
    daemons = set()
    evicted = {}
    for line in lines:
        seconds = line["time"] - header["time"]
        if "object" not in line or seconds > SECONDS:
            continue
        metadata = line["object"]["metadata"]
        spec = line["object"].get("spec", {})
        conditions = line["object"].get("status", {}).get("conditions", ())
        if any(taint["key"] == DISRUPTED.key for taint in spec.get("taints", ())):
            tainted.setdefault(metadata["name"], seconds)
        if any(owner["kind"] == "DaemonSet" for owner in metadata.get("ownerReferences", ())):
            daemons.add(metadata["uid"])
        if any(condition.get("reason") == "EvictionByEvictionAPI" for condition in conditions):
            evicted.setdefault(metadata["uid"], (spec["nodeName"], seconds))
    return Evictions.of(tainted, [eviction for uid, eviction in evicted.items() if uid not in daemons])


def derived_groups(run):
    return recorded_groups(history(run), AutoscalingOptions(recorded=True), recorded_scaler(history(run)), str)


def cluster_autoscaler(run):
    scaler = {
        "kind": "cluster-autoscaler",
        "scale_down_unneeded_time": "60s",
        "scale_down_delay_after_add": "60s",
        "scale_down_delay_after_failure": "18s",
        "unremovable_node_recheck_timeout": "30s",
        "scale_down_utilization_threshold": 0.7 if run == "ca-70-default" else 0.5,
    }
    overrides = {name: {"min": 1, "max": 30, "start_up": f"{START_UP_S}s"} for name in derived_groups(run).pools}
    return {"recorded": True, "scaler": scaler, "overrides": overrides}


def karpenter(run, delay=None):
    overrides = {name: {"start_up": f"{START_UP_S}s"} for name in derived_groups(run).pools}
    if delay is None:
        delay = "2m" if run == "karpenter-2m-default" else "0s"
    node_pool = {"consolidate_after": delay, "budgets": ["10%"], "limits": {"cpu": 1000}}
    scaler = {"kind": "karpenter", "pools": {"general": node_pool}}
    return {"recorded": True, "scaler": scaler, "overrides": overrides}


def real_policy(run):
    return "MostAllocated" if "-most-" in run else "default"


@cache
def replayed(run, policy, seed, stored=None, delay=None):
    """Replay a run's recording, or a `stored` trace of it. `delay` is another consolidateAfter."""
    changes = defaultdict(list)
    tainted = {}
    begin = Timestamp.begin

    def begin_watching(driver):
        def changed(event):
            status = event.object.status
            changes[event.object.name].append(
                (driver.kernel.now / 1e9, status.expected_pods, status.disruptions_allowed)
            )

        def node_changed(event):
            if any(taint.key == DISRUPTED.key for taint in event.object.spec.taints):
                tainted.setdefault(event.object.name, driver.kernel.now / 1e9)

        changes.clear()
        tainted.clear()
        driver.cluster.api.observe(Node, node_changed)
        driver.cluster.api.observe(PodDisruptionBudget, changed)
        begin(driver)

    with patch.object(Timestamp, "begin", begin_watching):
        result = ksched.evaluate(
            {"replayed": policy},
            stored or history(run),
            seed=seed,
            defaults="fixed",  # an evicted job waits for its controller, as the real ones did
            kubernetes="1.34",
            prices=PRICES,
            autoscaling=karpenter(run, delay) if run.startswith("karpenter") else cluster_autoscaler(run),
            replay={"start": "recorded", "decisions": "none"},
            jobs=1,
            progress=False,
        )
    costs = result.table("node_costs")
    evicted = result.table("pods").query(f"outcome == 'evicted' and not is_daemon and t_end_us <= {SECONDS * 1e6}")
    tables = result.comparison.tables(result.results.finished[0])
    return Replayed(
        price=result.summary(["cost_provisioned"])["cost_provisioned"].item(),
        recorded_price=result.comparison.metrics["cost_provisioned"].recorded(tables),
        launches=costs["t_from_us"].between(1, SECONDS * 1e6).sum(),
        evictions=len(evicted),
        by_command=Evictions.of(tainted, list(zip(evicted["node"], evicted["t_end_us"] / 1e6, strict=True))),
        node_costs=costs,
        budgets=Budgets.of(changes),
    )


def seeds(run):
    """Karpenter's replays vary more, since it also draws zones and the order of nodes."""
    return range(6 if run.startswith("karpenter") else 2)


def over_seeds(run, field):
    return np.array([attrgetter(field)(replayed(run, real_policy(run), seed)) for seed in seeds(run)])


def paired_prices(run, policy, **settings):
    return np.array([replayed(run, policy, seed, **settings).price for seed in PAIRED_SEEDS])


def predicted_savings(run):
    return 1 - paired_prices(run, "MostAllocated") / paired_prices(run, "default")


def derived_start_ups_s(run):
    return sorted({group.start_up.value / 1e9 for group in derived_groups(run).groups.values()})


def print_figures(run):
    real = TRUTH.loc[run]
    budgets = real_budgets(run)
    prices = over_seeds(run, "price")
    errors = 100 * (prices / real.price_from_order - 1)
    agreement = min(budgets.agreement(replayed(run, real_policy(run), seed).budgets) for seed in seeds(run))
    print(f"{run}, real / replay")
    print(f"  price {real.price_from_order:.2f} / {prices.mean():.2f}, error {errors.mean():+.1f}% {errors.round(1)}")
    print(f"  launches {real.launched:.0f} / {over_seeds(run, 'launches').mean():.0f}")
    print(f"  evictions {real.evictions:.0f} / {over_seeds(run, 'evictions').mean():.0f}")
    if run.startswith("karpenter"):
        print(f"  {real_evictions(run)} / {over_seeds(run, 'by_command').mean(axis=0).round()}")
    print(f"  blocked {budgets.blocked_share:.1%} / {over_seeds(run, 'budgets.blocked_share').mean():.1%}")
    print(f"  equal expectedPods {agreement:.1%}, derived start-up {derived_start_ups_s(run)} s")
    print(f"  price of the record {over_seeds(run, 'recorded_price')[0] / real.price_from_order - 1:+.2%}")
    if run in SWITCHED:
        savings = 100 * predicted_savings(run)
        print(f"  MostAllocated saves {savings.mean():.1f}% {savings.round(1)}")


def interval(log_ratio, error, freedom):
    half = stats.t.ppf(0.975, freedom) * error
    change, low, high = 100 * np.expm1([log_ratio, log_ratio - half, log_ratio + half])
    return f"{change:+.1f}% [{low:+.1f}, {high:+.1f}]"


def unpaired_change(before, after, repeats):
    """Compare two sets of prices, with the variance that is pooled over lists of repeated runs."""
    freedom = sum(len(prices) - 1 for prices in repeats)
    variance = sum(len(prices) * np.var(np.log(prices)) for prices in repeats) / freedom
    error = np.sqrt(variance * (1 / len(before) + 1 / len(after)))
    return interval(np.log(after).mean() - np.log(before).mean(), error, freedom)


def print_savings():
    real = TRUTH.price_from_order
    replays = {run: over_seeds(run, "price") for run in RUNS if run.startswith("karpenter")}
    repeats = [real.filter(like=f"karpenter-{setting}") for setting in ("default", "most")]
    defaults = [run for run in replays if run.startswith("karpenter-default")]
    delayed = [paired_prices(run, "default", delay="2m") / paired_prices(run, "default") for run in defaults]
    paired = {"most": [1 - predicted_savings(run) for run in SWITCHED], "2m": delayed}
    for setting, ratios in paired.items():
        changed = [run for run in replays if run.startswith(f"karpenter-{setting}")]
        before = np.concatenate([replays[run] for run in defaults])
        after = np.concatenate([replays[run] for run in changed])
        logs = np.log(ratios).ravel()
        print(f"change in price, {setting}")
        print(f"  real runs {unpaired_change(real[defaults], real[changed], repeats)}")
        print(f"  their replays {unpaired_change(before, after, replays.values())}")
        print(f"  both settings from one recording {interval(logs.mean(), stats.sem(logs), len(logs) - 1)}")


if __name__ == "__main__":
    for name in sys.argv[1:] or RUNS:
        print_figures(name)
    if not sys.argv[1:]:
        print_savings()
