"""MostAllocated and other names mean the same wherever a policy is named."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.inline import Inputs
from ksched.experiments.study.flags import TraceStudy
from ksched.framework.kubernetes.version import known_versions
from ksched.runs.policies import PolicyFragment
from ksched.runs.policies.expansion import scheduler_source
from ksched.runs.policies.names import fragment_of_names, split_names
from ksched.traces import from_jobs, write_trace
from tests.policies import configuration_of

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
    assert configuration_of(name, kubernetes=version).effective() == effective(by_args(name), version)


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


@pytest.mark.parametrize(
    ("text", "problem", "fix"),
    [
        ("fcfs++", "empty part", "write fcfs,"),
        ("+fcfs", "empty part", "write fcfs,"),
        ("fcfs+ +BestFit", "empty part", "write fcfs+BestFit,"),
        ("+", "no name", "such as default"),
        ("mine.py:", "no class", "write mine.py:MyPolicy"),
        (":Mine", "no module or file", "write my_policy.py:Mine"),
    ],
)
def test_an_empty_part_of_a_name_is_an_error_with_the_input_and_the_fix(text, problem, fix):
    for read in (Inputs().policy, lambda one: configuration_of(one), lambda one: effective({"profile": one})):
        with pytest.raises(InputError, match=problem) as caught:
            read(text)
        assert repr(text) in caught.value.message and fix in caught.value.hint


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no /dev/fd")
def test_a_configuration_may_come_through_a_pipe():
    reading, writing = os.pipe()
    os.write(writing, b"podMaxBackoffSeconds: 77")
    os.close(writing)
    assert configuration_of(f"/dev/fd/{reading}").pod_max_backoff_seconds == 77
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
    assert configuration_of(tmp_path, "named").effective() == effective(by_args())


def test_a_policy_of_an_experiment_is_selected_by_name_and_axis(tmp_path):
    (tmp_path / "experiment.yaml").write_text(
        "name: e\nkubernetes: 1.30\ntrace: quickstart\naxes:\n  seed: [1, 2]\n"
        "  policy: {packed: MostAllocated, swept: {score: {MostAllocated: '${w}'}}}\n  w: [1, 5]\n"
    )
    for name in ("packed", "swept,w=1"):
        assert configuration_of(tmp_path, name).effective() == effective(by_args(), "1.30")
    for name, message in {None: "packed, swept", "other": "no policy 'other'", "swept": "--policy swept,w=5"}.items():
        with pytest.raises(InputError, match=message):
            configuration_of(tmp_path / "experiment.yaml", name)


@pytest.mark.slow
@pytest.mark.parametrize("limit", [{}, {"time_limit": 200}])
def test_the_names_that_compare_prints_are_its_policies(tmp_path, limit):
    write_trace(from_jobs([job | limit for job in JOBS], NODES), tmp_path / "jobs")
    policies = load_experiment(tmp_path / "jobs", study=TraceStudy(draws=2)).document.data["axes"]["policy"]
    assert len(policies) == 6
    for name, keys in policies.items():
        assert effective(Inputs().policy(name)) == effective(keys), name
        assert configuration_of(name).effective() == effective(keys), name


@pytest.mark.parametrize(
    ("limit", "estimates", "backfill", "shortest"),
    [
        ({}, "run-time", "backfill-oracle", "shortest-oracle"),
        ({"time_limit": 200}, "requested", "backfill", "shortest-first"),
    ],
)
def test_compare_adds_the_queue_policies_for_the_estimates_of_a_trace(tmp_path, limit, estimates, backfill, shortest):
    write_trace(from_jobs([job | limit for job in JOBS], NODES), tmp_path / "jobs")
    experiment = load_experiment(tmp_path / "jobs", study=TraceStudy(draws=2)).document.data
    assert experiment["trace"]["replay"] == {"estimates": estimates}
    oracle = {} if limit else {"oracle": True}
    assert list(experiment["axes"]["policy"].items())[3:] == [
        ("fcfs", {"plugins": ["Fifo"], "args": {"Fifo": {"headOfLine": True}}}),
        (backfill, {"plugins": ["Fifo", "Backfill"], **oracle}),
        (shortest, {"plugins": ["ShortestJobFirst"], **oracle}),
    ]


def test_a_printed_name_combines_with_other_names_and_arguments():
    assert effective({"profile": "fcfs+best-fit"}) == effective(
        {"plugins": ["Fifo"], "score": {"BestFit": 1}, "args": {"Fifo": {"headOfLine": True}}}
    )
    assert effective({"profile": "fcfs", "args": {"Fifo": {"headOfLine": False}}}) == effective({"plugins": ["Fifo"]})
    assert effective({"profile": "most-allocated"}) == effective(by_args())
    with pytest.raises(InputError, match="unknown plugin 'best-fat'"):
        configuration_of("best-fat")


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("defualt", "default"),
        ("FCSF+BestFit", "fcfs"),
        ("round-robbin", "RoundRobin"),
        ("critical-path", "CriticalPathFirst"),
        ("backfil", "backfill"),
        ("DefaultBindr", "DefaultBinder"),
    ],
)
def test_a_misspelled_policy_is_matched_with_policies_and_plugins(written, meant):
    with pytest.raises(InputError, match=f"did you mean '{meant}'"):
        configuration_of(written)


@pytest.mark.parametrize(
    ("written", "meant"),
    [
        ("Default+best_fit", "default+BestFit"),
        ("FCFS+RR", "fcfs+RoundRobin"),
        ("Shortest_First", "shortest-first"),
        ("power of two", "TwoChoices"),
        ("P2C", "TwoChoices"),
        ("SRPT", "ShortestRemainingTime"),
        ("drf", "DominantResourceFairness"),
        ("FFD", "FirstFitDecreasing"),
        ("bfd", "BestFitDecreasing"),
    ],
)
def test_other_spellings_and_abbreviations(written, meant):
    assert effective({"profile": written}) == effective({"profile": meant})


def test_every_spelling_of_a_short_name_gets_its_estimates_and_arguments():
    assert fragment_of_names(split_names("BACKFILL_oracle+rr"))["oracle"]
    by_service = {"plugins": ["ShortestRemainingTime"], "args": {"ShortestRemainingTime": {"by": "service"}}}
    assert effective({"profile": "SRSF"}) == effective(by_service)


def test_a_key_that_takes_only_plugins_names_the_plugin_of_an_abbreviation():
    with pytest.raises(InputError, match="did you mean 'RoundRobin'"):
        effective({"score": {"rr": 1}})


def test_no_other_policy_is_suggested_for_one_that_is_missing():
    missing = (
        "pso aco ga sa hrrn mlfq lru wfq wrr ljf lpt lifo lrtf llf met olb cfs nf nfd wfd mbfd pabfd f2 "
        "next-fit last-fit next-fit-decreasing worst-fit-decreasing first-fit-increasing longest-job-first max-max "
        "min-max least-connections least-loaded weighted-round-robin priority lottery genetic greedy tabu throttled "
        "gandiva themis optimus sparrow decima three-choices least-laxity-first latest-deadline-first"
    )
    for name in missing.split():
        with pytest.raises(InputError, match="unknown plugin") as error:
            configuration_of(name)
        assert "did you mean" not in str(error.value)


@pytest.mark.slow
def test_capacity_takes_the_estimates_that_a_name_implies(tmp_path):
    """On one node, waits are 0, 99 and 1,098 s in order of arrival, and 0, 109 and 98 s with the shortest first."""
    jobs = [{"submit": at, "run": run, "cpu": 4, "mem_gb": 1} for at, run in enumerate([100, 1000, 10])]
    write_trace(from_jobs(jobs, NODES), tmp_path / "jobs")
    command = ["capacity", str(tmp_path / "jobs"), "--target", "job_wait_mean<=70s", "--around", "0", "-j", "1"]
    command += ["-o", str(tmp_path / "out"), "--policy", "shortest-oracle", "--policy"]
    output = " ".join(CliRunner().invoke(app, [*command, "fcfs"]).stdout.split())
    assert "shortest-oracle 1 node" in output and "fcfs 2 nodes" in output
    assert "no requested run times" in str(CliRunner().invoke(app, [*command, "backfill"]).exception)


@pytest.mark.parametrize("plugin", ["mine.py", "mine.py:Mine", "a+b.py", "a+b.py:Mine"])
def test_a_file_combines_with_other_names_on_either_side(plugin, tmp_path):
    (tmp_path / plugin.partition(":")[0]).touch()
    for names in ([plugin], [plugin, "BestFit"], ["Fifo", plugin], ["Fifo", plugin, "BestFit"]):
        assert split_names("+".join(names), tmp_path) == names


@pytest.mark.parametrize("name", ["Trimaran", "trimaran"])
def test_trimaran_suggests_its_plugins(name):
    with pytest.raises(InputError, match="TargetLoadPacking, LoadVariationRiskBalancing or LowRiskOverCommitment"):
        effective({"profile": name})
