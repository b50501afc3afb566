"""From a real Prometheus to patches that a real api-server accepts."""

import json
import subprocess
from copy import deepcopy

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from tests.conftest import require
from tests.prometheus.cluster import container
from tests.prometheus.test_usage import blocks, history, server  # noqa: F401

pytestmark = pytest.mark.slow
KRR = {"profile": "KRR", "args": {"KRR": {"pointsRequired": 4}}}
KEYS = {"defaults": "auto", "baseline": "default", "rivals": [], "seed": 1, "jobs": 1, "progress": False}


@pytest.fixture(scope="module")
def compare(history):  # noqa: F811
    def run(policy, **keys):
        keys = KEYS | {"right_sizing": {"after": "25m"}} | keys
        return ksched.evaluate({"new": policy}, history, **keys).results

    return run


@pytest.fixture(scope="module")
def advised(compare, tmp_path_factory):
    results = compare(KRR, output=tmp_path_factory.mktemp("advice") / "out")
    return results, ksched.report.write_report(results.directory, figures=False).parent / "requests" / "new"


def pods_of(results):
    return next(run for run in results.finished if run.axes["policy"] == "new").arrow("pods").to_pylist()


def test_a_short_history_is_refused(history):  # noqa: F811
    with pytest.raises(InputError, match="too short"):
        ksched.evaluate("KRR", history, **KEYS)


def test_the_table_names_what_needs_a_look(advised):
    rows = pd.read_csv(advised[1] / "requests.csv").query("container == 'main'").set_index("name")
    assert rows.loc["web", ["cpu_today", "cpu_request", "memory_request"]].tolist() == ["1000m", "1000m", "115Mi"]
    assert (rows.index[0], rows["cpu_request"]["logs"], rows["memory_request"]["logs"]) == ("logs", "300m", "230Mi")
    expected = {"web": "HorizontalPodAutoscaler", "unmeasured": "no measured", "leak": "OOM", "resized": "in place"}
    for name, warning in expected.items():
        assert warning in rows["warnings"][name]


def test_the_table_and_the_full_model_give_the_same_pods(advised, compare):
    results, folder = advised
    assert pods_of(compare(str(folder / "requests.csv"))) == pods_of(results)
    assert pods_of(compare(KRR, cluster={"full_model": True})) == pods_of(results)


def test_todays_requests_make_no_difference_and_a_stray_row_is_named(compare, tmp_path):
    (tmp_path / "same.csv").write_text("name,container,cpu_request\ndb,main,1\ndb,mian,2\n")
    results = compare(str(tmp_path / "same.csv"))
    comparison = ksched.compare(results)
    assert set(comparison.frame["verdict"]) == {"equal"}
    assert "match no container: db/mian" in json.dumps([run.facts for run in results.finished])


def test_patches_change_nothing_but_requests_and_can_be_undone(advised, control_plane):
    require(["kubectl"])

    def kubectl(*words, stdin=None):
        command = ["kubectl", "--kubeconfig", str(control_plane.kubeconfig), "-n", "shop", *map(str, words)]
        return subprocess.run(command, input=stdin, capture_output=True, text=True, check=True).stdout

    def specs():
        items = json.loads(kubectl("get", "deploy,sts,ds", "-o", "json"))["items"]
        return {item["metadata"]["name"]: item["spec"] for item in items}

    def apply(folder):
        for patch in sorted(advised[1].glob(f"{folder}/**/*.yaml")):
            if "agent" not in patch.name:  # these namesakes in two namespaces were not created
                kubectl("patch", "-f", patch, "--patch-file", patch)

    kubectl("create", "namespace", "shop")
    main = container(cpu="1", memory="1Gi") | {"env": [{"name": "A", "value": "b"}]}
    main["resources"]["limits"] = {"memory": "2Gi"}
    sidecar = container("proxy", cpu="10m") | {"restartPolicy": "Always"}
    pod = {"containers": [container("z"), main, container("a")], "initContainers": [container("setup"), sidecar]}
    for name, kind in {"web": "Deployment", "db": "StatefulSet", "cache": "StatefulSet", "logs": "DaemonSet"}.items():
        spec = {
            "selector": {"matchLabels": {"a": name}},
            "template": {"metadata": {"labels": {"a": name}}, "spec": pod},
        }
        manifest = {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        kubectl("create", "-f", "-", stdin=json.dumps(manifest))
    expected = specs()
    original = deepcopy(expected)
    apply("patches")
    for row in pd.read_csv(advised[1] / "requests.csv").query("name in @expected").itertuples():
        changed = expected[row.name]["template"]["spec"]["containers" if row.container == "main" else "initContainers"]
        requests = {"cpu": row.cpu_request.replace("1000m", "1"), "memory": row.memory_request}
        changed[1]["resources"]["requests"] = requests
    assert specs() == expected
    apply("undo")
    assert specs() == original
