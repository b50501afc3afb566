"""An answer is short, names its costs and assumptions, and is the same in the terminal, on the page and in LaTeX."""

from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments import load_experiment, make_plan, run_plan
from ksched.experiments.study.flags import TraceStudy
from ksched.experiments.sweep import reserved_for
from ksched.report.answer import validity
from ksched.report.answer.sentences import headline
from ksched.report.export.latex import main_table
from ksched.report.page.summary_table import summary_table
from tests.e2e.recordings import Recording
from tests.unit.report.invented import invented

pytestmark = pytest.mark.slow

NODES = pd.DataFrame({"name": [f"n{number}" for number in range(8)], "cpu": 8, "mem_gb": 32})
QUIET = {"jobs": 1, "progress": False}
MOVER = """
import numpy as np


class Gather:
    name = "Gather"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.arange(len(jobs)))
        if plan.new_round(1800):
            for row in np.flatnonzero(jobs.running & (jobs.submit_s < plan.now_s - 900)):
                if jobs.nodes(row)[0] > 0:
                    plan.start(row, 1, among=nodes.name_ranks == 0)
"""


def bursts(days=2):
    """Each morning fills six nodes for ten minutes, and leaves a small machine on each for the rest of the day."""
    rows = []
    for day in range(days):
        for node in range(6):
            rows.append({"submit": 86_400 * day + 2 * node, "cpu": 7, "run": 600})
            rows.append({"submit": 86_400 * day + 2 * node + 1, "cpu": 1, "run": 80_000})
        rows += [{"submit": 86_400 * day + 3600 * hour, "cpu": 0.1, "run": 60} for hour in range(1, 24)]
    return pd.DataFrame(rows).assign(mem_gb=1)


def test_prose_names_the_two_largest_regressions_and_the_table_all():
    base = {"nodes_in_use_mean": 30, "job_completion_mean": 1000, "job_wait_mean": 1, "deadline_misses": 10}
    base |= {"scheduled_pods": 100, "lost_pods": 1, "preferences_met": 90}
    # As shares: 0.4% of the mean JCT, 30 pp, 8% of the pods, and 20 pp.
    mine = base | {"nodes_in_use_mean": 20, "job_wait_mean": 5, "deadline_misses": 40}
    mine |= {"lost_pods": 9, "preferences_met": 70}
    policies = {"base": base, "first": mine, "second": mine, "third": mine}
    values = {policy: {name: [value] for name, value in own.items()} for policy, own in policies.items()}
    focus = ["first", "second", "third"]
    answer = invented(values, primary=["nodes_in_use_mean"], focus=focus, risk_limits={"preferences_met": None}).answer
    for matchup in answer.matchups:
        assert [loss.metric.name for loss in matchup.regressions] == ["deadline_misses", "preferences_met"]
    rows = {column.metric for column in answer.columns}
    assert rows >= {"deadline_misses", "preferences_met", "lost_pods", "job_wait_mean"}
    prose = headline(answer).lead
    assert len(prose.splitlines()) == 2 * len(focus)
    assert prose.count("missed deadlines") == prose.count("preferences met") == 3 and "wait" not in prose


def test_the_answer_of_the_quickstart_fits_on_one_screen(cli):
    done = cli("compare", str(Path(__file__).parents[4] / "experiments/quickstart/experiment.yaml"), "-j", "1")
    assert done.code == 0, done.err
    lines = done.out.splitlines()
    assert lines[0].startswith("best-fit is better than default")
    lead, _, rest = done.out.partition("\n\n")
    assert len(lead.split()) <= 80
    # The rival has a line, and a column in the only table.
    assert lead.count("free-memory") == rest.count("free-memory") == 1
    *answer, figures, path = lines
    assert "ksched report " in figures
    assert len(lines) <= 24 and max(map(len, answer)) <= 80 and path.startswith("report: ")


def test_a_cost_that_rounds_away_is_left_to_the_table():
    values = {
        "base": {"nodes_in_use_mean": [10.0], "job_completion_mean": [86_400.0]},
        "mine": {"nodes_in_use_mean": [9.0], "job_completion_mean": [86_401.0]},
    }
    comparison = invented(values)
    assert "JCT" not in str(comparison.answer)
    _, mine = dict(summary_table(comparison).rows)["Mean JCT"]
    assert (mine.text, mine.small) == ("24.0 h", "tie")


