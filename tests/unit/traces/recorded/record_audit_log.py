"""Record ``audit.log.gz`` from a real kube-apiserver on loopback. Needs etcd, kube-apiserver and openssl on PATH.

This script acts as the scheduler and the kubelets. The stored log is from v1.34.3.
"""

import gzip
import json
import secrets
import ssl
import subprocess
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

ETCD, PORT, TOKEN = "http://127.0.0.1:23897", 26497, secrets.token_hex(8)
PODS = "/api/v1/namespaces/default/pods"
POLICY = """
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
omitManagedFields: true
rules:
- level: RequestResponse
  verbs: [create, update, patch, delete, deletecollection]
  resources: [{resources: [pods, pods/binding, pods/status, pods/eviction, nodes, nodes/status]}]
"""
SERVERS = (
    f"etcd --unsafe-no-fsync --listen-peer-urls http://127.0.0.1:23898 --listen-client-urls {ETCD} "
    f"--advertise-client-urls {ETCD}",
    f"kube-apiserver --etcd-servers={ETCD} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={PORT} "
    "--endpoint-reconciler-type=none --cert-dir=. --token-auth-file=tokens.csv --authorization-mode=RBAC "
    "--service-account-key-file=sa.key --service-account-signing-key-file=sa.key "
    "--service-account-issuer=https://127.0.0.1 --service-cluster-ip-range=10.0.0.0/24 "
    "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition "
    "--audit-policy-file=policy.yaml --audit-log-path=audit.log",
)


def scenario(call):
    def node(name, **spec):
        status = {"capacity": {"cpu": "8", "memory": "16Gi", "pods": "110"}}
        call("POST", "/api/v1/nodes", {"metadata": {"name": name}, "spec": spec, "status": status})

    def pod(name, query="", meta=None, **spec):
        container = {"name": "c", "image": "c", "resources": {"requests": {"cpu": "1"}}}
        metadata = {"name": name, "labels": {"app": name}, **(meta or {})}
        body = {"containers": [container], "terminationGracePeriodSeconds": 0, **spec}
        call("POST", PODS + query, {"metadata": metadata, "spec": body})

    def bind(name, target):
        call("POST", f"{PODS}/{name}/binding", {"metadata": {"name": name}, "target": {"name": target}})

    node("control", taints=[{"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}])
    node("a")
    node("b", taints=[{"key": "starting", "effect": "NoSchedule"}])
    mirror = {"annotations": {"kubernetes.io/config.mirror": "1"}}
    pod("static", meta=mirror, nodeName="control", priorityClassName="system-node-critical")
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "agent", "uid": "1", "controller": True}
    terms = [{"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["b"]}]}]
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    pod("agent", meta={"ownerReferences": [owner]}, affinity=affinity, tolerations=[{"operator": "Exists"}])
    bind("agent", "b")
    pod("dry", "?dryRun=All")
    pod("ssd", nodeSelector={"disk": "ssd"})
    for name in ("done", "swept", "evicted"):
        pod(name, priorityClassName="system-cluster-critical")
        bind(name, "a")
    call("DELETE", f"{PODS}/done", {"dryRun": ["All"]})
    time.sleep(2)
    call("PATCH", "/api/v1/nodes/b", {"metadata": {"labels": {"disk": "ssd"}}})
    call("PATCH", f"{PODS}/done/status", {"status": {"phase": "Succeeded"}})
    time.sleep(2)
    call("PATCH", "/api/v1/nodes/b", {"spec": {"taints": None}})
    bind("ssd", "b")
    call("DELETE", f"{PODS}?labelSelector=app%3Dswept")
    time.sleep(2)
    call("PATCH", "/api/v1/nodes/a", {"spec": {"unschedulable": True}})
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "evicted"}}
    call("POST", f"{PODS}/evicted/eviction", eviction)
    time.sleep(2)
    call("DELETE", "/api/v1/nodes/a")
    call("DELETE", PODS)


def record(folder: Path):
    def call(method, path, body=None):
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {TOKEN}", "Content-Type": kind}
        request = Request(f"https://127.0.0.1:{PORT}{path}", body and json.dumps(body).encode(), headers, method=method)
        trust = HTTPSHandler(context=ssl.create_default_context(cafile=folder / "apiserver.crt"))
        build_opener(ProxyHandler({}), trust).open(request).read()

    (folder / "policy.yaml").write_text(POLICY)
    (folder / "tokens.csv").write_text(f"{TOKEN},admin,1,system:masters\n")
    subprocess.run(["openssl", "genrsa", "-out", "sa.key", "2048"], cwd=folder, check=True)
    with ExitStack() as stack:
        for command in SERVERS:
            server = stack.enter_context(subprocess.Popen(command.split(), cwd=folder, stderr=subprocess.DEVNULL))
            stack.callback(server.kill)
        for _ in range(60):
            time.sleep(1)
            with suppress(OSError):
                call("GET", "/readyz")
                break
        scenario(call)
        time.sleep(1)
    Path(__file__).with_name("audit.log.gz").write_bytes(gzip.compress((folder / "audit.log").read_bytes(), mtime=0))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        record(Path(scratch))
