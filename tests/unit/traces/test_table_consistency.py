"""An import checks a job table against itself, and follows the rules of batch systems."""

import duckdb
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest

import ksched
from ksched.errors import InputError
from ksched.traces import from_jobs, load_trace
from tests.unit.traces.job_tables import meaning_hash

TIMES = {"submit": [0, 10, 20], "start": [100, 400, 900], "end": [10_900, 3100, 18_900], "cpus": 1}
RUNS = [10_800, 2700, 18_000]
PLAIN = pd.DataFrame({"job": ["a", "b", "c"], "submit": [0, 60, 180], "cpus": [4, 2, 1], "run": [600, 900, 45]})


def seconds(table, name):
    return [None if value is None else round(value / 1e6) for value in table[name].to_pylist()]


def notes(trace):
    return "\n".join(trace.notes)


def written(folder, name, text):
    (folder / name).write_text(text)
    return folder / name


def replayed(trace, policy=None, **keys):
    return ksched.evaluate({"policy": policy or {}}, trace, jobs=1, progress=False, **keys)


@pytest.mark.parametrize(
    ("cells", "said"),
    [
        ([3, 0.75, 5], "unit h"),
        ([180, 45, 300], "unit min"),
        ([10_800_000, 2_700_000, 18_000_000], "unit ms"),
        (["3:00", "0:45", "5:00"], "hours:minutes"),
        ([10_900, 3090, 18_880], "the wait was subtracted"),
    ],
)
def test_start_and_end_settle_the_run_time(cells, said):
    trace = from_jobs(TIMES | {"elapsed": cells})
    assert seconds(trace.pods, "run_us") == RUNS
    assert said in notes(trace)


def test_run_times_that_match_in_no_unit_are_refused_until_an_option_settles_them():
    jobs = TIMES | {"elapsed": [1500, 400, 2500]}
    with pytest.raises(InputError, match=r"(?s)row 1: column elapsed.*--column run=.*--unit run="):
        from_jobs(jobs)
    assert seconds(from_jobs(jobs, columns={"run": ""}).pods, "run_us") == RUNS
    kept = from_jobs(jobs, units={"run": "s"})
    assert seconds(kept.pods, "run_us") == [1500, 400, 2500]
    assert "warning: 3 of 3 jobs have a run time (elapsed) that differs" in notes(kept)


def test_a_long_wait_without_a_start_is_not_taken_for_a_unit():
    trace = from_jobs({"submit": [0, 0], "end": [4000, 9000], "run": [100, 100], "cpus": 1})
    assert seconds(trace.pods, "run_us") == [100, 100]


@pytest.mark.parametrize("limits", [[14_400, 3600, 21_600], [240, 60, 360], [4, 1, 6]])
def test_run_times_settle_the_unit_of_limits(limits):
    trace = from_jobs(TIMES | {"time_limit": limits})
    assert seconds(trace.workloads, "requested_runtime_us") == [14_400, 3600, 21_600]


def test_limits_that_no_unit_explains_are_refused_and_low_estimates_are_kept():
    with pytest.raises(InputError, match="--unit time_limit="):
        from_jobs(TIMES | {"time_limit": [1e-4, 3600, 21_600]})
    trace = from_jobs(TIMES | {"estimate": [500, 3600, 21_600]})
    assert seconds(trace.workloads, "requested_runtime_us") == [500, 3600, 21_600]


@pytest.mark.parametrize(
    ("columns", "nodes", "cores", "said"),
    [
        ({"cpus": [32, 64, 192]}, None, 288, "read as totals over nodes"),
        ({"cpus": [8, 64, 96]}, [{"cpu": 32, "count": 6}], 168, "read as totals over nodes"),
        ({"cpus": [2, 12, 12]}, None, 98, "read as the request of each"),
        ({"cpus": [8, 3, 4]}, None, 38, "read as the request of each"),
        ({"cpus_per_node": [32, 64, 192]}, None, 1312, "read as the request of each"),
        ({"ncpus": [32, 12, 6]}, None, 50, "read as totals over nodes"),
    ],
)
def test_requests_are_totals_if_the_table_shows_it(columns, nodes, cores, said):
    trace = from_jobs({"submit": 0, "run": 5, "nodes": [1, 2, 6]} | columns, nodes)
    assert sum(trace.pods["cpu_milli"].to_pylist()) == cores * 1000
    assert said in notes(trace)
    assert trace.workloads["gang_min"].to_pylist() == [1, 2, 6]


