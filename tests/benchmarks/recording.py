"""Write a synthetic recording, to measure its conversion: ``recording.py PODS FILE``.

Each pod has a Job and a Kueue Workload of its own, which takes the most memory. One arrives every two seconds.
"""

import json
import random
import sys
from datetime import UTC, datetime

ZERO = 1.77e9
NODES = 200


def line(change, time, manifest):
    return json.dumps({"type": change, "time": ZERO + time, "object": manifest}) + "\n"


def metadata(name, time, rng, **more):
    created = datetime.fromtimestamp(ZERO + time, UTC).isoformat()
    return {
        "name": name,
        "namespace": "ml",
        "uid": f"{rng.getrandbits(144):036x}",
        "creationTimestamp": created,
        **more,
    }


def job_lines(number, rng):
    time = 1 + 2 * number
    name = f"train-{number}"
    requests = {"cpu": f"{rng.randint(1, 8) * 250}m", "memory": f"{rng.randint(1, 4)}Gi"}
    container = {"name": "main", "image": f"example.com/app-{number % 30}", "resources": {"requests": requests}}
    spec = {"containers": [container], "restartPolicy": "Never", "priority": 0}
    own = metadata(name, time, rng, labels={"kueue.x-k8s.io/queue-name": "team"})
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": own}
    owners = [{"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": own["uid"], "controller": True}]
    workload = {"apiVersion": "kueue.x-k8s.io/v1beta2", "kind": "Workload"}
    workload["metadata"] = metadata(f"job-{name}-1a2b3", time, rng, ownerReferences=owners)
    workload["spec"] = {"queueName": "team", "podSets": [{"count": 1, "template": {"spec": spec}}]}
    labels = {"job-name": name, "controller-uid": own["uid"]}
    labels |= {f"batch.kubernetes.io/{key}": value for key, value in labels.items()}
    pod = {"kind": "Pod", "metadata": metadata(f"{name}-x7k2p", time, rng, labels=labels, ownerReferences=owners)}
    yield line("ADDED", time, job | {"spec": {"suspend": True, "template": {"spec": spec}}})
    yield line("ADDED", time, workload)
    yield line("MODIFIED", time, workload | {"status": {"conditions": [{"type": "Admitted", "status": "True"}]}})
    yield line("MODIFIED", time, job | {"spec": {"suspend": False}})
    yield line("ADDED", time, pod | {"apiVersion": "v1", "spec": spec})
    yield line("MODIFIED", time + 0.1, pod | {"spec": {"nodeName": f"node-{rng.randrange(NODES)}"}})
    yield line("MODIFIED", time + rng.uniform(30, 900), pod | {"status": {"phase": "Succeeded"}})


if __name__ == "__main__":
    rng = random.Random(1)
    with open(sys.argv[2], "w") as file:
        print(
            json.dumps({"format": "ksched.dev/recording/v1", "type": "HEADER", "time": ZERO, "jobs": True}), file=file
        )
        status = {"allocatable": {"cpu": "16", "memory": "64Gi", "pods": "110"}}
        for number in range(NODES):
            file.write(line("LISTED", 0, {"kind": "Node", "metadata": {"name": f"node-{number}"}, "status": status}))
        for number in range(int(sys.argv[1])):
            file.writelines(job_lines(number, rng))
