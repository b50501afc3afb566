"""Agreement with kube-scheduler on all published cases (data/FORMAT.md): every part of every answer is exact.

The same run as ``ksched conformance``, for each version that decisions were recorded of. How many values it compared is
checked against a count of the data that shares no code with it, so nothing can agree by not being looked at.
"""

from __future__ import annotations

import gzip
import json
import os
from collections import Counter
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from ksched.experiments.executors import default_jobs
from ksched.framework.kubernetes.version import known_versions
from ksched.testing.conformance.agreement import DEVIATIONS
from ksched.testing.conformance.run import Agreement, CaseResult, run, select

DATA = Path(__file__).parent / "data"

FILTERS = frozenset(
    (
        "InterPodAffinity",
        "NodeAffinity",
        "NodeName",
        "NodePorts",
        "NodeResourcesFit",
        "NodeUnschedulable",
        "NodeVolumeLimits",
        "PodTopologySpread",
        "TaintToleration",
        "VolumeBinding",
        "VolumeRestrictions",
        "VolumeZone",
    )
)
SCORES = frozenset(
    (
        "ImageLocality",
        "InterPodAffinity",
        "NodeAffinity",
        "NodeResourcesBalancedAllocation",
        "NodeResourcesFit",
        "PodTopologySpread",
        "TaintToleration",
    )
)


class Recording(NamedTuple):
    """What was recorded of one version: its files, how many cases and steps they hold, the plugins they name."""

    version: str
    decisions: Path
    trajectories: Path
    cases: int
    steps: int
    filters: frozenset[str]
    scores: frozenset[str]


RECORDINGS = {
    "1.30": Recording(
        "1.30",
        DATA / "public.jsonl.gz",
        DATA / "trajectories_public.jsonl.gz",
        3053,
        8005,
        FILTERS | {"AzureDiskLimits", "EBSLimits", "GCEPDLimits"},
        SCORES,
    ),
    "1.36": Recording(
        "1.36",
        DATA / "public-1.36.jsonl.gz",
        DATA / "trajectories_public-1.36.jsonl.gz",
        3000,
        7926,
        FILTERS | {"DynamicResources", "NodeDeclaredFeatures"},
        SCORES | {"DynamicResources"},
    ),
}
EVERY = pytest.mark.parametrize("version", RECORDINGS)
JOBS = 1 if "PYTEST_XDIST_WORKER" in os.environ else default_jobs()
"""Processes that judge: under pytest-xdist the other cores are busy with other tests."""
PARTS = [
    (version, part, plugin)
    for version, recording in RECORDINGS.items()
    for part, plugin in [
        *(("filter", plugin) for plugin in sorted(recording.filters)),
        *((part, plugin) for part in ("scoreRaw", "scoreNormalized") for plugin in sorted(recording.scores)),
        ("total", ""),
        ("rejectedBy", ""),
        ("preemption.candidates", "DefaultPreemption"),
    ]
]


def answers(path: Path) -> Iterator[dict[str, Any]]:
    with gzip.open(path, "rt", encoding="utf-8") as lines:
        for line in lines:
            yield json.loads(line)["expect"]


def check_recording(path: Path, version: str, every: int = 1) -> tuple[Agreement, list[CaseResult]]:
    totals, wrong = Agreement(), []
    jobs = JOBS if every == 1 else 1  # workers take longer to start than a sample takes to check
    for one in run(select(path)[::every], jobs=jobs, kubernetes=version):
        totals.note(one)
        if not one.agrees:
            wrong.append(one)
    return totals, wrong


@cache
def decisions(version: str) -> tuple[Agreement, list[CaseResult]]:
    return check_recording(RECORDINGS[version].decisions, version)


