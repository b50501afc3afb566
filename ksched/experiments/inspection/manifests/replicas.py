"""Count the pods of a workload that get a node, by running the cluster model until it makes no more progress."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Any

from ksched.cluster.apiserver.cacher import WatchEvent
from ksched.cluster.controllers.apps import rollout
from ksched.cluster.controllers.apps.revisions import REVISION_LABEL, data_of
from ksched.cluster.controllers.common.pods import is_active
from ksched.cluster.controllers.jobs.tracking import finished_condition
from ksched.common.nouns import count
from ksched.experiments.inspection.manifests.model import WorkloadModel
from ksched.experiments.inspection.manifests.target import is_owned, next_job, wanted_pods
from ksched.framework.configure.profile import SchedulerConfiguration
from ksched.framework.explain.obstacles import first
from ksched.objects import KubeObject, Pod
from ksched.objects.apis.apps import ControllerRevision, DaemonSet, Deployment, ReplicaSet, StatefulSet
from ksched.objects.apis.batch import CronJob, Job
from ksched.runs.rollouts import Progress, why_pending
from ksched.units import SECOND

MAX_PODS = 10_000
"""The count stops after so many pods were created."""
MAX_VISITS = 500_000
"""The count also stops after so many visits to pods: a controller visits all replicas in each step of a rollout."""


def describe_replicas(
    workload: Any, previous: Any, objects: Iterable[KubeObject], configuration: SchedulerConfiguration, seed: int
) -> Iterator[str]:
    """Say how many pods get a node once a workload replaces its ``previous`` state, and what stops the others."""
    title = f"{workload.KIND} {workload.name}"
    if isinstance(workload, CronJob) and not workload.spec.suspend:
        workload = previous = next_job(workload)
    if isinstance(workload, Job | CronJob) and workload.spec.suspend:
        yield f"{title} is suspended (spec.suspend): it creates no pods until that is false"
    elif isinstance(previous, Job) and finished_condition(previous) is not None:
        yield f"{title} has finished, and creates no more pods"
    elif wanted_pods(workload) == 0:
        yield f"{title} requests no pods: spec.replicas or spec.parallelism is 0"
    elif workload.spec.template.spec.node_name:
        yield f"the pods of {title} are not counted: spec.nodeName bypasses the scheduler"
    else:
        existing = list(objects)
        run = _Run(
            WorkloadModel(_capped(workload, len(existing) + MAX_PODS + 1), previous, existing, configuration, seed)
        )
        run.finish()
        yield from _describe(run, wanted_pods(workload))


def _capped(workload: KubeObject, replicas: int) -> KubeObject:
    """Limit a StatefulSet, whose controller handles all replicas in one sync that cannot be stopped."""
    if isinstance(workload, StatefulSet) and _wanted(workload) > replicas:
        return workload.replaced(spec=workload.spec.replaced(replicas=replicas))
    return workload


class _Run:
    """Advances a model, and follows its progress and cost."""

    def __init__(self, model: WorkloadModel) -> None:
        self.model = model
        min_ready_s = getattr(model.workload.spec, "min_ready_seconds", None) or 0
        self.progress = Progress(model.cluster, model.initial, min_ready_s * SECOND)
        self._visits = 0
        model.cluster.api.observe(Pod, lambda event: self._check_limits())
        model.cluster.api.observe(type(model.workload), self._workload_changed)

    @property
    def is_cut_short(self) -> bool:
        return self.progress.created > MAX_PODS or self._visits > MAX_VISITS

    def finish(self) -> None:
        """Run until nothing has happened for longer than any controller waits."""
        self.model.start()
        self.progress.run(until=lambda: self.is_cut_short)

    def _check_limits(self) -> None:
        if self.is_cut_short:
            self.model.stop_workload()

    def _workload_changed(self, event: WatchEvent) -> None:
        self._visits += min(_wanted(event.object), self.progress.known_pods)
        self._check_limits()


def _wanted(workload: KubeObject) -> int:
    if isinstance(workload, DaemonSet):
        return workload.status.desired_number_scheduled or 0
    return wanted_pods(workload) or 0


def _new_and_old(model: WorkloadModel, workload: Any, pods: Iterable[Pod]) -> tuple[list[Pod], list[Pod]]:
    """Return the workload's active pods of its present template, and those of earlier ones."""
    owners = [workload]
    if isinstance(workload, Deployment):
        owners = list(model.cluster.objects(ReplicaSet).values())
    own = [pod for pod in pods if is_active(pod) and any(is_owned(pod, owner) for owner in owners)]
    new = own
    if isinstance(workload, Deployment):
        newest = rollout.newest(workload, owners)
        new = [pod for pod in own if newest is not None and is_owned(pod, newest)]
    elif isinstance(workload, StatefulSet | DaemonSet):
        data = data_of(workload.spec.template)
        revisions = [
            revision for revision in model.cluster.objects(ControllerRevision).values() if revision.data == data
        ]
        names = {revision.metadata.labels.get(REVISION_LABEL, revision.name) for revision in revisions}
        new = [pod for pod in own if pod.metadata.labels.get(REVISION_LABEL) in names]
    keys = {pod.key for pod in new}
    return new, [pod for pod in own if pod.key not in keys]


