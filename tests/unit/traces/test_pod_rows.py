"""Tables with a row per container, sample or time window of a pod."""

import numpy as np
import pandas as pd
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from tests.unit.messages import count_of, pattern
from tests.unit.traces.job_tables import GIB, S, T, column, meaning_hash, noted


def table(header, *rows):
    return pd.DataFrame(rows, columns=header.split())


def pods(source, **options):
    """Return each pod's submission, run time and cores, by the name of its job."""
    trace = from_jobs(source, **options)
    names = dict(zip(column(trace.workloads, "workload_id"), column(trace.workloads, "name"), strict=True))
    facts = (column(trace.pods, name, unit) for name, unit in (("t_submit", S), ("run_us", S), ("cpu_milli", 1000)))
    found = dict(zip(map(names.get, column(trace.pods, "workload_id")), zip(*facts, strict=True), strict=True))
    assert len(found) == len(trace.pods)
    return found


def samples(lives, header="time pod cpu", step=300):
    """Sample pods, given as (name, first step, last step, cores)."""
    rows = [(T + step * at, name, cpu) for name, first, last, cpu in lives for at in range(first, last + 1)]
    return table(header, *sorted(rows))


# --- containers ---------------------------------------------------------------------------------------------------

CONTAINERS = table(
    "namespace pod container created deleted cpu memory",
    ("a", "web", "main", 0, 90, "2", "1Gi"),
    ("a", "web", "proxy", 0, 90, "500m", "512Mi"),
    ("b", "web", "main", 5, 60, "1", "1Gi"),
    ("b", "db", "main", 7, None, "4", "1Gi"),
    ("b", "db", "logs", 7, None, None, None),
)


@pytest.mark.parametrize(
    ("names", "columns"),
    [({}, {}), ({}, {"job": "pod"}), ({"pod": "name"}, {}), ({"pod": "PodName", "container": "containerName"}, {})],
)
def test_the_containers_of_a_pod_are_added_up_within_its_namespace(names, columns):
    source = CONTAINERS.rename(columns=names)
    assert pods(source, columns=columns) == {"a/web": (0, 90, 2.5), "b/web": (5, 55, 1), "db": (7, None, 4)}


def test_a_namespace_that_a_spreadsheet_capitalized_is_the_same():
    assert pods(CONTAINERS.assign(namespace=["A", "a", "b", "b", "B."])) == pods(CONTAINERS)


def test_the_import_says_what_it_joined_and_can_be_told_not_to():
    trace = from_jobs(CONTAINERS)
    assert column(trace.pods, "memory_b", GIB) == [1.5, 1, 1]
    assert noted(trace, "containers of 3 pods") and count_of(trace.manifest.drops, "joined") == 2
    assert len(from_jobs(CONTAINERS, columns={"pod": ""}).pods) == 5


def test_an_init_container_counts_only_if_it_is_larger_than_the_others():
    timed = [("p", "setup", 0, 8, 3), ("p", "main", 10, 50, 1), ("p", "proxy", 10, 55, 1)]
    timed += [("q", "setup", 0, 8, 1), ("q", "main", 10, 50, 1), ("q", "proxy", 10, 55, 1)]
    source = table("pod container start end cpu", *timed)
    assert pods(source) == {"p": (0, 55, 3), "q": (0, 55, 2)}
    flagged = source.assign(start=0, end=55, is_init=source["container"] == "setup")
    assert pods(flagged) == pods(source)
    assert pods(flagged.assign(restart_policy="Always"))["p"] == (0, 55, 5)


def test_a_name_that_is_used_again_is_another_pod():
    lives = [("db-0", name, *times, 1) for times in ((0, 50), (50, 80), (200, 260)) for name in ("main", "proxy")]
    expected = {"db-0_0": (0, 50, 2), "db-0_1": (50, 30, 2), "db-0_2": (200, 60, 2)}
    assert pods(table("pod container created deleted cpu", *lives)) == expected


