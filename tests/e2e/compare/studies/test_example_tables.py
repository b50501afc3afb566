"""The studies of two tables and a policy file: the command of each README against a separate calculation."""

from __future__ import annotations

import os
import re
import shlex
import shutil
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import ksched

pytestmark = pytest.mark.slow

EXPERIMENTS = Path(__file__).resolve().parents[4] / "experiments"
QUICK = ("-j", "1", "--no-figures", "-o", "out")


def compare(cli, *words):
    """Run a comparison, and return the value of each metric by policy."""
    done = cli(*words, *QUICK)
    assert done.code == 0, done.err
    assert "warning" not in done.err
    values = ksched.compare(ksched.open_results("out")).per_run
    return values[values["part"] == ""].set_index(["metric", "policy"])["value"].sort_index()


def run_study(cli, name):
    shutil.copytree(EXPERIMENTS / name, ".", dirs_exist_ok=True)
    (command,) = re.findall(r"^    ksched (.*)$", Path("README.md").read_text(), re.MULTILINE)
    return compare(cli, *shlex.split(command))


def rows(name):
    return list(pd.read_csv(name).itertuples())


def place_on_arrival(jobs, cost, seconds):
    """Give each job the node of the lowest ``cost(job, node)`` that has enough free CPU. No job may wait."""
    placed = []
    for job in jobs:
        free = {node: node.cpu for node in rows("nodes.csv")}
        for other, node, end in placed:
            if end > job.submit_s:
                free[node] -= other.cpu
        chosen = min((node for node in free if free[node] >= job.cpu), key=lambda node: cost(job, node))
        placed.append((job, chosen, job.submit_s + seconds(job, chosen)))
    return placed


def dispatch(choose, seconds):
    """Return each job's end on nodes that run one job at a time. ``choose`` returns a job and a node, or None."""
    unstarted = rows("jobs.csv")
    free_at = dict.fromkeys(rows("nodes.csv"), 0)
    ends = {}
    now = 0
    while unstarted:
        waiting = [job for job in unstarted if job.submit_s <= now]
        pair = choose(now, waiting, [node for node in free_at if free_at[node] <= now])
        if pair is None:
            now = min(time for time in [*free_at.values(), *(job.submit_s for job in unstarted)] if time > now)
            continue
        job, node = pair
        unstarted.remove(job)
        ends[job] = free_at[node] = now + seconds(job, node)
    return ends


def test_sites(cli):
    values = run_study(cli, "sites")

    def seconds(job, node):
        return job.run_s + (job.site != node.site) * job.input_gb * 8 / node.link_gbit

    placed = place_on_arrival(rows("jobs.csv"), seconds, seconds)
    weighted = sum(job.weight * (end - job.submit_s) for job, _, end in placed)
    assert values["weighted_jct", "NearData"] == pytest.approx(weighted / sum(job.weight for job, _, _ in placed))


def test_deadlines(cli):
    values = run_study(cli, "deadlines")

    def choose(now, waiting, free):
        for job in sorted(waiting, key=lambda job: job.deadline_s):
            in_time = [node for node in rows("nodes.csv") if now + job.run_s / node.speed <= job.deadline_s]
            candidates = [node for node in free if node in in_time or not in_time]
            if candidates:
                return job, min(candidates, key=lambda node: node.speed)
        return None

    ends = dispatch(choose, lambda job, node: job.run_s / node.speed)
    late = [end > job.deadline_s for job, end in ends.items()]
    completions = [end - job.submit_s for job, end in ends.items()]
    assert values["deadline_misses", "just_in_time"] == pytest.approx(100 * np.mean(late))
    assert values["job_completion_mean", "just_in_time"] == pytest.approx(np.mean(completions))


def test_run_time_matrix(cli):
    values = run_study(cli, "run-time-matrix")
    matrix = pd.read_csv("run_times.csv", index_col="network")

    def seconds(job, node):
        return matrix.loc[job.network, node.card]

    def choose(now, waiting, free):
        pairs = [(job, node) for job in waiting for node in free if not np.isnan(seconds(job, node))]
        return min(pairs, key=lambda pair: seconds(*pair) / matrix.loc[pair[0].network].min(), default=None)

    assert values["makespan", "best_suited"] == pytest.approx(max(dispatch(choose, seconds).values()))


