"""Draws of a recorded trace: what they keep, and what each command does with them."""

import numpy as np
import pandas as pd
import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.report.analysis.reasons import Reason
from ksched.traces import from_jobs, load_trace, write_trace
from ksched.traces.edit import TraceEdits, edit_trace

from . import test_history as history
from .services import with_services

DAY = 86_400
NODES = [{"name": "n", "count": 2, "cpu": 8, "mem_gb": 64}]
QUIET = {"jobs": 1, "progress": False}
UNITS = pytest.mark.parametrize("unit", ["days", "users"])


def diary(days):
    """Each of three users submits a gang every morning and a job that follows it; one service never ends."""
    rows = [{"job": "web", "submit": 0, "run": 1, "user": "ops"}]
    for day in range(days):
        for user in range(3):
            at, name = day * DAY + 3600 * (9 + user) + day, f"d{day}u{user}"
            own = {"user": f"u{user}", "run": 600 + day}
            rows.append({"job": name, "submit": at, "pods": 3, "gang_min": 3, "deadline": at + 5000, **own})
            rows.append({"job": f"{name}next", "submit": at + 20 * 3600, "after": name, **own})
    return with_services(pd.DataFrame(rows).fillna({"pods": 1}).assign(cpu=1, mem_gb=1), NODES)


def drawn(trace, draw, unit="days", **edits):
    return edit_trace(trace, TraceEdits(draw=draw, resample=unit, **edits))


def with_sources(trace, original):
    """List the workloads, each with the columns of the one that it copies."""
    own = trace.workloads.to_pandas()
    own["source"] = own["name"].str.replace(r"-copy\d+$", "", regex=True)
    return own.join(original.workloads.to_pandas().set_index("name").add_suffix("_before"), on="source")


@pytest.mark.slow
@UNITS
@pytest.mark.parametrize("days", [5, 9, 22])
def test_a_draw_keeps_gangs_dependencies_times_of_day_services_and_nodes(unit, days, tmp_path):
    trace = diary(days)
    for number in range(1, 6):
        draw = drawn(trace, number, unit)
        jobs, pods = with_sources(draw, trace).set_index("workload_id"), draw.pods.to_pandas()
        shift = jobs["t_submit"] - jobs["t_submit_before"]
        period = (7 if (unit, days) == ("users", 22) else 1) * DAY * 10**6
        assert jobs["name"].is_unique and shift.any() and not (shift % period).any()
        assert jobs.loc[jobs["source"] == "web", "t_submit"].tolist() == [0] and draw.nodes == trace.nodes
        assert (jobs["deadline"] - jobs["t_submit"]).dropna().eq(5000e6).all()
        assert jobs["gang_min"].equals(jobs["gang_min_before"])
        assert pods.groupby("workload_id").size().tolist() == jobs["n_pods_before"].tolist()
        assert pods["t_submit"].tolist() == jobs["t_submit"][pods["workload_id"]].tolist()
        followers = jobs[jobs["source"].str.endswith("next")]
        firsts = jobs.loc[[only for (only,) in followers["deps"]]]
        assert firsts["name"].is_unique and len(firsts) == len(jobs) // 2
        assert (firsts["source"] + "next").tolist() == followers["source"].tolist()
        assert (followers["t_submit"].to_numpy() - firsts["t_submit"] == 20 * 3600e6).all()
    write_trace(draw, tmp_path / "draw")
    assert load_trace(tmp_path / "draw").content_hash == draw.content_hash


@pytest.mark.slow
@UNITS
def test_draws_repeat_differ_and_hold_each_job_once_on_average(unit):
    trace = diary(8)
    draws = [drawn(trace, number, unit) for number in range(1, 101)]
    assert drawn(diary(8), 1, unit).content_hash == draws[0].content_hash
    assert len({draw.content_hash for draw in draws}) > 90
    copies = pd.concat(with_sources(draw, trace)["source"] for draw in draws).value_counts() / len(draws)
    assert len(copies) == 49 and copies.between(0.7, 1.3).all() and copies.mean() == pytest.approx(1, abs=0.03)