def test_the_pods_of_a_workload_stay_one_job():
    rows = [("web", pod, name, at, 99, 1) for pod, at in (("web-a", 0), ("web-b", 9)) for name in ("main", "proxy")]
    trace = from_jobs(table("workload pod container created deleted cpu", *rows, (None, "bare", "main", 9, 99, 2)))
    assert (column(trace.workloads, "name"), column(trace.workloads, "n_pods")) == (["web", "bare"], [2, 1])
    assert column(trace.pods, "cpu_milli") == [2000] * 3


def test_images_under_the_header_container_join_nothing():
    source = table("job_id container submit run cpu", (1, "torch", 0, 9, 1), (1, "torch", 0, 9, 1), (2, "jax", 1, 9, 1))
    assert meaning_hash(from_jobs(source)) == meaning_hash(from_jobs(source.drop(columns="container")))
    assert noted(from_jobs(source.assign(container=list("abc"))), "warning", "--column pod=job_id")


def test_kubectls_lists_are_added_up():
    source = table("NAME CREATED CPU MEM", ("a", 0, "2,1", "1Gi,512Mi"), ("b", 1, "500m", None))
    assert column(from_jobs(source).pods, "memory_b", GIB) == [1.5, None]
    assert pods(source) == {"a": (0, None, 3), "b": (1, None, 0.5)}


@pytest.mark.parametrize(
    ("header", "rows", "facts"),
    [
        ("pod start end cpu", [("p", 0, 9, 1), ("p", 0, 9, 2)], ["row 2", "container or a duplicate"]),
        ("pod start end cpu", [("p", 0, 90, 1), ("p", 40, 99, 1)], ["row 2", "has not ended"]),
        ("pod container time cpu", [("p", "c", 0, 1), ("p", "c", 0, 2)], ["row 2", "different requests"]),
        ("pod container time cpu", [("p", "c", 0, 1), ("p", None, 0, 1)], ["row 2", "their sum"]),
        ("pod container time cpu", [("p", "c", 0, 1), ("p", "d", 0, 1), (None, "c", 0, 1)], ["row 3", "name of a pod"]),
        ("pod time cpu", [(pod, at, 1) for pod, at in zip("pqpqpq", (0, 3, 17, 90, 400, 1700))], ["no regular step"]),  # noqa: B905
    ],
    ids=["same time", "overlap", "two requests", "sum", "no name", "irregular"],
)
def test_rows_that_contradict_every_reading_are_refused(header, rows, facts):
    with pytest.raises(InputError, match=pattern(*facts)):
        from_jobs(table(header, *rows))


# --- samples ------------------------------------------------------------------------------------------------------

LIVES = [("api", 0, 9, 1), ("build", 2, 4, 4), ("blip", 5, 5, 2)]
EXPECTED = {"api": (0, 3000, 1), "build": (600, 900, 4), "blip": (1500, 300, 2)}


@pytest.mark.parametrize("header", ["Time pod cpu", "timestamp name cpu", "scrape_time pod_name cpu", "ts pod cpu"])
def test_a_pod_runs_from_its_first_sample_until_a_step_after_its_last(header):
    source = samples(LIVES, header)
    assert pods(source) == pods(source.sample(frac=1, random_state=0)) == EXPECTED


def test_the_samples_of_machines_are_joined_too():
    assert column(from_jobs(samples(LIVES, "timestamp vm_id cpu")).pods, "run_us", S) == [3000, 900, 300]


def test_jitter_a_missed_sample_and_an_outage_do_not_end_a_pod():
    source = samples([("api", 0, 30, 1), ("db", 0, 30, 1)])
    source = source[~source["time"].between(T + 3000, T + 5400)].drop(index=5)
    source["time"] += np.random.default_rng(0).integers(0, 5, len(source))
    assert [run for _, run, _ in pods(source).values()] == pytest.approx([9300, 9300], abs=10)


def test_after_an_absence_a_name_is_that_of_another_pod_unless_its_uid_is_the_same():
    source = samples([("api", 0, 9, 1), ("db-0", 0, 2, 2), ("db-0", 7, 8, 2)])
    assert pods(source) == {"api": (0, 3000, 1), "db-0_0": (0, 900, 2), "db-0_1": (2100, 600, 2)}
    assert pods(source.assign(pod_uid=source["pod"]))["db-0"] == (0, 2700, 2)


