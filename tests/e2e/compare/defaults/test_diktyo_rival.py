"""Diktyo's queue order takes effect in replays."""

from itertools import pairwise

import pytest
import yaml

import ksched
from ksched.report import compare
from ksched.testing import make_node, make_pod
from tests.unit.features.traffic.test_matrices import cluster, replay

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(("chain", "draws"), [("abcde", 0), ("caebd", 3)])
def test_the_rival_keeps_a_chain_on_one_node_in_any_order(cli, tmp_path, chain, draws):
    objects = [make_node(f"n{number}", cpu=8).to_dict() for number in range(12)]
    for name in chain:
        template = {"metadata": {"labels": {"is": name}}, "spec": make_pod(cpu=1).to_dict()["spec"]}
        spec = {"selector": {"matchLabels": {"is": name}}, "template": template}
        metadata = {"name": name, "namespace": "shop"}
        objects.append({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(objects))
    rows = [f"{caller},{callee},10" for caller, callee in pairwise(chain)]
    (tmp_path / "calls.csv").write_text("\n".join(["caller,called,rate", *rows]))
    options = [f"--calls={tmp_path}/calls.csv", "--policy=NetworkOverhead", f"--draws={draws}", "-j1", "--no-figures"]
    done = cli("compare", f"{tmp_path}/all.yaml", *options, "-o", f"{tmp_path}/out")
    assert done.code == 0, done
    runs = compare(ksched.open_results(tmp_path / "out")).per_run
    leaving = runs.query("metric == 'traffic_leaving_node'").groupby("policy")["value"].max()
    assert leaving["Diktyo"] == 0 < leaving["NetworkOverhead"]


@pytest.mark.parametrize("plain", ["", "1"], ids=["direct path", "full model"])
def test_services_that_arrive_together_are_sorted_in_a_timed_replay(monkeypatch, plain):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    trace = cluster([("a", None, 0, 60), ("b", None, 0, 60), ("c", 2, 0, 60)])
    calls = [{"caller": caller, "called": callee, "rate": 1} for caller, callee in pairwise("abc")]
    assert set(replay(trace, {"calls": calls}, "Diktyo").table("pods")["node"]) == {"n2"}
