"""Resolve a name in a call as a cluster would: to a Service and the pods of its selector, a workload or an app."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from ksched.common.nouns import first_of
from ksched.errors import InputError, nearest
from ksched.objects.core.networking import Service
from ksched.objects.wellknown import APP_LABEL, STATEFUL_POD_NAME_LABEL
from ksched.tables.network import JobKey
from ksched.traces.replaying.pod_metadata import label_text

_APP_LABELS = (APP_LABEL, "app.kubernetes.io/name")
_HOST = re.compile(r"(?P<name>[^.:/]+)(\.(?P<namespace>[^.:]+)(\.svc(\.[^:]+)?)?)?\.?(:\d+)?")
"""The DNS name of a Service, as short as a pod's search path allows, perhaps with a port."""
_POD_HOST = re.compile(r"(?P<prefix>([^/]+/)?)(?P<pod>[^./]+-\d+)\.(?P<service>.+)")
"""The DNS name of a StatefulSet's pod."""


class Workload(NamedTuple):
    """A job, the ``names`` of its service with the unique one first, and the distinct ``labels`` of its pods."""

    job: JobKey
    names: Sequence[str]
    labels: Sequence[Mapping[str, str]] = ()
    app: str | None = None


class Target(NamedTuple):
    """What a name stands for. It has no ``selector`` if it is a workload's own name.

    It ``is_partial`` if the selector matches only some pods of the jobs.
    """

    jobs: list[JobKey]
    selector: Mapping[str, str] | None = None
    service: Service | None = None
    is_partial: bool = False

    @property
    def is_pod(self) -> bool:
        """Whether callers address one pod directly."""
        return self.is_partial and self.service is None


