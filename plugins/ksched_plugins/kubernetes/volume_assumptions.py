"""Volumes and claims as the scheduler assumes them until the api-server confirms (upstream: AssumeCache).

Upstream: pkg/scheduler/util/assumecache. An assumption applies to one version of an object; any newer version
supersedes it.
"""

from __future__ import annotations

from typing import Generic, TypeVar

from ksched.framework.listers import Key, key_of
from ksched.objects import KubeObject

K = TypeVar("K", bound=KubeObject)


class Assumptions(Generic[K]):
    """Assumed objects of one kind by key."""

    def __init__(self) -> None:
        self._assumed: dict[Key, K] = {}

    def assume(self, obj: K) -> None:
        """Assume ``obj``; it keeps the resourceVersion it was derived from."""
        self._assumed[key_of(obj)] = obj

    def restore(self, obj: K) -> None:
        """Drop the assumption."""
        self._assumed.pop(key_of(obj), None)

    def latest(self, obj: K) -> K:
        """Return the assumed version of the observed ``obj``, if there is one."""
        if not self._assumed:
            return obj
        assumed = self._assumed.get(key_of(obj))
        if assumed is None:
            return obj
        if assumed.metadata.resource_version != obj.metadata.resource_version:
            self.restore(assumed)
            return obj
        return assumed

    def subjects(self) -> list[Key]:
        """Return the subjects of all assumptions, oldest first."""
        return list(self._assumed)
