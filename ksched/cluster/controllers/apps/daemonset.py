"""The DaemonSet controller: one pod on every eligible node (pkg/controller/daemon)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ksched.cluster.apiserver.errors import ApiError, modified
from ksched.cluster.controllers.apps.daemon_census import Census, Censuses
from ksched.cluster.controllers.apps.daemon_pods import DaemonRollout, age, allows_surge, new_pod
from ksched.cluster.controllers.apps.revisions import REVISION_LABEL, Revisions, data_of, template_hash
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.events import WARNING
from ksched.cluster.controllers.common.owned import Owned, Written
from ksched.cluster.controllers.common.pods import available_in, is_finished, ready_since
from ksched.cluster.controllers.common.status import same_status
from ksched.cluster.controllers.common.workqueue import Steps, call, checked
from ksched.objects.apis.apps import ControllerRevision, DaemonSet
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.daemons import DaemonNodes
from ksched.objects.machinery.meta import LabelSelector
from ksched.objects.wellknown import RECORDED, SUCCEEDED
from ksched.sim.kernel import MINUTE, SECOND

_MAX_BACKOFF = 15 * MINUTE

_MAX_WORKERS = 2
"""Upstream's --concurrent-daemonset-syncs."""


class DaemonSetController(Controller):
    """Keys are ``namespace/name`` of DaemonSets."""

    COMPONENT = "daemonset-controller"

    def __init__(self, context: Context) -> None:
        super().__init__(context, min(context.config.workers, _MAX_WORKERS))
        self._burst = context.config.burst_replicas
        self._sets = context.informer(DaemonSet)
        self._nodes = context.informer(Node)
        self._written = Written(context, (Pod, DaemonSet))
        self._pods = Owned(context, Pod, DaemonSet, self.queue.add, self._written)
        self._revisions = Revisions(context, DaemonSet, self.queue.add)
        self._censuses = Censuses(context)
        self._failures: dict[tuple[object, ...], tuple[int, int]] = {}
        """Time of the last failure and back-off, by DaemonSet, generation and node (client-go util/flowcontrol)."""
        self._sets.follow(self._enqueue, self._pods.owner_deleted)
        self._nodes.add_handler(self._node_changed, self._node_updated, self._censuses.node_changed)

    # -- events -----------------------------------------------------------------------------------------------

    def _node_updated(self, old: Node, new: Node) -> None:
        if old.metadata.labels != new.metadata.labels or old.spec.taints != new.spec.taints:
            self._node_changed(new)

    def _node_changed(self, node: Node) -> None:
        """Enqueue the DaemonSets that the node affects."""
        self._censuses.node_changed(node)
        for daemon_set in self._sets.list():
            wanted, may_stay = DaemonNodes(daemon_set.spec.template.spec).on(node)
            if self._censuses.of(daemon_set).is_bound_to(node.name):
                if not may_stay or daemon_set.status.number_misscheduled:
                    self._enqueue(daemon_set)
            elif wanted:
                self._enqueue(daemon_set)

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: str) -> Steps:
        """Reconcile a DaemonSet's pods and status."""
        if not self._written.is_shown(key):
            raise modified("daemonsets.apps", key)
        daemon_set = self._sets.find(key)
        if daemon_set is None or RECORDED in daemon_set.metadata.annotations:
            self._pods.expectations.forget(key)
            self._written.forget(key)
            return
        if daemon_set.spec.selector == LabelSelector() or daemon_set.metadata.deletion_timestamp is not None:
            return
        current, old = yield from self._history(daemon_set)
        digest = current.metadata.labels[REVISION_LABEL]
        may_act, failure = self._pods.expectations.satisfied(key), None
        if may_act:
            try:
                yield from self._manage(daemon_set, digest)
                if self._pods.expectations.satisfied(key):
                    yield from self._roll(daemon_set, digest)
                yield from self._clean_up(daemon_set, old)
            except ApiError as error:
                failure = error
        yield from self._update_status(daemon_set, digest, may_act)
        if failure is not None:
            raise failure

    def _census(self, daemon_set: DaemonSet, digest: str) -> Any:
        """Adopt and release pods, and return the current census."""
        census = self._censuses.of(daemon_set)
        if census.disputed:
            # The informer does not show the result yet, so this census serves one step.
            pods = yield from self._pods.claim(daemon_set)
            census = Census(self._context, daemon_set, pods)
        census.refresh(daemon_set, digest)
        return census

    # -- pods -------------------------------------------------------------------------------------------------

    def _manage(self, daemon_set: DaemonSet, digest: str) -> Any:
        """Create missing pods and delete failed, surplus or misplaced ones."""
        census = yield from self._census(daemon_set, digest)
        if not census.unsettled:
            return
        create: list[str] = []
        delete: list[Pod] = []
        may_surge = allows_surge(daemon_set)
        for node in self._censuses.nodes_named(census.unsettled):
            wanted, may_stay = census.eligibility(node)
            pods = census.pods_on(node.name)
            if not pods:
                create += [node.name] * wanted
                continue
            staying = [pod for pod in pods if pod.metadata.deletion_timestamp is None]
            if not may_stay:
                delete += staying
                continue
            running = [pod for pod in staying if not is_finished(pod)]
            delete += [pod for pod in staying if is_finished(pod) and self._may_delete(daemon_set, pod, node.name)]
            if may_surge:
                create += [node.name] * (wanted and not running)
                delete += self._surplus(daemon_set, running, digest)
            else:
                delete += sorted(running, key=age)[1:]
        delete += census.stranded()
        yield from self._apply(daemon_set, digest, create, delete)

    def _may_delete(self, daemon_set: DaemonSet, pod: Pod, node: str) -> bool:
        """Return whether a finished pod's deletion back-off has expired."""
        found = f"daemon pod {pod.namespace}/{pod.name} on node {node}, will try to"
        if pod.status.phase == SUCCEEDED:
            self._record(daemon_set, "SucceededDaemonPod", f"Found succeeded {found} delete it")
            return True
        key = (daemon_set.metadata.uid, daemon_set.status.observed_generation, node)
        now = self._kernel.now
        since, wait = self._failures.get(key, (now, 0))
        if now - since < wait:
            self.queue.add_after(daemon_set.key, wait)
            return False
        is_reset = now - since > 2 * _MAX_BACKOFF
        self._failures[key] = now, SECOND if is_reset or not wait else min(2 * wait, _MAX_BACKOFF)
        self._record(daemon_set, "FailedDaemonPod", f"Found failed {found} kill it", WARNING)
        return True

    def _surplus(self, daemon_set: DaemonSet, running: Sequence[Pod], digest: str) -> list[Pod]:
        """Return all pods except the oldest updated one and, until that is available, the oldest old one."""
        pods = sorted(running, key=age)
        new = [pod for pod in pods if pod.metadata.labels.get(REVISION_LABEL) == digest]
        old = [pod for pod in pods if pod not in new]
        surplus = new[1:] + old[1:]
        if new and old and (ready_since(old[0]) is None or self._is_available(daemon_set, new[0])):
            surplus.append(old[0])
        return surplus

    def _is_available(self, daemon_set: DaemonSet, pod: Pod) -> bool:
        return available_in(pod, daemon_set.spec.min_ready_seconds or 0, self._clock) == 0

    def _roll(self, daemon_set: DaemonSet, digest: str) -> Any:
        """Replace some pods of an old template."""
        strategy = daemon_set.spec.update_strategy
        if strategy is None or strategy.type != "RollingUpdate":
            return
        census = yield from self._census(daemon_set, digest)
        if not census.outdated:
            return
        wanted = census.wanted
        rollout = DaemonRollout(
            daemon_set, digest, lambda pod: self._is_available(daemon_set, pod), wanted.__contains__
        )
        # Upstream's order is random. This one does not depend on the order in which the pods were observed.
        moves = rollout.next_moves(census.by_node(), len(wanted))
        yield from self._apply(daemon_set, digest, moves.create, moves.delete)

    def _apply(self, daemon_set: DaemonSet, digest: str, create: Sequence[str], delete: Sequence[Pod]) -> Any:
        key, failure, other = daemon_set.key, None, None
        if create:
            pods = [new_pod(daemon_set, digest, node) for node in create[: self._burst]]
            _, failure = yield from self._pods.create(key, pods)
        if delete:
            _, other = yield from self._pods.delete(key, delete[: self._burst])
        error = failure or other
        if error is not None:
            raise error

    # -- revisions --------------------------------------------------------------------------------------------

    def _history(self, daemon_set: DaemonSet) -> Any:
        """Return the current revision and the old ones."""
        revisions = yield from self._revisions.of(daemon_set)
        data = data_of(daemon_set.spec.template)
        same = [revision for revision in revisions if revision.data == data]
        old = [revision for revision in revisions if revision.data != data]
        number = max((revision.revision or 0 for revision in old), default=0) + 1
        if not same:
            created = yield from self._snapshot(daemon_set, number)
            return created, old
        if (same[-1].revision or 0) < number:
            yield from self._revisions.renumber(same[-1], number)
        return same[-1], old

    def _snapshot(self, daemon_set: DaemonSet, number: int) -> Any:
        digest = template_hash(daemon_set.spec.template, daemon_set.status.collision_count)
        name = f"{daemon_set.name}-{digest}"
        created, error = yield from self._revisions.create(daemon_set, name, {REVISION_LABEL: digest}, number)
        if error is None:
            return created
        if not error.is_already_exists:
            raise error
        existing = yield from checked(self._client.get, ControllerRevision, daemon_set.namespace, name)
        if existing.data == data_of(daemon_set.spec.template):
            return existing
        # Another template has the same hash: counting the collision changes the hash of the next try.
        collisions = (daemon_set.status.collision_count or 0) + 1
        status = daemon_set.status.replaced(collision_count=collisions)
        yield call(self._client.update_status, daemon_set.replaced(status=status))
        raise error

    def _clean_up(self, daemon_set: DaemonSet, old: list[ControllerRevision]) -> Any:
        """Delete the oldest unused revisions beyond the history limit."""
        limit = daemon_set.spec.revision_history_limit
        surplus = len(old) - (10 if limit is None else limit)
        if surplus <= 0:
            return
        pods = yield from self._pods.claim(daemon_set)
        in_use = {pod.metadata.labels.get(REVISION_LABEL) for pod in pods}
        unused = [revision for revision in old if revision.metadata.labels.get(REVISION_LABEL) not in in_use]
        yield from self._revisions.delete(unused[:surplus])

    # -- status -----------------------------------------------------------------------------------------------

    def _update_status(self, daemon_set: DaemonSet, digest: str, has_acted: bool) -> Any:
        """Write a changed status, retrying once on conflict."""
        census = yield from self._census(daemon_set, digest)
        counts = dict(census.counts)
        if counts["number_ready"] != counts["number_available"]:
            self.queue.add_after(daemon_set.key, (daemon_set.spec.min_ready_seconds or 0) * SECOND)
        known = daemon_set.status
        is_observed = (known.observed_generation or 0) >= (daemon_set.metadata.generation or 0)
        if same_status(known.replaced(**counts), known) and is_observed:
            return
        if has_acted:
            counts["observed_generation"] = daemon_set.metadata.generation or 0
        written, error = yield call(self._client.update_status, daemon_set.replaced(status=known.replaced(**counts)))
        if error is not None:
            stored = yield from checked(self._client.get, DaemonSet, daemon_set.namespace, daemon_set.name)
            status = stored.status.replaced(**counts)
            written = yield from checked(self._client.update_status, stored.replaced(status=status))
        self._written.note(daemon_set.key, written)