class Directory:
    """The workloads and Services of a cluster. Errors name ``where`` they come from."""

    def __init__(self, workloads: Iterable[Workload], services: Iterable[Service], where: str) -> None:
        self.where = where
        self._by_app: dict[str, list[JobKey]] = {}
        self._by_name: dict[str, dict[str, list[JobKey]]] = {}
        """For each spelling, the jobs of each workload that it may mean."""
        self._by_label: defaultdict[tuple[str, str], list[Workload]] = defaultdict(list)
        for workload in workloads:
            for name in {*workload.names, workload.job[1]}:
                self._by_name.setdefault(name, {}).setdefault(workload.names[0], []).append(workload.job)
            if workload.app is not None:
                self._by_app.setdefault(workload.app, []).append(workload.job)
            for label in {label for labels in workload.labels for label in labels.items()}:
                self._by_label[label].append(workload)

        self._services: dict[str, dict[str, Target]] = {}
        """By name and namespace."""
        self._services_of: defaultdict[JobKey, list[Service]] = defaultdict(list)
        for service in services:
            if service.spec.selector:
                self._add_service(service)

    def _add_service(self, service: Service) -> None:
        selector = service.spec.selector
        jobs = []
        is_partial = False
        for workload in min((self._by_label.get(label, []) for label in selector.items()), key=len):
            matches = [selector.items() <= labels.items() for labels in workload.labels]
            if workload.job[0] != service.namespace or not any(matches):
                continue
            jobs.append(workload.job)
            if all(matches):
                self._services_of[workload.job].append(service)
            else:
                is_partial = True
        if jobs:
            target = Target(jobs, selector, service, is_partial)
            self._services.setdefault(service.name, {})[service.namespace] = target

    @property
    def names(self) -> list[str]:
        """The names that a message may suggest."""
        return sorted({*self._by_app, *self._by_name, *self._services})

    def nearest(self, name: str) -> str | None:
        """Suggest a name for an unknown one. A shared namespace does not make two names similar."""
        if nearest(name.rpartition("/")[2], self.names) is None:
            return None
        return nearest(name, self.names)

    def services_of(self, target: Target) -> list[Service]:
        """List the Services through which a call may reach a target."""
        if target.is_pod:
            return []
        return [target.service] if target.service is not None else self._services_of.get(target.jobs[0], [])

    def qualified(self, name: str, caller: Target | None) -> str:
        """Add the caller's namespace to a short name that a Service of another namespace has too, as DNS does."""
        namespaces = {namespace for namespace, _ in caller.jobs} if caller else set()
        if len(namespaces) != 1:
            return name
        (namespace,) = namespaces
        pod_host = _POD_HOST.fullmatch(name)
        short = (pod_host["service"] if pod_host else name).partition(":")[0]
        candidates = self._services.get(short, {})
        is_local = namespace in candidates or f"{namespace}/{short}" in self._by_name
        if is_local and candidates.keys() - namespaces and "/" not in name:
            return f"{namespace}/{name}"
        return name

    def hides_workload(self, name: str, target: Target) -> bool:
        """Return whether a name means a Service whose jobs differ from those of the workload of that name."""
        workloads = self._by_name.get(name, {}).values()
        return target.service is not None and bool(workloads) and target.jobs not in workloads

    def workload_jobs(self, names: Iterable[str]) -> set[JobKey]:
        """Return the jobs that some names call by the name of their workload, and not by that of a Service."""
        own = (name for name in names if name.rpartition("/")[2] not in self._services)
        return {job for name in own for jobs in self._by_name.get(name, {}).values() for job in jobs}

    def resolve(self, name: str, named_jobs: Collection[JobKey] | None) -> Target | None:
        """Return what a name stands for. Raise InputError if that is ambiguous.

        A Service precedes a workload of its name, unless ``named_jobs`` has another of its workloads: then the table
        lists workloads. With None, the workload always comes first.
        """
        if name in self._by_app:
            return Target(self._by_app[name], {APP_LABEL: label_text(name)})
        if named_jobs is None and (workload := self._workload(name)):
            return workload
        spelling = _without_domain(name)
        service = self._service(spelling)
        if service is None:
            return self._workload(name) or self._app(name) or self._workload(spelling) or self._pod(name)
        if named_jobs and any(job in named_jobs for job in service.jobs):
            return self._workload(name) or service
        return service

    def _service(self, spelling: str) -> Target | None:
        namespace, _, name = spelling.rpartition("/")
        candidates = self._services.get(name, {})
        if namespace:
            return candidates.get(namespace)
        self._require_one(name, [f"{namespace}/{name}" for namespace in candidates])
        return next(iter(candidates.values()), None)

    def _workload(self, name: str) -> Target | None:
        candidates = self._by_name.get(name, {})
        self._require_one(name, candidates)
        return next(map(Target, candidates.values()), None)

    def _pod(self, name: str) -> Target | None:
        host = _POD_HOST.fullmatch(name.lower())
        if host is None:
            return None
        service = self._service(_without_domain(host["prefix"] + host["service"]))
        if service is None:
            return None
        owners = self._by_label.get((STATEFUL_POD_NAME_LABEL, host["pod"]), [])
        jobs = [workload.job for workload in owners if workload.job in service.jobs]
        if not jobs:
            return None
        return Target(jobs, {STATEFUL_POD_NAME_LABEL: host["pod"]}, is_partial=True)

    def _app(self, spelling: str) -> Target | None:
        namespace, _, name = spelling.rpartition("/")
        for key in _APP_LABELS:
            labelled = self._by_label.get((key, name), [])
            jobs = [workload.job for workload in labelled if namespace in ("", workload.job[0])]
            if jobs:
                self._require_one(name, {f"{own}/{name}" for own, _ in jobs})
                return Target(jobs, {key: name})
        return None

    def _require_one(self, name: str, candidates: Collection[str]) -> None:
        if len(candidates) > 1:
            hint = f"write one of {first_of(sorted(candidates), 3)}"
            raise InputError(f"traffic: several services are called {name!r}", where=self.where, hint=hint)


def _without_domain(name: str) -> str:
    """Convert ``db.shop.svc.cluster.local:5432`` to ``shop/db``."""
    prefix, _, address = name.lower().rpartition("/")
    host = _HOST.fullmatch(address)
    if host is None:
        return name
    # A table's namespace column also prefixes the DNS names that have their own.
    namespace = host["namespace"] or prefix
    return f"{namespace}/{host['name']}" if namespace else host["name"]
