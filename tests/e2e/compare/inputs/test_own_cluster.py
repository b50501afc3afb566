"""Any workload runs on the user's own nodes and signals, through every entry point."""

import re
import shutil
from pathlib import Path
from unittest.mock import Mock

import numpy as np
import pandas as pd
import pytest
import yaml
from typer.testing import CliRunner

import ksched
import ksched.gym
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.traces import from_jobs, load_trace, write_trace
from ksched.traces.edit import TraceEdits, edit_trace, own_cluster

pytestmark = pytest.mark.slow

NODES = pd.DataFrame(
    {"name": ["ash", "birch", "cedar"], "cpu": 8, "mem_gb": 32, "disk": ["ssd", "hdd", "hdd"]}
    | {"idle_watts": 100, "max_watts": 900}
)
JOBS = pd.DataFrame({"job": ["a", "b"], "submit": [0, 7200], "run": 3600, "cpu": 2, "mem_gb": 1})
HOURS = pd.date_range("2026-03-02", periods=48, freq="h")
SIGNAL = pd.DataFrame({"time": HOURS, "carbon_intensity": 100 + 10 * np.arange(48)})
QUICK = ["--policy", "MostAllocated", "--baseline", "default", "--rival", "none", "--draws", "0", "-j", "1"]


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    (tmp_path / "project").mkdir()
    monkeypatch.chdir(tmp_path / "project")
    NODES.to_csv("nodes.csv", index=False)
    SIGNAL.to_csv("grid.csv", index=False)
    write_trace(from_jobs(JOBS), Path("stored"))


def command(*words):
    result = CliRunner().invoke(app, list(words))
    if result.exception and not isinstance(result.exception, SystemExit):
        raise result.exception
    return " ".join(result.output.split())


def workload(kind, name, replicas=1, cpu="1", **spec):
    container = {"name": "main", "image": "example", "resources": {"requests": {"cpu": cpu}}}
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container], **spec}}
    own = {"selector": {"matchLabels": {"app": name}}, "template": template}
    own |= {} if kind == "DaemonSet" else {"replicas": replicas}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": own}


def manifests(*objects):
    Path("app.yaml").write_text(yaml.safe_dump_all(objects))
    return "app.yaml"


def evaluate(given, **keys):
    return ksched.evaluate({"default": {}}, given, progress=False, jobs=1, **keys)


def job_carbon_g(given, **keys):
    return 1000 * evaluate(given, **keys).summary("job_carbon").iloc[0, 0]


def dated(day, **manifest):
    times = pd.Timestamp(day) + pd.to_timedelta(JOBS["submit"] + 5 * 3600, unit="s")
    return from_jobs(JOBS.assign(submit=times), manifest=manifest)


def test_manifests_without_nodes_keep_their_selectors_and_daemon_sets():
    database = workload("Deployment", "db", 3, nodeSelector={"disk": "ssd"})
    agent = workload("DaemonSet", "agent", nodeSelector={"disk": "hdd"})
    command("compare", manifests(database, agent), "--nodes", "nodes.csv", *QUICK, "-o", "out")
    by_command = ksched.open_results("out").table("pods", policy="default")
    for pods in (by_command, evaluate("app.yaml", nodes=NODES).table("pods")):
        assert pods["node"][~pods["is_daemon"]].tolist() == ["ash"] * 3
        assert sorted(pods["node"][pods["is_daemon"]]) == ["birch", "cedar"]


def test_the_summary_names_the_pods_that_fit_none_of_the_nodes():
    given = [
        workload("Deployment", "web", 2),
        workload("Deployment", "large", 3, cpu="12"),
        workload("Deployment", "picky", nodeSelector={"disk": "tape"}),
    ]
    summary = command("compare", manifests(*given), "--nodes", "nodes.csv", *QUICK).partition("runs done")[2]
    assert "4 of 6 pods fit none of the new nodes" in summary
    assert "no node has more than 8000m (and 2 more)" in summary and "disk=tape, which no node has" in summary


