"""``ksched compare TABLE``, and the names ``sjf`` and ``edf``."""

import gzip
import json
import re
from pathlib import Path

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.traces.jobs.price_list import read_prices
from ksched.traces.known_files import is_job_table
from ksched.traces.network_tables import read_calls, read_round_trips

JOBS = "name,duration,xyz,mem_gb,colour,prio_x\na,30,4,1,red,1\nb,20,4,1,red,2\nc,10,4,1,red,3\n"
NODES = [{"name": "n", "cpu": 4, "mem_gb": 8}]
TABLE = ("jobs.csv", "--nodes", "nodes.csv", "--column", "cpu=xyz")
STUDY = ("--policy", "sjf", "--rival", "none", "--draws", "0", "-j", "1", "--no-figures")
PRIORITY_HINT = "priority=prio_x"


@pytest.fixture(autouse=True)
def tables(cli):
    Path("jobs.csv").write_text(JOBS)
    pd.DataFrame(NODES).to_csv("nodes.csv", index=False)


def succeed(cli, *words):
    done = cli(*words)
    assert done.code == 0, done.err
    return done.err + done.out


def run_ids(folder):
    return {run["run_id"] for run in json.loads(Path(folder, "plan.json").read_text())["runs"]}


def files():
    return {path: path.is_file() and path.read_bytes() for path in Path().rglob("*")}


@pytest.mark.slow
def test_comparing_a_table_equals_importing_it_first(cli):
    compared = succeed(cli, "compare", *TABLE, *STUDY, "-o", "one")
    imported = succeed(cli, "traces", "import", *TABLE)
    succeed(cli, "compare", "jobs", *STUDY, "-o", "two")
    assert run_ids("one") == run_ids("two")
    records = {record.kind: record for record in ksched.load_trace("jobs").manifest.import_records()}
    assert compared.count(records["no-arrivals"].note) == imported.count(records["no-arrivals"].note) == 1
    assert all(re.search(r"xyz.*read as.*CPU, cores\?", text, re.S) for text in (compared, imported))

    assert "0 runs done" in succeed(cli, "compare", *TABLE, *STUDY, "-o", "one")
    before = files()
    assert cli("compare", *TABLE, "--unit", "run=h", "--policy", "absent", "-o", "one").code == 2
    assert files() == before

    Path("jobs.csv").unlink()
    succeed(cli, "report", "one", "--no-figures")
    assert "0 runs done" in succeed(cli, "run", "one/experiment.yaml", "-o", "one", "-j", "1")

    Path("jobs.csv").write_text(JOBS.replace("30", "40"))
    succeed(cli, "compare", *TABLE, *STUDY, "-o", "one")
    assert run_ids("one").isdisjoint(run_ids("two"))


@pytest.mark.slow
def test_a_warning_of_the_import_is_printed_once(cli):
    assert succeed(cli, "compare", *TABLE, *STUDY).count(PRIORITY_HINT) == 1
    assert succeed(cli, "compare", *TABLE, *STUDY, "--verbose").count(PRIORITY_HINT) == 1


@pytest.mark.slow
def test_a_dry_run_follows_the_options_and_writes_nothing(cli):
    pd.read_csv("jobs.csv").to_parquet("my jobs.parquet")
    before = files()

    def planned(*words):
        return re.findall(r"^\s*([0-9a-f]{8,}) ", succeed(cli, "compare", *words, *STUDY, "--dry-run"), re.MULTILINE)

    assert planned("my jobs.parquet", *TABLE[1:]) == planned(*TABLE) != planned(*TABLE, "--unit", "run=min")
    assert files() == before


@pytest.mark.slow
@pytest.mark.parametrize(
    ("words", "named"),
    [
        ("jobs.csv --column cpu=absent", "absent"),
        ("jobs.csv --quota a:cpu=1", "--quota"),
        ("jobs.csv --executor absent", "absent"),
        ("jobs.csv nodes.csv", "--nodes"),
        ("jobs.csv --nodes nodes.csv --unit memory=TiB", "no job fits"),
        ("absent.csv", "no such file"),
        ("quickstart --no-preempt", "--no-preempt"),
    ],
)
def test_an_error_leaves_nothing_behind(cli, words, named):
    before = files()
    done = cli("compare", *words.split())
    assert done.code == 2
    assert named in done.err
    assert files() == before


