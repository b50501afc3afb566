"""The history that a real Prometheus gives of the cluster in ``cluster.py``."""

import json

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.traces.prometheus.conversion import read_prometheus
from ksched.traces.prometheus.names import Names
from ksched.traces.schema import NodeEventKind
from tests.prometheus.cluster import BEGIN, INTERVAL_S, PREFERS_SSD, stamp
from tests.prometheus.reading import by_name, pods_of, read, second, warnings_of

HALF = INTERVAL_S / 2


@pytest.fixture(scope="module")
def history(store, snapshot):
    return read(store, initial=snapshot)


def nodes_of(trace):
    return {row["name"]: row for row in trace.nodes.to_pylist()}


def test_a_pod_ends_with_its_completion_and_not_with_its_series(history):
    assert by_name(history)["report-29454300-x"]["life"] == (600, 645, 945)


def test_a_pod_that_vanished_ends_half_an_interval_after_its_last_scrape(history):
    pods = by_name(history)
    assert pods["train"]["life"] == (50, 130, 1177 + HALF)
    assert pods["too-large"]["life"][:2] == (700, None)
    assert pods["too-large"]["run_us"] is None


def test_pods_of_one_name_are_told_apart_and_a_crashed_container_ends_none(history):
    assert [row["life"] for row in pods_of(history) if row["name"] == "db-0"] == [(7, 7, 1401), (1401, 1401, None)]


def test_jobs_of_one_name_are_told_apart_and_their_completions_are_joined(history):
    jobs = [(row["workload"], row["life"][0], row["run_us"]) for row in pods_of(history) if "migrate" in row["name"]]
    assert jobs == [("shop/migrate", 200, 200e6), ("shop/migrate #2", 2200, 200e6)]


def test_a_pod_that_only_lingered_at_the_start_is_left_out(history):
    assert "ended-before" not in by_name(history)


def test_requests_count_init_containers_sidecars_and_overhead(history):
    train = by_name(history)["train"]
    assert (train["cpu_milli"], train["gpu_count"]) == (3100, 2)
    assert [one.get("restartPolicy") for one in json.loads(train["containers"])["initContainers"]] == [None, "Always"]


def test_a_replica_set_that_is_gone_gets_the_spec_of_its_successor_with_its_own_requests_and_hash(history):
    old = by_name(history)["web-5d4f7b9c6-a"]
    labels = {"app": "web", "pod-template-hash": "5d4f7b9c6"}
    assert (old["workload"], old["cpu_milli"], old["metadata"]["labels"]) == ("shop/web", 500, labels)
    assert old["spec"]["affinity"] == PREFERS_SSD
    assert old["spec"]["topologySpreadConstraints"][0]["labelSelector"] == {"matchLabels": labels}


def test_a_job_that_is_gone_gets_the_template_of_its_cron_job(history):
    assert by_name(history)["report-29454300-x"]["spec"]["affinity"] == PREFERS_SSD


def test_nodes_join_change_and_leave_but_outlast_an_outage(history):
    nodes = nodes_of(history)
    lives = {name: (second(history, row["t_add"]), second(history, row["t_remove"])) for name, row in nodes.items()}
    assert lives["ssd-2"] == (500, 2017)
    assert lives["general-1"][1] is None
    events = [
        (second(history, row["t"]), list(nodes)[row["node_id"]], NodeEventKind(row["kind"]).name)
        for row in history.table("node_events").to_pylist()
    ]
    assert events == [
        (307, "general-3", "REMOVE"),
        (592, "general-2", "TAINT"),
        (892, "general-2", "UNTAINT"),
        (1492, "general-2", "TAINT"),
        (1792, "general-2", "UNTAINT"),
        (1912, "ssd-2", "TAINT"),
        (2500, "general-3", "ADD"),
    ]
    assert json.loads(nodes["ssd-2"]["details"])["departure"] == "scale-down"


def test_a_node_that_is_gone_gets_the_labels_of_a_similar_one(history):
    assert dict(nodes_of(history)["ssd-2"]["labels"])["disk"] == "ssd"


def test_what_is_missing_is_counted(history):
    counts = {kind: warning.count for kind, warning in warnings_of(history).items()}
    assert counts == {"unmatched-pods": 6, "copied-nodes": 1, "unmatched-nodes": 1, "recording-gaps": 1}
    assert f"330 s from {stamp(2977)}" in warnings_of(history)["recording-gaps"].text


def test_a_second_exporter_and_renamed_labels_change_nothing(store, snapshot, history):
    assert read(store, "relabelled", initial=snapshot).content_hash == history.content_hash


def test_a_scrape_at_the_border_of_two_steps_counts_once(store, snapshot):
    assert by_name(read(store, "on-the-step", initial=snapshot))["train"]["life"] == (50, 130, 1170 + HALF)


def test_dropped_metrics_are_named_and_replaced_by_what_was_seen(store, snapshot, history):
    lite = read(store, "lite", initial=snapshot)
    assert set(warnings_of(lite)["missing-metrics"].names) == {
        *("kube_pod_created", "kube_node_created", "kube_pod_completion_time", "kube_pod_tolerations"),
        *("kube_replicaset_owner", "kube_job_owner"),
    }
    for name in ("report-29454300-x", "train", "web-5d4f7b9c6-a"):
        pod, exact = by_name(lite)[name], by_name(history)[name]
        assert pod["life"] == pytest.approx(exact["life"], abs=HALF)
        assert (pod["workload"], pod["spec"]) == (exact["workload"], exact["spec"])