def test_a_mover_gets_the_scores_of_the_baseline_and_its_moves_are_stated_everywhere(cli):
    ksched.traces.write_trace(ksched.traces.from_jobs(bursts(), NODES), Path("vms"))
    Path("gather.py").write_text(MOVER)
    done = cli("compare", "vms", "--policy", "gather.py", "-o", "out", "-j", "1", "--no-figures")
    assert done.code == 0, done.err
    experiment = load_experiment("out/experiment.yaml").document.data
    fit = experiment["axes"]["policy"]["gather"]["args"]["NodeResourcesFit"]
    assert fit["scoringStrategy"]["type"] == "MostAllocated"
    assert list(experiment["axes"]["policy"]) == ["MostAllocated", "gather", "default", "Consolidate"]

    pods = ksched.open_results("out").table("pods", policy="gather", seed="0").dropna(subset="node")
    moves = sum((nodes.to_numpy()[1:] != nodes.to_numpy()[:-1]).sum() for _, nodes in pods.groupby("job")["node"])
    cost = f"more moved pods ({moves} against 0)"
    assert moves > 5
    latex = Path("out/report/tables/main.tex").read_text().replace(r"}\\{", " ")  # headings are wrapped
    for text in (done.out, Path("out/report/index.html").read_text(), latex):
        assert cost in " ".join(text.split()) and "Moved pods" in text


@pytest.mark.parametrize(("nodes", "advice"), [(8, "try `replicates: {cells: 8}`"), (7, "try `--draws 12`.")])
def test_periods_that_miss_most_of_a_gain_say_so(nodes, advice, tmp_path):
    (tmp_path / "gather.py").write_text(MOVER)
    policies = {"first": "FirstFit", "gather": f"FirstFit+{tmp_path / 'gather.py'}"}
    keys = {"replicates": {"separate_periods": 8}, "primary": ["nodes_in_use_mean"], "on_preemption": "resume"}
    answer = ksched.evaluate(policies, bursts(1), nodes=NODES[:nodes], **keys, **QUIET).answer
    assert answer.findings[0].result.change.size < -70 and answer.findings[0].result.typical.tied == 7
    assert f"cannot see a gain that builds up; {advice}" in str(answer)


def test_a_job_policy_that_spreads_beside_a_packing_baseline_gets_a_warning():
    policies = {"packed": "MostAllocated", "fifo": "Fifo", "both": "MostAllocated+Fifo"}
    result = ksched.evaluate(policies, bursts(1), nodes=NODES, primary=["nodes_in_use_mean"], defaults="fixed", **QUIET)
    (warning,) = (text for text in validity.warnings(result.comparison) if "without a score" in text)
    assert warning.startswith("fifo: ")


def test_a_history_counts_the_services_on_one_node(tmp_path):
    recording = Recording()
    for name in "ab":
        recording.node(name)
    recording.pod("first", "a", 0, 1)
    recording.pod("web-0", "a", 2, service="web")
    recording.pod("web-1", "b", 4, 8, service="web")
    recording.pod("last", "a", 10, 11)
    history = recording.trace(tmp_path, 12)
    result = ksched.evaluate({"default": {}, "first": "FirstFit"}, history, primary=["nodes_in_use_mean"], **QUIET)
    # FirstFit has both replicas on one node for four hours.
    together = result.summary("services_on_one_node")["services_on_one_node"]
    window_h = 4 / together["first"]
    assert together["default"] == 0 and 10 <= round(window_h, 3) <= 12
    assert "more services on one node" in str(result.answer)


def test_a_baseline_that_finishes_later_has_not_done_less_work():
    jobs = pd.DataFrame({"submit": range(5), "cpu": 4, "mem_gb": [8, 8, 8, 8, 40], "gpu": [1, 1, 1, 1, 4]})
    jobs["run"] = [2000, 2100, 2200, 2300, 500]
    nodes = pd.DataFrame({"name": list("abc"), "cpu": 32, "mem_gb": 64, "gpu": 4})
    keys = {"primary": ["job_completion_mean", "imbalance_mean.memory"], "seed": [1, 2]}
    result = ksched.evaluate({"default": {}, "pack": "MostAllocated"}, jobs, nodes=nodes, **keys, **QUIET)
    rows = result.comparison.frame.set_index(["metric", "part"])
    assert rows.loc[("makespan", ""), "diff"] < 0 < rows.loc[("imbalance_mean", "memory"), "diff"]
    assert not rows["note"].str.contains("less work").any()
    assert "default breaks the limit on mean slowdown" in rows.loc[("imbalance_mean", "memory"), "note"]


