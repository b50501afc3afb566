"""A policy as an extender of kube-scheduler: its calls, ``filter`` and ``prioritize``, answered by a framework.

Types: k8s.io/kube-scheduler/extender/v1. Their Go structs have no JSON tags, so keys are capitalised.
"""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple, Protocol

import numpy as np
import uvicorn
from pydantic import ValidationError
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from ksched.errors import InputError
from ksched.framework import Framework
from ksched.framework.cache import node_table
from ksched.framework.configure.profile import Profile
from ksched.framework.decide.evaluation import Evaluation, Filtered
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.decide.verdicts import PASSES
from ksched.framework.status import Code, Status
from ksched.live.connection import Connection
from ksched.live.scheduler import Configure, first_error, nearest_version, start
from ksched.objects import Node, Pod
from ksched.tables import PodView
from ksched.tables.arrays import Int64Array, IntArray

MAX_PRIORITY = 10
_MOMENT_S = 0.05
_NOBODY = ""
"""No pod has this schedulerName: a scheduler of this name follows the cluster and decides nothing."""
_LEFT_OUT = Status.unschedulable("left out by PreFilter", resolvable=False)


class Nodes(Protocol):
    """A source of nodes for the policy."""

    def framework(self, sent: Iterable[Mapping[str, Any]]) -> Framework:
        """Return a framework over the nodes; ``sent`` are those in the request, none where it has names only."""


class Sent:
    """The nodes that kube-scheduler sends along. Nothing is known of the pods on them."""

    def __init__(self, profile: Profile) -> None:
        self._profile = profile

    def framework(self, sent: Iterable[Mapping[str, Any]]) -> Framework:
        """Build a new framework, since the nodes may differ between requests."""
        table = node_table(self._profile.features)
        for document in sent:
            table.add_node(Node.model_validate(document, by_alias=True, by_name=False))
        return Framework(self._profile, table)


class Watched:
    """The nodes of a cluster that is watched."""

    def __init__(self, framework: Framework) -> None:
        self._framework = framework

    def framework(self, sent: Iterable[Mapping[str, Any]]) -> Framework:
        """Return the shared framework."""
        return self._framework


class _Call(NamedTuple):
    """``names`` of the nodes asked about; ``rows`` of those that are known, ascending."""

    framework: Framework
    evaluation: Evaluation
    names: list[str]
    rows: IntArray
    by_name: bool
    documents: list[Any]


class Extender:
    """Answers the calls of a kube-scheduler."""

    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes

    @ignoring_division_by_zero
    def filter(self, args: Mapping[str, Any]) -> dict[str, Any]:
        """Return the ExtenderFilterResult for ExtenderArgs."""
        call = self._call(args)
        rejected = self._rejected(call)
        failed: dict[Code, dict[str, str]] = {Code.UNSCHEDULABLE: {}, Code.UNSCHEDULABLE_AND_UNRESOLVABLE: {}}
        for name, status in rejected.items():
            if status.code not in failed:
                return {"Error": f"{status.plugin}: {', '.join(status.reasons)}"}
            failed[status.code][name] = ", ".join(status.reasons)
        left = [name for name in call.names if name not in rejected]
        items = [node for node in call.documents if node["metadata"]["name"] not in rejected]
        return {
            "NodeNames": left if call.by_name else None,
            "Nodes": None if call.by_name else {"metadata": {}, "items": items},
            "FailedNodes": failed[Code.UNSCHEDULABLE],
            "FailedAndUnresolvableNodes": failed[Code.UNSCHEDULABLE_AND_UNRESOLVABLE],
            "Error": "",
        }

    @ignoring_division_by_zero
    def prioritize(self, args: Mapping[str, Any]) -> list[dict[str, Any]]:
        """Return the HostPriorityList: 10 for the nodes that the policy would choose, less for all others."""
        call = self._call(args)
        call.evaluation.pre_filter()
        priorities = dict.fromkeys(call.names, 0)
        if len(call.rows):
            everyone = Filtered.of(call.rows, np.full(len(call.rows), PASSES, dtype=np.int32))
            scored = call.evaluation.score(everyone)
            for row, priority in zip(scored.rows.tolist(), ranked(scored.totals).tolist(), strict=True):
                priorities[call.framework.table.nodes[row].name] = priority
        return [{"Host": name, "Score": priority} for name, priority in priorities.items()]

    def _call(self, args: Mapping[str, Any]) -> _Call:
        given = {key.lower(): value for key, value in args.items()}
        pod = Pod.model_validate(given["pod"], by_alias=True, by_name=False)
        documents = (given.get("nodes") or {}).get("items") or []
        by_name = given.get("nodenames") is not None
        names = list(given["nodenames"]) if by_name else [node["metadata"]["name"] for node in documents]
        framework = self._nodes.framework(documents)
        index = framework.table.index
        rows = np.array(sorted(index[name] for name in names if name in index), dtype=np.intp)
        view = PodView(pod)
        return _Call(framework, framework.evaluation(view, framework.new_cycle(view)), names, rows, by_name, documents)

    def _rejected(self, call: _Call) -> dict[str, Status]:
        """Return the rejection reasons by node name."""
        outcome, table = call.evaluation.pre_filter(), call.framework.table
        if outcome.status is not None:
            return dict.fromkeys(call.names, outcome.status)
        unknown = Status.unschedulable("not known to the extender yet", resolvable=False)
        rejected = {name: unknown for name in call.names if name not in table.index}
        if len(call.rows):
            filtered = call.evaluation.filter(call.rows)
            for row, verdict in zip(call.rows.tolist(), filtered.first.tolist(), strict=True):
                name = table.nodes[row].name
                if outcome.node_names is not None and name not in outcome.node_names:
                    rejected[name] = _LEFT_OUT
                elif verdict != PASSES:
                    rejected[name] = call.framework.verdicts[verdict].status
        return rejected


