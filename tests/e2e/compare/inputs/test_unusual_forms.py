"""Inputs in forms that a user would expect to work, or to be named for what they are."""

import json
from pathlib import Path

import pandas as pd
import pytest
import yaml

import ksched
import ksched.gym
from ksched.play.file import read_play
from ksched.play.player import play
from ksched.tables.factories import make_node, make_pod

pytestmark = pytest.mark.slow

JOBS = pd.DataFrame({"submit": [0, 1, 2], "run": 10, "cpu": 2})
NODES = pd.DataFrame({"name": ["a", "b"], "cpu": [1, 4]})
DATABASE = """
{apiVersion: v1, kind: Service, metadata: {name: db, namespace: shop}, spec: {ports: [{port: 1}], selector: {a: b}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: shop}
spec:
  serviceName: db
  selector: {matchLabels: {a: b}}
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: db}]}}
  volumeClaimTemplates:
    - {metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
"""


@pytest.mark.parametrize("options", [(), ("--policy", "heft"), ("--nodes", "nodes.csv")])
@pytest.mark.parametrize(
    ("name", "text", "language"),
    [
        ("jobs.json", JOBS.to_json(orient="records"), "JSON"),
        ("lines.json", JOBS.to_json(orient="records", lines=True), "JSON"),
        ("flow.json", json.dumps({"name": "bwa", "description": "", "workflow": {"tasks": []}}), "JSON"),
        ("jobs.yaml", "name: mine\nstages: [{run: 1}]", "YAML"),
    ],
)
def test_other_data_is_not_called_an_experiment(cli, name, text, language, options):
    Path(name).write_text(text)
    done = cli("compare", name, *options)
    assert done.code == 2
    assert f"is {language}, but no experiment" in " ".join(done.err.split())


def test_a_yaml_dump_may_consist_of_json_documents(cli):
    objects = [make_node("a"), make_pod("web", cpu=1)]
    Path("dump.yaml").write_text("".join(f"---\n{json.dumps(obj.to_dict(), indent=2)}\n" for obj in objects))
    assert cli("traces", "import", "dump.yaml", "-o", "trace").code == 0
    assert ksched.load_trace("trace").pods.num_rows == 1


def test_play_takes_a_folder_in_any_order_and_provisions_its_volumes(cli):
    Path("app/base").mkdir(parents=True)
    Path("app/base/db.yaml").write_text(DATABASE)
    Path("app/namespace.yaml").write_text("apiVersion: v1\nkind: Namespace\nmetadata: {name: shop}")
    Path("app/cluster.yaml").write_text(yaml.safe_dump({"nodes": {"only": {}}, "for": "1m"}))
    Path("app/values.yaml").write_text("replicas: 3")
    scenario = read_play(Path("app"))
    assert {pod.key: pod.node for pod in play(scenario, scenario.cells[0]).pods.values()} == {"shop/db-0": "only"}
    assert "no StorageClass" in cli("play", "app").err
    assert Path("app.svg").is_file()


def test_a_primary_metric_may_be_a_function():
    @ksched.report.metric("job_count", title="Jobs", unit="", better="higher")
    def job_count(run):
        return len(run.jobs)

    for metrics in ([], [job_count]):
        result = ksched.evaluate(["default"], JOBS, nodes=NODES, primary=[job_count], metrics=metrics, progress=False)
        assert result.summary()["job_count"].tolist() == [3]


def test_a_primary_metric_may_be_an_undecorated_function():
    def job_count(run):
        return len(run.jobs)

    result = ksched.evaluate(["default"], JOBS, nodes=NODES, primary=[job_count], progress=False)
    assert result.summary()["job_count"].tolist() == [3]


def test_the_action_space_samples_under_the_mask():
    env = ksched.gym.make(JOBS, nodes=NODES)
    _, info = env.reset(seed=1)
    assert env.action_masks().dtype == bool
    assert not info["action_mask"].all()
    assert all(info["action_mask"][env.action_space.sample(info["action_mask"])] for _ in range(20))