def test_a_tables_note_describes_what_was_replayed():
    keys = {"edit": {"to": "6h", "nodes": 7}, "replay": {"estimates": "run-time"}, "primary": ["nodes_in_use_mean"]}
    result = ksched.evaluate(["FirstFit", "AlignedEndTimes"], bursts(), nodes=NODES, **keys, **QUIET)
    comments, _, table = main_table(result.comparison).partition(r"\caption")
    assert "on 7 nodes of 8 cores and 32 GiB, submitted over 5.00 h" in table.splitlines()[0]
    assert "AlignedEndTimes read the exact run times" in comments


def test_a_metric_in_one_file_chooses_its_baseline_and_may_take_a_shipped_name(cli):
    Path("mine.py").write_text(
        "import ksched.report\n"
        "@ksched.report.metric('nodes_in_use_max', title='Mine', unit='nodes', better='lower', topic='placement')\n"
        "def own(run):\n"
        "    return 100 + run.pods['node'].nunique()\n"
    )
    ksched.traces.write_trace(ksched.traces.from_jobs(bursts(1), NODES), Path("vms"))
    done = cli("compare", "vms", "--policy", "WorstFit", "--metric", "mine.py:own", "--draws", "0", "-o", "out")
    assert done.code == 0, done.err
    assert "more mine than MostAllocated (108 against 106)" in " ".join(done.out.split())
    assert cli("report", "out", "--no-figures").code == 0


def test_two_comparisons_cannot_share_a_directory_at_once(tmp_path):
    ksched.traces.write_trace(ksched.traces.from_jobs(bursts(1), NODES), tmp_path / "vms")
    first, second = (
        make_plan(load_experiment(tmp_path / "vms", study=TraceStudy((name,), draws=0)))
        for name in ("Random", "WorstFit")
    )
    out = tmp_path / "out"
    with reserved_for(first, out), reserved_for(first, out), pytest.raises(InputError, match="is running"):
        reserved_for(second, out).__enter__()
    with reserved_for(second, out):
        sweep = run_plan(second, out, progress=False)
    # Without locks, the answer is refused instead.
    run_plan(first, out, progress=False)
    with pytest.raises(InputError, match="taken over"):
        sweep.own_results()


class Late:
    """Starts every job an hour late."""

    name = "Late"

    def plan_jobs(self, plan, jobs, nodes):
        due_s = jobs.submit_s + 3600
        plan.fill(np.flatnonzero(~jobs.running & (due_s <= plan.now_s)))
        if (due_s > plan.now_s).any():
            plan.wake_at(due_s[due_s > plan.now_s].min())


def test_delays_beyond_the_end_of_separate_periods_win_no_verdict():
    # The whole replay loses an hour in eighty, which is below half of the gain. Each period loses one in ten.
    jobs = pd.DataFrame({"submit": np.arange(481) * 600, "run": 1700, "cpu": 2, "mem_gb": 1})
    policies = {"default": {}, "packed": "FirstFit", "late": ["FirstFit", Late]}
    keys = {"primary": ["nodes_in_use_mean"], "replicates": {"separate_periods": 8}, **QUIET}
    frame = ksched.evaluate(policies, jobs, nodes=NODES, **keys).comparison.frame
    verdicts = frame.query("metric == 'nodes_in_use_mean'").set_index("policy")["verdict"]
    assert verdicts.to_dict() == {"packed": "better", "late": "trade-off"}


@pytest.mark.parametrize(("asked", "cost"), [("nodes_in_use_mean", "moved_pods"), ("makespan", "lost_pods")])
def test_a_saving_in_nodes_is_set_against_moves(asked, cost):
    mine = {asked: [20], "lost_pods": [9], "moved_pods": [9]}
    base = {name: [0] for name in mine} | {asked: [30]}
    (matchup,) = invented({"base": base, "mine": mine}, primary=[asked]).answer.matchups
    assert [loss.metric.name for loss in matchup.regressions] == [cost]
