"""``ksched compare`` and ``ksched report`` print a short paragraph, and tables that fit the width."""

import io

import numpy as np
import pandas as pd
import pytest
import yaml
from rich.console import Console

import ksched
from ksched.report.page.screen import one_screen
from ksched.traces import from_jobs, write_trace
from tests.clusters.dumps import random_dump

pytestmark = pytest.mark.slow
NODES = [{"name": "n", "count": 2, "cpu": 8, "mem_gb": 64}]
ORDERS = {"fifo": "Fifo", "shortest": "ShortestJobFirst"}


def trace(folder, count=50, faulty=False):
    rng = np.random.default_rng(1)
    submit = 40 * np.arange(count)
    jobs = pd.DataFrame({"submit": submit, "start": submit + 70, "run": rng.choice([20, 90, 400], count), "mem_gb": 1})
    jobs = jobs.assign(cpu=rng.choice([2, 4, 8], count), user=rng.choice(["ann", "bob", "eve"], count))
    if faulty:
        jobs.loc[[3, 9], "cpu"], jobs.loc[5, "mem_gb"] = 99, 999
    write_trace(from_jobs(jobs, NODES), folder / "jobs")
    return {"path": "jobs", "replay": {"estimates": "run-time", "expand": "pods"}}


def experiment(folder, policies, fragment, axes=None, **keys):
    content = {"name": "screen", "axes": {"policy": policies, **(axes or {})}, "trace": fragment, **keys}
    (folder / "it.yaml").write_text(yaml.safe_dump(content, sort_keys=False))
    return "it.yaml"


def recorded_trace(folder):
    return trace(folder, 24)["path"]


def snapshot(folder):
    dump = random_dump(1)
    return dump.write(folder).name


def many_policies(folder):
    more = {f"best-fit-with-a-weight-of-{weight}": {"score": {"BestFit": weight}} for weight in range(1, 11)}
    return experiment(folder, ORDERS | more, trace(folder, 20) | {"replicates": {"draws": 2}})


def many_workloads(folder):
    fragment = trace(folder, 20)
    loads = {f"the-trace-at-a-load-of-{load}0-percent": {"edit": {"load": load / 10}} for load in range(8, 17)}
    content = {"name": "screen", "axes": {"policy": ORDERS, "trace": {k: fragment | v for k, v in loads.items()}}}
    (folder / "it.yaml").write_text(yaml.safe_dump(content, sort_keys=False))
    return "it.yaml"


def many_warnings(folder):
    fragment = trace(folder, 30, faulty=True)
    fragment["replay"]["horizon"] = "900s"
    delay = "tests.unit.report.window_policies:Delay"
    held = {f"hold-{s}": {"plugins": [delay], "args": {"Delay": {"seconds": s}}} for s in (100, 300, 600, 5000)}
    faults = {"schedule": [{"at": "200s", "node_crash": {"node": "n-0"}}]}
    replicates = {"replicates": {"draws": 2, "warm_up": "100s"}}
    return experiment(folder, ORDERS | held, fragment | replicates, cluster={"faults": faults})


def windows(folder):
    held = {
        "plugins": ["tests.unit.report.window_policies:Delay"],
        "args": {"Delay": {"seconds": 9000, "before_s": 300}},
    }
    return experiment(
        folder, ORDERS | {"hold": held}, trace(folder) | {"replicates": {"windows": 4, "warm_up": "300s"}}
    )


@pytest.mark.parametrize("case", [snapshot, recorded_trace, many_policies, many_workloads, many_warnings, windows])
@pytest.mark.sample(1)
def test_the_summary_is_short_and_fits_the_width(case, cli, tmp_path, monkeypatch):
    monkeypatch.setenv("COLUMNS", "60")
    draws = ["--draws", "6"] if case is recorded_trace else []
    done = cli("compare", case(tmp_path), "-o", "out", "-j", "1", "--no-figures", *draws)
    assert done.code == 0, done.err
    comparison, outputs = ksched.compare(ksched.open_results("out")), [(60, done.err + done.out)]
    for columns in (80, 140):  # the lines around the summary do not depend on the width
        console = Console(width=columns, file=io.StringIO())
        console.print(one_screen(comparison, columns))
        outputs.append((columns, done.err + console.file.getvalue() + "".join(done.out.rpartition("\nfigures as")[1:])))
    for columns, text in outputs:
        summary = text.removeprefix(done.err).rpartition("\nfigures as")[0]
        prose, table, *_ = summary.split("\n\n")
        assert len(prose.split()) <= 80 and len(table.splitlines()) <= 24, text
        assert max(map(len, summary.splitlines())) <= columns, text
        assert "index.html" in text and "…" not in text, text
        assert all(line.count("[") == line.count("]") for line in text.splitlines() if "   " in line), text
    if case is recorded_trace:
        assert all("70.0 s recorded" in " ".join(text.split()) for _, text in outputs)
