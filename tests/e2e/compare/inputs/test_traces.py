"""``ksched compare TRACE`` with the user's policy and a load."""

import contextlib
import re
import shutil
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.experiments import load_experiment, make_plan
from ksched.experiments.runner import SweepResult
from ksched.experiments.study.flags import TraceStudy
from ksched.report.page.terminal import answer_lines
from ksched.runs.source import trace_of
from ksched.traces import from_jobs, write_trace

GIVEN = ", given the exact run times"
ORDER = """
class Order:
    name = "Order"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(jobs.estimate_s.argsort(kind="stable"))
"""
PLACE = """
class Place:
    name = "Place"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.free("cpu") < nodes.allocatable("cpu"))
"""
OUTPUT = ("-o", "out", "-j", "1", "--no-figures")


def write_jobs(name, gap, count=50, **columns):
    run = np.random.default_rng(1).choice([20, 60, 300], count)
    jobs = pd.DataFrame({"submit": gap * np.arange(count), "run": run, "cpu": 4, "mem_gb": 1, **columns})
    write_trace(from_jobs(jobs, [{"name": "n", "cpu": 4, "mem_gb": 8}]), Path(name))


@pytest.fixture(autouse=True)
def files(cli):
    write_jobs("jobs", 70)
    for name, text in {"mine": ORDER, "place": PLACE, "both": ORDER + PLACE, "empty": "x = 1"}.items():
        Path(f"{name}.py").write_text(text)


def compare(cli, *words):
    done = cli("compare", *words, *OUTPUT)
    assert done.code == 0, done.err
    return " ".join(done.out.split()), " ".join(done.err.split())


class StoredStudy:
    """A comparison that several tests share. One that continues in a copy simulates only the runs that differ."""

    def __init__(self, folder, *words):
        self.folder = folder
        self.words = words
        with contextlib.chdir(folder):
            done = CliRunner().invoke(app, ["compare", *words, *OUTPUT], catch_exceptions=False)
        assert done.exit_code == 0, done.output
        self.finding = " ".join(done.stdout.split())
        self.progress = " ".join(done.stderr.split())

    def copy_here(self):
        shutil.copytree(self.folder, ".", dirs_exist_ok=True)


@pytest.fixture(scope="module")
def long_study(tmp_path_factory):
    folder = tmp_path_factory.mktemp("long")
    write_jobs(folder / "long", 140, count=400)
    (folder / "mine.py").write_text(ORDER)
    metrics = ("--metric", "job completion mean", "--metric", "slowdown_mean")
    return StoredStudy(folder, "long", "--policy", "mine.py", "--rival", "fcfs", *metrics)


@pytest.mark.parametrize(
    ("given", "studied", "rivals"),
    [
        (["mine.py"], ["mine"], ["shortest-oracle+Backfill"]),
        (["place.py"], ["place"], ["best-fit"]),
        (["both.py:Place"], ["Place"], ["best-fit"]),
        (["mine.py+place.py"], ["mine+place"], ["shortest-oracle+Backfill+best-fit"]),
        (["mine.py", "place.py"], ["mine", "place"], ["shortest-oracle+Backfill", "best-fit"]),
        (["best-fit"], ["best-fit"], []),
    ],
)
def test_a_policy_meets_the_default_and_a_rival_of_its_kind(given, studied, rivals):
    experiment = load_experiment("jobs", study=TraceStudy(tuple(given)))
    assert experiment.axis_values["policy"] == ["default", *studied, *rivals]
    assert list(experiment.focus) == studied


@pytest.mark.slow
def test_the_rival_is_no_oracle_if_jobs_request_a_run_time():
    write_jobs("limited", 70, time_limit=400)
    experiment = load_experiment("limited", study=TraceStudy(("mine.py",)))
    assert experiment.axis_values["policy"][-1] == "shortest-first+Backfill"


