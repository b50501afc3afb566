"""Explain one scheduling decision in the cluster that manifests describe."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import partial

from ksched.common.nouns import count
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.experiments.inspection.manifests.admission import admit, find_additions, settle, settle_ephemeral
from ksched.experiments.inspection.manifests.first_pods import with_first_pods
from ksched.experiments.inspection.manifests.missing import find_missing
from ksched.experiments.inspection.manifests.objects import Manifests
from ksched.experiments.inspection.manifests.queues import Queues, Submission, names_queue
from ksched.experiments.inspection.manifests.replicas import describe_replicas
from ksched.experiments.inspection.manifests.target import PodToExplain, add_gang, find, next_pod
from ksched.experiments.inspection.manifests.warnings import find_choice, find_warnings, why_not_started
from ksched.framework.configure.profile import Profile, SchedulerConfiguration, default_configuration
from ksched.framework.diagnostics.plugin_watch import unknown_names_of
from ksched.framework.explain.explain import explain
from ksched.framework.explain.explanation import Explanation
from ksched.framework.explain.obstacles import Obstacle
from ksched.framework.framework import Framework
from ksched.framework.kubernetes.version import version_of_nodes
from ksched.framework.status import Status
from ksched.objects import KubeObject, Node, Pod
from ksched.objects.apis.apps import DaemonSet, StatefulSet
from ksched.objects.apis.batch import CronJob, Job
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.core.storage import CSINode
from ksched.objects.daemons import belongs_to_node
from ksched.objects.wellknown import FINISHED, HOSTNAME_LABEL
from ksched.runs.policies.recorded_queues import KUEUE
from ksched.tables import PodView
from ksched.tables.known_names import KnownNames
from ksched.tables.remedies import EXPLAIN
from ksched.traces.formats.kubectl import has_run

_OF_THIS_NODE = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/")
"""Domains of node-state taints, which a new node does not inherit."""


def _obstacles(framework: Framework, pod: PodView, name: str) -> tuple[Obstacle, ...]:
    """Return the obstacles on a temporary copy of a node that runs only its DaemonSet and static pods."""
    table, objects = framework.table, framework.objects
    original = table.nodes[table.index[name]]
    copy = f"{name}-copy"
    labels = original.metadata.labels
    if HOSTNAME_LABEL in labels:
        labels = labels | {HOSTNAME_LABEL: copy}
    meta = original.metadata.replaced(name=copy, uid=None, labels=labels)
    volumes = objects.get(CSINode, "", name)
    own = list(_own_pods(framework, name, copy))
    taints = tuple(taint for taint in original.spec.taints if not (taint.key or "").startswith(_OF_THIS_NODE))
    spec = original.spec.replaced(taints=taints, unschedulable=None)
    table.add_node(Node.replaced(original, metadata=meta, spec=spec))
    if volumes is not None:
        volumes = volumes.replaced(metadata=volumes.metadata.replaced(name=copy))
        objects.put(volumes)
    for other in own:
        table.add_pod(other, copy)
    try:
        return explain(framework, pod, fit_on=[copy]).obstacles[copy]
    finally:
        for other in own:
            table.remove_pod(other.uid)
        table.remove_node(copy)
        if volumes is not None:
            objects.remove(volumes)


def _own_pods(framework: Framework, node: str, copy: str) -> Iterator[PodView]:
    for placed in framework.table.pods_on(node):
        pod: Pod = placed.pod.pod
        if belongs_to_node(pod):
            yield PodView(pod.replaced(metadata=pod.metadata.replaced(name=f"{pod.name}-{copy}", uid=None)))


def explain_objects(
    objects: Iterable[KubeObject],
    pod_name: str,
    configuration: SchedulerConfiguration | None = None,
    *,
    seed: int = 0,
    fit_on: Iterable[str] = (),
    kubernetes: str | None = None,
) -> Explanation:
    """Explain where a pod is scheduled in the cluster that ``objects`` describe.

    Other pending pods are ignored. A bound pod is explained as if it were scheduled again.

    Args:
        objects: Nodes, pods and related objects such as claims and services.
        pod_name: "namespace/name" or a name in "default". A workload ("deployment/web") means its next pod.
        configuration: The scheduler configuration; by default that of the Kubernetes version.
        seed: The seed for breaking ties.
        fit_on: Nodes for which to list obstacles and remedies.
        kubernetes: The version, such as "1.36"; by default that of the nodes' kubelets.

    Returns:
        The decision, with every node's filter status and scores.

    Raises:
        InputError: An object is invalid, or the pod, a node or the pod's profile does not exist.

    Examples:
        >>> from ksched.testing import make_node, make_pod
        >>> objects = [make_node("small", cpu=1), make_node("large", cpu=8), make_pod("web", cpu=2)]
        >>> ksched.explain(objects, "web").decision.node
        'large'
    """
    return explain_manifests(objects, (), pod_name, configuration, seed=seed, fit_on=fit_on, kubernetes=kubernetes)


def explain_manifests(
    objects: Iterable[KubeObject],
    queues: Queues,
    pod_name: str,
    configuration: SchedulerConfiguration | None,
    *,
    seed: int,
    fit_on: Iterable[str],
    kubernetes: str | None,
    is_unnamed: bool = False,
) -> Explanation:
    """Do what :func:`explain_objects` does, with Kueue's objects beside the others.

    A configuration that ``is_unnamed`` stands for whichever scheduler the pod requests.
    """
    objects = list(objects)
    given = Manifests(objects)
    settle(given)
    kubernetes = kubernetes or version_of_nodes(given.every(Node))
    configuration = configuration or default_configuration(kubernetes)
    features = configuration.kubernetes.features
    subject = find(given, pod_name)
    submission, added = _apply_others(given, objects, subject, queues)
    subject = find(given, pod_name)  # Kueue may have resumed it
    existing = list(given)  # without what is added below for the one pod
    target = next_pod(given, subject)
    refused = None
    if not target.pod.metadata.uid:
        new, refused = admit(given, target.pod)
        settle_ephemeral(given, new)
        added += tuple(find_additions(target.pod, new))
        if submission is not None and submission.pods:  # with the labels of its flavor
            new = new.replaced(spec=new.spec.replaced(node_selector=submission.pods[0].spec.node_selector))
        elif submission is not None and not isinstance(submission.source, CronJob):
            refused = refused or submission.refusal
        target = replace(target, pod=new)
    given.put(target.beside)
    pod = PodView(given.admitted(target.pod, features))
    if is_unnamed and configuration.profile(pod.scheduler_name) is None:
        configuration = configuration.named(pod.scheduler_name)
        added += (f"the pod requests scheduler {pod.scheduler_name!r}, which is assumed to run this policy",)
    framework = given.framework(_profile_of(pod, configuration), target.instead_of, seed)
    for enabled in framework.profile.points["jobs"]:
        added += (f"the job policy {enabled.plugin.name} is not evaluated: it may hold the pod before it is tried",)
    added += add_gang(given, framework, target, pod)
    known_names = partial(KnownNames, framework.table, [pod.pod, *given.every(Pod)])
    with unknown_names_of([framework.profile], known_names, EXPLAIN) as unknown:
        explanation = _explain_unbound(given, framework, target, pod, tuple(fit_on))
    added += tuple(warning.text for warning in unknown.warnings())
    bound = given.get(Pod, pod.key) if target.workload is None else None
    if bound is not None and bound.spec.node_name:
        explanation = replace(explanation, bound_to=bound.spec.node_name, not_started=why_not_started(given, bound))
        if bound.status.phase in FINISHED:
            return replace(explanation, remarks=())
    else:
        explanation = replace(explanation, refused=refused)
    if submission is not None and submission.hold and not submission.pods:
        hold = Status.unschedulable(f"{KUEUE}: {submission.hold}").by(KUEUE)
        return replace(explanation, gated=hold, remarks=added)
    coming: Iterable[str] = ()
    # A rollout may free quota. Any other refusal applies to all replicas.
    if not isinstance(subject, Pod) and (refused is None or refused.startswith("exceeded quota")):
        stored = _as_stored(given, existing, framework)
        with unknown:
            coming = tuple(describe_replicas(subject, given.previous(subject), stored, configuration, seed))
    return replace(
        explanation, remarks=(*added, *coming, *explanation.remarks, *find_warnings(given, framework, explanation))
    )


def _apply_others(
    given: Manifests, objects: list[KubeObject], subject: KubeObject, queues: Queues
) -> tuple[Submission | None, tuple[str, ...]]:
    """Admit manifests that compete for quota as ``ksched compare`` does, and keep only the bare Pods that get in.

    Returns:
        The outcome for ``subject`` if there was one, and remarks.
    """
    if has_run(objects):
        if names_queue(subject, queues) and not subject.metadata.uid:
            return None, ("Kueue's quotas are not checked in a running cluster: it may hold the pod",)
        return None, ()
    if not queues and not given.every(ResourceQuota):
        return None, ()
    try:
        applied = with_first_pods(objects, "the manifests", queues)
    except InputError as error:  # one pod can be explained among any number of replicas
        return None, (f"the quota that other manifests take is not counted: {error.message}",)
    assert applied is not None
    own = None
    remarks = list(applied.warnings)
    for submission in applied.submissions:
        source = submission.source
        if (source.KIND, source.key) == (subject.KIND, subject.key):
            own = submission
        elif isinstance(source, Pod) and submission.refusal:
            given.remove(source)
        elif isinstance(source, Pod):
            given.put([source])
    if isinstance(subject, Job) and names_queue(subject, queues):
        given.put([subject.replaced(spec=subject.spec.replaced(suspend=False))])
    if own is not None and own.pods and own.hold:
        remarks.append(f"Kueue admits only {count(len(own.pods), 'pod')}: {own.hold}")
    if own is not None and own.refusal and _has_competitor(own, applied.submissions):
        remarks.append(f"after the workloads before it, it gets {count(len(own.pods), 'pod')}: {own.refusal}")
    return own, tuple(remarks)


def _has_competitor(own: Submission, submissions: list[Submission]) -> bool:
    """Return whether an earlier workload has pods in the namespace. The count of replicas leaves those out."""
    for other in submissions:
        if other is own:
            break
        if other.pods and not isinstance(other.source, Pod) and other.source.namespace == own.source.namespace:
            return True
    return False


def _as_stored(given: Manifests, objects: list[KubeObject], framework: Framework) -> Iterator[KubeObject]:
    """Yield the objects, with pods as the api-server would have stored them."""
    for obj in objects:
        if not isinstance(obj, Pod):
            yield obj
        elif obj.key not in given.out_of_range:
            yield given.admitted(obj, framework.profile.features)


def _explain_unbound(
    given: Manifests, framework: Framework, target: PodToExplain, pod: PodView, fit_on: tuple[str, ...]
) -> Explanation:
    """Explain the scheduling of an unbound pod, including preemption and remedies."""
    cycle, daemon_set = framework.new_cycle(pod), isinstance(target.workload, DaemonSet)
    explanation = explain(framework, pod, cycle, fit_on=fit_on)
    if daemon_set and explanation.decision.feasible:
        rejected = explanation.rejections().drop_duplicates(["plugin", "reason"])["node"]
        explanation = explain(framework, pod, cycle, fit_on=dict.fromkeys((*fit_on, *rejected)))
    if explanation.decision.node is None and cycle.failure is not None:
        framework.post_filter(cycle, pod, explanation.decision)
        explanation = replace(
            explanation, remarks=tuple(find_choice(given, framework, cycle, pod, explanation.decision))
        )
    if explanation.decision.node is None:
        nodes = dict.fromkeys((*fit_on, *explanation.nearest))
        explanation = replace(explanation, another_node={name: _obstacles(framework, pod, name) for name in nodes})
    stateful_set = target.workload if isinstance(target.workload, StatefulSet) else None
    return replace(
        explanation,
        notes=tuple(given.notes),
        title=target.title,
        on_every_node=daemon_set,
        gated=framework.pre_enqueue(pod),
        missing=tuple(find_missing(given, pod, explanation.decision, stateful_set)),
    )


def _profile_of(pod: PodView, configuration: SchedulerConfiguration) -> Profile:
    wanted = pod.scheduler_name
    profile = configuration.profile(wanted)
    if profile is None:
        known = ", ".join(repr(p.scheduler_name) for p in configuration.profiles)
        raise InputError(
            f"pod {pod.key!r} requests scheduler {wanted!r}, which has no profile: only a scheduler of that name can "
            "schedule it",
            hint=f"profiles are for: {known}; give that scheduler's policy with --policy, and its name with "
            f"--scheduler-name {quoted(wanted)}",
        )
    return profile
