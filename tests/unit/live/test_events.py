"""Events of the live scheduler: series of equal failures, and the api-server's limits."""

from __future__ import annotations

from ksched.cluster.scheduler.event_recorder import PodEvent
from ksched.live.events import Events
from ksched.tables import PodView
from ksched.testing import make_pod

from .harness import in_loop, live, until

EVENTS = "/apis/events.k8s.io/v1/namespaces/default/events"


async def written(name: str, notes: list[str], requests: int) -> tuple[list[str], list[dict]]:
    async with live() as here:
        events, pod = Events(here.connection), PodView(make_pod(name))
        for note in notes:
            events.write(PodEvent(pod, "mine", "Warning", "FailedScheduling", "Scheduling", note))
        here.tasks.create_task(events.run())
        await until(lambda: len(here.connection.requests) == requests, here.connection.requests)
        stored = (await here.connection.request("GET", EVENTS))["items"]
    return [method for method, _ in here.connection.requests], stored


@in_loop
async def test_a_new_reason_is_a_new_event_and_repetitions_cost_two_requests() -> None:
    methods, stored = await written("web", ["selector"] * 50 + ["cpu"], 4)
    assert methods == ["POST", "PATCH", "PATCH", "POST"]
    assert [(one["note"], one.get("series", {}).get("count")) for one in stored] == [("selector", 50), ("cpu", None)]


@in_loop
async def test_long_names_and_notes_are_within_the_limits() -> None:
    _, (event,) = await written("w" * 253, ["é" * 1000], 1)
    assert len(event["metadata"]["name"]) <= 253
    assert event["note"] == "é" * 510 + " ..."