@pytest.mark.slow
@pytest.mark.parametrize("loads", [(2,), (0.5, 2)])
def test_a_load_scales_the_arrivals(loads):
    plan = make_plan(load_experiment("jobs", study=TraceStudy(("best-fit",), loads, draws=0)))
    last_arrivals = {max(trace_of(spec).workloads["t_submit"].to_pylist()) for spec in plan.selected}
    assert last_arrivals == {49 * 70e6 / load for load in loads}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("jobs --policy both.py", "several plugins: Order, Place"),
        ("jobs --policy empty.py", "no plugin"),
        ("jobs --policy missing.py", "missing.py"),
        *((f"jobs --load {load}", "not a positive number") for load in ("0", "-1", "nan", "inf", "high", "1,")),
        ("jobs --rival fcfs", "needs a policy under study"),
        ("jobs --policy mine.py --rival Unknown", "--rival"),
        ("jobs --policy mine.py --rival=", "error: --rival"),
        ("jobs --policy mine.py --rival fcfs+", "error: --rival"),
        ("jobs --policy= --rival fcfs", "error: --policy"),
        ("jobs --metric allocation_mean.gpus", "cpu, memory, gpu"),
        ("jobs --metric job_wait_mean.cpu", "no part 'cpu'"),
        ("jobs --metric slowdown_by_class_mean.tiny", "no part 'tiny'"),
        ("jobs --metric job_wait_p98", "did you mean"),
        ("it.yaml --metric makespan", "primary: [makespan]"),
        ("it.yaml --load 2", "edit: {load: 2}"),
        ("it.yaml --policy mine.py", "--policy applies to a trace"),
        ("it.yaml", "no policy 'other'"),
    ],
)
def test_a_mistake_is_refused_before_any_run(cli, words, message):
    Path("it.yaml").write_text("name: it\ntrace: jobs\nfocus: [other]\n")
    done = cli("compare", *words.split(), *OUTPUT)
    assert done.code == 2 and message in " ".join(done.err.split())
    assert not Path("out").exists()


def test_a_recording_is_named_as_such_before_its_options_are_judged(cli):
    recording = Path(__file__).parents[4] / "experiments/pools/recording.jsonl.gz"
    done = cli("compare", str(recording), "--policy", "MostAllocated", *OUTPUT)
    assert done.code == 2 and "ksched traces convert recording" in done.err


@pytest.mark.slow
def test_a_policy_is_judged_edited_and_studied_further(cli):
    words = ("jobs", "--policy", "mine.py", "--draws", "6")
    finding, progress = compare(cli, *words)
    assert finding.startswith(f"mine is better than default{GIVEN}: ")
    assert "mine has the same mean job wait as shortest-oracle+Backfill (" in finding
    assert re.search(r"Of 11 built-in policies, .*shortest-oracle\+Backfill.* tie for the first place", finding)
    # Three policies replay the trace and six draws. Nine further members of the panel replay only the trace.
    assert "30 runs done" in progress

    Path("mine.py").write_text(ORDER.replace("jobs.estimate_s", "(-jobs.estimate_s)"))
    finding, progress = compare(cli, *words)
    assert finding.startswith(f"mine is worse than default{GIVEN}: ")
    assert "mine is worse than shortest-oracle+Backfill" in finding
    assert "7 runs done" in progress and "14 kept" in progress

    Path("elsewhere").mkdir()
    copied = make_plan(load_experiment(shutil.copy("out/experiment.yaml", "elsewhere")))
    assert {spec.run_id for spec in copied.selected} == {run.run_id for run in ksched.open_results("out").finished}


@pytest.mark.slow
@pytest.mark.usefixtures("no_panel")
def test_a_suspending_policy_gets_a_suspending_rival_at_every_load(cli):
    Path("mine.py").write_text(ORDER.replace('"stable")', '"stable"), preempt=True'))
    finding, _ = compare(cli, "jobs", "--policy", "mine.py", "--draws", "0", "--load", "2,1", "--load", "2")
    assert list(ksched.open_results("out").axes["policy"]) == ["default", "mine", "shortest-remaining-time"]
    assert re.search(r"^mine .* default over both settings.* The change ranges from ", finding)
    assert re.search(r"mean JCT (as|than) shortest-remaining-time.* suspension costs 60 s", finding)


