"""Enables the plugins that stand for what a scenario's custom resources need: Kueue and Coscheduling."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from ksched.documents import read_documents
from ksched.errors import InputError
from ksched.framework.gangs import tracked_gang
from ksched.objects import KubeObject
from ksched.objects.kueue_labels import QUEUE_NAME
from ksched.objects.manifests import each_object
from ksched.objects.unmodelled import KUEUE_GROUP, KUEUE_KINDS, group_of
from ksched.runs.builder import AssembledCluster
from ksched.runs.run_spec import SchedulerSource

KUEUE = "Kueue"
READ_BY_KUEUE = frozenset((KUEUE_GROUP, kind) for kind in KUEUE_KINDS)


def has_kueue_objects(path: Path) -> bool:
    """Return whether a scenario has queues. Raise InputError for those that come after its start."""
    found = is_late = False
    for document in read_documents(path, "scenario file"):
        if isinstance(document.data, Mapping) and "kind" not in document.data:
            is_late |= str(document.data.get("at", 0)).rstrip("smh") != "0"
            continue
        for data, at in each_object(document):
            if (group_of(data.get("apiVersion")), data.get("kind")) not in READ_BY_KUEUE:
                continue
            if is_late:
                problem = f"Kueue's objects cannot change during a scenario, and this {data['kind']} follows an 'at'"
                raise InputError(problem, where=document.place(at), hint="move it before the first step")
            found = True
    return found


def with_kueue(source: SchedulerSource, path: Path) -> SchedulerSource:
    """Enable Kueue with the objects of a scenario file, in each profile that does not disable it."""
    return replace(
        source, data={**source.data, "profiles": [_reading(one, path, source) for one in source.data["profiles"]]}
    )


def _reading(profile: dict[str, Any], path: Path, source: SchedulerSource) -> dict[str, Any]:
    plugins = profile.get("plugins") or {}
    multi = plugins.get("multiPoint") or {}
    if any(map(_is_kueue, multi.get("disabled") or ())):
        return profile
    if not any(_is_kueue(entry) for point in plugins.values() for entry in (point or {}).get("enabled") or ()):
        plugins = {**plugins, "multiPoint": {**multi, "enabled": [*(multi.get("enabled") or ()), {"name": KUEUE}]}}
    entries = profile.get("pluginConfig") or []
    own: dict[str, Any] = next(filter(_is_kueue, entries), {"name": KUEUE})
    args = own.get("args") or {}
    if args.get("file"):
        problem = f"Kueue's objects are both in the scenario and in {args['file']}"
        raise InputError(problem, where=str(path), hint="keep them in one file")
    configured = [
        *(entry for entry in entries if entry is not own),
        {**own, "args": {**args, "file": str(path.resolve())}},
    ]
    return {**profile, "plugins": plugins, "pluginConfig": configured}


def _is_kueue(entry: object) -> bool:
    return isinstance(entry, Mapping) and str(entry.get("name")).rpartition(":")[2] == KUEUE


def addon_warnings(cluster: AssembledCluster, applied: list[KubeObject]) -> Iterator[str]:
    """Yield the warnings of job policies, and warn of queues and gangs that no plugin reads."""
    scheduler = cluster.scheduler
    pods = list(cluster.pods().values())
    if scheduler.jobs is not None:
        yield from scheduler.jobs.planner.warnings
    if not any(KUEUE in framework.plugins for framework in scheduler.frameworks.values()):
        queued = next((obj for obj in (*applied, *pods) if QUEUE_NAME in obj.metadata.labels), None)
        if queued is not None:
            yield (
                f"{queued.KIND} {queued.key} has the label {QUEUE_NAME}, but Kueue is not enabled, so no quota applies "
                "and suspended Jobs stay suspended: add a ClusterQueue and a LocalQueue"
            )
    if not any(framework.permits for framework in scheduler.frameworks.values()):
        gang = next(filter(None, map(tracked_gang, pods)), None)
        if gang is not None:
            yield f"the pods of the gang {gang} start one by one: write policy: {{plugins: [Coscheduling]}}"