def test_snapshots_need_not_be_evenly_spaced():
    source = table("time pod cpu", *((at, pod, 1) for at in (0, 100, 700, 1000) for pod in "pq"))
    assert pods(source) == {"p": (0, 1300, 1), "q": (0, 1300, 1)}


def test_a_repeated_id_among_many_jobs_is_no_series():
    with pytest.raises(InputError, match="occurs twice"):
        from_jobs(table("time job cpu", *((at, at % 9, 1) for at in range(10))))


def test_only_running_samples_count_as_run_time():
    phases = {"p": "Pending Pending Running Running Succeeded Succeeded", "q": "Pending Pending", "r": "Failed Failed"}
    rows = [(60 * at, pod, 1, phase) for pod, own in phases.items() for at, phase in enumerate(own.split())]
    source = table("time pod cpu phase", *rows)
    assert pods(source) == {"p": (0, 120, 1)}
    trace = from_jobs(source)
    assert (column(trace.pods, "t_start", S), count_of(trace.manifest.drops, "never started")) == ([120], 2)


def test_a_pods_own_times_replace_those_of_its_samples():
    source = samples(LIVES[:2])
    is_api = source["pod"] == "api"
    source = source.assign(created=np.where(is_api, T - 100, T + 500), deleted=np.where(is_api, np.nan, T + 1250))
    assert pods(source) == {"api": (0, 3100, 1), "build": (600, 750, 4)}


def test_a_request_that_keeps_changing_is_doubted():
    source = samples(LIVES[:2]).assign(cpu=np.arange(1, 14))
    assert pods(source)["api"][2] == 13
    assert noted(from_jobs(source), "warning", "2 of 2 pods", "usage")


def test_an_export_of_kube_state_metrics_has_a_row_per_resource_and_scraper():
    source = samples(LIVES).merge(table("container", ["main"], ["proxy"]), how="cross")
    source = source.melt(["time", "pod", "container"], value_name="Value", var_name="resource").assign(unit="core")
    source = pd.concat([source, source.assign(resource="memory", Value=2**26, unit="byte")])
    source = source.merge(table("instance", ["10.0.0.1:8080"], ["10.0.0.2:8080"]), how="cross")
    source["job"] = "kube-state-metrics"
    assert pods(source) == {name: (at, run, 2 * cpu) for name, (at, run, cpu) in EXPECTED.items()}
    assert column(from_jobs(source).pods, "memory_b") == [2**27] * 3


# --- windows ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["pod", "name"])
@pytest.mark.parametrize("last", ["end", "duration"])
def test_hourly_rows_are_one_pod(name, last):
    source = samples(LIVES, f"start {name} cpu", step=3600)
    source[last] = source["start"] + 3600 if last == "end" else 3600
    assert pods(source) == {pod: (12 * at, 12 * run, cpu) for pod, (at, run, cpu) in EXPECTED.items()}


def test_a_cost_report_has_core_seconds_and_the_times_of_go():
    hours = [(f"2026-03-02 0{hour}:00:00 +0000 UTC", f"2026-03-02 0{hour}:59:59 +0000 UTC") for hour in (7, 8)]
    header = "interval_start interval_end pod pod_request_cpu_core_seconds pod_request_memory_byte_seconds"
    source = table(header, (*hours[0], "api", 1800, 3600 * GIB), (*hours[1], "api", 900, 1800 * GIB))
    trace = from_jobs(source.assign(node_capacity_cpu_cores=16))
    assert pods(source) == {"api": (0, 7199, 0.5)}
    assert column(trace.pods, "memory_b") == [GIB] and not noted(trace, "warning")


def test_opencosts_names_of_containers_do_not_keep_them_apart():
    rows = [(f"c/p/{name}", "p", name, day, day + 86400, 1) for day in (0, 86400) for name in ("main", "proxy")]
    source = table("name properties.pod properties.container window.start window.end cpuCores", *rows)
    assert pods(source) == {"p": (0, 172_800, 2)}


def test_equal_names_of_jobs_in_two_namespaces_are_two_jobs():
    source = table("namespace name submit run cpu", ("a", "train", 0, 9, 1), ("b", "train", 5, 9, 1))
    assert pods(source) == {"a/train": (0, 9, 1), "b/train": (5, 9, 1)}