@pytest.mark.slow
def test_the_chosen_metrics_come_first_on_the_screen(long_study):
    screen = long_study.finding
    assert re.findall(r"(?:Mean|P99) \w+", screen)[:2] == ["Mean JCT", "Mean slowdown"]


@pytest.mark.slow
def test_a_long_trace_is_replayed_once_for_each_policy(cli, long_study):
    finding = long_study.finding
    progress = long_study.progress
    assert re.match(rf"mine is better than default{GIVEN}: \S+ lower mean JCT.* mine is better than fcfs", finding)
    assert "mine is ahead of default in all 12 periods" in finding
    assert "3 runs done" in progress and "draws" not in progress

    # A difference that is not significant is no reason for draws.
    long_study.copy_here()
    Path("mine.py").write_text(ORDER.replace("jobs.estimate_s", "(jobs.id % 2)"))
    finding, progress = compare(cli, *long_study.words)
    assert "which may be chance" in finding
    assert "1 run done" in progress and "draws" not in progress


@pytest.mark.slow
@pytest.mark.parametrize(("gap", "count", "reason"), [(70, 50, "too short"), (90, 200, "too congested")])
def test_draws_follow_where_periods_cannot_give_a_verdict(cli, monkeypatch, gap, count, reason):
    monkeypatch.setattr("ksched.experiments.study.defaults.replicates.DRAWS", 2)
    write_jobs("other", gap, count=count)
    finding, progress = compare(cli, "other", "--policy", "mine.py", "--rival", "default")
    assert f"{reason} for periods" in progress and "2 draws, which resample" in finding


def write_shares(name="shares"):
    jobs = pd.DataFrame({"submit": 0, "run": 1, "cpu": 1, "mem_gb": 1, "gpus": [0.3, 0.45, 0.8, 1, 1, 2] * 6})
    nodes = [{"name": f"n{number}", "cpu": 64, "mem_gb": 64, "gpus": 4} for number in range(8)]
    write_trace(from_jobs(jobs, nodes, manifest={"replay_mode": "inflate"}), Path(name))


@pytest.fixture(scope="module")
def filled_study(tmp_path_factory):
    folder = tmp_path_factory.mktemp("filled")
    write_shares(folder / "shares")
    return StoredStudy(folder, "shares", "--policy", "GpuRandom", "--rival", "FGD")


@pytest.mark.slow
def test_a_filled_cluster_is_judged_by_its_idle_gpus(filled_study):
    filled_study.copy_here()
    pods = ksched.open_results("out").table("pods").dropna(subset="node")
    idle = 100 - pods.groupby("policy", observed=True)["gpu_milli"].sum() / 6 / 320
    lines = [line for line in filled_study.finding.split(". ") if "idle GPU capacity" in line]
    for line, opponent in zip(lines[:2], ["default", "FGD"], strict=True):
        assert line.startswith("GpuRandom ") and opponent in line
        assert f"({idle['GpuRandom']:.1f}% against {idle[opponent]:.1f}%" in line
    assert "18 runs done" in filled_study.progress


@pytest.mark.slow
def test_refusing_awkward_pods_does_not_win(cli, filled_study):
    filled_study.copy_here()
    Path("picky.py").write_text(f"""{PLACE}
    def filter(self, cycle, pod, nodes):
        return (nodes.rows >= 0) & (not pod.gpu or pod.gpu.milli != 800)
""")
    finding, progress = compare(cli, "shares", "--policy", "picky.py", "--rival", "FGD")
    assert "1 run done" in progress and "2 kept" in progress  # its first replay rules out a verdict
    assert "dropped although" in finding and "studies: [admission]" in finding and "is better than" not in finding


