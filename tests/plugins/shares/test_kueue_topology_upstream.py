"""Kueue's own cases for preemption and cohorts with a topology. Each gives the outcome of one admission cycle."""

from __future__ import annotations

import os
import re
from collections import Counter
from pathlib import Path

import pytest

from ksched.cluster.kubelet.node.admission import NodeAllocation
from ksched.objects import parse
from ksched.objects.kueue_labels import (
    POD_GROUP_NAME,
    POD_GROUP_TOTAL,
    PREFERRED_TOPOLOGY,
    PRIORITY_CLASS,
    QUEUE_NAME,
    REQUIRED_TOPOLOGY,
)
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched.sim import SECOND
from ksched.testing import Cluster
from ksched_plugins.shares.admission import Admission
from tests.plugins.shares.go_cases import Chain, variables_of
from tests.plugins.shares.test_kueue_manifests import kueue

SOURCE = Path(os.environ.get("KSCHED_DATA", ""), "kueue", "scheduler_tas_test.go")
FUNCTIONS = ("TestScheduleForTASPreemption", "TestScheduleForTASCohorts")
SECONDS = {"Second": 1, "Minute": 60}


def text(value):
    """Return a string literal, a quantity, or the value of one of the API's constants."""
    if isinstance(value, dict):
        return {key[0].lower() + key[1:]: text(one) for key, one in value.items()}
    if not isinstance(value, Chain):
        return value
    if value.name == "LabelHostname":
        return HOSTNAME_LABEL
    if value.name.startswith("Resource"):
        return value.name.removeprefix("Resource").lower()
    return value.first("MustParse") or re.sub("^.*(Policy|TaintEffect)", "", value.name)


def inapplicable(case):
    if off := [gate for gate, value in case.get("featureGates", {}).items() if value.name == "false"]:
        return f"turns off the feature gate {off[0]}"
    pod_sets = (one for workload in case["workloads"] for one in workload.calls("PodSets")[0])
    return "needs partial admission" if any(one.calls("SetMinimumCount") for one in pod_sets) else None


def cases():
    if not SOURCE.exists():
        return [pytest.param(None, None, marks=pytest.mark.skip(reason=f"needs kueue/{SOURCE.name} under KSCHED_DATA"))]
    found = []
    for function in FUNCTIONS:
        variables = variables_of(SOURCE.read_text(), function)
        for name, case in variables["cases"].items():
            marks = [pytest.mark.skip(reason=reason)] if (reason := inapplicable(case)) else []
            found.append(pytest.param(case, variables["queues"], id=f"{function[18:]}: {name}", marks=marks))
    return found


def node(built):
    resources = {key: value for (given,) in built.calls("StatusAllocatable") for key, value in given.items()}
    metadata = {"name": built.first("MakeNode"), "labels": {text(key): value for key, value in built.calls("Label")}}
    status = {"allocatable": {key.removeprefix("Resource").lower(): text(value) for key, value in resources.items()}}
    return parse({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status})


def taint(fields):
    return {key.lower(): text(value) for key, value in fields.items() if key != "Operator"}


def quotas(built):
    fields, found = ("nominalQuota", "borrowingLimit", "lendingLimit"), []
    for called, arguments in built:
        if called in ("Resource", "ResourceQuotaWrapper"):
            found.append({"name": text(arguments[0]), **dict(zip(fields, arguments[1:], strict=False))})
        elif (field := called[0].lower() + called[1:]) in fields:
            found[-1][field] = arguments[0]
    return {"name": built.first("MakeFlavorQuotas"), "resources": found}


def groups(built):
    return {"resourceGroups": [{"flavors": list(map(quotas, group))} for group in built.calls("ResourceGroup")]}


def objects(case, local_queues):
    for built in case["resourceFlavors"]:
        spec = {"nodeLabels": dict(built.calls("NodeLabel")), "topologyName": built.first("TopologyName")}
        spec["nodeTaints"] = [taint(fields) for (fields,) in built.calls("Taint")]
        yield kueue("ResourceFlavor", built.first("MakeResourceFlavor"), spec)
    for built in case.get("cohorts", ()):
        yield kueue("Cohort", built.first("MakeCohort"), groups(built))
    for built in case["clusterQueues"]:
        preemption = text(built.first("Preemption", {}))
        spec = {"namespaceSelector": {}, "cohortName": built.first("Cohort"), "preemption": preemption}
        yield kueue("ClusterQueue", built.first("MakeClusterQueue"), spec | groups(built))
    for built in local_queues:
        yield kueue("LocalQueue", built.first("MakeLocalQueue"), {"clusterQueue": built.first("ClusterQueue")})
    for value in {built.first("Priority", 0) for built in case["workloads"]}:
        yield kueue("WorkloadPriorityClass", f"p{abs(value)}{'n' * (value < 0)}", value=value)


