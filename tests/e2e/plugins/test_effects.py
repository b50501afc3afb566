"""What each plugin did: the counts, the warnings of silent mistakes, `plugins check --trace` and `--arg`."""

from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.experiments import load_experiment, make_plan
from ksched.experiments.study.flags import TraceStudy
from ksched.traces import from_jobs, write_trace

NODES = [{"name": f"n{n}", "cpu": 64, "mem_gb": 256, "labels": f"disk={'ssd' if n < 6 else 'hdd'}"} for n in range(12)]
USED = '(1 - nodes.free("memory") / nodes.allocatable("memory"))'


def plugin(expression, *, hook="score", declares="", name="Mine"):
    Path(f"{name.lower()}.py").write_text(f"""
import numpy as np
from ksched.framework import BestOnlyNormalizer, MinMaxNormalizer

class {name}:
    name = "{name}"
    {declares}

    def __init__(self, weight=1.0, key="disk"):
        self.weight = weight
        self.calls = 0

    def {hook}(self, cycle, pod, nodes):
        self.calls += 1
        return {expression}
""")
    return f"{name.lower()}.py:{name}"


@pytest.fixture(autouse=True)
def trace(cli):
    jobs = pd.DataFrame({"submit": 10 * np.arange(80), "run": 35, "cpu": 1, "mem_gb": 0.5})
    write_trace(from_jobs(jobs, NODES), Path("jobs"))


def evaluate(policy, workload="jobs", **keys):
    return ksched.evaluate({"mine": policy}, workload, jobs=1, **keys)


@pytest.mark.slow
@pytest.mark.parametrize("declares", ["", "node_local = True"])
def test_the_counts_equal_those_worked_out_by_hand(monkeypatch, declares):
    monkeypatch.setattr("ksched.runs.simulation.sampled_share", lambda pods, jobs: 1)
    nodes = [{"name": f"n{cores}", "cpu": cores, "mem_gb": 8} for cores in (2, 4, 6)]
    # Each pod has the cluster to itself. The first two fit on three and two nodes, the third on one, the last on none.
    jobs = [{"submit": 10 * at, "run": 1, "cpu": cpu, "mem_gb": 1} for at, cpu in enumerate([1, 3, 5, 7])]
    large = plugin('np.where(nodes.allocatable("cpu") > 2000, 50, 0)', declares=declares)
    small = plugin('10 * (nodes.allocatable("cpu") == 2000)', name="Small", declares=declares)
    picky = plugin('{"no": nodes.allocatable("cpu") * (pod.request("cpu") == 5000) > 0}', hook="filter", name="Picky")
    policy = {"score": {large: 1, small: 1}, "filter": [picky]}
    workload = {"jobs": jobs, "nodes": nodes, "replay": {"unfit_jobs": "wait"}}
    result = evaluate(policy, workload, cluster={"scheduler": {"tie_break": "name"}})
    counts = result.table("plugin_effects").set_index("plugin")
    filters = counts[["decisions", "rejected_some", "rejected_all"]]
    assert filters.loc["NodeResourcesFit"].tolist() == [4, 3, 1]
    assert filters.loc["Picky"].tolist() == [4, 1, 1]
    # n4 wins both choices by its name.
    scores = counts[["decisions", "tied", "decided", "outvoted"]]
    assert scores.loc["Mine"].tolist() == [2, 1, 1, 0]
    assert scores.loc["Small"].tolist() == [2, 1, 0, 1]
    assert result.plugin_effects().loc[("mine", "tie-break", "tie-break"), "decided"] == 1