@pytest.mark.slow
def test_the_usual_rival_in_a_filled_cluster_is_fgd():
    write_shares()
    _, _, rival = load_experiment("shares", study=TraceStudy(("GpuRandom",))).axes["policy"].values
    assert rival.name == "FGD"
    assert rival.value["score"] == {"FGD": 101, "GpuBestFit": 1}


@pytest.mark.slow
def test_a_published_score_without_its_tie_breaker_is_named():
    write_shares()
    Path("it.yaml").write_text("name: it\ntrace: shares\npolicy: {score: {FGD: 1}}\n")
    with pytest.warns(UserWarning, match="FGD: 101, GpuBestFit: 1"):
        make_plan(load_experiment("it.yaml"))


@pytest.mark.slow
@pytest.mark.usefixtures("no_panel")
def test_if_nobody_waits_the_draws_are_skipped_and_the_advice_helps(cli):
    write_jobs("idle", 1000)
    _, progress = compare(cli, "idle", "--policy", "fcfs")
    assert "no job waits" in progress and "3 runs done" in progress
    load = re.search(r"--load ([\d.]+)", progress)[1]
    _, progress = compare(cli, "idle", "--policy", "fcfs", "--load", load, "--draws", "0")
    assert "no job waits" not in progress


@pytest.mark.slow
@pytest.mark.usefixtures("one_seed", "no_panel")
def test_a_burst_that_fits_is_not_told_to_arrive_faster(cli):
    jobs = pd.DataFrame({"submit": [0, 1], "run": 600, "cpu": 1, "mem_gb": 1})
    write_trace(from_jobs(jobs, [{"name": "n", "cpu": 4, "mem_gb": 8}]), Path("burst"))
    _, progress = compare(cli, "burst", "--policy", "fcfs")
    assert "use fewer nodes" in progress and "--load" not in progress


@pytest.mark.slow
def test_without_declared_metrics_the_focus_is_judged_on_one_that_differs(cli):
    Path("study.yaml").write_text("""
name: study
focus: [mine]
axes: {policy: {default: {}, mine: {plugins: ["mine.py:Order"]}}}
trace: {path: jobs, replay: {mode: timestamp, estimates: run-time}}
""")
    report, _ = compare(cli, "study.yaml")
    assert re.search(r"mine has [^;]*wait than default", report)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("primary: [7]", "'7'"),
        ("metrics: [7]", "7"),
        ('autoscaling: {descheduler: {strategies: {"mine.py:Order": }}}', "deschedule, balance"),
    ],
)
def test_a_name_of_the_wrong_kind_is_one_message(cli, line, message):
    Path("study.yaml").write_text(f"name: study\ntrace: {{path: jobs}}\n{line}\n")
    done = cli("compare", "study.yaml", *OUTPUT)
    assert done.complains("study.yaml:3", message), done.err


@pytest.mark.slow
@pytest.mark.usefixtures("one_seed")
def test_results_with_the_name_of_a_trace_do_not_hide_it(cli, tmp_path):
    (tmp_path / "jobs.csv").write_text("submit,run,cpu\n0,10,1\n5,10,1\n")
    assert cli("traces", "import", "jobs.csv", "-o", "traces/tiny").code == 0
    own = tmp_path / "own.yaml"
    own.write_text("name: own\ntrace: {path: tiny}\naxes: {policy: {only: {}}}\n")

    assert cli("run", "tiny", "--only", "policy=default", "-o", "tiny", "-j", "1").code == 0
    assert "FirstFit" in cli("compare", "tiny", "--policy", "FirstFit", "--dry-run").out
    assert "only" in cli("run", "own.yaml", "--dry-run").out
    assert ksched.traces.load_trace("tiny").content_hash == ksched.traces.load_trace("traces/tiny").content_hash

    shutil.rmtree(tmp_path / "tiny")
    assert cli("compare", "tiny", "--policy", "WorstFit", "--no-figures", "-o", "tiny", "-j", "1").code == 0
    assert "WorstFit" not in cli("compare", "tiny", "--dry-run").out
    assert "WorstFit" in cli("run", "tiny", "--dry-run").out, "`run` resumes the stored experiment"

    shutil.rmtree(tmp_path / "tiny")
    assert cli("run", "own.yaml", "-o", "tiny", "-j", "1").code == 0
    assert "only" in cli("compare", "tiny", "--dry-run").out, "the results of a user's file still stand for it"
    assert "FirstFit" in cli("compare", "tiny", "--policy", "FirstFit", "--dry-run").out


