"""Write a synthetic audit log with full-size objects, to measure its conversion: ``audit_log.py PODS FILE.gz``.

A pod arrives every two seconds, and has a creation, a binding, four status updates and a deletion. Nine of ten are the
only pod of a Job, and the others are replicas. 200 nodes report every five minutes. Batches of 400 events are swapped.
"""

import gzip
import heapq
import json
import random
import sys
from datetime import UTC, datetime
from itertools import count, islice

NODES = 200
FIELDS = {f"f:field{i}": {".": {}, "f:name": {}, "f:value": {}} for i in range(40)}
MANAGED = [{"manager": "kube-controller-manager", "operation": "Update", "fieldsType": "FieldsV1", "fieldsV1": FIELDS}]
ENV = [{"name": f"SETTING_{i}", "value": f"https://service-{i}.example.com/a/rather/long/path"} for i in range(20)]
IDS = count()


def stamp(time, form="%Y-%m-%dT%H:%M:%SZ"):
    return datetime.fromtimestamp(1.77e9 + time, UTC).strftime(form)


def event(time, verb, resource, meta, subresource=None, **bodies):
    reference = {"resource": resource, "namespace": meta.get("namespace"), "name": meta["name"]}
    line = {"kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "RequestResponse", "auditID": str(next(IDS))}
    line |= {"stage": "ResponseComplete", "verb": verb, "objectRef": reference | {"subresource": subresource}}
    line |= {"responseStatus": {"code": 200}, **bodies}
    return time, json.dumps(line | {"requestReceivedTimestamp": stamp(time, "%Y-%m-%dT%H:%M:%S.%fZ")}) + "\n"


def node_event(number, time):
    images = [{"names": [f"example.com/app-{i}@sha256:{'0' * 64}"], "sizeBytes": 10**8} for i in range(30)]
    meta = {"name": f"node-{number}", "labels": {"pool": "a"}, "managedFields": MANAGED}
    status = {"allocatable": {"cpu": "16", "memory": "64Gi", "pods": "110"}, "images": images}
    status["conditions"] = [{"type": "Ready", "status": "True", "lastHeartbeatTime": stamp(time)}]
    node = {"apiVersion": "v1", "kind": "Node", "metadata": meta, "status": status}
    return event(time, "patch" if time else "create", "nodes", meta, "status" if time else None, responseObject=node)


def pod_events(number, rng):
    time, run, is_job, uid = 1 + 2 * number, rng.uniform(30, 900), number % 10, f"{rng.getrandbits(128):032x}"
    owner = f"job-{number}" if is_job else f"web-{number // 200}"
    labels = {"app": f"app-{number // 200}", "team": "data"}
    if is_job:
        labels |= {
            f"{p}{k}": v
            for p in ("", "batch.kubernetes.io/")
            for k, v in [("job-name", owner), ("controller-uid", uid)]
        }
    reference = {"apiVersion": "batch/v1" if is_job else "apps/v1", "kind": "Job" if is_job else "ReplicaSet"}
    meta = {"name": f"{owner}-{number:x}", "namespace": f"team-{number // 200 % 20}", "uid": uid, "labels": labels}
    meta |= {"creationTimestamp": stamp(time), "managedFields": MANAGED}
    meta["ownerReferences"] = [reference | {"name": owner, "uid": owner, "controller": True}]
    requests = {"cpu": f"{rng.randint(1, 8) * 250}m", "memory": f"{rng.randint(1, 4)}Gi"}
    main = {"name": "main", "image": f"example.com/app-{number % 30}", "env": ENV, "resources": {"requests": requests}}
    spec = {"containers": [main], "restartPolicy": "Never" if is_job else "Always", "priority": 0}
    spec["volumes"] = [
        {"name": f"kube-api-access-{uid[:5]}", "projected": {"sources": [{"configMap": {"name": "ca"}}]}}
    ]
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec, "status": {"phase": "Pending"}}
    yield event(time, "create", "pods", meta, requestObject=pod, responseObject=pod)
    spec["nodeName"] = f"node-{rng.randrange(NODES)}"
    yield event(time + 0.1, "create", "pods", meta, "binding", requestObject={"target": {"name": spec["nodeName"]}})
    for after, phase in (1, "Pending"), (3, "Running"), (5, "Running"), (run, "Succeeded" if is_job else "Running"):
        kinds = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")
        conditions = [{"type": kind, "status": "True", "lastTransitionTime": stamp(time)} for kind in kinds]
        state = {"terminated": {"finishedAt": stamp(time + run)}} if phase == "Succeeded" else {"running": {}}
        status = {"phase": phase, "conditions": conditions, "containerStatuses": [{"name": "main", "state": state}]}
        pod["status"] = status
        yield event(time + after, "patch", "pods", meta, "status", requestObject={"status": status}, responseObject=pod)
    yield event(time + run + 60, "delete", "pods", meta, responseObject=pod)


def lines(pods):
    rng, due = random.Random(1), []
    for number in range(pods):
        reports = [node_event(node, 2 * number) for node in range(NODES)] if number % 150 == 0 else []
        for one in (*reports, *pod_events(number, rng)):
            heapq.heappush(due, one)
        while due and (due[0][0] <= 2 * number or number == pods - 1):
            yield heapq.heappop(due)[1]


if __name__ == "__main__":
    source = lines(int(sys.argv[1]))
    with gzip.open(sys.argv[2], "wt", compresslevel=1) as file:
        while batches := list(islice(source, 800)):
            file.writelines(batches[400:] + batches[:400])
