"""Enable the plugins that a scenario's custom resources need: Kueue, TopologyAware and Coscheduling."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any

from ksched.common.documents import read_documents
from ksched.errors import InputError
from ksched.framework.groups.gangs import tracked_gang
from ksched.framework.pod_groups import GroupName
from ksched.objects import Job, KubeObject, Pod
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.kueue_labels import POD_GROUP_TOTAL, QUEUE_NAME, asks_for_topology, pod_group_name
from ksched.objects.machinery.meta import ObjectMeta
from ksched.objects.manifests import each_object
from ksched.objects.unmodelled import KUEUE_GROUP, KUEUE_KINDS, group_of
from ksched.objects.wellknown import GANG, GANG_MIN
from ksched.runs.builder import AssembledCluster
from ksched.runs.run_spec import SchedulerSource

KUEUE, TOPOLOGY_AWARE = "Kueue", "TopologyAware"
READ_BY_KUEUE = frozenset((KUEUE_GROUP, kind) for kind in (*KUEUE_KINDS, "Topology"))


def kueue_plugins(paths: Sequence[Path]) -> dict[str, dict[str, Any]]:
    """Map the plugins that read a scenario's Kueue objects to the arguments that supply them.

    Raises:
        InputError: An object is applied after the start, or several files have a Topology.
    """
    found: dict[str, dict[Path, list[Any]]] = {}
    for path in paths:
        for data in _kueue_objects(path):
            plugin = TOPOLOGY_AWARE if data["kind"] == "Topology" else KUEUE
            found.setdefault(plugin, {}).setdefault(path, []).append(data)
    arguments: dict[str, dict[str, Any]] = {}
    for plugin, files in sorted(found.items()):
        first, *others = files
        if not others:  # errors then name the file's lines
            arguments[plugin] = {"file": str(first.resolve())}
        elif plugin == KUEUE:
            arguments[plugin] = {"manifests": list(chain.from_iterable(files.values()))}
        else:
            raise InputError(f"{first} has a Topology too", where=str(others[0]), hint="keep them in one file")
    return arguments


def _kueue_objects(path: Path) -> Iterator[Any]:
    is_late = False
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
            yield data


def with_reader(source: SchedulerSource, name: str, supplied: Mapping[str, Any]) -> SchedulerSource:
    """Enable a plugin with the arguments that supply a scenario's objects, in each profile that does not disable it."""
    profiles = [_reading(profile, name, supplied) for profile in source.data["profiles"]]
    return replace(source, data={**source.data, "profiles": profiles})


def _reading(profile: dict[str, Any], name: str, supplied: Mapping[str, Any]) -> dict[str, Any]:
    def is_named(entry: object) -> bool:
        return isinstance(entry, Mapping) and str(entry.get("name")).rpartition(":")[2] == name

    plugins = profile.get("plugins") or {}
    multi = plugins.get("multiPoint") or {}
    if any(map(is_named, multi.get("disabled") or ())):
        return profile
    if not any(is_named(entry) for point in plugins.values() for entry in (point or {}).get("enabled") or ()):
        plugins = {**plugins, "multiPoint": {**multi, "enabled": [*(multi.get("enabled") or ()), {"name": name}]}}
    entries = profile.get("pluginConfig") or []
    own: dict[str, Any] = next(filter(is_named, entries), {"name": name})
    args = own.get("args") or {}
    if args.get("file"):
        problem = f"Kueue's objects are both in the scenario and in {args['file']}"
        raise InputError(problem, hint="keep them in one file")
    if "manifests" in supplied:
        supplied = {"manifests": [*(args.get("manifests") or ()), *supplied["manifests"]]}
    args = {**args, **supplied}
    configured = [
        *(entry for entry in entries if entry is not own),
        {**own, "args": args},
    ]
    return {**profile, "plugins": plugins, "pluginConfig": configured}


def as_gang(obj: KubeObject, number: int) -> KubeObject:
    """Turn a Job or pod group with a topology request into a gang, because Kueue places all its pods at once.

    ``number`` distinguishes Jobs whose names are not yet generated.
    """
    if not isinstance(obj, Pod | Job):
        return obj
    meta = obj.metadata if isinstance(obj, Pod) else obj.spec.template.metadata
    if not asks_for_topology(meta.labels, meta.annotations):
        return obj
    if isinstance(obj, Pod):
        name = pod_group_name(meta.labels, meta.annotations)
        size = meta.annotations.get(POD_GROUP_TOTAL, "")
        return obj.replaced(metadata=_in_gang(meta, name, size)) if name and size.isdecimal() else obj
    parallelism = 1 if obj.spec.parallelism is None else obj.spec.parallelism
    pods = obj.spec.completions or parallelism
    if not 0 < pods <= parallelism:  # its last pods might never make a quorum
        return obj
    template = obj.spec.template.replaced(
        metadata=_in_gang(meta, obj.name or f"{obj.metadata.generate_name}{number}", str(pods))
    )
    return obj.replaced(spec=obj.spec.replaced(template=template))


def _in_gang(meta: ObjectMeta, name: str, size: str) -> ObjectMeta:
    is_member = GANG in meta.annotations or POD_GROUP_LABEL in meta.labels
    return meta if is_member else meta.replaced(annotations={**meta.annotations, GANG: name, GANG_MIN: size})


def addon_warnings(cluster: AssembledCluster, applied: list[KubeObject]) -> Iterator[str]:
    """Yield the warnings of job policies, and warn of queues and gangs that no plugin reads."""
    scheduler = cluster.scheduler
    pods = list(cluster.pods().values())
    if scheduler.jobs is not None:
        planner = scheduler.jobs.planner
        yield from (warning.text for warning in (*planner.warnings, *planner.confirmed.warnings()))
    if not any(KUEUE in framework.plugins for framework in scheduler.frameworks.values()):
        queued = next((obj for obj in (*applied, *pods) if QUEUE_NAME in obj.metadata.labels), None)
        if queued is not None:
            yield (
                f"{queued.KIND} {queued.key} has the label {QUEUE_NAME}, but Kueue is not enabled, so no quota applies "
                "and suspended Jobs stay suspended: add a ClusterQueue and a LocalQueue"
            )
    if not any(TOPOLOGY_AWARE in framework.plugins for framework in scheduler.frameworks.values()):
        asking = next((pod for pod in pods if asks_for_topology(pod.metadata.labels, pod.metadata.annotations)), None)
        if asking is not None:
            yield f"the topology annotations of Pod {asking.key} have no effect: add a Topology of {KUEUE_GROUP}"
    if not any(framework.permits for framework in scheduler.frameworks.values()):
        gang = next(filter(None, map(tracked_gang, pods)), None)
        if gang is not None:
            yield f"the pods of the gang {gang} start one by one: write policy: {{plugins: [Coscheduling]}}"
    if scheduler.objects.pod_groups is None:
        group = next(filter(None, map(GroupName.of, pods)), None)
        if group is not None:
            yield (
                f"the pod group {group.name} has no effect, as in Kubernetes without its feature gate, so its pods "
                "start one by one: write policy: {plugins: [GangScheduling]}"
            )