def test_a_column_that_is_both_a_total_and_not_is_refused():
    jobs, nodes = {"submit": 0, "run": 5, "nodes": [2, 6], "cpus": [64, 1]}, [{"cpu": 32, "count": 6}]
    with pytest.raises(InputError, match="--total none"):
        from_jobs(jobs, nodes)
    assert "1 of 2 jobs can never start" in notes(from_jobs(jobs, nodes, totals=["none"]))


def test_a_gang_that_is_larger_than_its_partition_is_reported():
    nodes = [{"name": "a", "cpu": 8, "partition": "small"}, {"name": "b", "cpu": 8, "count": 4, "partition": "big"}]
    jobs = {"submit": 0, "run": 5, "pods": 3, "cpus": 4, "queue": ["big", "small"]}
    assert "1 of 2 jobs can never start" in notes(from_jobs(jobs, nodes, gangs=True))
    assert "never start" not in notes(from_jobs(jobs, nodes))


def test_rows_with_one_id_are_array_tasks_or_are_joined_with_a_note():
    jobs = TIMES | {"job_id": 7, "submit": 0}
    assert from_jobs(jobs).workloads["name"].to_pylist() == ["7_0", "7_1", "7_2"]
    joined = from_jobs(jobs | {"role": ["ps", "worker", "worker"]})
    assert joined.workloads["n_pods"].to_pylist() == [3]
    assert "3 rows are 1 job" in notes(joined)
    with pytest.raises(InputError, match="submitted at different times"):
        from_jobs(pd.DataFrame(TIMES | {"name": "train"}).reset_index())


def test_a_workflow_trace_keeps_every_task_and_its_wait():
    trace = from_jobs(TIMES | {"task_id": [1, 2, 3], "name": ["x", "y", "y"], "attempt": 1})
    assert (len(trace.workloads), seconds(trace.pods, "t_submit")) == (3, [0, 10, 20])


@pytest.mark.parametrize("unknown", [-1, "-1", 0, 4294967295])
def test_a_placeholder_start_does_not_enter_the_run_time(unknown):
    trace = from_jobs({"submit": [100, 500_000], "start": [110, unknown], "end": [710, 500_050], "cpus": 1})
    assert seconds(trace.pods, "run_us") == [600, 50]


def test_an_unrecognized_request_column_is_pointed_out():
    assert "give --column gpu=gpus_wanted" in notes(from_jobs(PLAIN.assign(gpus_wanted=8)))


FRAMES = {
    "timedelta": lambda: PLAIN.assign(submit=pd.to_timedelta(PLAIN.submit, unit="s")),
    "periods": lambda: PLAIN.assign(submit=pd.PeriodIndex(pd.to_datetime(PLAIN.submit, unit="s"), freq="min")),
    "periods in Arrow": lambda: pa.Table.from_pandas(FRAMES["periods"]()),
    "index and column": lambda: PLAIN.set_index("job", drop=False),
    "two levels": lambda: PLAIN.set_index(["job", "submit"]),
    "two header rows": lambda: PLAIN.set_axis(pd.MultiIndex.from_product([PLAIN.columns, [""]]), axis=1),
    "sparse": lambda: PLAIN.astype({"cpus": "Sparse[int]"}),
    "unused": lambda: PLAIN.assign(a=pd.cut(PLAIN.run, 2), b=[[1], "x", object()], c=1j, d=2**70, e=[{}, {}, {}]),
    "unused twice": lambda: pd.concat([PLAIN.assign(x=1), PLAIN.assign(x=2)[["x", "cpus"]]], axis=1),
    "polars": lambda: pl.from_pandas(PLAIN).with_columns(pl.col("job").cast(pl.Categorical), x=pl.lit(1, pl.Int128)),
    "duckdb": lambda: duckdb.from_arrow(pa.Table.from_pandas(PLAIN)),
    "batch": lambda: pa.RecordBatch.from_pandas(PLAIN),
    "records": lambda: PLAIN.to_records(index=False),
}


@pytest.mark.parametrize("kind", FRAMES)
def test_any_frame_reads_like_the_plain_one(kind):
    assert meaning_hash(from_jobs(FRAMES[kind]())) == meaning_hash(from_jobs(PLAIN))


@pytest.mark.slow
def test_lists_and_mappings_read_like_text():
    nested = {"after": [[], ["a"], ["a", "b"]], "tolerations": [["x", "y"]] * 3, "labels": [{"k": "v"}] * 3}
    text = {"after": [None, "a", "a|b"], "tolerations": "x,y", "labels": "k=v"}
    expected = from_jobs(PLAIN.assign(**text)).content_hash
    for frame in (PLAIN.assign(**nested), pl.DataFrame(PLAIN.to_dict("list") | nested)):
        assert from_jobs(frame).content_hash == expected