@pytest.mark.slow
def test_jobs_that_fit_no_listed_node_are_accepted_if_an_autoscaler_may_add_others(cli):
    groups = "autoscaling={groups: {large: {resources: {cpu: 4, memory: 2Ti}, start: 1, max: 3}}}"
    words = ("compare", *TABLE, "--unit", "memory=TiB", "--policy", "MostAllocated", "--dry-run")
    assert "no job fits" in cli(*words).err
    assert "MostAllocated" in succeed(cli, *words, "--set", groups)


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("jobs.txt", JOBS, True),
        ("jobs.csv.gz", JOBS, True),
        ("accounting", "JobID|Submit|Elapsed\n", True),
        ("history.json", '[{"ClusterId": 1}]', True),
        ("study", '{"seeds": 2, "name": "a"}', False),
        ("study.txt", "name: a\n", False),
        ("study.yaml", "seeds: 2\n", False),
        ("dump.txt", "apiVersion: v1\n", False),
    ],
)
def test_tables_are_told_from_experiments_and_dumps(name, text, expected):
    Path(name).write_bytes(gzip.compress(text.encode()) if name.endswith(".gz") else text.encode())
    assert is_job_table(Path(name)) == expected


@pytest.mark.parametrize(
    ("read", "text"),
    [
        (read_calls, "caller;called;rate\na;b;1,200\n"),
        (read_calls, "caller,called,rate\na,b,high\nb,c,low\n"),
        (read_round_trips, "from;to;rtt\na;b;1,200\n"),
        (lambda path: read_prices(str(path), [], []), "instance_type;cpu;mem_gb;price\na;1,200;8;1\n"),
    ],
)
def test_errors_in_other_tables_name_no_option_of_the_import(read, text):
    Path("other.csv").write_text(text)
    with pytest.raises(InputError) as raised:
        read(Path("other.csv"))
    assert "--" not in str(raised.value)


class Indifferent:
    name = "Indifferent"

    def score(self, cycle, pod, nodes):
        return 0 * nodes.free("cpu")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "limits", "waits", "foresight"),
    [
        ("sjf", [None] * 3, (0, 10, 30), "exact"),
        (["sjf", Indifferent], [40, None, 50], (0, 30, 50), None),
        ("sjf", [50, 60, 40], (0, 10, 40), None),
        ("edf", [None] * 3, (0, 20, 50), None),
    ],
)
def test_short_names_order_a_batch(policy, limits, waits, foresight):
    jobs = pd.DataFrame({"submit": 0, "run": [30, 20, 10], "cpu": 4, "time_limit_s": limits, "deadline": [80, 70, 90]})
    evaluation = ksched.evaluate({"mine": policy}, jobs, nodes=NODES, jobs=1, progress=False, output="out")
    assert evaluation.summary()["job_wait_mean"]["mine"] == pytest.approx(sum(waits) / 3, abs=0.1)
    (run,) = (run for run in ksched.open_results("out").finished if run.axes["policy"] == "mine")
    assert run.facts.get("foresight") == foresight


@pytest.mark.slow
def test_a_policy_that_lacks_usage_does_not_void_the_results_of_others(cli):
    Path("used.py").write_text(
        "class Used:\n    name = 'Used'\n    def score(self, cycle, pod, nodes):\n"
        "        return nodes.usage_history('cpu', unknown='zero').max(axis=1)\n"
    )
    text = " ".join(succeed(cli, "compare", *TABLE, *STUDY, "--policy", "used.py").split())
    # The waits are 0, 10 and 30 s instead of 0, 30 and 50 s.
    assert "sjf has 50% lower mean job wait" in text
    assert "No winner" not in text and "cannot be compared" not in text
    assert "no usage for used" in text


@pytest.mark.slow
def test_replicates_do_not_multiply_the_refused_pods():
    jobs = [{"submit": 0, "run": 5, "cpu": 8}] * 3
    result = ksched.evaluate("BestFit", jobs, nodes=NODES, seed=[1, 2], replay={"decisions": "none"}, progress=False)
    assert "(pods: 3)" in str(result.answer)