def hosts(assignment):
    domains = assignment.first("TopologyAssignment").calls("Domain")
    placed = (domain.calls("MakeTopologyDomainAssignment")[0] for (domain,) in domains)
    return [values[-1] for values, count in placed for _ in range(count)]


def pods(built):
    """Return a workload as a pod group, bound to its nodes if it is admitted."""
    name, priority, admission = built.first("MakeWorkload"), built.first("Priority", 0), built.first("ReserveQuotaAt")
    labels = {QUEUE_NAME: built.first("Queue"), POD_GROUP_NAME: name}
    labels[PRIORITY_CLASS] = f"p{abs(priority)}{'n' * (priority < 0)}"
    members = []
    for number, pod_set in enumerate(built.calls("PodSets")[0]):
        asked = {REQUIRED_TOPOLOGY: "RequiredTopologyRequest", PREFERRED_TOPOLOGY: "PreferredTopologyRequest"}
        annotations = {key: text(pod_set.first(call)) for key, call in asked.items() if pod_set.calls(call)}
        requests = {text(key): value for key, value in pod_set.calls("Request")}
        spec = {"containers": [{"name": "c", "image": "c", "resources": {"limits": requests}}]}
        spec["tolerations"] = [taint(fields) for (fields,) in pod_set.calls("Toleration")]
        count = pod_set.calls("MakePodSet")[0][1]
        nodes = [None] * count if admission is None else hosts(admission.calls("PodSets")[0][number])
        members += [(annotations, spec | {"nodeName": one}) for one in nodes]
    for index, (annotations, spec) in enumerate(members):
        metadata = {"name": f"{name}-{index}", "labels": labels}
        metadata["annotations"] = annotations | {POD_GROUP_TOTAL: str(len(members))}
        yield parse({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})


def created(built):
    offset = built.first("Creation", Chain()).first("Add")
    return 0 if offset is None else -SECONDS[offset.first("-").name] if offset.calls("-") else SECONDS[offset.name]


def expected(case):
    admitted = {}
    for key, admission in (case.get("wantNewAssignments") or {}).items():
        parts = admission.calls("PodSets")[0]
        flavors = {flavor for part in parts for _, flavor, _ in part.calls("Assignment")}
        admitted[key.removeprefix("default/")] = (flavors, Counter(host for part in parts for host in hosts(part)))
    preempted = {
        built.first("MakeWorkload"): text(condition["Reason"]).removesuffix("Reason")
        for built in case["wantWorkloads"]
        for (condition,) in built.calls("Condition")
        if condition["Type"].name == "WorkloadPreempted"
    }
    return admitted, preempted


@pytest.mark.parametrize(("case", "local_queues"), cases())
def test_one_cycle_admits_and_preempts_as_kueue_does(case, local_queues, monkeypatch):
    running = [built for built in case["workloads"] if built.calls("ReserveQuotaAt")]
    pending = sorted((built for built in case["workloads"] if built not in running), key=created)
    admitted, preempting, cycles = [], {}, []

    def run_one_cycle(admission):
        if cycles or sum(map(len, admission._lines.values())) < len(pending):
            return [], {}
        cycles.append(admission._cycle(admitted, preempting))
        return admitted, preempting

    monkeypatch.setattr(Admission, "run", run_one_cycle)
    monkeypatch.setattr(NodeAllocation, "_shortages", lambda *_: iter(()))  # some cases overcommit a node
    args = {"Kueue": {"manifests": list(objects(case, local_queues))}, "TopologyAware": {"levels": [HOSTNAME_LABEL]}}
    profile = {"plugins": {"multiPoint": {"enabled": [{"name": name} for name in args]}}}
    profile["pluginConfig"] = [{"name": name, "args": own} for name, own in args.items()]
    cluster = Cluster(list(map(node, case["nodes"])), profile={"profiles": [profile]})
    # Kueue's cases admit all at one time and break that tie by the lowest UID; ksched preempts the latest first.
    for built in [*sorted(running, key=lambda built: built.first("UID", ""), reverse=True), *pending]:
        cluster.apply(list(pods(built)))
    cluster.run(cluster.kernel.now + SECOND)
    nodes = {}
    for pod in cluster.pods().values():
        nodes.setdefault(f"group/{pod.metadata.labels[POD_GROUP_NAME]}", Counter())[pod.spec.node_name] += 1
    found = {
        one.name.removeprefix("group/"): ({f.name for own in one.flavors.values() for f in own}, nodes[one.name])
        for one in admitted
    }
    victims = {one.workload.name.removeprefix("group/"): one.reason for own in preempting.values() for one in own}
    assert cycles
    assert (found, victims) == expected(case)