def test_a_templates_node_name_pins_its_pods_even_to_a_tainted_node():
    given = [workload("Deployment", "any", 3, cpu="4"), workload("Deployment", "pinned", 2, cpu="4", nodeName="cedar")]
    nodes = NODES.assign(taints=[None, None, "role=control:NoSchedule"])
    pods = evaluate(manifests(*given), nodes=nodes).table("pods")
    is_pinned = pods["pod"].str.contains("pinned")
    assert pods["node"][is_pinned].tolist() == ["cedar"] * 2
    assert set(pods["node"][~is_pinned]) == {"ash", "birch"}


@pytest.mark.parametrize("source", ["stored", "app.yaml"])
def test_memory_is_left_out_on_nodes_without_that_column(source):
    web = workload("Deployment", "web", 2)
    web["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"] = {"memory": "1Gi"}
    manifests(web)
    result = evaluate(source, nodes=NODES[["name", "cpu"]])
    assert result.table("pods")["node"].notna().tolist() == [True, True]
    assert "memory requests: left out" in " ".join(str(result).split())


def test_a_study_in_which_nothing_fits_is_refused_and_leaves_nothing():
    with pytest.raises(InputError, match="1 of 1 pod fit none"):
        command("compare", manifests(workload("Deployment", "large", cpu="12")), "--nodes", "nodes.csv", *QUICK)
    assert not Path("results").exists()


def test_dropped_placements_are_counted():
    recorded = from_jobs(JOBS.assign(node=["n1", "n2"]), [{"name": "n1", "cpu": 4}, {"name": "n2", "cpu": 4}])
    joined = edit_trace(recorded, TraceEdits(nodes="nodes.csv"))
    (record,) = (record for record in joined.manifest.records if record.kind == "dropped-placements")
    assert record.count == 2 and joined.pods["node_id"].null_count == 2


def test_columns_and_units_of_the_nodes_are_read_as_for_a_job_table():
    pd.DataFrame({"host": ["x"], "size": [4000], "ram": [2048], "speed": [2]}).to_csv("odd.csv", index=False)
    reading = ["--column", "nodes.cpu=size", "--unit", "nodes.cpu=millicores", "--unit", "nodes.memory=MiB"]
    command("traces", "edit", "stored", "--nodes", "odd.csv", *reading, "--signals", "grid.csv", "-o", "edited")
    edited = load_trace("edited")
    assert edited.nodes.select(["cpu_milli", "memory_b"]).to_pylist() == [{"cpu_milli": 4000, "memory_b": 2 << 30}]
    assert evaluate(edited).summary("job_completion_mean").iloc[0, 0] == 1800
    assert edited.table("signals")["name"].to_pylist() == ["carbon"]


def test_the_nodes_get_the_scale_of_very_small_requests():
    shares = JOBS.assign(cpu=0.0004).drop(columns="mem_gb")
    one = pd.DataFrame({"name": ["n"], "cpu": [0.001]})
    imported = from_jobs(shares, one)
    one.to_csv("one.csv", index=False)
    assert edit_trace(imported, TraceEdits(nodes="one.csv")).nodes["cpu_milli"] == imported.nodes["cpu_milli"]


@pytest.mark.parametrize("route", ["table", "trace"])
def test_a_trace_and_its_table_have_the_same_emissions(route):
    # Each job adds 200 W for an hour, in the signal's hours 0 and 2.
    given = JOBS if route == "table" else "stored"
    assert job_carbon_g(given, nodes=NODES, signals=SIGNAL) == pytest.approx(0.2 * (100 + 120))
    faster = job_carbon_g(given, nodes="nodes.csv", signals=["grid.csv"], edit={"load": 2})
    assert faster == pytest.approx(0.2 * (100 + 110))


def test_a_public_trace_moves_to_the_signals_by_whole_days():
    public = dated("1996-10-01", licence="CC-BY-4.0")
    assert job_carbon_g(public, nodes=NODES, signals=SIGNAL) == pytest.approx(0.2 * (150 + 170))
    assert job_carbon_g(public, nodes=NODES, signals=SIGNAL, edit={"load": 2}) == pytest.approx(0.2 * (150 + 160))
    joined = edit_trace(public, TraceEdits(cluster={"signals": ["grid.csv"]}))
    assert any("from 1996-10-01 to 2026-03-02" in record.text for record in joined.manifest.records)


