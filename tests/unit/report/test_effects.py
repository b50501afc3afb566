"""What the report says of slowdown and usage, on results whose numbers are planted."""

from __future__ import annotations

import json

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from ksched.features.run_time import report as run_time
from ksched.features.usage import report as usage
from ksched.report import Comparison, compare, open_results
from ksched.report.data.measured_time import measured_time

from .fabricated import Effect, Plan, fabricate
from .test_costs import add_table


@pytest.fixture(scope="module")
def slowed(tmp_path_factory: pytest.TempPathFactory) -> Comparison:
    """Pods run for 20 s, under packing for 30 s, where 10 s are alone and 8 s by the trace; nodes are half used."""
    directory = tmp_path_factory.mktemp("slowed")
    fabricate(directory, Plan({"default": Effect(), "packing": Effect(placement=1)}, seeds=(1, 2), pods=20))
    for folder in sorted((directory / "runs").iterdir()):
        facts = json.loads((folder / "run.json").read_text())
        facts["config"]["cluster"] = {"run_time": {}}
        (folder / "run.json").write_text(json.dumps(facts))
        slow = 1.5 if facts["axes"]["policy"] == "packing" else 1.0
        pods = pq.read_table(folder / "pods.parquet").select(["pod"]).to_pandas()
        times = {"run_s": 20.0 * slow, "alone_s": 10.0, "work_s": 8.0}
        add_table(folder, "run_times", pa.table(pods.assign(t_end_us=facts["t_end_us"], **times)))
        # The first row is about no time at all; the second lasts three times as long as the third.
        t_us = np.array([0, 3 * facts["t_end_us"] // 4, facts["t_end_us"]])
        rows = {"used_cpu": [9.0, 0.4, 0.8], "used_memory": [9.0, 0.1, 0.1], "overloaded": [9.0, 0.2 * slow, 0.0]}
        add_table(folder, "usage", pa.table({"t_us": t_us, **rows, "overloaded_nodes": [0, 0, 1]}))
    return compare(open_results(directory))


def test_slowdown_is_over_the_time_alone_and_run_time_over_that_of_the_trace(slowed: Comparison) -> None:
    means = {name: slowed.mean("packing", "demo", name) for name in ("interference_mean", "run_time_factor")}
    assert means == {"interference_mean": 3, "run_time_factor": 3.75}


def test_usage_is_a_mean_over_time(slowed: Comparison) -> None:
    assert slowed.mean("default", "demo", "used", "cpu") == pytest.approx(50)
    # The overloaded time is divided by the planned time, which both policies share.
    runs = slowed.runs["demo"]["default"]
    shares = [20 * 0.75 * run.t_end_us / measured_time(slowed.tables(run)).length_us for run in runs]
    assert slowed.mean("default", "demo", "overloaded_time") == pytest.approx(np.mean(shares), rel=1e-3)
    assert slowed.row("packing", "demo", "overloaded_time")["relative"] > 0


def test_the_section_says_it_in_two_sentences(slowed: Comparison) -> None:
    section = usage.section(slowed, "demo")
    assert section is not None
    (first,), (second,) = run_time.section(slowed, "demo").sentences, section.sentences
    assert first.index("2.00") < first.index("default") < first.index("3.00") < first.index("packing")
    assert "50% under default" in second
    assert [figure.name for figure in section.figures] == ["usage"]


@pytest.mark.slow
def test_other_runs_have_no_such_section(found: Comparison) -> None:
    assert usage.section(found, "demo") is None
    assert not run_time.section(found, "demo").has_content
