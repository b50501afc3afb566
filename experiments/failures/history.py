"""Write an invented history in the form of ``ksched record``: 20 Deployments on 18 nodes in three zones.

python experiments/failures/history.py FILE
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import cycle
from pathlib import Path
from random import Random
from typing import Any

START = 1_780_000_000
HOURS = 6
NODES = [f"node-{number:02}" for number in range(18)]
Manifest = dict[str, Any]


def metadata(name: str, second: int, labels: dict[str, str]) -> Manifest:
    """Describe an object that was created so many seconds into the history."""
    created = datetime.fromtimestamp(START + second, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    return {"name": name, "uid": name, "creationTimestamp": created, "labels": labels}


def node(name: str, zone: str) -> Manifest:
    """Describe a node of eight cores."""
    labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}
    status = {"allocatable": {"cpu": "8", "memory": "32Gi", "pods": "110"}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata(name, -3600, labels), "status": status}


def pod(service: str, number: int, millicores: int, second: int, node_name: str) -> Manifest:
    """Describe a running replica."""
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": service, "uid": service, "controller": True}
    meta = metadata(f"{service}-{number}", second, {"app": service}) | {"namespace": "shop", "ownerReferences": [owner]}
    requests = {"cpu": f"{millicores}m", "memory": f"{3 * millicores}Mi"}
    spec = {"nodeName": node_name, "containers": [{"name": "app", "image": "app", "resources": {"requests": requests}}]}
    status = {"phase": "Running", "startTime": meta["creationTimestamp"]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec, "status": status}


def changes() -> Iterator[tuple[int, str, Manifest]]:
    """Yield the second, the kind and the object of each change. A service has a further replica for two hours."""
    rng = Random(0)
    for name, zone in zip(NODES, cycle("abc")):
        yield 0, "LISTED", node(name, zone)
    places = cycle(NODES)
    for service in (f"service-{number}" for number in range(20)):
        millicores = rng.choice([250, 500, 1000, 2000])
        replicas = rng.randint(2, 4)
        for number in range(replicas):
            yield 0, "LISTED", pod(service, number, millicores, -60, next(places))
        begin = rng.randrange(60, (HOURS - 2) * 3600)
        further = pod(service, replicas, millicores, begin, next(places))
        pending = {"spec": {"containers": further["spec"]["containers"]}, "status": {"phase": "Pending"}}
        yield begin, "ADDED", further | pending
        yield begin, "MODIFIED", further
        yield begin + 2 * 3600, "DELETED", further


def main() -> None:
    """Write the recording."""
    lines: list[Manifest] = [{"format": "ksched.dev/recording/v1", "type": "HEADER", "time": START, "jobs": True}]
    for second, kind, manifest in sorted(changes(), key=lambda change: change[0]):
        lines.append({"type": kind, "time": START + second, "object": manifest})
    lines.append({"type": "MARK", "time": START + HOURS * 3600, "versions": {}})
    Path(sys.argv[1]).write_text("".join(f"{json.dumps(line)}\n" for line in lines), encoding="utf-8")


if __name__ == "__main__":
    main()