@pytest.mark.parametrize("licence", ["CC-BY-4.0", "unknown"])
def test_dates_that_overlap_stay_and_tie_the_jobs_to_the_signals(licence):
    trace = dated("2026-03-03", licence=licence)
    assert job_carbon_g(trace, nodes=NODES, signals=SIGNAL) == pytest.approx(0.2 * (390 + 410))
    with pytest.raises(InputError, match="their dates tie them to the signals"):
        job_carbon_g(trace, nodes=NODES, signals=SIGNAL, edit={"load": 2})


@pytest.mark.parametrize("route", ["table", "trace"])
def test_own_dates_move_only_on_request(route):
    given = dated("2019-05-01") if route == "trace" else JOBS.assign(submit=["2019-05-01 05:00", "2019-05-01 07:00"])
    with pytest.raises(InputError) as caught:
        job_carbon_g(given, nodes=NODES, signals=SIGNAL)
    assert "--move-jobs" in caught.value.hint
    assert job_carbon_g(given, nodes=NODES, signals=SIGNAL, move_jobs=True) == pytest.approx(0.2 * (150 + 170))


@pytest.mark.parametrize("given", [JOBS, "stored"], ids=["table", "trace"])
@pytest.mark.parametrize(
    "header, value, metric, expected",
    [
        ("carbon", 50, "job_carbon", 0.4 * 0.05),
        ("CO2 (kg/kWh)", 0.05, "job_carbon", 0.4 * 0.05),
        ("electricity_price", 0.25, "energy_price", (0.4 + 0.2) * 0.25),
        ("price (EUR/MWh)", 250, "energy_price", (0.4 + 0.2) * 0.25),
    ],
)
def test_a_node_column_is_a_constant_signal(given, header, value, metric, expected):
    """The jobs add 0.4 kWh, and keep the node on at 100 W for two hours."""
    summary = evaluate(given, nodes=NODES[:1].assign(**{header: value})).summary(metric)
    assert summary.iloc[0, 0] == pytest.approx(expected)


@pytest.mark.parametrize(
    "column",
    [
        {"embodied_carbon": 900},
        {"carbon": "low"},
        {"price": 0.3},
        {"intensity": 3},
        {"emissions": 12},
        {"carbon": [-1, 0, 1]},
        {"carbon": 1.2e6},
    ],
)
def test_other_columns_are_no_signal(column):
    assert from_jobs(JOBS, NODES.assign(**column)).table("signals") is None


def test_a_signal_or_an_option_outranks_the_column_and_says_so():
    nodes = NODES.assign(carbon=[50, 400, 400])
    for keys, grams in (({"signals": SIGNAL}, 0.2 * 220), ({"energy": {"carbon": 300}}, 0.4 * 300)):
        result = ksched.evaluate({"default": {}, "packed": "MostAllocated"}, JOBS, nodes=nodes, progress=False, **keys)
        assert 1000 * result.summary("job_carbon").iloc[0, 0] == pytest.approx(grams)
        assert "the node column carbon" in str(result.comparison.answer)


def test_new_nodes_bring_their_own_constants():
    trace = from_jobs(JOBS, NODES.assign(carbon=50))
    assert job_carbon_g(trace, nodes=NODES.assign(carbon=200)) == pytest.approx(0.4 * 200)
    assert edit_trace(trace, TraceEdits(nodes="nodes.csv")).table("signals") is None


def test_an_edit_of_a_file_repeats_the_runs_and_a_moved_result_needs_neither(tmp_path):
    words = ["compare", "stored", "--nodes", "nodes.csv", "--signals", "grid.csv", *QUICK, "-o", "out"]
    assert "2 runs done" in command(*words)
    assert "2 runs done" not in command(*words)
    NODES.assign(cpu=4).to_csv("nodes.csv", index=False)
    assert "2 runs done" in command(*words)
    SIGNAL.assign(carbon_intensity=7).to_csv("grid.csv", index=False)
    assert "2 runs done" in command(*words)

    Path("nodes.csv").unlink()
    Path("grid.csv").unlink()
    moved = shutil.move(tmp_path / "project", tmp_path / "elsewhere")
    shutil.rmtree(f"{moved}/out/report")
    assert "birch" in command("explain", f"{moved}/out", "--pod", "b", "--only", "policy=default")
    assert "MostAllocated" in command("report", f"{moved}/out")


