"""Apply manifests as ``kubectl apply`` does: create an object, or send it a three-way patch.

The patch sets what differs between the manifest and the live object, and deletes what the last manifest had and this
one lacks. Fields that neither has, such as a Service's address or an autoscaled number of replicas, stay.
Upstream: CreateThreeWayMergePatch in apimachinery's pkg/util/strategicpatch.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from functools import cache, partial
from http import HTTPStatus
from typing import Any

from ksched.cluster.apiserver.client import PersistentClient
from ksched.cluster.apiserver.deletion import BACKGROUND
from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.cluster import Cluster
from ksched.experiments.inspection.manifests.first_pods import READ_BY_ADMISSION
from ksched.experiments.inspection.manifests.target import WORKLOADS
from ksched.objects import KubeObject, Namespace, ObjectMeta, Pod, default
from ksched.objects.core.configuration import ServiceAccount
from ksched.objects.kinds import CUSTOM_KINDS, violations
from ksched.play.file import Step
from ksched.runs.builder import AssembledCluster, ObjectKey, Patch, raise_refusal
from ksched.serve.patch import patches, strategic_merge
from ksched.serve.patch.strategic_merge import DELETE_VALUES, PATCH, RETAIN_KEYS, SET_ORDER, Object
from ksched.serve.schema import STRUCT, Field, Type, package_of, type_of

_ADMISSION_CODES = (HTTPStatus.FORBIDDEN, HTTPStatus.UNPROCESSABLE_ENTITY)
"""A default from a LimitRange can make a pod invalid."""
_SERVERS_METADATA = ("uid", "resourceVersion", "creationTimestamp", "generation", "managedFields")
"""An exported manifest has those of another cluster."""


def apply_step(cluster: AssembledCluster, step: Step, last_applied: dict[ObjectKey, KubeObject]) -> None:
    """Apply a step and update ``last_applied``. Requests are repeated while the api-server is unavailable."""
    client = PersistentClient(cluster.client)
    for cls, path in step.delete:
        namespace, _, name = path.rpartition("/")
        # Like kubectl, name a policy: without one, the api-server orphans the pods of a Job.
        client.delete(cls, namespace or None, name, propagation=BACKGROUND)
        last_applied.pop((cls, path), None)
    deleted = set(step.delete)
    stored = cache(cluster.objects)
    changes: dict[ObjectKey, Patch] = {}
    for obj in step.apply:
        if not obj.name:  # each gets a new name
            continue
        key = (type(obj), obj.key)
        may_exist = key in last_applied or obj.key in stored(key[0])
        if may_exist and key not in deleted:
            changes[key] = partial(applied, obj, last_applied.get(key))
        last_applied[key] = obj
    cluster.submit_all(_with_accounts(_rules_first(step.apply), changes), patches=changes)


def _with_accounts(objects: Sequence[KubeObject], existing: Collection[ObjectKey]) -> Iterator[KubeObject]:
    """Add the default account of a new namespace that gets bare Pods. These would arrive before its controller acts."""
    with_pods = {obj.namespace for obj in objects if isinstance(obj, Pod)}
    for obj in objects:
        yield obj
        if isinstance(obj, Namespace) and obj.name in with_pods and (Namespace, obj.key) not in existing:
            yield ServiceAccount(metadata=ObjectMeta(name="default", namespace=obj.name))


def _rules_first(objects: Sequence[KubeObject]) -> list[KubeObject]:
    """Put Namespaces first, and pods and workloads behind what their admission reads, as Helm and kustomize do."""
    objects = sorted(objects, key=lambda obj: not isinstance(obj, Namespace))
    end = max((number + 1 for number, obj in enumerate(objects) if isinstance(obj, READ_BY_ADMISSION)), default=0)
    first = sorted(objects[:end], key=lambda obj: isinstance(obj, (Pod, *WORKLOADS)))
    return [*first, *objects[end:]]


def note_refusal(refusals: list[str], cluster: Cluster, obj: KubeObject, error: ApiError) -> None:
    """Add a warning if admission has refused a new, valid Pod. Raise InputError for any other refusal."""
    if not isinstance(obj, Pod) or error.code not in _ADMISSION_CODES:
        raise_refusal(cluster, obj, error)
    if cluster.api.lookup.find(Pod.PLURAL, default(obj).namespace, obj.name) is not None:  # an update
        raise_refusal(cluster, obj, error)
    if error.code != HTTPStatus.FORBIDDEN and violations(default(obj)).found:
        raise_refusal(cluster, obj, error)
    refusals.append(f"the api-server refused Pod {obj.key}: {error}")


def applied(new: KubeObject, last: KubeObject | None, live: KubeObject) -> KubeObject:
    """Return what the manifest ``new`` makes of the ``live`` object, to which ``last`` was applied before."""
    cls = type(new)
    go_type = _go_type(cls)
    document = live.to_dict()
    patch = _patch(_manifest(new), {} if last is None else _manifest(last), document, go_type)
    if go_type is None:
        merged = patches.merge(document, patch)
    else:
        merged = strategic_merge.merge(document, patch, go_type)
    return cls.model_validate(merged, by_alias=True, by_name=False)


def _go_type(cls: type[KubeObject]) -> Type | None:
    """Return the type that says how a kind's lists merge; None for a custom resource, whose lists are replaced."""
    if cls in CUSTOM_KINDS.values():
        return None
    group, _, version = cls.API_VERSION.rpartition("/")
    go_type = type_of(f"{package_of(group)}/{version}.{cls.KIND}")
    return go_type if go_type.nature == STRUCT else None


