"""Karpenter buys only what the price table and the recorded nodes show to exist."""

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.features.autoscaling.karpenter.instance_labels import architecture_of
from ksched.objects import allocatable_amounts
from ksched.traces import from_jobs
from ksched.traces.edit import TraceEdits, edit_trace
from tests.unit.features.autoscaling.test_node_pools import AWS, CAPACITY, JOBS, fleet, manifest, offered

ARCH = "kubernetes.io/arch"
SIZES = {"m5.large": 2, "m5.xlarge": 4, "i4i.xlarge": 4, "m5.2xlarge": 8}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def node(instance_type, labels="", **columns):
    cores = SIZES[instance_type]
    labels = f"karpenter.sh/nodepool=general,{labels}".rstrip(",")
    return {"instance_type": instance_type, "cpu": cores, "mem_gb": 4 * cores, "labels": labels, **columns}


def priced(nodes, *rows, columns="", jobs=JOBS):
    known = [f"{name},{cores},{4 * cores},{cores}" + "," * columns.count(",") for name, cores in SIZES.items()]
    Path("prices.csv").write_text("\n".join([f"instance_type,cpu,mem_gb,price{columns}", *known, *rows]))
    named = [one | {"name": f"n{number}"} for number, one in enumerate(nodes)]
    return edit_trace(from_jobs(jobs, named), TraceEdits(prices="prices.csv"))


def amounts(resolved, resource):
    return {name: allocatable_amounts(shape.status).get(resource) for name, shape in offered(resolved).items()}


def test_a_built_in_disk_is_not_inherited():
    ssd = node("i4i.xlarge", disk_gb=850)
    assert amounts(fleet(trace=priced([ssd])), "ephemeral-storage")["m5.xlarge"] is None
    disks = amounts(fleet(trace=priced([ssd, node("m5.2xlarge", disk_gb=18)])), "ephemeral-storage")
    assert disks["m5.xlarge"] == disks["m5.2xlarge"] < disks["i4i.xlarge"]


def test_a_pod_limit_that_grows_with_the_size_is_unknown_below_the_smallest_node():
    resolved = fleet(trace=priced([node("m5.xlarge", max_pods=30), node("m5.2xlarge", max_pods=60)], "six,6,24,6"))
    assert amounts(resolved, "pods") == {"m5.xlarge": 30, "i4i.xlarge": 30, "six": 30, "m5.2xlarge": 60}
    assert "cannot buy m5.large" in resolved.warnings[0].text


def test_an_unknown_architecture_meets_no_requirement():
    trace = priced([node("m5.large")], "odd,2,8,1")
    assert ARCH not in offered(fleet(trace=trace))["odd"].metadata.labels
    for test in (("In", "amd64"), ("NotIn", "arm64")):
        assert "odd" not in offered(fleet(manifest((ARCH, *test)), trace))


def test_names_tell_an_architecture_only_by_a_known_scheme():
    names = ["t2a-standard-4", "n2d-highmem-8", "c-4x-arm64-linux", "mac2.metal", "q9-standard-4"]
    assert list(map(architecture_of, names)) == ["arm64", "amd64", "arm64", None, None]


@pytest.mark.parametrize("label", ["gpu-count", "accelerator-name", "local-nvme"])
def test_only_a_known_absence_meets_does_not_exist(label):
    trace = priced([node("m5.large")], "g4dn.xlarge,4,16,1")
    types = offered(fleet(manifest((AWS + label, "DoesNotExist")), trace))
    assert "m5.xlarge" in types
    assert "g4dn.xlarge" not in types


def scaled(trace, policies):
    keys = {"autoscaling": {"recorded": True, "scaler": "karpenter"}, "defaults": "fixed", "seed": 1}
    return ksched.evaluate(policies, trace, output="out", jobs=1, progress=False, **keys).results


LONG_JOBS = [{"submit": 100 * number, "run": 3000, "cpu": 1.5, "mem_gb": 1} for number in range(5)]


@pytest.mark.slow
@pytest.mark.parametrize(("supply", "most"), [("", 1), (3, 3)])
def test_a_reservation_is_finite_over_all_zones(supply, most):
    nodes = [node("m5.large", f"{CAPACITY}=reserved", zone="x"), node("m5.large", zone="y")]
    trace = priced(nodes, f"m5.large,2,8,0.5,reserved,{supply}", columns=",capacity_type,supply", jobs=LONG_JOBS)
    costs = scaled(trace, {"default": {}}).finished[0].table("node_costs").query("price_per_hour == 0.5")
    assert max(((costs.t_from_us <= time) & (time < costs.t_to_us)).sum() for time in costs.t_from_us) == most


@pytest.mark.slow
def test_the_answer_names_what_was_assumed_and_explain_why_a_node_stayed():
    trace = priced([node("m5.large")], "m6g.large,2,8,1", jobs=LONG_JOBS)
    results = scaled(trace, {"default": {}, "any": manifest((CAPACITY, "In", "on-demand"))})
    assumptions = ksched.compare(results).answer.assumptions
    assert (assumptions.untried, assumptions.assumed_properties) == (("arm64",), ("allocatable resources", "pod limit"))
    run = results.finished[0]
    name = run.table("nodes")["node"][0]
    words = ["explain", "out", "--run", run.run_id, "--node", name]
    assert "lack the resources for its pods" in CliRunner().invoke(app, words).output
    assert json.loads(CliRunner().invoke(app, [*words, "--output", "json"]).output)[name][0]["searches"] >= 1


@pytest.mark.parametrize("spell", [str, str.upper, str.lower, str.title])
def test_a_type_is_recognized_in_any_letter_case(spell):
    arm = {"m6g.large", "t2a-standard-2", "Standard_D2ps_v5"}
    amd = {"m5.large", "Standard_NC4as_T4_v3", "Standard_NP10s", "Standard_E4-2ds_v5"}
    rows = [f"{spell(name)},2,8,1" for name in sorted(arm | amd)]
    Path("prices.csv").write_text("\n".join(["instance_type,cpu,mem_gb,price", *rows]))
    trace = edit_trace(from_jobs(JOBS, [node("m5.large")]), TraceEdits(prices="prices.csv"))
    assert offered(fleet(manifest((ARCH, "In", "arm64")), trace)).keys() == arm
    assert offered(fleet(manifest((ARCH, "In", "amd64")), trace)).keys() == amd