def test_what_is_no_table_or_has_a_used_column_twice_is_refused():
    for value in (np.ones((2, 2)), 5, [1, 2]):
        with pytest.raises(InputError, match="expected a table"):
            from_jobs(value)
    with pytest.raises(InputError, match="cpus occurs twice"):
        from_jobs(pd.concat([PLAIN, PLAIN[["cpus"]] * 2], axis=1))


@pytest.mark.slow
def test_the_notes_of_an_import_reach_evaluate_and_the_report(tmp_path, capsys):
    nodes = pl.DataFrame({"cpus": [8], "colour": ["red"], "secret": ["x"]})
    replayed(from_jobs(PLAIN, nodes))  # the runs of equal tables are reused, but not their notes
    result = ksched.evaluate({"default": {}}, PLAIN.assign(priced=1), nodes=nodes, drop_columns=["secret"], jobs=1)
    page = result.report(tmp_path, figures=False).read_text()
    assert all("priced" in text and "colour" in text for text in (capsys.readouterr().err, page))
    assert all("ignored columns: secret" in text for text in (repr(result), page))
    assert "8 cores" in page.partition("How nodes was read")[2]
    joined = replayed(from_jobs(PLAIN), nodes=nodes, drop_columns=["secret"])
    assert "nodes, ignored columns: secret" in " ".join(joined.notes)


SACCT = "JobID|Submit|Eligible|Start|End|State|ReqTRES|AllocTRES\n"


def sacct_row(job, tres, eligible="08:00", start="08:00", end="09:00"):
    times = "|".join(f"2026-03-02T{time}:00" for time in ("08:00", eligible, start, end))
    return f"{job}|{times}|COMPLETED|{tres}|{tres}\n"


def test_a_held_job_is_submitted_when_it_became_eligible(tmp_path):
    text = SACCT + sacct_row(1, "cpu=1") + sacct_row(2, "cpu=1", "10:00", "10:30", "11:00")
    trace = from_jobs(written(tmp_path, "sacct", text))
    assert seconds(trace.pods, "t_submit") == seconds(trace.workloads, "t_submit") == [0, 7200]


