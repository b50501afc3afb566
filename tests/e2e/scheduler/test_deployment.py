"""The folder deploy against a real control plane. No image is built: the tests run the container's command."""

import json
import re
import threading
import tomllib
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from ksched.objects.kinds import DECLARED
from tests import live_cluster as live
from tests.e2e.scheduler.test_policies import Session
from tests.live_cluster import DEPLOY, fetch, pod

TIMESTAMP = r"\d{4}-\d\d-\d\dT[\d:.]+Z "


def test_the_build_context_has_the_files_of_the_wheel() -> None:
    project = tomllib.loads((DEPLOY.parent / "pyproject.toml").read_text())
    wheel = project["tool"]["hatch"]["build"]["targets"]["wheel"]
    allowed = tuple(re.findall(r"^!(.*)", (DEPLOY / "Dockerfile.dockerignore").read_text(), re.M))
    assert [path for path in (*wheel["packages"], *wheel["force-include"]) if not path.startswith(allowed)] == []


def test_the_account_reads_exactly_what_a_scheduler_watches() -> None:
    documents = yaml.safe_load_all((DEPLOY / "rbac.yaml").read_text())
    rules = [rule for document in documents for rule in document.get("rules", ()) if "watch" in rule["verbs"]]
    granted = {(*rule["apiGroups"], resource) for rule in rules for resource in rule["resources"]}
    models = [kind.model for kind in DECLARED.values() if kind.scheduler_event is not None]
    watched = {(model.API_VERSION.rpartition("/")[0], model.PLURAL) for model in models}
    assert granted == watched | {("", "pods"), ("", "nodes"), ("", "namespaces")}


@pytest.fixture
def slow_prometheus():
    """A server without samples. It sets ``queried``, and responds once ``released`` is set."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            server.queried.set()
            server.released.wait()
            data = {"resultType": "matrix", "result": []}
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps({"status": "success", "data": data}).encode())

        do_GET = do_POST

        def log_message(self, *arguments):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.queried = threading.Event()
        server.released = threading.Event()
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.released.set()
        server.shutdown()


def mount_config_map(plane, name: str):
    """Write a ConfigMap as a kubelet does: each key is a link into a hidden folder."""
    mount = plane.folder / "mount"
    (mount / "..2030").mkdir(parents=True)
    (mount / "..data").symlink_to("..2030")
    for key, text in plane.request("GET", f"/api/v1/namespaces/ksched/configmaps/{name}")["data"].items():
        (mount / "..2030" / key).write_text(text)
        (mount / key).symlink_to(f"..data/{key}")
    return mount


def metric_shapes(text: str) -> dict[str, set]:
    """Return the type, label names and buckets of each of a scheduler's metrics."""
    shapes = {}
    for family in text_string_to_metric_families(text):
        if family.name.startswith("scheduler_") and not family.name.endswith("_created"):
            shapes[family.name] = {
                (family.type, sample.name, frozenset(sample.labels), float(sample.labels.get("le", 0)))
                for sample in family.samples
            }
    return shapes


@pytest.mark.slow
@pytest.mark.needs("kubectl")
def test_the_deployment_schedules_under_its_account(control_plane, slow_prometheus) -> None:
    plane = control_plane
    plane.add_node("small", {"cpu": "8", "memory": "8Gi"})
    plane.add_node("large", {"cpu": "1", "memory": "64Gi"})
    live.kubectl(plane, "apply", "--validate=strict", "-k", DEPLOY)
    template = plane.request("GET", "/apis/apps/v1/namespaces/ksched/deployments/ksched")["spec"]["template"]["spec"]
    # Pod Security admits the pod.
    plane.request("POST", "/api/v1/namespaces/ksched/pods?dryRun=All", {"metadata": {"name": "a"}, "spec": template})
    account = live.account_kubeconfig(plane, template["serviceAccountName"])
    (container,) = template["containers"]
    liveness = container["livenessProbe"]["httpGet"]["path"]
    readiness = container["readinessProbe"]["httpGet"]["path"]
    mount = mount_config_map(plane, template["volumes"][0]["configMap"]["name"])

    (variable,) = container["env"]
    assert variable["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.namespace"
    priority = plane.request("GET", f"/apis/scheduling.k8s.io/v1/priorityclasses/{template['priorityClassName']}")
    assert priority["value"] == 10**9

    # Only the addresses and the mount point differ from a pod's.
    command = "\n".join(container["args"])
    for pattern, replacement in {
        re.escape(f"$({variable['name']})"): "ksched",  # as the kubelet expands it
        f"={container['volumeMounts'][0]['mountPath']}/": f"={mount}/",
        f"=0.0.0.0:{container['ports'][0]['containerPort']}": "=0",
        "--prometheus=.*": f"--prometheus=http://me:hunter2@127.0.0.1:{slow_prometheus.server_port}",
    }.items():
        command, replaced = re.subn(pattern, replacement, command)
        assert replaced == 1

    with ExitStack() as stack:
        session = Session(plane, stack)

        def start_replica():
            program = session.run(*command.splitlines(), "--kubeconfig", account)
            return program, session.until(lambda: re.search(r"/metrics on (\S+)\n", program.log.read_text()))[1]

        leader, leader_url = start_replica()
        session.until(slow_prometheus.queried.is_set)
        assert [fetch(leader_url + path)[0] for path in (liveness, readiness)] == [200, 503]
        slow_prometheus.released.set()
        session.until(lambda: fetch(leader_url + readiness)[0] == 200)
        _, standby_url = start_replica()
        session.create(pod("web", {"cpu": "1"}, schedulerName="ksched", terminationGracePeriodSeconds=0))
        assert session.placements(1) == {"web": "large"}
        session.until(lambda: fetch(standby_url + readiness)[0] == 200)
        assert 'leader_election_master_status{name="ksched"} 1' in fetch(f"{leader_url}/metrics")[1]
        assert 'leader_election_master_status{name="ksched"} 0' in fetch(f"{standby_url}/metrics")[1]
        shapes = metric_shapes(fetch(f"{leader_url}/metrics")[1])

        leader.stop(30)
        assert leader.exit_code == 0
        log = leader.log.read_text()
        assert all(re.match(TIMESTAMP, line) for line in log.splitlines()), log
        assert not re.search("hunter2|forbidden|grant", log), log

        # The standby takes over, and may preempt.
        urgent = {"priorityClassName": "system-cluster-critical", "nodeSelector": {"kubernetes.io/hostname": "large"}}
        session.create(pod("urgent", {"cpu": "1"}, schedulerName="ksched", **urgent))
        session.until(lambda: session.placements(1) == {"urgent": "large"})

        # Shadow mode needs only the role for reading, and by default opens no port.
        plane.request("DELETE", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/ksched-bind")
        session.create(pod("ordinary", {"cpu": "2"}, schedulerName="default-scheduler"))
        shadow = session.start("scheduler", "default", "--no-timestamps", kubeconfig=account)
        session.until(lambda: "\ndefault/ordinary -> small: the only feasible node\n" in shadow.log.read_text())
        assert "serving" not in shadow.log.read_text()
        plane.start_scheduler()
        session.placements(2)
        session.create(pod("huge", {"cpu": "99"}, schedulerName="default-scheduler"))
        session.until(lambda: "huge waits" in shadow.log.read_text())  # so it has seen the binding too
        shadow.stop(30)
        assert "agrees with 1 of 1 placement (100%)" in shadow.log.read_text()

        upstream = metric_shapes(plane.scheduler_metrics())
        assert len(shapes) == 8
        assert shapes == {name: upstream.get(name) for name in shapes}