def test_capacity_and_experiment_files_take_the_cluster():
    cluster = ["--nodes", "nodes.csv", "--signals", "grid.csv"]
    command("capacity", "stored", *cluster, "--target", "job_carbon<=0.05", "-j", "1", "-o", "sized")
    curve = pd.read_csv("sized/capacity.csv")
    assert curve["value"].to_numpy() == pytest.approx(0.044)
    keys = {"name": "t", "trace": {"path": "stored", "nodes": "nodes.csv", "signals": "grid.csv"}}
    Path("t.yaml").write_text(yaml.safe_dump(keys | {"axes": {"policy": {"default": {}}}}))
    assert set(ksched.run_experiment("t.yaml", jobs=1, progress=False).table("nodes")["node"]) == set(NODES["name"])


@pytest.mark.parametrize(
    "flags, message",
    [(["--gangs"], "--gangs applies only to a job table"), (["--timezone", "UTC"], "--nodes or --signals")],
)
def test_an_option_without_a_table_to_read_is_refused(flags, message):
    with pytest.raises(InputError, match=message):
        command("compare", "stored", *flags)


def kinds(trace):
    return {record.kind for record in trace.manifest.records}


def test_warnings_about_the_replaced_nodes_are_dropped():
    NODES.assign(cpu=1).to_csv("small.csv", index=False)
    imported = from_jobs(JOBS.assign(cpu=[1, 2]), "small.csv")
    edited = edit_trace(load_trace("stored"), TraceEdits(nodes="small.csv"))
    for trace in (imported, edited):
        assert kinds(trace) & {"unfit-pods", "no-pod-fits"}
        joined = edit_trace(trace, TraceEdits(nodes="nodes.csv"))
        assert not [note for note in joined.manifest.import_notes() if note.startswith("warning")]
        assert evaluate(trace, nodes="nodes.csv").summary("completed_jobs").iloc[0, 0] == 2