@pytest.mark.slow
@pytest.mark.parametrize("policy", [{}, {"score": {"BestFit": 1}}, {"plugins": ["Fifo", "Backfill"]}])
def test_multi_node_jobs_take_a_node_for_each_pod_even_if_nodes_are_unequal(tmp_path, policy):
    rows = [sacct_row(1, "cpu=6,node=3"), sacct_row(2, "cpu=3,node=3"), sacct_row(3, "cpu=108,node=3")]
    nodes = {"name": ["a", "b", "c"], "cpu": [16, 32, 64]}
    pods = replayed(from_jobs(written(tmp_path, "sacct", SACCT + "".join(rows)), nodes), policy).table("pods")
    cores = pods.sort_values("cpu_milli").groupby("node").cpu_milli.apply(lambda milli: list(milli // 1000))
    assert cores.to_dict() == {"a": [1, 2, 16], "b": [1, 2, 32], "c": [1, 2, 60]}
    assert sorted(pods.t_scheduled_us // 10**6) == [0] * 6 + [3600] * 3


@pytest.mark.slow
def test_each_gpu_type_of_a_node_is_limited_to_its_own_count(tmp_path):
    rows = [sacct_row(job, f"cpu=1,gres/gpu:{model}=1") for job, model in enumerate(["a100", "a100", "1g.10gb"])]
    nodes = written(tmp_path, "sinfo", "NODELIST|CPUS|GRES\ng1|8|gpu:a100:1,gpu:1g.10gb:2\n")
    jobs = replayed(from_jobs(written(tmp_path, "sacct", SACCT + "".join(rows)), nodes)).table("jobs")
    assert jobs.sort_values("job").wait_s.round().tolist() == [0, 3600, 0]


@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
def test_batch_priorities_order_the_queue_without_preempting(full_model):
    jobs = {"job": list("abc"), "submit": [0, 10, 20], "run": 100, "cpus": 4, "priority": [1, 2, 3], "partition": "p"}
    for preempt, waits in ((None, [0, 190, 80]), (True, None)):
        trace = from_jobs(jobs, [{"cpu": 4}], preempt=preempt)
        table = replayed(trace, cluster={"full_model": full_model}).table("jobs").sort_values("job")
        assert (table.preemptions.sum() > 0) == bool(preempt)
        assert preempt or table.wait_s.round().tolist() == waits


@pytest.mark.slow
def test_swf_think_times_and_jobs_that_fill_unequal_nodes(tmp_path):
    lines = [(1, 0, 64, -1, -1), (2, 0, 1, 1, 500), (3, 150, 1, 1, 200), (4, 900, 1, 1, 200)]
    rows = ("{} {} 0 100 {} -1 -1 -1 -1 1024 1 1 1 1 1 -1 {} {}\n".format(*line) for line in lines)
    trace = load_trace("swf", data=written(tmp_path, "log.swf", "; MaxNodes: 6\n; MaxProcs: 64\n" + "".join(rows)))
    assert "memory requests left out" in notes(trace)
    assert (replayed(trace).table("jobs").sort_values("job").t_start_us // 10**6).tolist() == [0, 600, 300, 900]


@pytest.mark.parametrize("field", ['srun a\n"b" | c\n\n', "x\ny|z\nw"])
@pytest.mark.parametrize("is_last", [False, True])
def test_line_breaks_in_sacct_fields_keep_rows_and_line_numbers(tmp_path, field, is_last):
    def row(job, text, tres):
        return "|".join([job, "2026-03-02T08:00:00", "60", *([tres, text] if is_last else [text, tres])]) + "\n"

    header = f"JobID|Submit|ElapsedRaw|{'AllocTRES|SubmitLine' if is_last else 'SubmitLine|AllocTRES'}\n"
    text = header + row("1", field, "cpu=3") + row("2", "b", "cpu=5")
    assert from_jobs(written(tmp_path, "sacct", text)).pods["cpu_milli"].to_pylist() == [3000, 5000]
    with pytest.raises(InputError, match=f"sacct:{3 + field.count(chr(10))}: "):
        from_jobs(written(tmp_path, "sacct", text.replace("cpu=5", "cpu=x")))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("text", "command"),
    [
        ("1 100 -1 600 4" + " -1" * 13 + "\n", "traces convert swf"),
        ("ClusterName=a\nNodeName=n[1-4] CPUs=16\n", "sinfo -a -N"),
        ('{"kind":"Event","apiVersion":"audit.k8s.io/v1"}\n', "traces convert audit-log"),
        ("NODELIST|CPUS\nn1|4\n", "--nodes"),
    ],
)
def test_a_file_of_a_known_kind_is_named_with_its_command(tmp_path, text, command):
    path = written(tmp_path, "input", text)
    for read in (from_jobs, load_trace, ksched.run_experiment, lambda path: load_trace("batsim", data=path)):
        with pytest.raises(InputError, match=command):
            read(path)


@pytest.mark.parametrize("waits", [[100, 390, 880], [1.67, 6.5, 14.67], ["0:01:40", "0:06:30", "0:14:40"]])
@pytest.mark.parametrize("times", [TIMES, {"submit": TIMES["submit"], "end": TIMES["end"], "run_s": RUNS, "cpus": 1}])
def test_a_column_that_equals_the_wait_names_no_queue(times, waits):
    table = times | {"queue": waits}
    assert from_jobs(table | {"vc": list("aba")}).workloads["queue"].to_pylist() == list("aba")
    assert from_jobs(table).workloads["queue"].null_count == 3
    assert "equals the wait" in notes(from_jobs(table))
    assert from_jobs(table, columns={"queue": "queue"}).workloads["queue"].null_count == 0


def test_numbered_queues_stay_and_another_candidate_is_offered():
    trace = from_jobs(TIMES | {"queue": [1, 2, 1], "vc": list("aba")})
    assert trace.workloads["queue"].to_pylist() == list("121")
    assert "--column queue=vc" in notes(trace)


def test_num_inst_counts_pods():
    assert from_jobs(TIMES | {"num_inst": [1, 4, 2]}).pods.num_rows == 7


@pytest.mark.parametrize("name", ["task_count", "executors", "world_size"])
def test_a_column_that_may_count_instances_is_offered(name):
    assert f"--column pods={name}" in notes(from_jobs(TIMES | {name: [1, 4, 2]}))


@pytest.mark.parametrize("name", ["num_instructions", "worker_id", "batch_size", "retry_count", "failed_pods"])
def test_other_counts_are_not_offered(name):
    assert "--column pods" not in notes(from_jobs(TIMES | {name: [1, 4, 2]}))