def test_damaged_results_with_the_name_of_a_trace_get_a_message(cli, tmp_path):
    (tmp_path / "quickstart" / "experiment.yaml").mkdir(parents=True)
    (tmp_path / "quickstart" / "plan.json").write_text("{}")
    outcome = cli("compare", "quickstart", "--dry-run")
    assert outcome.code == 2
    assert "experiment.yaml" in outcome.err


@pytest.mark.parametrize(
    ("baseline", "rival"),
    [("", "default"), ("", "default+prefs"), ("best-fit", "BestFit"), ("BestFit", "BestFit+prefs")],
)
def test_a_rival_that_equals_the_baseline_is_listed_once(baseline, rival):
    experiment = load_experiment("jobs", study=TraceStudy(("place.py",), rivals=(rival,), baseline=baseline))
    assert experiment.axis_values["policy"] == [baseline or "default", "place"]


@pytest.mark.parametrize("values", ["many", "1,many", "true", "-1"])
def test_a_wrong_value_is_reported_under_its_option(cli, values):
    done = cli("compare", "jobs", "--policy", "Consolidate", "--arg", f"budget={values}")
    assert done.code == 2
    assert done.err.startswith("error: --arg: budget: must be")


@pytest.fixture(scope="module")
def single_replay(long_study, tmp_path_factory):
    folder = shutil.copytree(long_study.folder, tmp_path_factory.mktemp("single"), dirs_exist_ok=True)
    return StoredStudy(folder, "long", "--policy", "mine.py", "--rival", "fcfs", "--draws", "0")


@pytest.mark.slow
def test_one_replay_names_its_rival_beside_the_result_and_no_windows(single_replay):
    single_replay.copy_here()
    result = "\n".join(line.plain for line in answer_lines(ksched.compare(ksched.open_results("out")))[:2])
    assert re.search(r"than default.*which was not tested\.\nmine has .* than fcfs", result)
    page = Path("out/report/index.html").read_text("utf-8")
    shown = re.sub(r"(?s)<script.*?</script>|<[^>]*>", " ", page)
    assert not re.search(r"\bwindows?\b", f"{single_replay.finding} {single_replay.progress} {shown}")
    assert "* significant" not in single_replay.finding


@pytest.mark.slow
def test_one_replay_has_the_values_of_the_replay_that_periods_divide(single_replay, long_study):
    means = []
    for study, replicates in ((single_replay, {"draws": 0}), (long_study, {"periods": 12})):
        study.copy_here()
        keys = {"defaults": "auto", "replicates": replicates, "rivals": [], "output": "out", "jobs": 1}
        result = ksched.evaluate(["default", "mine.py"], "long", name="long", **keys)
        assert not result.sweep.result.done
        means.append(result.summary(["job_wait_mean", "nodes_in_use_mean"]))
    pd.testing.assert_frame_equal(*means)


def test_a_policy_that_needs_time_limits_names_the_alternatives(cli):
    done = cli("compare", "jobs", "--policy", "shortest-first")
    assert done.code == 2
    assert "shortest-oracle" in done.err and "estimates=history" in done.err


def test_one_run_is_counted_in_the_singular():
    assert str(SweepResult(done=["a"])) == "1 run done, 0 kept, 0 failed"