def test_disk_requests_restrict_nothing_on_nodes_without_disks():
    cache = workload("Deployment", "cache", 2)
    cache["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["ephemeral-storage"] = "10Gi"
    assert evaluate(manifests(cache), nodes=NODES).table("pods")["node"].notna().all()
    placed = evaluate("app.yaml", nodes=NODES.drop(columns="disk").assign(disk_gb=[1, 1, 99])).table("pods")
    assert placed["node"].tolist() == ["cedar"] * 2


def test_the_nodes_that_were_proposed_for_manifests_are_never_named():
    trainer = workload("Deployment", "trainer")
    trainer["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"] = {"nvidia.com/gpu": "1"}
    given = manifests(trainer, workload("Deployment", "web"))
    summary = command("compare", given, "--nodes", "nodes.csv", *QUICK, "--set", "trace.replay.horizon=1h")
    assert "1 of 2 pods fit none of the new nodes" in summary and "1 GPU)" not in summary


@pytest.mark.parametrize("zone, is_named", [("east", True), ("west", False)])
def test_a_volume_of_another_zone_is_named(zone, is_named):
    need = {"key": "topology.kubernetes.io/zone", "operator": "In", "values": [zone]}
    shared = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    volume = shared | {"capacity": {"storage": "1Gi"}, "csi": {"driver": "disk.example.com", "volumeHandle": "v"}}
    volume["claimRef"] = {"namespace": "default", "name": "data"}
    volume["nodeAffinity"] = {"required": {"nodeSelectorTerms": [{"matchExpressions": [need]}]}}
    claim = shared | {"volumeName": "disk", "resources": {"requests": {"storage": "1Gi"}}}
    given = manifests(
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"}, "spec": volume},
        {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": claim},
        workload("Deployment", "db", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]),
    )
    NODES.assign(zone="west").to_csv("nodes.csv", index=False)
    output = command("traces", "edit", given, "--nodes", "nodes.csv", "-o", "edited")
    assert ("the volumes of default/data can be used on none of the new nodes" in output) == is_named


@pytest.mark.parametrize("flags", [[], ["--signals", "grid.csv"]])
def test_manifests_without_nodes_are_told_of_the_option(flags):
    with pytest.raises(InputError, match="holds no Nodes") as caught:
        command("compare", manifests(workload("Deployment", "web")), *flags, *QUICK)
    assert "--nodes" in caught.value.hint


def test_the_hint_for_the_emissions_of_manifests_works():
    words = ["compare", manifests(workload("Deployment", "web")), "--nodes", "nodes.csv", "--signals", "grid.csv"]
    with pytest.raises(InputError) as caught:
        command(*words, *QUICK, "--metric", "carbon")
    option = re.search(r"--metric \w+", caught.value.hint)[0]
    assert "Final power draw 400.0 W" in command(*words, *QUICK, *option.split())


def test_errors_name_the_node_table_and_not_its_copy():
    NODES.assign(cpu=[8, -1, 8]).to_csv("nodes.csv", index=False)
    with pytest.raises(InputError, match="negative") as caught:
        evaluate("stored", nodes="nodes.csv", output="out")
    assert caught.value.where == "nodes.csv:3"
    with pytest.raises(InputError, match="no such node table") as caught:
        evaluate("stored", nodes="ndoes.csv")
    assert "kth-busy" not in str(caught.value)


def test_an_error_names_the_folder_of_a_node_table_if_that_is_missing():
    with pytest.raises(InputError, match="no such node table") as caught:
        evaluate("stored", nodes="moved/nodes.csv")
    assert Path(caught.value.where).parts[-2:] == ("moved", "nodes.csv")


def test_the_price_of_electricity_is_not_offered_as_that_of_a_node():
    assert "missing-column" not in kinds(from_jobs(JOBS, NODES.assign(electricity_price=[0.1, 0.2, 0.3])))


@pytest.mark.parametrize("action", ["node", "job"])
def test_an_agent_is_paid_by_the_signals(action):
    env = ksched.gym.make("stored", nodes=NODES, signals=SIGNAL, reward="job_carbon", action=action)
    _, info = env.reset(seed=1)
    is_over = False
    while not is_over:
        _, reward, is_over, _, info = env.step(info["action_mask"].argmax())
    assert reward == pytest.approx(-0.2 * (100 + 120) / 1000)


def test_the_draws_of_a_study_share_one_join(monkeypatch):
    jobs = pd.DataFrame({"job": range(60), "submit": np.arange(60) * 600, "run": 900, "cpu": 2})
    trace = from_jobs(jobs)
    joined = edit_trace(trace, TraceEdits(nodes="nodes.csv"))
    expected = [edit_trace(joined, TraceEdits(draw=draw)).content_hash for draw in (1, 2, 3)]
    read_nodes = Mock(wraps=own_cluster._read_nodes)
    monkeypatch.setattr(own_cluster, "_read_nodes", read_nodes)
    draws = [edit_trace(trace, TraceEdits(cluster={"nodes": "nodes.csv"}, draw=draw)) for draw in (1, 2, 3)]
    assert [draw.content_hash for draw in draws] == expected and read_nodes.call_count == 1

    NODES[:2].to_csv("nodes.csv", index=False)
    assert edit_trace(trace, TraceEdits(cluster={"nodes": "nodes.csv"})).nodes.num_rows == 2


@pytest.mark.parametrize("largest, is_unfit", [(2, False), (1, True)])
def test_the_last_of_many_nodes_may_be_the_only_one_that_fits(largest, is_unfit):
    pd.DataFrame({"name": range(300), "cpu": [1] * 299 + [largest], "mem_gb": 4}).to_csv("many.csv", index=False)
    assert ("no-pod-fits" in kinds(edit_trace(load_trace("stored"), TraceEdits(nodes="many.csv")))) == is_unfit
