"""MostAllocated and other names mean the same wherever a policy is named."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.given_policy import given_policy
from ksched.experiments.inline import Inputs
from ksched.experiments.policy import PolicyFragment, scheduler_source
from ksched.framework.kubernetes.version import known_versions

JOBS = [{"submit": at, "run": 100, "cpu": cpu, "mem_gb": 4 * cpu} for at, cpu in enumerate([2, 2, 4])]
NODES = [{"name": name, "cpu": 4, "mem_gb": 16} for name in "ab"]


def by_args(name="MostAllocated", **more):
    return {"args": {"NodeResourcesFit": {"scoringStrategy": {"type": name, **more}}}}


def effective(keys, version=None):
    return scheduler_source(PolicyFragment(**keys), Path(), where="policy", kubernetes=version).load().effective()


@pytest.mark.parametrize("version", [version.name for version in known_versions()])
@pytest.mark.parametrize("name", ["MostAllocated", "LeastAllocated"])
def test_every_spelling_is_the_default_profile_with_that_strategy(name, version):
    for keys in ({"profile": name}, {"plugins": [name]}, {"score": {name: 1}}, Inputs().policy([name])):
        assert effective(keys, version) == effective(by_args(name), version)
    assert given_policy(name).load(version).effective() == effective(by_args(name), version)


GPU = [{"name": "nvidia.com/gpu", "weight": 3}]
SAME = [
    ({"profile": "MostAllocated+Backfill"}, {"plugins": ["Backfill"], **by_args()}),
    ({"profile": "MostAllocated", "plugins": ["Backfill"]}, {"plugins": ["Backfill"], **by_args()}),
    ({"profile": "default"}, {}),
    ({"profile": "BestFit"}, {"score": {"BestFit": 1}}),
    ({"profile": "MostAllocated", "args": {"MostAllocated": {"resources": GPU}}}, by_args(resources=GPU)),
    ({"plugins": ["MostAllocated"], **by_args(resources=GPU)}, by_args(resources=GPU)),
    ({"plugins": ["MostAllocated"], "score": {"NodeResourcesFit": 2}}, {"score": {"NodeResourcesFit": 2}, **by_args()}),
    ({"score": {"LeastAllocated": 0, "MostAllocated": 1}}, by_args()),
    ({"score": {"MostAllocated": 1}, "disable": ["ImageLocality"]}, {"disable": ["ImageLocality"], **by_args()}),
    (
        {"score": {"MostAllocated": 5}},
        {"plugins": {"multiPoint": {"enabled": [{"name": "NodeResourcesFit", "weight": 5}]}}, **by_args()},
    ),
    ({"profile": "MostAllocated+BestFit"}, {"score": {"MostAllocated": 1, "BestFit": 1}}),
]


@pytest.mark.parametrize(("named", "spelled_out"), SAME)
def test_names_combine_with_other_keys(named, spelled_out):
    assert effective(named) == effective(spelled_out)


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"profile": "MostAllocated+LeastAllocated"}, "one scoring strategy"),
        ({"plugins": ["MostAllocated"], **by_args("LeastAllocated")}, "one scoring strategy"),
        ({"filter": ["MostAllocated"]}, "scoring strategy of NodeResourcesFit, not a plugin"),
        ({"profile": "MostAlocated"}, "did you mean 'MostAllocated'"),
        ({"profile": "missing.yaml"}, "no profile file"),
    ],
)
def test_contradictions_and_typos_are_errors(keys, message):
    with pytest.raises(InputError, match=message):
        effective(keys)


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no /dev/fd")
def test_a_configuration_may_come_through_a_pipe():
    reading, writing = os.pipe()
    os.write(writing, b"podMaxBackoffSeconds: 77")
    os.close(writing)
    assert given_policy(f"/dev/fd/{reading}").load().pod_max_backoff_seconds == 77
    os.close(reading)


def test_a_file_wins_over_a_name(tmp_path):
    (tmp_path / "MostAllocated").write_text("podMaxBackoffSeconds: 77")
    source = scheduler_source(PolicyFragment(profile="MostAllocated"), tmp_path, where="policy")
    assert source.load().pod_max_backoff_seconds == 77


@pytest.mark.slow
def test_the_name_and_the_arguments_share_one_run(tmp_path):
    policies = {"default": {}, "named": "MostAllocated", "bare": {"profile": "MostAllocated"}, "args": by_args()}
    result = ksched.evaluate(policies, JOBS, nodes=NODES, output=tmp_path, progress=False)
    waits = result.summary("job_wait_mean")["job_wait_mean"].round(1).to_dict()
    assert waits == {"default": 32.7, "named": 0, "bare": 0, "args": 0}
    assert len(list((tmp_path / "runs").iterdir())) == 2
    assert given_policy(tmp_path, "named").load().effective() == effective(by_args())


def test_a_policy_of_an_experiment_is_selected_by_name_and_axis(tmp_path):
    (tmp_path / "experiment.yaml").write_text(
        "name: e\nkubernetes: 1.30\ntrace: quickstart\naxes:\n  seed: [1, 2]\n"
        "  policy: {packed: MostAllocated, swept: {score: {MostAllocated: '${w}'}}}\n  w: [1, 5]\n"
    )
    for name in ("packed", "swept,w=1"):
        assert given_policy(tmp_path, name).load().effective() == effective(by_args(), "1.30")
    for name, message in {None: "packed, swept", "other": "no policy 'other'", "swept": "--policy swept,w=5"}.items():
        with pytest.raises(InputError, match=message):
            given_policy(tmp_path / "experiment.yaml", name)
