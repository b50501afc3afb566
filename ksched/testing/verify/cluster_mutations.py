"""Mutation tests of the cluster invariants: each mutation is a deliberate bug that one invariant must detect.

python -m ksched.testing.verify.cluster_mutations
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Annotated, Any, NamedTuple
from unittest.mock import patch

import typer

from ksched.cluster.apiserver import deletion, server, subresources
from ksched.cluster.apiserver.cacher import Cacher, Watcher
from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.controllers.common.owned import Expectations
from ksched.cluster.controllers.jobs import tracking as job_tracking
from ksched.cluster.controllers.jobs.job import JobController
from ksched.cluster.kubelet import kubelet
from ksched.cluster.kubelet.node.admission import Needs, NodeAllocation
from ksched.cluster.kubelet.pods import status
from ksched.cluster.kubelet.pods.status_manager import StatusManager
from ksched.cluster.kubelet.pods.worker import PodWorker
from ksched.cluster.scheduler.event_handlers import EventHandlers
from ksched.framework import SchedulerCache, SchedulingQueue
from ksched.objects.apis.batch import JobStatus
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.meta import KubeObject
from ksched.testing.verify import cluster_invariants as invariants
from ksched.testing.verify.cluster_invariants import Invariant
from ksched.testing.verify.cluster_swarm import play

SEEDS = 30
"""Number of histories within which every mutation must be detected."""

_bound: Callable[..., Pod] = subresources.bound
_begin_deletion, _counted = deletion.begin_deletion, job_tracking._counted
_create, _watch, _release = Client.create, Cacher.watch, NodeAllocation.release


class Mutation(NamedTuple):
    """A bug's description, the invariant it violates and the ``(owner, name, by)`` patches that inject it.

    ``seed``: the first seed to try, which shortens the search for a failing history.
    """

    mistake: str
    invariant: Invariant
    replaced: tuple[tuple[Any, str, Any], ...]
    seed: int = 0

    @contextmanager
    def applied(self) -> Iterator[None]:
        """Apply the mutation within a context."""
        with ExitStack() as stack:
            for owner, name, by in self.replaced:
                stack.enter_context(patch.object(owner, name, by))
            yield


def do_nothing(*args: Any, **options: Any) -> None:
    pass


def bind_again(*args: Any) -> Pod:
    *others, pod = args
    return _bound(*others, pod.replaced(spec=pod.spec.replaced(node_name=None)))


def delete_at_once(kind: Any, current: Any, options: Any, clock: Any) -> Any:
    return _begin_deletion(kind, current, options._replace(grace_seconds=0), clock)


def promise(self: Client, obj: KubeObject, then: Callable[..., object] = do_nothing) -> None:
    def answered(result: Any, error: ApiError | None) -> None:
        is_lost = error is not None and error.is_temporary
        then(obj if is_lost else result, None if is_lost else error)

    _create(self, obj, answered)


def watch_from(step: int, self: Cacher, selection: Selection, revision: int, send: Callable[..., object]) -> Watcher:
    return _watch(self, selection, max(revision + step, self._forgotten), send)


def release_twice(self: NodeAllocation, needs: Needs) -> None:
    _release(self, needs)
    _release(self, needs)


def count_twice(status: JobStatus, held: set[str | None]) -> JobStatus:
    counted = _counted(status, held)
    return counted.replaced(succeeded=2 * (counted.succeeded or 0) - (status.succeeded or 0))


MUTATIONS = (
    Mutation(
        "two schedulers want each pod, and a pod that has a node can be bound",
        invariants.bound_once,
        (
            (subresources, "bound", bind_again),
            (EventHandlers, "_is_of_this_instance", lambda self, pod: True),
        ),
        seed=7,
    ),
    Mutation(
        "a machine that is back runs again what was over",
        invariants.ended_for_good,
        (
            (kubelet, "FINISHED", ()),
            (status, "FINISHED", ()),
        ),
        seed=4,
    ),
    Mutation(
        "kubelets admit every pod",
        invariants.within_capacity,
        ((NodeAllocation, "refusal", do_nothing),),
        seed=23,
    ),
    Mutation(
        "pods are deleted before their node has stopped them",
        invariants.one_pod_an_identity,
        ((server, "begin_deletion", delete_at_once),),
        seed=44,
    ),
    Mutation(
        "a client is told that an object is created when nobody could do that",
        invariants.acknowledged_writes_are_there,
        ((Client, "create", promise),),
        seed=3,
    ),
    Mutation(
        "a watch begins some revisions before the list it follows",
        invariants.nobody_goes_back_in_time,
        ((Cacher, "watch", lambda *args: watch_from(-20, *args)),),
    ),
    Mutation(
        "a watch begins some revisions after the list it follows",
        invariants.everybody_knows_what_there_is,
        ((Cacher, "watch", lambda *args: watch_from(20, *args)),),
        seed=5,
    ),
    Mutation(
        "a scheduler does not forget pods",
        invariants.schedulers_count_right,
        ((SchedulerCache, "remove_pod", do_nothing),),
    ),
    Mutation(
        "a pod that could not be placed is not queued again",
        invariants.no_pod_is_forgotten,
        (
            (SchedulingQueue, "requeue", lambda self, queued, now, **why: self.done(queued.pod.uid)),
            (SchedulingQueue, "update", do_nothing),
        ),
        seed=5,
    ),
    Mutation(
        "containers outlive their pod",
        invariants.what_runs_is_known,
        ((PodWorker, "remove_containers", do_nothing),),
    ),
    Mutation(
        "a kubelet takes back twice what a pod held",
        invariants.nodes_get_back_what_pods_held,
        ((NodeAllocation, "release", release_twice),),
    ),
    Mutation(
        "kubelets do not remove pods that have stopped",
        invariants.nothing_is_left_behind,
        ((StatusManager, "remove", do_nothing),),
    ),
    Mutation(
        "controllers wait for ever for the pods that they have made",
        invariants.workloads_are_what_they_should_be,
        ((Expectations, "satisfied", lambda self, key: key not in self._expected),),
        seed=8,
    ),
    Mutation(
        "the Job controller does not hear of pods",
        invariants.jobs_end,
        ((JobController, "_enqueue_batched", do_nothing),),
        seed=4,
    ),
    Mutation(
        "a Job counts each pod twice that succeeds",
        invariants.pods_of_jobs_are_counted_once,
        ((job_tracking, "_counted", count_twice),),
        seed=7,
    ),
)


def hunt(mutation: Mutation, most: int = SEEDS) -> int | None:
    """Return the first seed that violates the mutation's own invariant, or None."""
    seeds = range(mutation.seed, mutation.seed + most)
    with mutation.applied():
        return next(filter(partial(_finds, mutation.invariant), seeds), None)


def _finds(invariant: Invariant, seed: int) -> bool:
    try:
        return any(invariant(play(seed)))
    except Exception:
        return False


def main(seeds: Annotated[int, typer.Option(help="Seeds to try for each mutation.")] = SEEDS) -> None:
    """Make each mistake in turn and print the table."""
    missed = 0
    typer.echo("| mistake | invariant | found by seed | seconds |\n|---|---|---|---|")
    for mutation in MUTATIONS:
        start_time = time.perf_counter()
        seed = hunt(mutation, seeds)
        missed += seed is None
        found = "NOT FOUND" if seed is None else seed
        name = invariants.name_of(mutation.invariant)
        typer.echo(f"| {mutation.mistake} | {name} | {found} | {time.perf_counter() - start_time:.1f} |")
    if missed:
        raise typer.Exit(1)


if __name__ == "__main__":
    typer.run(main)
