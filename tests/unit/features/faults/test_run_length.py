"""Services that never end wait for their faults. The values follow from the times of the faults."""

import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.report.answer.validity import warnings

pytestmark = pytest.mark.slow
ALL = {"share": 1}


@pytest.fixture
def manifests(tmp_path):
    capacity = {"cpu": 4, "memory": "8Gi", "pods": 110}
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "pi"}, "status": {"allocatable": capacity}}
    labels = {"app": "till"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "till"}]}}
    spec = {"replicas": 3, "selector": {"matchLabels": labels}, "template": template}
    deployment = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "till"}, "spec": spec}
    (tmp_path / "shop.yaml").write_text(yaml.safe_dump_all([node, deployment]))
    return tmp_path / "shop.yaml"


def run(manifests, faults, replay, seeds=(1,)):
    keys = {"name": "shop", "axes": {"seed": list(seeds)}, "faults": faults}
    keys["trace"] = {"path": manifests.name, "replay": replay}
    file = manifests.with_name("experiment.yaml")
    file.write_text(yaml.safe_dump(keys))
    return ksched.compare(ksched.run_experiment(file, file.with_name("out"), jobs=1, progress=False).results)


def outages(comparison):
    rows = comparison.per_run
    return rows["value"][rows["metric"] == "service_outage"].dropna().tolist()


@pytest.mark.parametrize(
    ("fault", "replay", "outage_s", "end_s"),
    [
        ({"at": "1h", "for": "100s"}, {"mode": "timestamp"}, 100, 3700 + 360),
        ({"at": "1h", "for": "100s"}, {"horizon": "5h"}, 100, 3700 + 360),
        ({"at": "1h", "for": "2h"}, {"horizon": "90m"}, 1800, 5400),
        ({"at": "1h"}, {"horizon": "3h"}, 7200, 10_800),
    ],
)
def test_a_replay_lasts_until_the_repair_or_the_horizon(manifests, fault, replay, outage_s, end_s):
    comparison = run(manifests, {"schedule": [fault | {"node_crash": ALL}]}, replay)
    assert outages(comparison) == pytest.approx([outage_s], abs=2)
    assert comparison.results.finished[0].t_end_us == end_s * 1_000_000


def test_a_permanent_outage_asks_for_a_horizon(manifests):
    comparison = run(manifests, {"schedule": [{"at": "1h", "node_crash": ALL}]}, {"mode": "timestamp"})
    assert any("after a permanent crash" in text and "replay.horizon" in text for text in warnings(comparison))


@pytest.mark.parametrize(
    ("replay", "advice"), [({"mode": "timestamp"}, "set replay.horizon"), ({"horizon": "1h"}, "Lower `mtbf`")]
)
def test_random_faults_that_never_occur_give_no_outage(manifests, replay, advice):
    comparison = run(manifests, {"rates": [{"mtbf": "9000d", "repair": "1m", "node_crash": ALL}]}, replay, (1, 2))
    assert outages(comparison) == []
    assert sum(advice in text for text in warnings(comparison)) == 1


def test_a_seed_without_a_failure_counts_as_zero_beside_the_others(manifests):
    faults = {"rates": [{"mtbf": "90m", "repair": "1m", "node_crash": ALL}]}
    comparison = run(manifests, faults, {"horizon": "1h"}, range(8))
    counts = [len(finished.table("faults")) for finished in comparison.results.finished]
    assert min(counts) == 0 < max(counts)
    assert sorted(value > 0 for value in outages(comparison)) == sorted(count > 0 for count in counts)


def test_an_objective_refuses_an_outage_without_a_fault(manifests):
    faults = {"schedule": [{"at": "2h", "for": "1m", "node_crash": ALL}]}
    with pytest.raises(InputError, match="has no value under the baseline"):
        ksched.Objective(manifests, metric="service_outage", faults=faults, replay={"horizon": "1h"})("default")


def test_the_hint_for_faults_on_manifests_can_be_followed(manifests):
    out = manifests.with_name("out")
    faults = "faults={schedule: [{at: 5m, for: 2m, node_crash: {node: pi}}]}"
    command = ["compare", str(manifests), "--policy", "MostAllocated", "--set", faults, "-o", str(out)]
    command += ["--rival", "none", "--draws", "0", "-j", "1", "--no-figures"]
    refusal = CliRunner().invoke(app, command)
    hint = refusal.exception.hint.split("`")[1]
    assert CliRunner().invoke(app, [*command, *hint.split()]).exit_code == 0
    assert outages(ksched.compare(ksched.open_results(out))) == pytest.approx([120, 120], abs=2)
