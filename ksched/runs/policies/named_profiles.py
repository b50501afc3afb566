"""Decide which pods a profile with its own ``schedulerName`` places, on a workload that is known in advance."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from typing import Literal, NamedTuple

from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.runs.run_spec import SchedulerSource


class Route(NamedTuple):
    """The pods that a named profile places."""

    profile: str
    pods: Literal["all", "named", "none"]

    def __str__(self) -> str:
        if self.pods == "all":
            return f"no pod has the schedulerName {self.profile}, so that profile places all pods"
        if self.pods == "named":
            return f"{self.profile} places the pods with that schedulerName, and the others keep the default scheduler"
        return f"no pod has the schedulerName {self.profile}, so that profile places none; by itself it would place all"


def routed(source: SchedulerSource, named: Collection[str]) -> tuple[SchedulerSource, tuple[Route, ...]]:
    """Give every pod a profile. ``named`` has the schedulers that pods name."""
    profiles = list(source.data["profiles"])
    names = [str(profile.get("schedulerName") or DEFAULT_SCHEDULER) for profile in profiles]
    routes = [Route(name, "named" if name in named else "none") for name in names if name != DEFAULT_SCHEDULER]
    if DEFAULT_SCHEDULER in names:
        return source, tuple(routes)
    if any(name in named for name in names):  # it is a second scheduler, beside the cluster's own
        profiles.append({"schedulerName": DEFAULT_SCHEDULER})
    else:
        profiles[0] = {**profiles[0], "schedulerName": DEFAULT_SCHEDULER}
        routes[0] = Route(names[0], "all")
    return replace(source, data={**source.data, "profiles": profiles}), tuple(routes)
