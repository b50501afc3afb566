"""The plugin against the real recommender's recording, and its updater in a replay."""

import os
from pathlib import Path

import pandas as pd
import pytest

from ksched.framework.configure.registry import find
from ksched.objects import Pod
from ksched.tables import PodView, UsageSamples
from ksched.tables.usage_history import NoHistory, OomKill, showing
from ksched.units import SECOND
from tests.unit.features.usage.traces import Replica, replay, trace_of

pytestmark = pytest.mark.slow
FOLDER = Path(os.environ.get("KSCHED_VPA") or Path(__file__).parent / "vpa")
UNITS = {"cpu": "milli", "memory": "b"}


class Recording(NoHistory):
    """One service's samples up to ``now_s``."""

    def __init__(self, samples, containers):
        self.numbers = {name: number for number, name in enumerate(containers["pod"].unique())}
        self.rows = samples.assign(number=samples["pod"].map(self.numbers)).sort_values(["number", "t_s"])
        self.containers = containers
        self.now_s = 0

    def samples(self, asked, pod, container, after):
        begin_s = 0 if after is None else after // SECOND + 300
        rows = self.rows[self.rows["t_s"].between(begin_s, self.now_s - 1) & (self.rows["container"] == container)]
        kills = [
            OomKill(self.numbers[one.pod], time_s * SECOND, one.memory_request_b)
            for one in self.containers[self.containers["container"] == container].itertuples()
            for time_s in map(int, one.oom_t_s.split())
            if begin_s <= time_s < self.now_s
        ]
        values = rows[f"{asked.resource}_{UNITS[asked.resource]}"].to_numpy(float)
        return UsageSamples(rows["number"].to_numpy(), rows["t_s"].to_numpy() * SECOND, values, tuple(kills))


@pytest.mark.parametrize("keeps_state", [True, False])
def test_targets_and_bounds_equal_the_real_recommenders(keeps_state):
    samples = pd.read_csv(FOLDER / "samples.csv.gz").groupby("service")
    containers = pd.read_csv(FOLDER / "containers.csv", dtype={"oom_t_s": str}).fillna("").groupby("service")
    expected = pd.read_csv(FOLDER / "recommendations.csv")
    other_bounds = []
    for service, of_service in expected.groupby("service"):
        history = Recording(samples.get_group(service), containers.get_group(service))
        plugin = None
        for history.now_s, rows in of_service.groupby("t_s"):
            if plugin is None or not keeps_state:
                plugin = find("VerticalPodAutoscaler").make({})
            spec = {"containers": [{"name": name} for name in rows["container"]]}
            pod = PodView(Pod.model_validate({"metadata": {"name": service}, "spec": spec}))
            with showing(history):
                targets = plugin.set_requests(pod)
                ranges = plugin._recommend(pod)
            for row in rows.to_dict("records"):
                for resource, unit in UNITS.items():
                    assert targets[row["container"]][resource] == row[f"{resource}_target_{unit}"], (resource, row)
                    bounds = [row[f"{resource}_{name}_{unit}"] for name in ("lower", "upper")]
                    if ranges[row["container"]][resource][::2] != pytest.approx(bounds, abs=1):
                        other_bounds.append((resource, row))
    # Rounding decides a median that falls exactly between two replicas.
    assert len(other_bounds) <= len(expected) // 100, other_bounds


def pods_under(replicas, **args):
    trace = trace_of(*[Replica("web", {0: (1, 1)}, cpu=0.1, end=3000)] * replicas, cpu=8)
    policy = {"plugins": ["VerticalPodAutoscaler"], "args": {"VerticalPodAutoscaler": args}}
    return replay(trace, policy).results.finished[0].table("pods")


def test_recreate_replaces_half_of_the_replicas_at_a_time():
    pods = pods_under(4)
    assert (pods["t_create_us"] // 10**6).tolist() == [0] * 4 + [300] * 2 + [600] * 2
    assert pods["cpu_milli"].tolist() == [100] * 4 + [1168] * 4  # the recording's target for one core


@pytest.mark.parametrize(("replicas", "args"), [(1, {}), (2, {"mode": "Initial"})])
def test_a_single_replica_and_the_mode_initial_keep_their_pods(replicas, args):
    assert pods_under(replicas, **args)["cpu_milli"].tolist() == [100] * replicas
