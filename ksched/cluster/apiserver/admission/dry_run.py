"""Admit a pod without an api-server, for questions about manifests and dumps."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

from ksched.cluster.apiserver.admission.plugin import Plugin
from ksched.cluster.apiserver.admission.resource_quota import check_quotas
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.quota import total_usage
from ksched.objects import KubeObject, Pod
from ksched.objects.core.limits import ResourceQuota
from ksched.objects.kinds import violations


def dry_run(pod: Pod, plugins: Sequence[Plugin], quotas: list[ResourceQuota]) -> tuple[Pod, str | None]:
    """Return a new pod as admission mutates it, and the first reason to reject it, if any."""
    # Sketches and reduced dumps lack required fields, so only what admission makes invalid counts.
    tolerated = {(error.path, error.body) for error in violations(pod).found}
    reasons: list[str] = []
    for plugin in plugins:
        with _collect_rejection(reasons):
            pod = plugin.create(pod)
    reasons += [f"{e.path}: {e.body}" for e in violations(pod).found if (e.path, e.body) not in tolerated]
    with _collect_rejection(reasons):
        for plugin in plugins:
            plugin.check(pod, None)
        check_quotas(quotas, pod, None)
    return pod, next(iter(reasons), None)


@contextmanager
def _collect_rejection(reasons: list[str]) -> Iterator[None]:
    try:
        yield
    except ApiError as error:
        reasons.append(error.message.split(" is forbidden: ", 1)[-1])


def with_status(quota: ResourceQuota, objects: Iterable[KubeObject]) -> ResourceQuota:
    """Complete a quota's status from these objects, as the quota controller would."""
    used = total_usage(quota, objects)
    status = quota.status
    return quota.replaced(status=status.replaced(hard=status.hard or quota.spec.hard, used={**used, **status.used}))
