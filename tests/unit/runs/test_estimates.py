"""Policies are told an estimate of the run time, as wrong as the experiment says, and never the truth by accident."""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest

from ksched.errors import PluginError
from ksched.framework.cycle import NodeLocalPod
from ksched.objects import Deployment, Job, Pod
from ksched.runs.replay_options import ReplayOptions, make_replay
from ksched.tables import PodView
from ksched.traces.schema import WorkloadKind
from tests.unit.experiments.small import make_trace, run_one
from tests.unit.messages import Mentions
from tests.unit.traces.factories import S, trace


def _estimated(made: Any, estimates: Any, seed: int = 1, expand: str = "pods") -> list[float | None]:
    options = ReplayOptions.model_validate({"mode": "timestamp", "expand": expand, "estimates": estimates})
    told = []
    for arrival in make_replay(made, options.resolved("timestamp", where=""), seed):
        for obj in arrival.objects:
            if isinstance(obj, Job | Deployment):
                obj = Pod(metadata=obj.spec.template.metadata, spec=obj.spec.template.spec)
            told.append(PodView(obj).estimated_run_s)
    return told


RUNS = trace([{}], [{"run_us": (i % 7 + 1) * 100 * S} for i in range(700)])
TRUE = np.array([(i % 7 + 1) * 100 for i in range(700)])


@pytest.mark.parametrize("expand", ["workloads", "pods"])
def test_without_an_error_the_estimate_is_the_run_time(expand: str) -> None:
    assert _estimated(RUNS, {}, expand=expand) == TRUE.tolist()
    assert set(_estimated(RUNS, None, expand=expand)) == {None}


def test_errors_are_as_large_as_the_options_say() -> None:
    even = np.array(_estimated(RUNS, {"error": 0.2, "factor": 3})) / TRUE / 3
    assert 0.8 < even.min() < 0.81 and 1.19 < even.max() < 1.2 and abs(even.mean() - 1) < 0.01
    off = np.log(np.array(_estimated(RUNS, {"spread": 2})) / TRUE) / np.log(2)
    assert abs(off.mean()) < 0.1 and abs(off.std() - 1) < 0.1
    assert abs((abs(off) < 1).mean() - 0.683) < 0.05


def test_an_error_follows_from_seed_and_workload_alone() -> None:
    half = trace([{}], [{"workload_id": i, "run_us": 100 * S} for i in range(0, 700, 2)],
                 [{"workload_id": i} for i in range(0, 700, 2)])  # fmt: skip
    every = np.array(_estimated(RUNS, {"spread": 2}, seed=5)) / TRUE
    assert np.array(_estimated(half, {"spread": 2}, seed=5)) / 100 == pytest.approx(every[::2], rel=1e-6)
    assert _estimated(RUNS, {"spread": 2}, seed=6) != _estimated(RUNS, {"spread": 2}, seed=5)


def test_what_users_asked_for_may_be_the_estimate() -> None:
    made = trace([{}], [{}, {}], [{"requested_runtime_us": 3600 * S}, {}])
    assert _estimated(made, "requested") == [3600, None]


def test_a_prediction_is_the_mean_of_the_most_similar_workloads_that_had_ended() -> None:
    jobs = [  # user, app, submitted, runs
        ("ann", "a", 0, 100),
        ("ann", "a", 10, 300),  # nothing has ended
        ("ann", "a", 150, 50),  # the first has
        ("ann", "a", 310, 50),  # the first three have
        ("bob", "a", 310, 50),  # so they have for another user of the app
        ("ann", "b", 310, 50),  # and for another app of the user
        ("cat", "c", 1000, 50),  # nothing alike: all six
    ]
    pods = [{"t_submit": at * S, "run_us": run * S} for _, _, at, run in jobs]
    told = [{"user": user, "app": app, "t_submit": at * S} for user, app, at, _ in jobs]
    assert _estimated(trace([{}], pods, told), "history") == [None, None, 100, 150, 150, 150, 100]


def test_a_service_has_no_estimate() -> None:
    made = trace([{}], [{"t_end": 90 * S}], [{"kind": WorkloadKind.SERVICE.value}])
    assert _estimated(made, {}, expand="workloads") == [None]


def test_a_node_local_plugin_may_not_read_an_estimate() -> None:
    pod = PodView(Pod.model_validate({"metadata": {"name": "a"}, "spec": {"containers": [{"name": "c"}]}}))
    with pytest.raises(PluginError, match="estimated_run_s"):
        _ = NodeLocalPod(pod, "Mine", pod.labels).estimated_run_s


def test_a_run_warns_where_a_policy_wants_estimates_and_the_replay_gives_none(tmp_path) -> None:
    make_trace(tmp_path, [{}, {"t_submit": 1 * S}])
    policy = {"filter": ["ShortestJobFirst"]}
    (warning,) = run_one(tmp_path, {"mode": "timestamp"}, policy=policy).warnings
    assert warning == Mentions("run time", "replay", "estimates", "ShortestJobFirst")
    assert run_one(tmp_path, {"mode": "timestamp", "estimates": "run-time"}, policy=policy).warnings == ()