@pytest.mark.slow
def test_days_come_in_blocks_and_users_come_whole():
    trace = diary(8)
    for number in range(1, 6):
        days = with_sources(drawn(trace, number), trace).query("source.str.endswith('u0')")
        first, second = (days["t_submit_before"] // (DAY * 10**6)).to_numpy().reshape(4, 2).T
        assert ((first + 1) % 8 == second).all()
        jobs = with_sources(drawn(trace, number, "users"), trace).query("source != 'web'")
        assert (
            jobs.groupby("user", observed=True)["source"].agg(lambda names: names.value_counts().nunique()) == 1
        ).all()
        assert len(jobs) == 48


@pytest.mark.slow
def test_a_draw_is_taken_after_the_other_edits():
    trace, edits = diary(8), {"where": "user == 'u1'", "nodes": "1", "load": 2}
    draw = drawn(trace, 3, **edits)
    assert draw.pods == drawn(edit_trace(trace, TraceEdits(**edits)), 3).pods
    assert set(draw.workloads["user"].to_pylist()) == {"u1"} and sum(draw.nodes["count"].to_pylist()) == 1


@pytest.mark.parametrize(
    ("submits", "unit", "message"), [([0, 0, 5, 5, 9], "days", "distinct times"), (range(9), "users", "two users")]
)
def test_a_trace_that_cannot_be_resampled_is_refused(submits, unit, message):
    trace = from_jobs(pd.DataFrame({"submit": submits, "run": 5, "cpu": 1, "mem_gb": 1}), NODES)
    with pytest.raises(InputError, match=message):
        drawn(trace, 1, unit)


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    """A contended trace of 40 jobs, and an experiment with six draws of it."""
    folder, rng = tmp_path_factory.mktemp("draws"), np.random.default_rng(2)
    jobs = {"submit": 50 * np.arange(40), "run": rng.choice([20, 60, 300], 40), "user": rng.choice([*"abcd"], 40)}
    table = pd.DataFrame({"job": [f"j{number}" for number in range(40)], "cpu": 8, "mem_gb": 1, **jobs})
    write_trace(from_jobs(table, NODES), folder / "trace")
    written(folder, "it.yaml")
    return folder


def fragment(folder, **replicates):
    replay = {"estimates": "run-time", "expand": "pods"}
    return {"path": str(folder / "trace"), "replay": replay, "replicates": {"draws": 6, **replicates}}


def written(folder, name, trace=None, **keys):
    policies = {"fifo": "Fifo", "sjf": "ShortestJobFirst"}
    keys = {"name": "draws", "axes": {"policy": policies}, "primary": ["job_wait_mean"], **keys}
    (folder / name).write_text(yaml.safe_dump(keys | {"trace": trace or fragment(folder)}, sort_keys=False))
    return folder / name


def command(*words):
    result = CliRunner().invoke(app, list(map(str, words)), catch_exceptions=False)
    assert result.exit_code == 0, result.output
    return " ".join(result.output.split())


def waits(comparison):
    rows = comparison.per_replay.query("metric == 'job_wait_mean'")
    return dict(zip(rows["policy"], rows["value"], strict=True))


@pytest.fixture(scope="module")
def sweep(folder):
    return ksched.run_experiment(folder / "it.yaml", folder / "out", **QUIET)


@pytest.fixture(scope="module")
def compared(sweep):
    return ksched.compare(sweep.results)


@pytest.mark.slow
@pytest.mark.parametrize("warm_up", [None, "300s"])
def test_the_headline_is_the_trace_itself_and_the_pairs_are_its_draws(folder, warm_up):
    def row(trace):
        policies = {"fifo": "Fifo", "sjf": "ShortestJobFirst"}
        result = ksched.evaluate(policies, trace, primary=["job_wait_mean"], **QUIET)
        return result, result.comparison.row("sjf", result.comparison.workloads[0], "job_wait_mean")

    plain = {key: value for key, value in fragment(folder).items() if key != "replicates"}
    result, found = row(fragment(folder, warm_up=warm_up))
    jobs = row(plain)[0].table("jobs").query(f"t_submit_us >= {300e6 if warm_up else 0}")
    assert [found["baseline"], found["value"]] == pytest.approx(jobs.groupby("policy")["wait_s"].mean().tolist())
    assert (found["n"], found["n_better"], found["verdict"]) == (6, 6, "better") and np.isnan(found["lo"])
    if warm_up is None:
        third = row(plain | {"edit": {"draw": 3, "blocks": 7}})[1]
        pairs = result.comparison.pairs.query("metric == 'job_wait_mean'").set_index("seed")
        assert list(pairs.index) == [*"123456"] and pairs["diff"]["3"] == pytest.approx(third["diff"])


@pytest.mark.slow
def test_a_draw_can_be_inspected(sweep):
    jobs = sweep.table("pods", seed=2, policy="sjf")
    pod = jobs[jobs["pod"].str.contains("copy")].iloc[0]
    for name in ("explain", "life"):
        text = command(name, sweep.directory, "--pod", pod["pod"], "--only", "seed=2", "--only", "policy=sjf")
        assert pod["pod"] in text and pod["node"] in text
    text = command("diff", sweep.directory, "--a", "policy=fifo", "--a", "seed=2", "--b", "policy=sjf")
    assert "diverge" in text or "differ" in text
    assert ksched.open_run(sweep.directory, policy="sjf", seed=0).spec.run_id in sweep.result.done


@pytest.mark.slow
@pytest.mark.sample(1)
@pytest.mark.parametrize(("seeds", "n"), [("0,1,2", 2), ("0", 1), ("2", 1)])
def test_only_selects_the_trace_or_its_draws(folder, compared, tmp_path, seeds, n):
    only = [word for seed in seeds.split(",") for word in ("--only", f"seed={seed}")]
    command("compare", folder / "it.yaml", "-o", tmp_path / "out", "-j", 1, "--no-figures", *only)
    results = ksched.open_results(tmp_path / "out")
    selected = ksched.compare(results)
    row = selected.frame.query("metric == 'job_wait_mean'").iloc[0]
    assert (row["n"], row["verdict"]) == (n, "untested") and len(results.finished) == 2 * len(seeds.split(","))
    assert (waits(selected) == waits(compared)) == ("0" in seeds)


@pytest.mark.slow
def test_until_does_not_add_draws_to_narrow_an_interval(folder, compared, tmp_path):
    path = written(folder, "many.yaml", fragment(folder, draws=30))
    text = command("compare", path, "-o", tmp_path / "out", "-j", 1, "--until", "job_wait_mean=1%", "--no-figures")
    assert "not reached" in text and "only a longer trace" in text
    results = ksched.open_results(tmp_path / "out")
    assert {run.seed for run in results.finished} == {42, *range(1, 11)}
    row = pd.read_parquet(tmp_path / "out/report/tables/comparison.parquet").query("metric == 'job_wait_mean'").iloc[0]
    assert {"fifo": row["baseline"], "sjf": row["value"]} == waits(compared)


@pytest.mark.slow
def test_an_objective_averages_the_draws(folder, compared):
    pairs = compared.pairs.query("metric == 'job_wait_mean'")
    with ksched.Objective(fragment(folder), metric="job_wait_mean", baseline="Fifo") as objective:
        assert objective("ShortestJobFirst").value == pytest.approx(pairs["value"].mean())


def tuning_file(folder, train, trace=None, **axes):
    pytest.importorskip("optuna", reason="needs the extra tune")
    policies = {
        "fifo": "Fifo",
        "sjf": {"plugins": ["ShortestJobFirst"], "args": {"ShortestJobFirst": {"headOfLine": "${strict}"}}},
    }
    search = {"arguments": {"strict": [False, True]}, "goal": "job_wait_mean", "trials": 2, "train": train}
    return written(folder, "tune.yaml", trace, axes={"policy": policies, **axes}, tune=search)


@pytest.mark.slow
def test_a_search_on_other_draws_of_the_same_trace_gets_no_verdict(folder, tmp_path):
    path = tuning_file(folder, {"seed": [7, 8]}, fragment(folder, draws=8), seed=[1, 2, 3, 4, 5, 6])
    tuned = ksched.tune(path, tmp_path / "out", jobs=1)
    assert {run.seed for run in ksched.open_results(tuned.search).finished} == {7, 8}
    assert {run.seed for run in tuned.sweep.results.finished} == {42, *range(1, 7)}
    assert tuned.trials["job_wait_mean"].max() < 0
    row = ksched.compare(tuned.sweep.results).frame.query("metric == 'job_wait_mean'").iloc[0]
    assert row["p_holm"] < 0.05 and row["verdict"] == "undecided" and row["note"].startswith(Reason.TUNED_ON_TRACE)


@pytest.mark.sample(1)
@pytest.mark.slow
@pytest.mark.parametrize(("begin", "is_seen"), [("500s", True), ("1000s", False)])
def test_a_search_is_held_out_only_from_a_period_with_other_jobs(folder, tmp_path, begin, is_seen):
    trace = fragment(folder, draws=1)
    train = {"trace": {"early": trace | {"edit": {"to": "1000s"}}}}
    tuned = ksched.tune(tuning_file(folder, train, trace | {"edit": {"from": begin}}), tmp_path / "out", jobs=1)
    assert bool(tuned.sweep.plan.tuned_runs) == is_seen


@pytest.mark.slow
def test_a_capacity_answer_is_that_of_the_trace_itself(folder, compared):
    wait = waits(compared)["fifo"]
    found = ksched.capacity(
        {"fifo": "Fifo"}, fragment(folder, draws=3), target=f"job_wait_mean<={wait + 1:.0f}s", around=1, **QUIET
    )
    point = found.points["fifo"][2]
    assert found.answers["fifo"].value == 2 and len({one.values for one in point.replicates}) == 3
    assert point.overall.values == pytest.approx((wait,))
    text = " ".join(str(found).split())
    assert "on the trace itself" in text and "of 3" not in text


@pytest.mark.slow
def test_a_history_keeps_its_services_and_its_nodes_in_every_draw(tmp_path):
    events = [history.event(0, "create", history.node("a")), history.event(300, "create", history.node("b", 300))]
    events.append(history.event(0, "patch", history.on("a", history.pod("web-1", -100, owner=history.REPLICA))))
    # A replica that is added during the history is an arrival, like the job beside it.
    api = history.REPLICA | {"name": "api", "uid": "api"}
    events += history.started(10, history.pod("api-1", 10, "10m", api))
    for number in range(12):
        job, at = history.pod(f"job-{number}", 10 + 50 * number), 10 + 50 * number
        done = history.on("a", job, "Succeeded", at + 30)
        events += [*history.started(at, job), history.event(at + 30, "patch", done, "status")]
    (tmp_path / "audit.log").write_text(
        history.text_of(sorted(events, key=lambda one: one["requestReceivedTimestamp"]))
    )
    trace = load_trace("audit-log", data=tmp_path / "audit.log")
    result = ksched.evaluate({"it": {}}, trace, replicates={"draws": 3}, **QUIET)
    pods = result.table("pods")
    assert pods["node"].notna().all() and pods["pod"].str.contains("copy").any()
    assert pods[pods["pod"].str.contains("web")].groupby("seed").size().tolist() == [1] * 4
    assert result.table("nodes").groupby("seed").size().tolist() == [2] * 4
    copies = {name: pods["pod"].str.contains(name).groupby(pods["seed"]).sum().tolist() for name in ("api", "job-0")}
    assert copies["api"] == copies["job-0"] != [1] * 4
    batch = pods[~pods["pod"].str.contains("web|api")]
    assert (batch["t_finished_us"] - batch["t_running_us"]).eq(30e6).all()