def watts_per_core(node):
    return node.pue * (node.max_watts - node.idle_watts) / node.cpu


def test_watts(cli):
    values = run_study(cli, "watts")
    placed = place_on_arrival(rows("jobs.csv"), lambda job, node: watts_per_core(node), lambda job, node: job.run_s)
    joules = sum(job.cpu * job.run_s * watts_per_core(node) for job, node, _ in placed)
    joules += max(end for _, _, end in placed) * sum(node.pue * node.idle_watts for node in rows("nodes.csv"))
    assert values["energy", "fewest_watts"] == pytest.approx(joules / 3.6e6)


def test_heats(cli):
    values = run_study(cli, "heats")
    results = ksched.open_results("out")
    pods = results.table("pods")
    pods = pods[pods["policy"] == "Heats"]
    end_us = results.table("pods")["t_end_us"].max()
    edges_us = np.unique([0, end_us, *pods["t_scheduled_us"], *pods["t_end_us"]])
    joules = 0
    for begin_us, length_us in zip(edges_us, np.diff(edges_us), strict=False):
        running = pods[(pods["t_scheduled_us"] <= begin_us) & (begin_us < pods["t_end_us"])]
        for node in rows("nodes.csv"):
            busy = node.sockets * running.loc[running["node"] == node.name, "cpu_milli"].sum() / 1000 / node.cpu
            joules += (node.base_watts + node.socket_watts * (np.ceil(busy) + busy) / 2) * length_us / 1e6
    assert values["energy", "Heats"] == pytest.approx(joules / 3.6e6)


def test_carbon_zones(cli):
    values = run_study(cli, "carbon-zones")
    grid = pd.read_csv("grid.csv", parse_dates=["time"])
    jobs = pd.read_csv("jobs.csv", parse_dates=["submit"])
    jobs["submit_s"] = (jobs["submit"] - grid["time"][0]).dt.total_seconds().astype(int)

    def seconds(job, node):
        return round(60 * job.run_min / node.speed)

    def grams(job, node):
        if job.data == "private" and node.owner != "us":
            return np.inf
        each_second = grid[f"{node.zone} carbon"].to_numpy().repeat(3600)[job.submit_s :]
        return each_second[: seconds(job, node)].sum() * job.cpu * watts_per_core(node) / 3.6e6

    placed = place_on_arrival(jobs.itertuples(), grams, seconds)
    assert values["job_carbon", "least_carbon"] == pytest.approx(sum(grams(*row[:2]) for row in placed) / 1000)


def test_images(cli):
    values = run_study(cli, "images")
    jobs = pd.read_csv("jobs.csv")
    # Each image is pulled once: the pull ends before the next arrival, and its node always has free CPU.
    pulls_s = jobs.drop_duplicates("image")["image_size_mb"] * 2**20 / 125e6
    assert values["startup_mean", "warm_first"] == pytest.approx(pulls_s.sum() / len(jobs), rel=1e-3)


@pytest.mark.data
@pytest.mark.sample(1)
@pytest.mark.parametrize(
    ("country", "tonnes", "savings"), [("great-britain", 68.66, [6.66, 9.23]), ("france", 18.04, [4.87, 6.26])]
)
def test_the_emissions_and_savings_of_lets_wait_awhile(cli, country, tonnes, savings):
    folder = Path(os.environ["KSCHED_DATA"], "studies", "carbon")
    tables = [f"{folder}/jobs.csv", "--nodes", f"{folder}/nodes.csv", "--signals", f"{folder}/{country}.csv"]
    options = "--policy CarbonDelay --arg interrupts=false,true --set job_overheads.suspend=0s --metric carbon"
    roles = ("--baseline", "default", "--rival", "none")
    carbon = compare(cli, "compare", *tables, *options.split(), *roles, "--draws", "0")["carbon"]
    # The expected figures skip the quarter hours that a part of the British series has.
    assert carbon["default"] / 1000 == pytest.approx(tonnes, abs=0.01)
    saved = 100 * (1 - carbon.drop("default") / carbon["default"])
    assert saved.tolist() == pytest.approx(savings, abs=0.05)