def _describe(run: _Run, requested: int | None) -> Iterator[str]:
    model = run.model
    workload = model.cluster.objects(type(model.workload)).get(model.workload.key, model.workload)
    wanted = requested or _wanted(workload)
    before = [obj for obj in model.initial if isinstance(obj, Pod) and obj.spec.node_name]
    after = model.cluster.pods()
    running, outdated = _new_and_old(model, workload, before)
    new, old = _new_and_old(model, workload, after.values())
    existing = {pod.metadata.uid for pod in running}
    nodes = [pod.spec.node_name for pod in new if pod.spec.node_name and pod.metadata.uid not in existing]
    lacking = wanted - len(running)
    if lacking <= 0 or (wanted == 1 and not outdated):
        return  # the explanation of the next pod says it all
    text = f"{len(running)} of {count(wanted, 'new pod' if outdated else 'pod')} have a node; there is capacity for "
    if len(nodes) >= lacking:
        yield f"{text}the other {lacking}"
        if outdated and not old:
            yield "the rollout completes, with the capacity and quota that the old pods free"
    elif run.is_cut_short:
        yield f"{text}at least {len(nodes)} more (the count stopped early)"
    else:
        places = [f"{number} on {node}" for node, number in sorted(Counter(nodes).items())]
        where = f" ({first(places)})" if places else ""
        yield f"{text}{len(nodes)} more{where}, then {_obstacle(run, workload, [*new, *old])}"
        if outdated:
            remaining = sum(bool(pod.spec.node_name) for pod in old)
            yield f"the rollout stops with {remaining} of {count(len(outdated), 'old pod')} left"
    own = {pod.key for pod in (*running, *outdated)}
    victims = sorted(pod.key for pod in before if is_active(pod) and pod.key not in own and pod.key not in after)
    if victims:
        yield f"these replicas preempt {count(len(victims), 'pod')}: {first(victims)}"


def _obstacle(run: _Run, workload: Any, pods: list[Pod]) -> str:
    """Say why no further pod gets a node: the messages of the scheduler and the api-server, or else a setting."""
    reasons = []
    pending = next((pod for pod in pods if not pod.spec.node_name), None)
    if pending is not None:
        reasons.append(why_pending(pending))
    failures = run.model.failures
    if failures.last and failures.last_ns > run.progress.last_ns:  # the controller is still retrying
        reasons.append(f"the api-server refuses more: {failures.last}")
    if reasons:
        return "; ".join(reasons)
    if isinstance(workload, Deployment) and workload.spec.paused:
        return "spec.paused holds the others back"
    if isinstance(workload, StatefulSet | DaemonSet):
        return "spec.updateStrategy holds the others back"
    return "its controller creates no more"
