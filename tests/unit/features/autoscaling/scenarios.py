"""Scenarios with DaemonSets and Deployments, run through ``ksched play``."""

from __future__ import annotations

from collections import Counter

import yaml

from ksched.play.file import read_play
from ksched.play.player import play

ZONE, HOST = "topology.kubernetes.io/zone", "kubernetes.io/hostname"


def group(cpu, price, **keys):
    return {"resources": {"cpu": cpu, "memory": f"{4 * cpu}Gi"}, "max": 30, "price": price, "start_up": "30s", **keys}


def workload(name, cpu, replicas=None, **spec):
    """A Deployment, or without ``replicas`` a DaemonSet."""
    containers = [{"name": "c", "image": "c", "resources": {"limits": {"cpu": cpu}}}]
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": containers, **spec}}
    body = {"selector": {"matchLabels": {"app": name}}, "template": template}
    kind, count = ("DaemonSet", {}) if replicas is None else ("Deployment", {"replicas": replicas})
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": body | count}


def term(app, key):
    return {"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": key}


def spread(app, key=ZONE, **fields):
    constraint = {**term(app, key), "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule", **fields}
    return {"topologySpreadConstraints": [constraint]}


def affinity(rule, app, key):
    return {"affinity": {rule: {"requiredDuringSchedulingIgnoredDuringExecution": [term(app, key)]}}}


def played(folder, header, *manifests):
    path = folder / "play.yaml"
    path.write_text(yaml.safe_dump_all([header, *manifests], sort_keys=False))
    file = read_play(path)
    return play(file, file.cells[0])


def scaled(folder, groups, scaler, *manifests, span="10m"):
    header = {"nodes": 0, "for": span, "autoscaling": {"groups": groups, "scaler": scaler}}
    return played(folder, header, *manifests)


def bought(record):
    """The number of nodes that each group ever had."""
    return Counter(name.rpartition("-")[0] for name in record.nodes)
