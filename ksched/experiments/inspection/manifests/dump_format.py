"""The trace format ``kubectl``. Manifests of workloads without pods are read as the moment after they are applied.

That takes a cluster, so the format is registered here, and :mod:`ksched.traces.formats.kubectl` does the rest.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import lru_cache
from pathlib import Path

from ksched.common.files import file_sha256
from ksched.common.nouns import first_of
from ksched.common.warning_record import OWN_ANNOTATIONS, Rank, WarningRecord
from ksched.errors import InputError
from ksched.objects import (
    Deployment,
    Job,
    KubeObject,
    Pod,
    ReplicaSet,
    StatefulSet,
)
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler
from ksched.objects.manifests import no_collections
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.traces.formats.kubectl import dump_name, has_run, read_dump, trace_of
from ksched.traces.formats.raw_files import file_format, named_files
from ksched.traces.known_files import dump_files_in, is_pipe
from ksched.traces.kubernetes.chosen_annotations import keeping_annotations, written_annotations
from ksched.traces.kubernetes.cluster_record import ClusterRecord
from ksched.traces.kubernetes.dump_files import DumpFiles
from ksched.traces.kubernetes.queueing_kinds import KUEUE_CONFIGURATION, GroupKind
from ksched.traces.trace import Trace

VARIANTS = named_files("kubectl/*.json", "kubectl/*.yaml", "cluster.json")


def _read(path: Path, variant: str) -> Trace:
    return import_dump([path], variant)


def load_dump(paths: Sequence[Path], *, gets_nodes: bool = False) -> Trace:
    """Import a dump for a study, unless it is the unchanged file or folder of the last call, as in a sweep."""
    if len(paths) > 1 or is_pipe(paths[0]):
        return import_dump(paths, gets_nodes=gets_nodes, keeps_own=True)
    files = dump_files_in(paths[0]) if paths[0].is_dir() else paths
    try:
        digests = tuple(map(file_sha256, files))
    except OSError as error:
        raise InputError(f"cannot be read: {error.strerror}", where=str(error.filename)) from None
    return _cached_dump(paths[0], digests, gets_nodes)


@lru_cache(maxsize=1)
def _cached_dump(path: Path, digests: tuple[str, ...], gets_nodes: bool) -> Trace:
    return import_dump([path], gets_nodes=gets_nodes, keeps_own=True)


@no_collections()
def import_dump(
    paths: Sequence[Path], name: str | None = None, *, gets_nodes: bool = False, keeps_own: bool = False
) -> Trace:
    """Import files, folders and pipes (``-`` is standard input) as one dump. Errors name the file and the object.

    A dump without Nodes keeps its selectors only if it ``gets_nodes`` afterwards, since no proposed node matches them.
    If it ``keeps_own`` annotations, plugins can read those that the user wrote in manifests.
    """
    dump = DumpFiles(paths)
    record = ClusterRecord(keep_selectors=gets_nodes)
    objects = read_dump(dump, record)
    own = written_annotations(objects) if keeps_own else []
    if not own:
        return _trace_of(dump, record, objects, name or dump_name(paths))
    with keeping_annotations(own):
        trace = _trace_of(dump, record, objects, name or dump_name(paths))
    note = WarningRecord(OWN_ANNOTATIONS, f"annotations kept for plugins: {first_of(own, 5)}", rank=Rank.NOTE)
    trace.manifest = trace.manifest.with_notes([note])
    return trace


def _trace_of(dump: DumpFiles, record: ClusterRecord, objects: list[KubeObject], name: str) -> Trace:
    from ksched.experiments.inspection.manifests.declared_usage import declared_usage  # which loads the controllers

    are_applied = False
    if not (dump.bound_pods or has_run(objects)):
        objects = _apply(objects, record, dump)
        are_applied = has_run(objects)
    return trace_of(dump, record, objects, name, declared_usage(objects, dump.where), are_applied=are_applied)


def _apply(objects: Sequence[KubeObject], record: ClusterRecord, dump: DumpFiles) -> list[KubeObject]:
    """Add the pods of workloads, and leave out with a warning those that admission or Kueue does not let in."""
    from ksched.experiments.inspection.manifests.first_pods import with_first_pods

    where = dump.where
    queues = [manifest for manifest in dump.configuration if GroupKind.of(manifest) in KUEUE_CONFIGURATION]
    try:
        applied = with_first_pods(_with_min_replicas(objects), where, queues)
    except InputError as error:
        if any(isinstance(obj, Pod) for obj in objects):  # these can be compared without the workloads
            record.warn("refused-pods", f"no workload gets pods and no Pod is checked, since {error.message}")
            return list(objects)
        raise InputError(error.message, where=error.where or where, hint=error.hint) from None
    if applied is None:
        return list(objects)
    if not any(isinstance(obj, Pod) for obj in applied.objects):
        for submission in applied.submissions:
            _raise_without_pods(submission.source, submission.refusal or submission.hold, where)
    for text in applied.warnings:
        record.warn("unmodelled-queueing", text)
    refused = [one for one in applied.submissions if one.refusal and isinstance(one.source, Pod)]
    if refused:
        text = f"the api-server refuses Pods ({len(refused):,}), such as {refused[0].source.key}: {refused[0].refusal}"
        record.warn("refused-pods", text, count=len(refused), names=[one.title for one in refused])
    for submission in applied.submissions:
        if submission.refusal and not isinstance(submission.source, Pod):
            text = f"{submission.title} lacks pods: {submission.refusal}"
            record.warn("refused-pods", text, names=[submission.title])
    if held := [one for one in applied.submissions if one.hold]:
        text = f"workloads wait in Kueue ({len(held):,}), so their pods are left out, such as {held[0].title}: "
        record.warn("refused-pods", f"{text}{held[0].hold}", count=len(held), names=[one.title for one in held])
    return applied.objects


def _raise_without_pods(source: KubeObject, reason: str | None, where: str) -> None:
    """Raise InputError if there is a reason why a Pod or workload adds no pod."""
    title = f"{source.KIND} {source.key}"
    if reason and isinstance(source, Pod):
        raise InputError(f"holds no Pods that are admitted, such as {source.key}: {reason}", where=where)
    if reason:
        raise InputError(f"holds no Pods, and {title} gets none: {reason}", where=where)
    if isinstance(source, Job) and source.spec.suspend:
        hint = "remove spec.suspend, or add the ClusterQueue and LocalQueue of Kueue that its label names"
        raise InputError(f"holds no Pods, and {title} is suspended", where=where, hint=hint)


def _with_min_replicas(objects: Sequence[KubeObject]) -> list[KubeObject]:
    """Scale workloads up to the minimum of their HorizontalPodAutoscalers, which act on it without any metrics."""
    minimums: dict[tuple[str | None, ...], int] = {}
    for obj in objects:
        if isinstance(obj, HorizontalPodAutoscaler):
            reference = obj.spec.scale_target_ref
            target = (obj.namespace or DEFAULT_NAMESPACE, reference.kind, reference.name)
            minimums[target] = max(minimums.get(target, 1), obj.spec.min_replicas or 1)
    scaled = list(objects)
    for position, obj in enumerate(objects):
        if not isinstance(obj, Deployment | ReplicaSet | StatefulSet):
            continue
        minimum = minimums.get((obj.namespace or DEFAULT_NAMESPACE, obj.KIND, obj.name), 1)
        replicas = 1 if obj.spec.replicas is None else obj.spec.replicas
        if 0 < replicas < minimum:  # zero replicas turn autoscaling off
            scaled[position] = obj.replaced(spec=obj.spec.replaced(replicas=minimum))
    return scaled


_OF_ONE_FILE = file_format(
    "kubectl",
    "A cluster's objects as kubectl prints them",
    VARIANTS,
    _read,
    files="kubectl/*.json, kubectl/*.yaml, cluster.json",
)
FORMAT = replace(_OF_ONE_FILE, read_files=load_dump)
