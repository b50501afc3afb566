"""The kinds that the api-server serves, and how their objects are identified: etcd keys, uids and generated names."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import replace
from functools import partial
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.cluster.apiserver.cacher import Cacher
from ksched.cluster.apiserver.errors import bad_request
from ksched.cluster.etcd.ops import Range
from ksched.cluster.etcd.server import Etcd
from ksched.framework.kubernetes.version import Features
from ksched.objects import Pod
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler, without_tolerance
from ksched.objects.kinds import DECLARED
from ksched.objects.machinery.kind import Kind, without_status
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.machinery.selectors import matcher_of
from ksched.objects.validation.autoscalers import check_autoscaler
from ksched.sim.streams import Streams


def resource_name(model: type[KubeObject]) -> str:
    """Return the qualified resource name: ``pods``, ``deployments.apps``."""
    group = model.API_VERSION.rpartition("/")[0]
    return f"{model.PLURAL}.{group}" if group else model.PLURAL


class Resource:
    """A served kind. ``name`` is its :func:`resource_name`, and ``prefix`` that of its objects' etcd keys."""

    __slots__ = ("_path", "kind", "name", "namespaced", "prefix")

    def __init__(self, kind: Kind[Any]) -> None:
        self.kind = kind
        self.namespaced = kind.model.NAMESPACED
        plural, group = kind.model.PLURAL, kind.model.API_VERSION.rpartition("/")[0]
        self.name = resource_name(kind.model)
        # Upstream keeps the group in the path of custom resources only; here no two kinds share one.
        self._path = f"/registry/{_DIRECTORIES.get(plural, plural) if kind.is_built_in else f'{group}/{plural}'}/"
        self.prefix = self._path.encode()

    def key(self, namespace: str | None, name: str) -> bytes:
        """Return the etcd key of one object."""
        return (f"{self._path}{namespace}/{name}" if self.namespaced else self._path + name).encode()


_DIRECTORIES = {"nodes": "minions", "services": "services/specs", "endpoints": "services/endpoints"}
"""Upstream's legacy storage paths."""


class Resources(dict[type[KubeObject], Resource]):
    """Resources by model. Raises ApiError 400 for a kind that is not served."""

    def __missing__(self, model: type[KubeObject]) -> Resource:
        served = ", ".join(resource.kind.name for resource in self.values())
        raise bad_request(f"{model.KIND} is not served; served kinds: {served}")


RESOURCES = Resources({kind.model: Resource(kind) for kind in DECLARED.values() if kind.stored})
"""The resources that every API server serves."""


class Lookup:
    """Synchronous reads of served objects, by :func:`resource_name`."""

    def __init__(self, etcd: Etcd) -> None:
        self._etcd = etcd
        self._served: dict[str, tuple[Resource, Cacher]] = {}
        self._by_anchor: dict[str, tuple[int, dict[Hashable, list[bytes]]]] = {}
        """For a resource with selectors: its ``spec_changes``, and the keys by namespace and a selected label."""

    def add(self, resource: Resource, cacher: Cacher) -> None:
        """Register a served resource."""
        self._served[resource.name] = resource, cacher

    def find(self, resource_name: str, namespace: str | None, name: str) -> Any | None:
        """Return an object from the watch cache, falling back to etcd for recent writes."""
        if resource_name not in self._served:
            return None
        resource, cacher = self._served[resource_name]
        key = resource.key(namespace, name)
        found = cacher.objects.get(key)
        if found is None:
            stored = self._etcd.store.range(Range(key)).kvs
            found = stored[0].value if stored else None
        return found

    def every(self, resource_name: str, namespace: str | None = None) -> list[Any]:
        """List all objects, or those of one namespace, by name."""
        if resource_name not in self._served:
            return []
        objects = self._served[resource_name][1].objects
        found = [objects[key] for key in sorted(objects)]
        return found if namespace is None else [obj for obj in found if obj.metadata.namespace == namespace]

    def selecting(self, resource_name: str, pod: Pod) -> list[Any]:
        """List the objects whose ``spec.selector`` matches a pod of their namespace, in no particular order."""
        if resource_name not in self._served:
            return []
        cacher = self._served[resource_name][1]
        changes, index = self._by_anchor.get(resource_name, (-1, {}))
        if changes != cacher.spec_changes:
            index = {}
            for key, obj in cacher.objects.items():
                index.setdefault((obj.namespace, matcher_of(obj.spec.selector).anchor), []).append(key)
            self._by_anchor[resource_name] = cacher.spec_changes, index
        labels = pod.metadata.labels
        keys = [key for label in (None, *labels.items()) for key in index.get((pod.namespace, label), ())]
        return [cacher.objects[key] for key in keys if matcher_of(cacher.objects[key].spec.selector).matches(labels)]


# Upstream's alphabet for generated names (apimachinery pkg/util/rand): no vowels, nothing easily confused.
ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
_LETTERS = np.array(list(ALPHABET))
_SUFFIX = 5
_MAX_BASE = 63 - _SUFFIX
_BLOCK = 256
"""The number of name suffixes that are drawn at a time."""


class Names:
    """Makes names from a random stream and uids from a counter, so that both are the same in every run."""

    def __init__(self, streams: Streams) -> None:
        self._generator = streams.generator("apiserver/names")
        self._ready: list[str] = []
        self._uid_head = f"{streams.seed & 0xFFFFFFFF:08x}-0000-4000-8000-"
        self._uids_made = 0

    def uid(self) -> str:
        """Return the next uid: in the form of a UUID, unique within the run."""
        self._uids_made += 1
        return self.uid_of(self._uids_made)

    def uid_of(self, number: int) -> str:
        """Return the uid with a number."""
        return f"{self._uid_head}{number:012x}"

    def take_uids(self, count: int) -> int:
        """Set the next uids aside, and return the number of the first."""
        self._uids_made += count
        return self._uids_made - count + 1

    def generate(self, base: str) -> str:
        """Append five random characters to ``base``, which is truncated if the name would be too long."""
        if not self._ready:
            self._ready = self._draw().tolist()
        return base[:_MAX_BASE] + self._ready.pop()

    def generate_all(self, bases: pa.Array) -> pa.Array:
        """Call :meth:`generate` for each of some strings."""
        blocks = [np.array(self._ready[::-1], dtype=f"U{_SUFFIX}")]
        blocks += [self._draw()[::-1] for _ in range(len(self._ready), len(bases), _BLOCK)]
        suffixes = np.concatenate(blocks)
        self._ready = suffixes[len(bases) :][::-1].tolist()
        truncated = pc.utf8_slice_codeunits(bases, 0, _MAX_BASE)
        return pc.binary_join_element_wise(truncated, pa.array(suffixes[: len(bases)]), "")

    def _draw(self) -> np.ndarray[Any, Any]:
        drawn = self._generator.integers(0, len(ALPHABET), size=(_BLOCK, _SUFFIX))
        return _LETTERS[drawn].view(f"U{_SUFFIX}").ravel()


def gated(kind: Kind[Any], features: Features) -> Kind[Any]:
    """Return a kind as an api-server with these features treats it; the same object if no gate concerns it."""
    if kind.model is not HorizontalPodAutoscaler:
        return kind
    if not features.hpa_configurable_tolerance:
        kind = replace(
            kind,
            prepare=lambda new: without_tolerance(without_status(new)),
            prepare_update=lambda new, old: without_tolerance(new),
        )
    if features.hpa_scale_to_zero:
        kind = replace(kind, rules=partial(check_autoscaler, fewest=0))
    return replace(kind, generation=("spec",)) if features.hpa_generation else kind
