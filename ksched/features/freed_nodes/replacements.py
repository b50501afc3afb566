"""The pod that a controller would create for each pod of a dump, and the pods for which none would come."""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

from ksched.cluster.apiserver.admission.recorded import RecordedAdmission
from ksched.cluster.controllers.apps import stateful_pods
from ksched.cluster.controllers.apps.revisions import REVISION_LABEL
from ksched.cluster.controllers.common.pods import controller_reference, pod_from_template
from ksched.features.freed_nodes.reasons import JOB_FAILURE, NO_REPLACEMENT, UNMODELLED, Reason
from ksched.objects import Job, Pod, PodSpec, Quantity, StatefulSet, pod_requests
from ksched.objects.objections import Consequence, Objection, objections, template_objections
from ksched.objects.protection import is_replicated
from ksched.objects.wellknown import TEMPLATE_HASH_LABEL
from ksched.traces.kubernetes.allowed_fields import INDEX_FAILURES
from ksched.traces.kubernetes.controllers import deployment_name, recorded_controllers
from ksched.traces.kubernetes.daemon_sets import only_on
from ksched.traces.kubernetes.device_claims import EXTENDED_CLAIM
from ksched.traces.kubernetes.pod_specs import spec_columns
from ksched.traces.kubernetes.recorded import origins_of, recorded_nodes
from ksched.traces.kubernetes.reduction import SCHEDULER, Json, has_restricting_volumes, reduced_spec
from ksched.traces.replaying.replay import snapshot_pods
from ksched.traces.trace import Trace, per_trace

_RULES = {
    Consequence.NOT_REPLACED: NO_REPLACEMENT,
    Consequence.JOB_FAILS: JOB_FAILURE,
    Consequence.NOT_SCHEDULED: UNMODELLED,
}
"""The rule for each objection that a drain honours. A changed replacement is predicted here, and a late one awaited."""
_AMOUNTS = ("requests", "limits", "overhead")
_IDENTITIES = {
    "containers": ("name",),
    "initContainers": ("name",),
    "topologySpreadConstraints": ("topologyKey", "whenUnsatisfiable"),
}
"""The fields by which the items of a list correspond."""


class _Member(NamedTuple):
    """A pod of a controller, with its node and its columns ``metadata`` and ``containers``."""

    pod: Pod
    node: str | None
    recorded: Json
    containers: str | None


class _Admitted(NamedTuple):
    """A replacement's spec, the name of its PriorityClass, and what it needs that the trace lacks."""

    spec: PodSpec
    priority_class: str | None
    unknown: str | None


class _Refused(Exception):
    """Admission rejects a replacement. The message is its reason."""


class _Unpredictable(Exception):
    """A replacement's spec cannot be derived. The message says what it may have."""


