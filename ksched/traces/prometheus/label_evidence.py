"""What is known of the labels of a node that is gone: what the series show, and what its pods and volumes required."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ksched.objects.machinery.selectors import IN, label_integer, requirement_matches
from ksched.objects.wellknown import BETA_ZONE_LABEL, ZONE_LABEL
from ksched.traces.kubernetes.cluster_record import seconds
from ksched.traces.kubernetes.reduction import CLAIM, Json, at, namespace_of

_REQUIRED = "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms"


class Requirement(NamedTuple):
    """A requirement of a node selector."""

    key: str
    operator: str
    values: tuple[str, ...] = ()

    def allows(self, value: str | None) -> bool:
        """Return whether the label may have this value. None stands for its absence."""
        return requirement_matches(self.operator, self.values, value)


Term = tuple[Requirement, ...]
Selector = tuple[Term, ...]
"""One of its terms holds."""


class PodSelectors:
    """Reads what pods require of their nodes, also through the volumes in a snapshot."""

    def __init__(self, snapshot: Sequence[Json]) -> None:
        volumes = {at(obj, "metadata.name"): obj for obj in snapshot if obj["kind"] == "PersistentVolume"}
        self._volumes: dict[tuple[str, str], Json] = {}
        for claim in snapshot:
            if claim["kind"] == "PersistentVolumeClaim" and (volume := volumes.get(at(claim, "spec.volumeName"))):
                self._volumes[namespace_of(claim), at(claim, "metadata.name")] = volume

    def of(self, pod: Json, last_seen: float) -> Iterator[Selector]:
        """Yield the selectors that a pod's node matched."""
        for mount in at(pod, "spec.volumes") or ():
            volume = self._volumes.get((namespace_of(pod), at(mount, f"{CLAIM}.claimName")))
            # A claim of the same name may have had another volume.
            if volume is None or seconds(at(volume, "metadata.creationTimestamp")) > last_seen:
                continue
            if terms := at(volume, "spec.nodeAffinity.required.nodeSelectorTerms"):
                yield tuple(map(_term, terms))
            labels = at(volume, "metadata.labels") or {}
            if zones := labels.get(ZONE_LABEL) or labels.get(BETA_ZONE_LABEL):
                yield ((Requirement(ZONE_LABEL, IN, tuple(zones.split("__"))),),)
        if labels := at(pod, "spec.nodeSelector"):
            yield (equal_to(labels),)
        if terms := at(pod, _REQUIRED):
            yield tuple(map(_term, terms))


def equal_to(labels: Mapping[str, str]) -> Term:
    """Return the requirements that a node has these labels."""
    return tuple(Requirement(key, IN, (value,)) for key, value in labels.items())


def _term(term: Json) -> Term:
    needs = term.get("matchExpressions") or ()
    return tuple(Requirement(need["key"], need.get("operator", ""), tuple(need.get("values") or ())) for need in needs)


class Evidence:
    """Requirements on the labels of one node that can all hold. ``aliases`` maps a key to the one that it repeats."""

    def __init__(self, aliases: Mapping[str, str]) -> None:
        self.keys: dict[str, None] = {}
        self._aliases = aliases
        self._by_key: defaultdict[str, list[Requirement]] = defaultdict(list)

    def of(self, key: str) -> list[Requirement]:
        """Return the requirements on a label and its aliases."""
        return self._by_key[self._aliases.get(key, key)]

    def add(self, requirements: Iterable[Requirement]) -> None:
        """Add those that contradict no earlier one. A pod's spec may be that of a later revision."""
        for requirement in filter(self.is_possible, requirements):
            self.keys[requirement.key] = None
            if requirement not in self.of(requirement.key):
                self.of(requirement.key).append(requirement)

    def is_possible(self, requirement: Requirement) -> bool:
        """Return whether a further requirement can hold."""
        return bool(_solutions([*self.of(requirement.key), requirement]))

    def allows(self, key: str, value: str | None) -> bool:
        """Return whether a label may have this value. None stands for its absence."""
        return all(requirement.allows(value) for requirement in self.of(key))

    def choose(self, key: str, preferred: Iterable[str | None]) -> str | None:
        """Return the first preferred value that a label may have, or else any that it may have."""
        return _solutions(self.of(key), preferred)[0]

    def certain(self, key: str) -> str | None:
        """Return a label's value if only one is possible."""
        requirements = self.of(key)
        if not any(requirement.operator == IN for requirement in requirements):
            return None
        values = set(_solutions(requirements))
        return values.pop() if len(values) == 1 else None


def _solutions(requirements: Sequence[Requirement], preferred: Iterable[str | None] = ()) -> list[str | None]:
    """List some values that meet all requirements on one label."""
    values = [*preferred, None, ""]
    for requirement in requirements:
        for value in requirement.values:
            values.append(value)
            if (bound := label_integer(value)) is not None:  # for Gt and Lt
                values += [str(bound + 1), str(bound - 1)]
    return [value for value in values if all(requirement.allows(value) for requirement in requirements)]