@pytest.mark.slow
def test_counting_changes_no_decision_and_no_state(monkeypatch):
    policy = plugin("100 * (nodes.rows == self.calls % 12)")
    placements = []
    for share, name in ((0, "none"), (1, "all")):
        monkeypatch.setattr("ksched.runs.simulation.sampled_share", lambda pods, jobs, share=share: share)
        result = evaluate(policy, output=name, replay={"decisions": "none"})
        assert result.table("plugin_effects")["decisions"].max() == 80 * share
        placements.append(result.table("pods")["node"].tolist())
    assert placements[0] == placements[1]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expression", "options", "message"),
    [
        (f'30 * (nodes.label("disk") == "ssd") + 70 * {USED}', {}, ""),
        (
            '10**12 * (nodes.label("disk") == "ssd") - nodes.free("memory")',
            {"declares": "normalizer = MinMaxNormalizer()"},
            "",
        ),
        ('100 * (nodes.label("disk") == "SSD")', {}, 'did you mean "ssd"'),
        ('100 * np.isin(nodes.label("disk"), ["nvme", "ssd"])', {}, "nodes have: hdd, ssd"),
        ('100 * (nodes.label("disk") == "ssd") * pod.prefers("disks", "ssd")', {}, "no pod prefers disks=ssd"),
        ('{"small": nodes.free("cpu") < 4}', {"hook": "filter"}, "millicores"),
        ('nodes.allocatable("cpu") // 1000', {}, "the same score"),
        (f'30 * (nodes.label("disk") == "ssd") + 70 * {USED}', {"declares": "normalizer = BestOnlyNormalizer()"}, ""),
        ('{"slow": nodes.label("disk") != "ssd"}', {"hook": "filter"}, ""),
    ],
)
def test_a_silent_mistake_gets_one_warning_with_its_fix(capfd, expression, options, message):
    evaluate(plugin(expression, **options), seed=[1, 2])
    text = " ".join(capfd.readouterr().err.split())
    assert text.count("plugin Mine:") == bool(message)
    assert message in text


RARE_JOB = 70
"""It is not in the sample."""
RARE = 'pod.column("rare") == 1'
NO_SSD = f'(nodes.label("disk") != "ssd") & ({RARE})'


@pytest.mark.slow
@pytest.mark.parametrize("declares", ["", "node_local = True"])
@pytest.mark.parametrize(
    ("hook", "expression", "queue"),
    [
        ("filter", f'{{"never": np.full(len(nodes), {RARE})}}', ""),
        ("filter", f'{{"never": np.full(len(nodes), {RARE})}}', "sjf+"),
        ("filter", f'{{"slow": {NO_SSD}}}', ""),
        ("score", f"100 * ({NO_SSD})", ""),
    ],
)
def test_a_plugin_that_acts_outside_the_sample_is_not_idle(capfd, monkeypatch, hook, expression, queue, declares):
    monkeypatch.setattr("ksched.runs.simulation.sampled_share", lambda pods, jobs: 0.25)
    policy = queue + plugin(expression, hook=hook, declares=declares)
    for rare, is_idle in ((RARE_JOB, False), (-1, True)):
        jobs = pd.DataFrame({"submit": 10 * np.arange(80), "run": 35, "cpu": 1, "rare": 1 * (np.arange(80) == rare)})
        counts = evaluate(policy, jobs, nodes=NODES).table("plugin_effects").set_index("plugin").loc["Mine"]
        assert counts["decisions"] >= 10 and not counts[["rejected_some", "decided"]].fillna(0).any()
        printed = " ".join(capfd.readouterr().err.split())
        assert ("rejected no node" in printed or "changed no choice" in printed) == is_idle, printed


@pytest.mark.slow
def test_the_check_shows_the_effects_on_a_workload_and_gives_no_verdict(cli):
    plugin(f"self.weight * {USED}")
    done = cli("plugins", "check", "mine.py", "--trace", "jobs", "--args", '{"weight": 0}')
    assert done.code == 0, done.err
    assert "first 80 pods" in done.out and "goes to n" in done.out and "tie-break" in done.out
    assert "In 80 sampled decisions" in done.err
    assert cli("plugins", "check", "BestFit", "--trace", "job").complains("no such trace")