class Replacements:
    """What happens when the pods of a dump are evicted.

    Attributes:
        pods: By a pod's key, its replacement if that differs. It keeps the pod's name and status.
        reasons: The nodes that have to stay for a pod's or its controller's sake.
        assumed: The keys of the running pods whose templates are unknown. They are taken to return unchanged.
    """

    def __init__(self, trace: Trace) -> None:
        self.pods: dict[str, Pod] = {}
        self.reasons: list[tuple[str, Reason]] = []
        self.assumed: set[str] = set()
        objects = recorded_controllers(trace)
        self._controllers: dict[tuple[str | None, ...], Any] = {
            (obj.KIND, obj.namespace, obj.name): obj for obj in objects
        }
        self._admission = RecordedAdmission(objects)
        self._priority_classes: dict[str, str | None] = {}
        """By a pod's key, the name of its class in the cluster. A trace names classes after their values."""
        self._admitted: dict[tuple[object, ...], _Admitted] = {}
        groups = _members_by_owner(trace)
        self._revisions = Counter((key[1], deployment_name(members[0].pod)) for key, members in groups.items())
        self._dumped_kinds = {obj.KIND for obj in objects}
        for key, members in groups.items():
            self._check_controller(key, members)
            controller = self._controllers.get(key) or self._settled_deployment(members[0].pod)
            if controller is None or not _has_template(controller):
                self.assumed.update(member.pod.key for member in members if member.node)
            else:
                self._replace_all(controller, members)
        self._check_quotas([member for members in groups.values() for member in members])

    def _settled_deployment(self, pod: Pod) -> Any:
        """Return the Deployment whose template stands for that of a missing ReplicaSet, outside a rollout."""
        key = pod.namespace, deployment_name(pod)
        deployment = self._controllers.get(("Deployment", *key))
        if deployment is None or deployment.spec.paused or self._revisions[key] > 1:
            return None
        return deployment

    def _keep(self, member: _Member, rule: str, cause: str) -> None:
        if member.node is not None:
            self.reasons.append((member.node, Reason(rule, f"pod {member.pod.key}, {cause}", member.pod.key)))

    def _replace_all(self, controller: Any, members: list[_Member]) -> None:
        for member in members:
            try:
                self._replace(controller, member)
            except _Refused as refusal:
                self._keep(member, NO_REPLACEMENT, f"whose replacement the api-server would refuse ({refusal})")
            except _Unpredictable as error:
                self._keep(member, UNMODELLED, f"whose replacement may have {error}")

    def _replace(self, controller: Any, member: _Member) -> None:
        pod = member.pod
        created = _created(controller, pod)
        if created is None:
            self.assumed.add(pod.key)
            return
        if node := created.spec.node_name:
            self._keep(member._replace(node=node), NO_REPLACEMENT, f"whose template has the nodeName {node}")
        admitted = self._admit(controller, member, created)
        self._priority_classes[pod.key] = admitted.priority_class
        if admitted.unknown:
            self._keep(member, UNMODELLED, f"whose replacement may have {admitted.unknown}")
        labels = pod.metadata.labels | controller.spec.template.metadata.labels
        if revision := stateful_pods.revision(created):
            labels[REVISION_LABEL] = revision
        if admitted.spec is not pod.spec or labels != pod.metadata.labels:
            self.pods[pod.key] = pod.replaced(metadata=pod.metadata.replaced(labels=labels), spec=admitted.spec)

    def _admit(self, controller: Any, member: _Member, created: Pod) -> _Admitted:
        """Admit a replacement, once for equal ones, so that they share their spec."""
        key = id(controller), id(member.pod.spec), *created.metadata.labels.items()
        if key not in self._admitted:
            pod, refusal = self._admission.admit(created)
            if refusal is not None:
                raise _Refused(refusal)
            is_current = _is_current(controller, member.pod)
            spec = _replacement_spec(member, pod, is_current=is_current)
            unknown = next(_unknown_needs(member, pod.spec, is_current=is_current), None)
            self._admitted[key] = _Admitted(spec, pod.spec.priority_class_name, unknown)
        return self._admitted[key]

    def _check_controller(self, key: tuple[str | None, ...], members: list[_Member]) -> None:
        """Keep the running pods that their controller might not replace."""
        kind, namespace, name = key
        pods = {member.pod.key: _as_in_cluster(member) for member in members}
        running = {member.pod.key: member for member in members if member.node}
        # In the order of their nodes, so that the pods that have to stay keep few of them.
        evicted = [pods[pod_key] for pod_key in sorted(running, key=lambda pod_key: str(running[pod_key].node))]
        controller = self._controllers.get(key)
        found: Iterable[Objection] = ()
        if controller is None and kind not in self._dumped_kinds:  # it was not exported, so it may well exist
            deployment = self._settled_deployment(members[0].pod)
            if deployment is not None and _has_template(deployment):
                found = template_objections(deployment.spec.template.spec, evicted)
        elif controller is None or _has_template(controller):
            found = objections(controller, list(pods.values()), evicted)
        for pod, consequence, cause in found:
            if consequence in _RULES:
                self._keep(running[pod.key], _RULES[consequence], f"whose {kind} {namespace}/{name} {cause}")

    def _check_quotas(self, members: list[_Member]) -> None:
        by_namespace: defaultdict[str, dict[str, _Member]] = defaultdict(dict)
        for member in members:
            by_namespace[member.pod.namespace][member.pod.key] = member
        for namespace, own in by_namespace.items():
            if not self._admission.every("resourcequotas", namespace):
                continue
            pods = [member.pod for member in own.values()]
            pairs = [(self._in_its_class(pod), self._in_its_class(self.pods.get(pod.key, pod))) for pod in pods]
            for pod, quota in self._admission.over_quota(namespace, pairs):
                self._keep(own[pod.key], NO_REPLACEMENT, f"whose replacement would exceed ResourceQuota {quota.key}")

    def _in_its_class(self, pod: Pod) -> Pod:
        return pod.replaced(spec=pod.spec.replaced(priority_class_name=self._priority_classes.get(pod.key)))


