"""Read the recommended requests of each workload from a run's table ``requests``."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ksched.features.right_sizing.objections import Effect, Objection
from ksched.objects.resources import CPU, MEMORY
from ksched.report.data.results import Run

UNITS = {CPU: "cpu_milli", MEMORY: "memory_b"}
_OUTDATED = Objection("outdated", Effect.NOTE, "the patches of ksched 0.12 may be unsafe; import and compare again")

Row = Mapping[Any, Any]
"""One of the table ``requests``."""


@dataclass
class Advice:
    """The advised requests of one workload's ``containers``. ``service`` is its name for a reader."""

    service: str
    containers: list[Row] = field(default_factory=list)
    objections: list[Objection] = field(default_factory=list)

    def has(self, effect: Effect) -> bool:
        """Return whether any objection has this effect."""
        return any(objection.effect == effect for objection in self.objections)

    @property
    def is_outdated(self) -> bool:
        """Whether a release before 0.13 stored it, without checking early peaks, gaps and rollout strategies."""
        return "admissible_alone" not in self.containers[0]

    @property
    def has_patch(self) -> bool:
        """Whether there is a change that a patch could make."""
        return any(map(changes, self.containers)) and not self.has(Effect.NO_PATCH)

    @property
    def is_cleared(self) -> bool:
        """Whether nothing speaks against its own patch."""
        return self.has_patch and not self.has(Effect.CHECK)

    @property
    def lowered(self) -> set[str]:
        """The resources of which some container is to request less."""
        lowered = set()
        for row in self.containers:
            lowered |= {name for name, amount in changes(row).items() if amount < row[f"given_{UNITS[name]}"]}
        return lowered

    @property
    def grows(self) -> bool:
        """Whether some container is to request more."""
        return any(row[f"advised_{unit}"] > row[f"given_{unit}"] for row in self.containers for unit in UNITS.values())

    def withhold(self, resource: str, reason: str) -> None:
        """Keep today's requests of a resource. Hold back the whole patch unless the rest may be applied alone."""
        others = {name for row in self.containers for name in changes(row)} - {resource}
        admissible = (self.containers[0].get("admissible_alone") or "").split(" and ")
        if not others or not others.issubset(admissible):
            self.objections.append(Objection("harmed", Effect.CHECK, reason))
            return
        unit = UNITS[resource]
        self.containers = [{**row, f"advised_{unit}": row[f"given_{unit}"]} for row in self.containers]
        self.objections.append(Objection("harmed", Effect.WITHHOLD, reason, resource=resource))


def changes(row: Row) -> dict[str, int]:
    """Return the advised requests that differ from today's."""
    advised = {name: int(row[f"advised_{unit}"]) for name, unit in UNITS.items()}
    return {name: amount for name, amount in advised.items() if amount != row[f"given_{UNITS[name]}"]}


def todays_requests(row: Row) -> dict[str, int]:
    """Return the requests that the :func:`changes` replace."""
    return {name: int(row[f"given_{UNITS[name]}"]) for name in changes(row)}


def read_advice(run: Run) -> list[Advice]:
    names = run.facts.get("service_names", {})
    by_workload: dict[tuple[str, ...], Advice] = {}
    for row in run.arrow("requests").to_pylist():
        key = row["namespace"], row["kind"], row["name"]
        service = names.get(row["job"]) or (f"{row['namespace']}/{row['name']}" if row["kind"] else row["job"])
        advice = by_workload.setdefault(key, Advice(service))
        objections = [Objection(**fields) for fields in json.loads(row["objections"])]
        # Release 0.11 had a row for each run of a CronJob.
        advice.containers = [*(other for other in advice.containers if other["container"] != row["container"]), row]
        advice.objections += [objection for objection in objections if objection not in advice.objections]
    for advice in by_workload.values():
        if advice.is_outdated and advice.is_cleared:
            advice.objections.append(_OUTDATED)
    return list(by_workload.values())