def ranked(totals: Int64Array) -> Int64Array:
    """Convert totals to priorities: 10 for the best alone, 0 to 9 for the others by their distance from it."""
    best, worst = totals.max(), totals.min()
    span = max(int(best - worst), 1)
    return np.where(totals == best, MAX_PRIORITY, (totals - worst) * (MAX_PRIORITY - 1) // span)


def caller(profile: Profile, url: str, *, by_name: bool) -> dict[str, Any]:
    """Build a KubeSchedulerConfiguration whose kube-scheduler lets the extender at ``url`` choose among the nodes."""
    extender: dict[str, Any] = {"urlPrefix": url, "nodeCacheCapable": by_name}
    if profile.points["filter"]:
        extender["filterVerb"] = "filter"
    if profile.points["score"]:
        extender |= {"prioritizeVerb": "prioritize", "weight": 1}
    own_scores = {"plugins": {"score": {"disabled": [{"name": "*"}]}}} if profile.points["score"] else {}
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "profiles": [{"schedulerName": profile.scheduler_name, **own_scores}],
        "extenders": [extender],
    }


def application(extender: Extender) -> Starlette:
    """Build the extender's HTTP application."""

    def route(verb: str, answer: Callable[[Mapping[str, Any]], Any]) -> Route:
        async def respond(request: Request) -> Response:
            try:
                return JSONResponse(answer(json.loads(await request.body())))
            except (ValueError, ValidationError, KeyError, TypeError, AttributeError) as error:
                return JSONResponse({"Error": f"no ExtenderArgs: {type(error).__name__}: {error}"}, 400)
            except InputError as error:
                return JSONResponse({"Error": str(error)}, 500)

        return Route(f"/{verb}", respond, methods=["POST"])

    return Starlette(routes=[route("filter", extender.filter), route("prioritize", extender.prioritize)])


async def serve(
    kubeconfig: Path | None,
    configure: Configure,
    listening: socket.socket,
    ready: Callable[[], object],
    warn: Callable[[str], object],
) -> None:
    """Serve on ``listening`` until terminated, watching the cluster if there is a ``kubeconfig``.

    ``ready`` is called before the first answer.
    """
    if kubeconfig is None:
        ready()
        await _server(Sent(configure(None).profiles[0])).serve(sockets=[listening])
        return
    with first_error():
        async with Connection(kubeconfig, warn) as connection:
            configuration = configure(nearest_version(await connection.version()))
            profile = replace(configuration.profiles[0], scheduler_name=_NOBODY)
            async with asyncio.TaskGroup() as tasks:
                following = replace(configuration, profiles=(profile,))
                clock, scheduler = start(connection, following, tasks, warn, writes=False)
                tasks.create_task(clock.run())
                while not scheduler.pods.synced:
                    await asyncio.sleep(_MOMENT_S)
                ready()
                await _server(Watched(scheduler.frameworks[_NOBODY])).serve(sockets=[listening])


def _server(nodes: Nodes) -> uvicorn.Server:
    app = application(Extender(nodes))
    return uvicorn.Server(uvicorn.Config(app, log_level="warning", access_log=False, timeout_graceful_shutdown=1))