@per_trace
def replacements_of(trace: Trace) -> Replacements:
    """Return the cached replacements of a dump's pods."""
    return Replacements(trace)


def _members_by_owner(trace: Trace) -> dict[tuple[str | None, ...], list[_Member]]:
    nodes = recorded_nodes(trace)
    containers = trace.pods["containers"].to_pylist()
    groups: defaultdict[tuple[str | None, ...], list[_Member]] = defaultdict(list)
    for row, pod in snapshot_pods(trace):
        owner = pod.metadata.controller
        if owner is not None and is_replicated(pod):
            member = _Member(pod, nodes[row], origins_of(trace).metadata(row), containers[row])
            groups[owner.kind, pod.namespace, owner.name].append(member)
    return groups


def _has_template(controller: Any) -> bool:
    return controller.spec.template is not None and bool(controller.spec.template.spec.containers)


def _as_in_cluster(member: _Member) -> Pod:
    """Give a pod the scheduler and the failures of its index that a trace keeps apart."""
    pod = member.pod
    if scheduler := member.recorded.get(SCHEDULER):
        pod = pod.replaced(spec=pod.spec.replaced(scheduler_name=scheduler))
    if failures := member.recorded.get("indexFailures"):
        annotations = pod.metadata.annotations | {INDEX_FAILURES: failures}
        pod = pod.replaced(metadata=pod.metadata.replaced(annotations=annotations))
    return pod


def _created(controller: Any, pod: Pod) -> Pod | None:
    """Build the pod that a controller submits in place of ``pod``; None if it uses that pod's earlier template."""
    template = controller.spec.template
    if not isinstance(controller, StatefulSet):
        labels = pod.metadata.labels | template.metadata.labels
        return pod_from_template(template, controller, controller_reference(controller), labels=labels)
    status = controller.status
    number = stateful_pods.ordinal(pod)
    if status.current_revision != status.update_revision and stateful_pods.is_below_partition(controller, number):
        if stateful_pods.revision(pod) != status.current_revision:
            raise _Unpredictable("an earlier template, which the dump lacks")
        return None
    return stateful_pods.new_pod(controller, template, status.update_revision or "", number)


def _is_current(controller: Any, pod: Pod) -> bool:
    """Return whether a pod is known to come from its controller's present template."""
    if isinstance(controller, StatefulSet):
        return stateful_pods.revision(pod) == controller.status.update_revision
    # A Deployment makes a new ReplicaSet for each template, and that of a running Job is immutable.
    return isinstance(controller, Job) or TEMPLATE_HASH_LABEL in pod.metadata.labels


def _replacement_spec(member: _Member, admitted: Pod, *, is_current: bool) -> PodSpec:
    """Return the spec for which a plan has to find a node: the pod's own object if nothing differs."""
    running = member.pod.spec
    old = running.to_dict()
    columns = spec_columns(reduced_spec(admitted.spec.to_dict()), admitted.metadata.labels, ())
    new = json.loads(columns.template or "{}")
    # The volumes that matter are the pod's own, and nothing is preempted.
    new.pop("volumes", None)
    new.pop("preemptionPolicy", None)
    if columns.containers != member.containers and not _has_edited_requests(member):
        new |= json.loads(columns.containers)
    if any(claim.name == EXTENDED_CLAIM for claim in running.resource_claims):
        _remove_claimed_resources(new, running)
    merged = merged_spec(old, new, is_current=is_current)
    if node := admitted.spec.node_name:
        merged = only_on(merged, {"key": "metadata.name", "operator": "In", "values": [node]}, "matchFields")
    if merged == old:
        return running
    spec = PodSpec.model_validate(merged)
    # Requests of the whole pod override those of containers, and the order of init containers counts.
    needed = Counter(pod_requests(running)) | Counter(pod_requests(PodSpec.model_validate(new)))
    if needed - Counter(pod_requests(spec)):
        raise _Unpredictable("requests that cannot be combined with the present ones")
    return spec


