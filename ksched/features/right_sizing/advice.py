"""The table ``requests``: what a rollout has tested, and what the same rule advises from the whole history."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import pyarrow as pa

from ksched.features.right_sizing.admission import Sizer
from ksched.features.right_sizing.objections import Effect, Objection, share_of_cluster
from ksched.features.right_sizing.safeguards import Safeguards, SizingDecision
from ksched.features.right_sizing.templates import ROLLING_KINDS, Template, last_nodes, resources_by_container
from ksched.objects import CPU, MEMORY, Node, allocatable_amounts
from ksched.objects.resources import container_requests, is_sidecar, lasting_containers
from ksched.runs.feature import Setup
from ksched.tables import PodView
from ksched.traces.recorded.recorded_sizing import service_names
from ksched.traces.replaying.service_identity import ServiceId
from ksched.traces.trace import Trace, is_cluster, per_trace

_UNITS = {CPU: "cpu_milli", MEMORY: "memory_b"}
_SCHEMA = pa.schema(
    dict.fromkeys(("job", "namespace", "kind", "name", "container"), pa.string())
    | dict.fromkeys(("replicas", "given_cpu_milli", "cpu_milli", "given_memory_b", "memory_b"), pa.int64())
    | dict.fromkeys(("mean_cpu_milli", "peak_cpu_milli", "peak_memory_b"), pa.float64())
    | dict.fromkeys(("kept_for", "autoscaled", "capped"), pa.string())
    | dict.fromkeys(("recorded_oom_kills", "resized_in_place"), pa.int64())
    | dict.fromkeys(("is_sidecar", "loses_guaranteed"), pa.bool_())
    | dict.fromkeys(("current_replicas", "advised_cpu_milli", "advised_memory_b"), pa.int64())
    | dict.fromkeys(("written_requests", "objections"), pa.string())
    | dict.fromkeys(("has_bursts", "had_other_resources"), pa.bool_())
    | dict.fromkeys(("wanted_cpu_milli", "wanted_memory_b"), pa.int64())
    | dict.fromkeys(("admissible_alone", "unchecked"), pa.string())
    | dict.fromkeys(("capacity_cpu_milli", "capacity_memory_b"), pa.int64())
)
_KEPT_FOR = {"pod-level": "pod-level resources", "unmeasured": "no measured usage"}
"""The values that the column ``kept_for`` has for these objections."""


def requests_table(sizer: Sizer, safeguards: Safeguards, replicas: Mapping[str, int], setup: Setup) -> pa.Table:
    """Tabulate the services whose jobs had ``replicas`` at the rollout, or were sized later.

    The plugins are asked once more, so the caller has to show them the whole history.
    """
    examples: dict[ServiceId, PodView] = {}
    at_rollout: Counter[ServiceId] = Counter()
    for job, pod in sizer.examples.items():
        service = sizer.owner(pod).identity
        if job in replicas or service in (sizer.templates or ()):
            examples[service] = pod
            at_rollout[service] += replicas.get(job, 0)
    pods = {service: _as_today(pod, safeguards.templates.get(service)) for service, pod in sorted(examples.items())}
    # All are decided first, since a row depends on what the others leave of a quota.
    decisions = {service: sizer.ask(pod, safeguards, Counter()) for service, pod in pods.items()}
    capacity = _capacity(setup.trace())
    for service, objection in _rehearse(setup, safeguards, decisions, capacity).items():
        decisions[service].objections.append(objection)
    rows = []
    for service, pod in pods.items():
        shared = {"replicas": at_rollout[service], **{f"capacity_{_UNITS[name]}": capacity[name] for name in _UNITS}}
        rows += [row | shared for row in _rows(sizer, safeguards, pod, decisions[service])]
    return pa.Table.from_pylist(rows, _SCHEMA)


def _capacity(trace: Trace) -> Counter[str]:
    capacity: Counter[str] = Counter()
    for node in last_nodes(trace):
        capacity.update(allocatable_amounts(node.status))
    return capacity


def _rehearse(
    setup: Setup, safeguards: Safeguards, decisions: Mapping[ServiceId, SizingDecision], capacity: Mapping[str, int]
) -> dict[ServiceId, Objection]:
    """Rehearse the patches against which nothing else speaks, in the order of their files."""
    trace = setup.trace()
    assert setup.replay is not None and setup.scheduler is not None
    # A replay that is cut off only tests the first days, and gives no patches.
    if not is_cluster(trace) or setup.replay.get("horizon") is not None:
        return {}
    order = []
    for service, decision in decisions.items():
        is_held_back = any(objection.effect in (Effect.CHECK, Effect.NO_PATCH) for objection in decision.objections)
        if decision.sizes and service.kind in ROLLING_KINDS and service in safeguards.templates and not is_held_back:
            template = safeguards.templates[service]
            given = container_requests(template.spec)
            added = [(key[1], amount - given[key[0]].get(key[1], 0)) for key, amount in decision.sizes.items()]
            order.append((share_of_cluster(added, template.replicas, capacity), service_names(trace)[service], service))
    patches = tuple((service, tuple(decisions[service].sizes.items())) for *_, service in sorted(order))
    on_offer = [node for node in setup.possible_nodes() if node.metadata.generate_name]
    return _rehearsed(trace, patches, setup.scheduler.kubernetes.name, tuple(map(_Example, on_offer)))


class _Example(NamedTuple):
    """A node on offer, which its name identifies."""

    node: Node

    def __hash__(self) -> int:
        return hash(self.node.name)


@per_trace
def _rehearsed(
    trace: Trace, patches: tuple[Any, ...], kubernetes: str, on_offer: tuple[_Example, ...]
) -> dict[ServiceId, Objection]:
    """Rehearse once for all seeds."""
    from ksched.features.right_sizing.rehearsal import rehearse  # most runs load no controller

    sizes = {service: dict(items) for service, items in patches}
    return rehearse(trace, sizes, kubernetes, [example.node for example in on_offer])


def _as_today(pod: PodView, template: Template | None) -> PodView:
    if template is None:
        return pod
    spec = pod.spec.replaced(containers=template.spec.containers, init_containers=template.spec.init_containers)
    return PodView(pod.pod.replaced(spec=spec))


def _rows(sizer: Sizer, safeguards: Safeguards, pod: PodView, decision: SizingDecision) -> Iterator[dict[str, Any]]:
    owner = sizer.owner(pod)
    template = safeguards.templates.get(owner.identity)
    if template is not None:
        owner = template.owner
    by_resources = (sizer.templates or {}).get(owner.identity, {})
    current = frozenset(resources_by_container(pod.spec).items())
    tested = by_resources.get(current, {})
    advised, objections, wanted = decision
    admissible = safeguards.admissible_alone(owner, pod.spec, advised)
    if template is None:
        objections.append(Objection("job", Effect.NO_PATCH, "no patch for a job"))
    observed = safeguards.observed(owner.pod_rows)

    for container in lasting_containers(pod.spec):
        name = container.name or ""
        own = [objection for objection in objections if objection.container in ("", name)]
        row: dict[str, Any] = {
            "job": pod.job,
            **owner.identity._asdict(),
            "container": name,
            "autoscaled": None if owner.autoscaled is None else " and ".join(sorted(owner.autoscaled)),
            "recorded_oom_kills": owner.oom_kills.get(name, 0),
            "resized_in_place": len(owner.resized_pods),
            "is_sidecar": is_sidecar(container),
            "current_replicas": 0 if template is None or template.is_gone else template.replicas,
            "written_requests": _written_requests(template, name),
            "has_bursts": safeguards.has_bursts,
            "had_other_resources": bool(by_resources.keys() - {current}),
            "admissible_alone": " and ".join(admissible),
            "unchecked": json.dumps(safeguards.unchecked(owner)),
        }
        for resource, unit in _UNITS.items():
            given = pod.container_requests[name].get(resource, 0)
            row[f"given_{unit}"] = given
            row[unit] = tested.get((name, resource), given)
            row[f"advised_{unit}"] = advised.get((name, resource), given)
            row[f"wanted_{unit}"] = wanted.get((name, resource), given)
            if usage := observed.get((name, resource)):
                row[f"mean_{unit}"] = usage.mean
                row[f"peak_{unit}"] = usage.peak
        yield row | _objection_columns(own)


def _objection_columns(objections: list[Objection]) -> dict[str, Any]:
    kept_for = [one for one in objections if one.effect == Effect.KEEP and not one.resource]
    return {
        "objections": json.dumps([objection._asdict() for objection in objections]),
        "kept_for": _KEPT_FOR.get(kept_for[0].kind, kept_for[0].kind) if kept_for else "",
        "capped": " and ".join(sorted(one.resource for one in objections if one.kind == "capped")),
        "loses_guaranteed": any(one.kind == "loses-guaranteed" for one in objections),
    }


def _written_requests(template: Template | None, name: str) -> str | None:
    """Return a container's requests as its template has them, before any default; None if that is unknown."""
    if template is None or template.written is None:
        return None
    requests = {}
    for container in lasting_containers(template.written):
        if container.name == name:
            requests = {resource: amount.canonical() for resource, amount in container.resources.requests.items()}
    return json.dumps(requests)