def _manifest(obj: KubeObject) -> Object:
    document = obj.to_dict()
    document.pop("status", None)
    metadata = document["metadata"]
    for name in _SERVERS_METADATA:
        metadata.pop(name, None)
    # kubectl fills in both, so it never deletes the namespace or the annotations of others.
    metadata.pop("namespace", None)
    metadata["annotations"] = metadata.get("annotations") or {}
    return document


def _patch(new: Object, last: Object, live: Object, go_type: Type | None) -> Object:
    patch: Object = {name: None for name in last if name not in new}
    fields = go_type.fields if go_type is not None and go_type.nature == STRUCT else {}
    for name, value in new.items():
        field = fields.get(name)
        strategy = field.strategy if field else []
        current = live.get(name)
        if isinstance(value, dict) and isinstance(current, dict) and "replace" not in strategy:
            if inner := _member_patch(value, last.get(name), current, field):
                patch[name] = inner
        elif field and "merge" in strategy and isinstance(value, list) and current:
            patch |= _list_patch(value, last.get(name) or [], current, field)
        elif value != current:
            patch[name] = value
    return patch


def _member_patch(new: Object, last: Any, live: Object, field: Field | None) -> Object:
    """Return the patch of a field's mapping, or of one item of its list."""
    before = last if isinstance(last, dict) else {}
    if field is None:
        return _patch(new, before, live, None)
    patch = _patch(new, before, live, field.type.item or field.type)
    retained = [name for name, value in new.items() if value is not None]
    # A union, such as a Deployment's strategy, also loses the defaults of its former choice.
    if "retainKeys" in field.strategy and retained:
        patch[RETAIN_KEYS] = retained
    return patch


def _list_patch(new: list[Any], last: list[Any], live: list[Any], field: Field) -> Object:
    """Return the keys that patch a list whose items are merged."""
    key = field.merge_key
    if not key:
        return {field.name: new, DELETE_VALUES + field.name: [value for value in last if value not in new]}
    wanted, before, current = (_by_key(items, key) for items in (new, last, live))
    changes = []
    for identity, item in wanted.items():
        if identity not in current:
            changes.append(item)
        elif inner := _member_patch(item, before.get(identity), current[identity], field):
            changes.append({key: item.get(key), **inner})
    changes += [{key: item.get(key), PATCH: "delete"} for identity, item in before.items() if identity not in wanted]
    if not changes and list(wanted) == list(current):
        return {}
    return {field.name: changes, SET_ORDER + field.name: [{key: item.get(key)} for item in new]}


def _by_key(items: list[Object], key: str) -> dict[tuple[Any, int], Object]:
    """Index items by their merge key and its occurrence: a port may be listed for both TCP and UDP."""
    seen: Counter[Any] = Counter()
    indexed = {}
    for item in items:
        value = item.get(key)
        seen[value] += 1
        indexed[value, seen[value]] = item
    return indexed