def _unknown_needs(member: _Member, created: PodSpec, *, is_current: bool) -> Iterator[str]:
    running = member.pod.spec
    if is_current:
        for key, value in created.node_selector.items():
            if running.node_selector.get(key, value) != value:
                yield f"either of two values in its nodeSelector for {key}"
        return
    if created.resource_claims:
        yield "other device claims"
    for volume in created.volumes:
        is_restricting = volume.ephemeral is not None or has_restricting_volumes({"volumes": [volume.to_dict()]})
        if is_restricting and volume not in running.volumes:
            yield f"another volume, {volume.name}"


def _has_edited_requests(member: _Member) -> bool:
    """Return whether an edit of the trace has changed a pod's requests. They then hold for its replacement too."""
    recorded = PodSpec.model_validate(json.loads(member.containers or "{}"))
    return recorded.containers != member.pod.spec.containers


def _remove_claimed_resources(spec: Json, running: PodSpec) -> None:
    """Remove the extended resources that the import has turned into a device claim of the running pod."""
    requested = pod_requests(running)
    for container in (*spec.get("containers", ()), *spec.get("initContainers", ())):
        for amounts in container.get("resources", {}).values():
            for name in [name for name in amounts if "/" in name and name not in requested]:
                del amounts[name]


def merged_spec(running: Json, created: Json, *, is_current: bool) -> Json:
    """Merge the reduced spec of a running pod with the one that its controller's template gives today.

    ``is_current`` says that the running pod is known to come from this template.
    A dump does not show what admission webhooks do. Whatever only the running pod has, such as a sidecar or a larger
    request, may be injected again. So the result asks for everything that either spec asks for.
    """
    spec: Json = _merged("", running, created)
    if not is_current and "tolerations" in running:
        # A toleration permits something, and may have been removed from the template. The api-server adds timed ones.
        own = created.get("tolerations", ())
        spec["tolerations"] = [item for item in spec["tolerations"] if item in own or _is_default(item)]
    return spec


def _is_default(toleration: Json) -> bool:
    return "tolerationSeconds" in toleration and toleration.get("key", "").startswith("node.kubernetes.io/")


def _merged(field: str, running: Any, created: Any) -> Any:
    if created is None or running == created or field == "image":
        return running
    if running is None or field == "labelSelector":
        return created
    if field in _AMOUNTS:
        return running | {name: _larger(running.get(name, amount), amount) for name, amount in created.items()}
    if isinstance(running, dict):
        merged = {key: _merged(key, value, created.get(key)) for key, value in running.items()}
        return _within_limits(created | merged)
    if field == "nodeSelectorTerms":  # these are alternatives, and a node has to satisfy one of each list
        return [_merged("", old, new) for old in running for new in created]
    if field in _IDENTITIES:
        return _merged_items(field, running, created)
    if isinstance(running, list):
        return running + [item for item in created if item not in running]
    return created


def _merged_items(field: str, running: list[Json], created: list[Json]) -> list[Json]:
    old = {tuple(map(item.get, _IDENTITIES[field])): item for item in running}
    new = {tuple(map(item.get, _IDENTITIES[field])): item for item in created}
    return [_merged("", old.get(key), new.get(key)) for key in old | new]


def _larger(first: str, second: str) -> str:
    return max(first, second, key=lambda amount: Quantity.parse(amount).nano)


def _within_limits(resources: Json) -> Json:
    """Raise a limit that only one spec has to the request of the other."""
    if "limits" not in resources or "requests" not in resources:
        return resources
    requests = resources["requests"]
    limits = {name: _larger(limit, requests.get(name, limit)) for name, limit in resources["limits"].items()}
    return {**resources, "limits": limits}
