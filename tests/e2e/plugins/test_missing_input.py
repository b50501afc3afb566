"""Whatever runs a plugin warns once of what it reads and the input lacks, and chosen annotations reach it."""

import json
import re
from functools import partial
from pathlib import Path

import pytest
import yaml

import ksched
from ksched.live.recording_file import RecordingFile
from ksched.tables.remedies import SERVE
from ksched.testing import make_node, make_pod
from ksched.traces.kubernetes.allowed_fields import allowed
from ksched.traces.kubernetes.chosen_annotations import KEPT_ANNOTATIONS, keeping_annotations
from ksched.traces.replaying.nodes import cluster_nodes

pytestmark = pytest.mark.slow

JOBS = [{"job": f"j{at}", "submit": at, "run": 10, "cpu": 3, "mem_gb": 1, "queue": "maps"} for at in range(3)]
NODES = [{"name": "a", "cpu": 4, "mem_gb": 8}]
MOST = "example.org/most"
CAP = """
class Cap:
    name = "Cap"

    def filter(self, cycle, pod, nodes):
        most = int(pod.annotations.get("example.org/most", 99))
        return (nodes.requested("pods") < most) | (nodes.annotation("example.org/most") == "")
"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("cap.py").write_text(CAP)


def manifests(annotations, cpu=1):
    """Four nodes with a small pod on each."""
    items = []
    for number in range(4):
        pod = make_pod(f"p{number}", cpu=cpu, memory="1Gi").to_dict()
        pod["spec"]["nodeName"] = f"n{number}"
        pod["status"] = {"phase": "Running"}
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "web", "controller": True}
        pod["metadata"]["ownerReferences"] = [owner]
        items += [make_node(f"n{number}", cpu=8).to_dict(), pod]
    for item in items:
        item["metadata"]["annotations"] = annotations
    return items


def write_dump(items):
    Path("dump.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


def output_of(cli, *words):
    done = cli(*words)
    assert done.code == 0, done.err
    return " ".join((done.out + done.err).split())


def warnings_of(policy, jobs=JOBS, **options):
    ksched.evaluate({"mine": policy}, jobs, nodes=NODES, jobs=1, progress=False, output="out", **options)
    (run,) = Path("out").rglob("run.json")
    return [text for text in json.loads(run.read_text()).get("warnings", ()) if text.startswith("plugin ")]


class Reader:
    name = "Reader"

    def filter(self, cycle, pod, nodes):
        assert pod.queue == "maps"
        assert pod.tenant is None
        assert "tier" not in pod.labels
        assert pod.annotations.get("cost") is None
        assert pod.plain_labels.get("optional") is None
        assert nodes.objects[0].metadata.annotations.get("price") is None
        assert pod.limit("cpu") == 0


class LocalReader:
    name = "LocalReader"
    node_local = True

    def score(self, cycle, pod, nodes):
        return nodes.free("cpu") * 0

    def filter(self, cycle, pod, nodes):
        assert pod.labels.get("tier") is None


class ByUser:
    name = "ByUser"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(jobs.user.argsort(kind="stable"))


@pytest.mark.parametrize("full_model", [False, True])
def test_a_replay_warns_once_of_each_missing_name(full_model):
    warnings = warnings_of(Reader, cluster={"full_model": full_model})
    expected = [
        "no tenant",
        'a label "tier"',
        'pod has an annotation "cost"',
        'node has an annotation "price"',
        "limit",
    ]
    assert [text in warning for text, warning in zip(expected, warnings, strict=True)] == [True] * 5


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        (LocalReader, 'plugin LocalReader: no pod has a label "tier"'),
        (ByUser, "plugin ByUser: the input has no user for any job; jobs have: queue"),
        ("EarliestDeadlineFirst", "plugin EarliestDeadlineFirst: the input has no deadline"),
    ],
)
def test_cached_plugins_and_job_policies_are_named(policy, expected):
    (warning,) = warnings_of(policy)
    assert warning.startswith(expected)


@pytest.mark.parametrize("policy", [{}, "Fifo", "FairShare", ByUser])
def test_a_column_that_only_the_last_job_has_gives_no_warning(policy):
    jobs = [job | {"user": user} for job, user in zip(JOBS, [None, None, "ida"], strict=True)]
    assert warnings_of(policy, jobs) == []


@pytest.mark.parametrize("command", ["capacity dump.json --policy", "explain -f dump.json --pod p0 --profile"])
def test_a_shipped_plugin_warns_of_a_dump_without_usage(cli, command):
    write_dump(manifests({}, cpu=3))  # they need two nodes, so that the score has a choice
    assert output_of(cli, *command.split(), "TargetLoadPacking").count('usage of "cpu" reads as NaN') == 1


def test_a_scenario_warns():
    from ksched.play.file import read_play
    from ksched.play.player import play

    header = {"nodes": 1, "policy": {"plugins": ["cap.py:Cap"]}}
    Path("scenario.yaml").write_text(yaml.safe_dump_all([header, make_pod("web", cpu=1).to_dict()]))
    file = read_play(Path("scenario.yaml"))
    with pytest.warns(UserWarning, match="plugin Cap: no (pod|node) has an annotation") as caught:
        play(file, file.cells[0])
    assert len(caught) == 2


def test_the_extender_warns_once():
    from ksched.live.extender import Extender, sent_nodes
    from tests.policies import configuration_of

    lines = []
    extender = Extender(partial(sent_nodes, configuration_of("cap.py:Cap").profiles[0]), lines.append)
    request = {"pod": make_pod(cpu=1).to_dict(), "nodes": {"items": manifests({MOST: "2"})[:1]}}
    extender.filter(request)
    extender.filter(request)
    assert [line.partition(";")[0] for line in lines] == [f'plugin Cap: no pod has an annotation "{MOST}"']


def test_a_scheduler_without_an_end_warns_after_its_first_decision():
    from ksched.cluster.missing_input import warning_after_decisions
    from ksched.serve.start import new_cluster
    from tests.policies import configuration_of

    lines = []
    cluster = new_cluster(configuration_of("cap.py:Cap"), nodes=1)
    with warning_after_decisions(cluster.scheduler, lines.append, SERVE):
        for name in "ab":
            cluster.client.create(make_pod(name, cpu=1, annotations={MOST: "2"}))
        cluster.run(10**9)
    assert [line.partition(";")[0] for line in lines] == [f'plugin Cap: no node has an annotation "{MOST}"']


def test_a_session_warns_once(capsys):
    warnings_of(ByUser)
    capsys.readouterr()
    ksched.open_run("out").finish()
    assert capsys.readouterr().err.count("no user") == 1


def test_the_warning_about_a_removed_annotation_leads_to_the_right_answer(cli):
    write_dump(manifests({MOST: "2"}))
    assert f"--keep-annotation {MOST}" in output_of(cli, "capacity", "dump.json", "--policy", "cap.py:Cap")
    output_of(cli, "traces", "import", "dump.json", "--keep-annotation", MOST, "-o", "kept")
    answer = output_of(cli, "capacity", "kept", "--policy", "cap.py:Cap")
    assert "2 nodes instead of 4" in answer
    assert "annotation" not in answer


def test_a_snapshot_passes_its_choice_on_and_objects_cannot_widen_it(cli):
    with keeping_annotations([MOST]):
        write_dump(list(map(allowed, manifests({MOST: "2", "token": "secret", KEPT_ANNOTATIONS: "token"}))))
    assert "secret" not in Path("dump.json").read_text()
    assert "2 nodes instead of 4" in output_of(cli, "capacity", "dump.json", "--policy", "cap.py:Cap")


@pytest.mark.parametrize(
    "words", ["traces import dump.json --keep-annotation a/*", "traces import jobs.csv --keep-annotation a"]
)
def test_a_pattern_and_a_job_table_are_refused(cli, words):
    write_dump(manifests({}))
    Path("jobs.csv").write_text("submit,run,cpu\n0,1,1\n")
    done = cli(*words.split())
    assert done.code == 2
    assert "--keep-annotation" in done.err


def test_a_recording_passes_its_choice_on(cli):
    file = RecordingFile(Path("recording.jsonl"), None, [MOST])
    for item in manifests({MOST: "2", "token": "secret"}):
        item["metadata"] |= {"uid": item["metadata"]["name"], "creationTimestamp": "2026-01-01T00:00:00Z"}
        file.change("LISTED", item, 0)
    file.close()
    assert "secret" not in file.path.read_text()
    output_of(cli, "traces", "convert", "recording", "--data", "recording.jsonl", "-o", "history")
    trace = ksched.load_trace("history")
    assert [json.loads(text)["annotations"][MOST] for text in trace.pods["metadata"].to_pylist()] == ["2"] * 4
    assert [node.metadata.annotations[MOST] for node in cluster_nodes(trace)] == ["2"] * 4


class LimitCap:
    name = "LimitCap"
    node_local = True

    def filter(self, cycle, pod, nodes):
        return nodes.limits("cpu") + pod.limit("cpu") <= 3000


@pytest.mark.parametrize("full_model", [False, True])
def test_the_limits_of_a_dump_reach_a_cached_plugin(full_model):
    items = manifests({})
    for pod, limit in zip(items[1::2], "2234", strict=True):
        pod["spec"]["containers"][0]["resources"]["limits"] = {"cpu": limit}
    write_dump(items)
    policy = {"mine": [LimitCap, "BestFit"]}
    result = ksched.evaluate(policy, "dump.json", cluster={"full_model": full_model}, jobs=1, progress=False)
    nodes = result.table("pods")["node"].dropna()
    assert len(nodes) == nodes.nunique() == 3
    assert "no pod has a limit" not in str(result)


@pytest.mark.parametrize(
    ("read", "warning"),
    [
        (f"nodes.annotation({MOST!r})", f'no node has an annotation "{MOST}"'),
        (f"[node.metadata.annotations.get({MOST!r}) for node in nodes.objects]", f'no node has an annotation "{MOST}"'),
        ("[list(node.metadata.annotations.items()) for node in nodes.objects]", "annotations is incomplete"),
        ("[node.metadata.annotations or {} for node in nodes.objects]", "annotations is incomplete"),
        ("[node.spec.provider_id for node in nodes.objects]", "node.spec.provider_id is not that of the cluster"),
        ("[node.status.conditions for node in nodes.objects]", "node.status.conditions is not that of the cluster"),
        ("[node.metadata.labels for node in nodes.objects]", None),
    ],
)
@pytest.mark.parametrize("command", ["capacity", "capacity --drain", "compare --no-figures"])
@pytest.mark.parametrize("node_local", [False, True])
@pytest.mark.sample(6, release=12)
@pytest.mark.usefixtures("one_seed")
def test_what_an_import_drops_from_nodes_is_warned_of_when_it_is_read(cli, command, read, warning, node_local):
    lines = ["class Reads:", "name = 'Reads'", f"node_local = {node_local}", "def filter(self, cycle, pod, nodes):"]
    Path("reads.py").write_text("\n    ".join([*lines, f"    {read}\n"]))
    write_dump(manifests({MOST: "1"}))
    output = output_of(cli, *command.split(), "dump.json", "--policy", "reads.py", "-j", "1")
    assert "reads.py:5" not in output if warning is None else warning in output


@pytest.mark.parametrize(
    ("words", "option"),
    [
        ("traces convert audit-log -o out --data log --initial a.json --initial=b.json", "--initial"),
        ("run gone.yaml -j1 -j2", "--jobs"),
        ("run gone.yaml -o a --output b", "--output"),
        ("compare gone.yaml --policy a --policy b --verbose --verbose", None),
    ],
)
def test_a_value_that_a_later_one_replaces_is_not_dropped_silently(cli, words, option):
    warned = re.findall(r"warning: (\S+) takes one value", cli(*words.split()).err)
    assert warned == ([option] if option else [])


def test_jobs_wider_than_a_node_get_a_hint_that_works_and_none_to_raise_the_load(cli):
    Path("nodes.csv").write_text("count,gpus,cpu,mem_gb\n4,8,8,8\n")
    Path("wide.csv").write_text("submit,duration,gpus,cpu,mem_gb\n0,100,16,4,4\n5,100,32,8,8\n")
    imported = cli("traces", "import", "wide.csv", "--nodes", "nodes.csv", "-o", "wide")
    (hint,) = re.findall(r"--total[^)]+", imported.out + imported.err)
    words = ["--policy", "BestFit", "--metric", "job_wait_mean", "--draws", "0", "-j", "1", "--verbose"]
    done = cli("compare", "wide", *words)
    text = " ".join((done.out + done.err).split())
    assert "placed no pod" in text
    assert not re.search("fewer nodes|busier", text)

    Path("split.csv").write_text("submit,duration,gpus,cpu,mem_gb,pods\n0,100,16,4,4,2\n5,100,32,8,8,4\n")
    cli("traces", "import", "split.csv", "--nodes", "nodes.csv", *hint.split(), "-o", "split")
    jobs = ksched.evaluate({"default": {}}, "split", jobs=1).table("jobs")
    assert jobs["t_start_us"].tolist() == pytest.approx([0, 100e6], abs=10e6)
    assert jobs["cpu_milli"].tolist() == [4000, 8000]
    assert jobs["memory_b"].tolist() == [4 * 2**30, 8 * 2**30]


def test_nodes_without_resources_still_give_a_report(cli):
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}, "status": {"allocatable": {"pods": "9"}}}
    items = [node, make_pod("p").to_dict()]
    Path("cluster.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    done = cli("compare", "cluster.json", "--policy", "BestFit", "--draws", "0", "-j", "1", "-o", "out")
    assert done.code == 0, done.err
    assert "of one size" in Path("out/report/index.html").read_text("utf-8")