@cache
def recorded(version: str) -> Counter[tuple[str, str]]:
    """(part, plugin) -> single values in the data."""
    counts: Counter[tuple[str, str]] = Counter()
    for expected in answers(RECORDINGS[version].decisions):
        for part in ("filter", "scoreRaw", "scoreNormalized"):
            for plugin, nodes in (expected.get(part) or {}).items():
                counts[part, plugin] += len(nodes)
        counts["total", ""] += len(expected.get("total") or ())
        counts["rejectedBy", ""] += len(expected.get("rejectedBy") or ())
        counts["message", ""] += "message" in expected
        found = expected["preemption"] or {}
        # An empty list of candidates is a finding too.
        counts["preemption.candidates", "DefaultPreemption"] += max(len(found.get("candidates", ())), bool(found))
    return counts


def test_every_recorded_version_is_compared() -> None:
    assert {version.name for version in known_versions() if version.recorded} == RECORDINGS.keys()


@EVERY
@pytest.mark.slow
def test_a_sample_of_the_decisions_agrees(version: str) -> None:
    totals, wrong = check_recording(RECORDINGS[version].decisions, version, every=20)
    assert wrong[:3] == [] and totals.cases >= RECORDINGS[version].cases // 20


@EVERY
@pytest.mark.release(sampled_by="test_a_sample_of_the_decisions_agrees")
def test_every_decision_is_the_reference_decision(version: str) -> None:
    recording = RECORDINGS[version]
    totals, wrong = decisions(version)
    assert wrong[:3] == []
    assert totals.agreeing == totals.cases == sum(1 for _ in answers(recording.decisions)) == recording.cases
    assert totals.errors == 0


@pytest.mark.parametrize(("version", "part", "plugin"), PARTS)
@pytest.mark.release(sampled_by="test_a_sample_of_the_decisions_agrees")
def test_everything_the_reference_said_was_compared(version: str, part: str, plugin: str) -> None:
    totals, _ = decisions(version)
    compared = totals.values[part, plugin]
    assert compared >= recorded(version)[part, plugin] > 0
    assert totals.values_agreeing[part, plugin] == compared


@pytest.mark.release(sampled_by="test_a_sample_of_the_decisions_agrees")
def test_the_text_of_the_pods_condition_was_compared_where_it_was_recorded() -> None:
    assert recorded("1.30")["message", ""] == 0
    assert decisions("1.36")[0].values["message", ""] == recorded("1.36")["message", ""] > 600


@EVERY
@pytest.mark.release(sampled_by="test_a_sample_of_the_decisions_agrees")
def test_the_data_names_no_plugin_that_is_not_listed_here(version: str) -> None:
    named = recorded(version)
    assert {plugin for part, plugin in named if part == "filter"} == RECORDINGS[version].filters
    assert {plugin for part, plugin in named if part.startswith("score")} == RECORDINGS[version].scores


@EVERY
@pytest.mark.release(sampled_by="test_a_sample_of_the_decisions_agrees")
def test_the_published_table_says_what_was_compared(version: str) -> None:
    lines = (Path(__file__).parents[2] / "docs" / "conformance.md").read_text(encoding="utf-8").splitlines()
    totals, _ = decisions(version)
    assert all(agreeing == compared for agreeing, compared in totals.by_plugin().values())
    sums = f"{sum(totals.values.values()):,} | {sum(totals.values_agreeing.values()):,} |"
    assert any(line.startswith(f"| single decisions, v{version}.") and line.endswith(sums) for line in lines)


@EVERY
@pytest.mark.release(sampled_by="test_a_sample_of_the_trajectories_agrees")
def test_trajectories_never_leave_the_references_path(version: str) -> None:
    recording = RECORDINGS[version]
    totals, wrong = check_recording(recording.trajectories, version)
    assert wrong[:3] == []
    assert totals.agreeing == totals.cases == 30
    steps = sum(len(expected["steps"]) for expected in answers(recording.trajectories))
    assert totals.values["steps", ""] == steps == recording.steps


@EVERY
@pytest.mark.slow
def test_a_sample_of_the_trajectories_agrees(version: str) -> None:
    totals, wrong = check_recording(RECORDINGS[version].trajectories, version, every=15)
    assert (wrong, totals.agreeing) == ([], 2)


def test_there_is_no_known_deviation() -> None:
    assert DEVIATIONS == ()