@pytest.mark.parametrize(("values", "weights"), [("0.3", [0.3]), ("0, 0.3,3,0", [0, 0.3, 3])])
def test_an_argument_is_set_or_swept_for_the_policy_under_study_alone(values, weights):
    plugin("nodes.rows")
    study = TraceStudy(("mine.py",), draws=0, arguments=(f"weight={values}",), rivals=("mine.py",))
    plan = make_plan(load_experiment("jobs", study=study))
    entries = [entry for spec in plan.selected for entry in spec.config["policy"]["profiles"][0]["pluginConfig"]]
    assert [entry["args"]["weight"] for entry in entries if entry["name"] == "Mine"] == weights
    assert len(plan.selected) == len(weights) + 2


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("--policy mine.py --arg wieght=1", "the arguments are weight, key"),
        ("--policy mine.py --arg weight", "NAME=VALUE"),
        ("--policy mine.py --arg weight=1,,2", "cannot read"),
        ("--policy mine.py --arg weight=1 --arg weight=2", "set twice"),
        ("--policy mine.py --arg weight=1,high", "high"),
        ("--policy mine.py+other.py --arg weight=1", "Mine.weight or Other.weight"),
        ("--policy mine.py --arg weight=0,inf", "infinite"),
        ("--arg weight=1", "add --policy"),
    ],
)
def test_a_wrong_argument_is_refused_before_any_run(cli, words, message):
    plugin("nodes.rows")
    plugin("nodes.rows", name="Other")
    done = cli("compare", "jobs", *words.split(), "-o", "out")
    assert done.complains(message), done.err
    assert not Path("out").exists()


@pytest.mark.slow
def test_a_full_screen_still_shows_the_mistake_of_each_plugin(cli):
    policies = [
        plugin('nodes.allocatable("cpu")', name="Same"),
        plugin('100 * (nodes.label("disk") == "SSD")', name="Upper"),
        plugin('nodes.rows * pod.prefers("disks", "ssd")', name="Key"),
    ]
    words = [word for policy in policies for word in ("--policy", policy)]
    done = cli("compare", "jobs", *words, "--draws", "0", "-j", "1", "--no-figures", "-o", "out")
    screen = " ".join(done.out.split())
    assert all(text in screen for text in ("the same score", 'did you mean "ssd"', "no pod prefers")), screen


@pytest.mark.slow
def test_a_lone_score_that_reads_preferences_is_not_said_to_ignore_them(capfd):
    # Only six of the eight pods that prefer an SSD can have one.
    jobs = pd.DataFrame({"submit": 0, "run": 9, "cpu": 64, "mem_gb": 1, "prefers": ["disk=ssd"] * 8 + [""]})
    evaluate(plugin('100 * ((nodes.label("disk") == "ssd") == pod.prefers("disk", "ssd"))'), jobs, nodes=NODES)
    assert "does not score" not in capfd.readouterr().err


@pytest.mark.slow
def test_a_score_that_reads_preferences_but_meets_fewer_is_told_so(capfd):
    jobs = pd.DataFrame({"submit": 0, "run": 9, "cpu": 1, "mem_gb": 1, "prefers": ["disk=ssd", ""]})
    mine = plugin('100 * ((nodes.label("disk") == "ssd") != pod.prefers("disk", "ssd"))')
    result = ksched.evaluate(["default", mine], jobs, nodes=NODES, primary=["preferences_met"], jobs=1)
    assert "fewer preferences met" in str(result.answer)
    assert "does not score" not in capfd.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize(("favoured", "is_warned"), [("<", False), (">=", True)])
def test_a_variant_without_effect_gets_a_warning_only_if_it_is_the_best(cli, favoured, is_warned):
    # Half of the nodes have an SSD, so a score for them meets all preferences, and one against them none.
    jobs = pd.DataFrame({"submit": 10 * np.arange(80), "run": 35, "cpu": 1, "mem_gb": 1, "prefers": "disk=ssd"})
    write_trace(from_jobs(jobs, NODES), Path("picky"))
    plugin(f"100 * self.weight * (nodes.rows {favoured} 6)")
    words = "--arg weight=0,1 --metric preferences_met --rival none --draws 0 -j 1 --no-figures --verbose"
    done = cli("compare", "picky", "--policy", "mine.py", *words.split())
    screen = " ".join(done.out.split())
    assert f"mine, weight {0 if is_warned else 1} has" in screen
    assert ("the same score" in screen) == is_warned