def test_without_series_of_nodes_those_of_the_snapshot_exist_throughout(store, snapshot):
    trace = read(store, "pods", initial=snapshot)
    assert list(nodes_of(trace)) == ["general-1", "general-2", "general-3", "ssd-1"]
    assert warnings_of(trace)["missing-nodes"].names == ("gpu-1", "ssd-2")


def test_without_a_snapshot_the_series_give_owners_labels_and_selectors(store):
    trace = read(store, "labels")
    pods = by_name(trace)
    assert pods["web-5d4f7b9c6-a"]["workload"] == "shop/web"
    assert pods["train"]["spec"]["nodeSelector"] == {"example.com/accelerator": "t4"}
    assert dict(nodes_of(trace)["gpu-1"]["labels"]) == {"example.com/accelerator": "t4"}
    assert "affinities" in warnings_of(trace)["no-initial-state"].text


@pytest.mark.parametrize("name", ["plain", "lite", "labels"])
def test_every_pod_that_ran_is_placed_in_a_replay(store, snapshot, name):
    trace = read(store, name, initial=None if name == "labels" else snapshot)
    pods = ksched.evaluate({"default": {}}, trace, jobs=1, progress=False).table("pods")
    assert list(pods.loc[pods["t_scheduled_us"].isna(), "cpu_milli"]) == [64_000]


def test_the_default_range_ends_with_the_last_scrape_however_old(store, snapshot, history, monkeypatch):
    monkeypatch.setattr("ksched.traces.prometheus.queries.Queries.now", lambda _: BEGIN + 40 * 86400)
    whole = read_prometheus(store, selectors=['{cluster="plain"}'], initial=snapshot)
    assert whole.content_hash == history.content_hash
    last = read(store, initial=snapshot, since="30m", until=None)
    assert second(last, 0) == pytest.approx(1800, abs=INTERVAL_S)


def test_a_range_cuts_the_history(store, snapshot):
    pods = by_name(read(store, initial=snapshot, since=stamp(700), until=str(BEGIN + 900)))
    assert pods["report-29454300-x"]["life"] == (727, 727, None)
    assert "web-7c8d9f6b5-a" not in pods


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"selectors": []}, "has 6 clusters: labels, lite, .*\n.*--select cluster=labels"),
        ({"selectors": ["cluster=other"]}, 'no samples of kube_pod_info{cluster="other"} from 2026'),
        ({"selectors": ["cluster"]}, "expected LABEL=VALUE"),
        ({"since": "2025-01-01", "until": "2025-01-02"}, "no samples .* to 2025-01-02T00:00:00Z"),
        ({"since": "2026-01-03"}, "the range is empty"),
        ({"since": "last week"}, "--from: 'last week' is not a time"),
    ],
)
def test_a_choice_without_one_history_is_refused(store, options, message):
    with pytest.raises(InputError, match=message):
        read_prometheus(
            store, **{"selectors": ["cluster=plain"], "since": "2026-01-01", "until": "2026-01-02", **options}
        )


@pytest.mark.slow
def test_the_command_prints_what_it_found_and_every_answer_names_what_is_missing(store, snapshot, tmp_path):
    folder = str(tmp_path / "history")
    arguments = ["--data", store, "--initial", str(snapshot), "--select", "cluster=lite", "--to", "2026-01-02"]
    converted = CliRunner().invoke(app, ["traces", "convert", "prometheus", *arguments, "-o", folder])
    assert f"found 1.0 h of scrapes from {stamp(7)} to {stamp(3577)}, one every 30 s" in converted.output
    policies = ["--policy", "MostAllocated", "--policy", "BestFit", "--draws", "0", "-j", "1", "--no-figures"]
    answer = CliRunner().invoke(app, ["compare", folder, *policies, "-o", str(tmp_path / "results")])
    text = " ".join(answer.output.split())
    assert "6 pods without a match, 1 node without a match, 6 missing metrics (kube_pod_created" in text
    assert "and 1 gap" in text


@pytest.mark.parametrize(
    "name",
    [
        *("nvidia.com/gpu", "nvidia.com/gpu.product", "ephemeral-storage", "hugepages-2Mi", "app.kubernetes.io/name"),
        *("node.kubernetes.io/instance-type", "karpenter.k8s.aws/instance-family", "vpc.amazonaws.com/pod-eni"),
    ],
)
def test_usual_names_are_recovered_without_a_snapshot(name):
    assert Names([]).original(name.translate(str.maketrans("./-", "___"))) == name


def test_other_names_are_recovered_from_the_snapshot():
    names = Names([{"metadata": {"labels": {"team_a/nodeRole.v2": ""}}}])
    assert names.original("team_a_node_role_v2") == "team_a/nodeRole.v2"


def test_a_snapshot_is_checked(store, snapshot, tmp_path):
    (tmp_path / "cluster.json").write_text(snapshot.read_text().replace('"name": "ssd-1", ', "", 1))
    with pytest.raises(InputError, match=r"cluster\.json: a Node has no metadata\.name"):
        read(store, initial=tmp_path / "cluster.json")
