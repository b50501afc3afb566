"""A policy as an extender of kube-scheduler: its calls, ``filter`` and ``prioritize``, answered by a framework.

Types: k8s.io/kube-scheduler/extender/v1. Their Go structs have no JSON tags, so keys are capitalised.
"""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextlib import AsyncExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, TypeVar
from urllib.parse import quote

import numpy as np
import uvicorn
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from ksched.errors import KschedError
from ksched.framework import Framework
from ksched.framework.cache import node_table
from ksched.framework.configure.profile import Profile
from ksched.framework.decide.evaluation import Filtered
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.decide.plain import Evaluation
from ksched.framework.decide.verdicts import PASSES
from ksched.framework.plugin_watch import unknown_names_of
from ksched.framework.status import Code, Status
from ksched.live.connection import Connection
from ksched.live.diagnostics import RepeatFilter, describe
from ksched.live.parsing import UNUSABLE, Parser
from ksched.live.scheduler import Configure, LiveScheduler, first_error, free_memory, nearest_version
from ksched.objects import Node, Pod
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.tables import PodView
from ksched.tables.arrays import Int64Array, IntArray
from ksched.tables.known_names import KnownNames
from ksched.tables.unknown_names import UnknownNames

MAX_PRIORITY = 10
_MOMENT_S = 0.05
_NOBODY = ""
"""No pod has this schedulerName: a scheduler of this name follows the cluster and decides nothing."""
_LEFT_OUT = Status.unschedulable("left out by PreFilter", resolvable=False)


_Answer = TypeVar("_Answer")
Nodes = Callable[[Iterable[Node]], Framework]
"""Returns a framework over the policy's nodes, given those in the request: none where it has names only."""


def sent_nodes(profile: Profile, sent: Iterable[Node]) -> Framework:
    """Build a new framework over the nodes that kube-scheduler sends along. Nothing is known of the pods on them."""
    table = node_table(profile.features)
    for node in sent:
        table.add_node(node)
    return Framework(profile, table)


def _watched_nodes(live: LiveScheduler, sent: Iterable[Node]) -> Framework:
    if live.current is None:
        raise KschedError("the extender is listing the cluster")
    return live.current.frameworks[_NOBODY]


class _Args(NamedTuple):
    """ExtenderArgs. ``documents`` are the nodes, unless they are given ``by_name``."""

    pod: dict[str, Any]
    names: list[str]
    by_name: bool
    documents: list[Any]

    @classmethod
    def of(cls, args: Mapping[str, Any]) -> _Args:
        """Read a request; raise ValueError if it is malformed."""
        try:
            given = {key.lower(): value for key, value in args.items()}
            documents = (given.get("nodes") or {}).get("items") or []
            by_name = given.get("nodenames") is not None
            names = list(given["nodenames"]) if by_name else [node["metadata"]["name"] for node in documents]
            return cls({"metadata": {}, "spec": {}, **given["pod"]}, names, by_name, documents)
        except (KeyError, TypeError, AttributeError) as error:
            raise ValueError(describe(error)) from None

    @property
    def scheduler_name(self) -> str:
        """The profile that the pod asks for."""
        return self.pod["spec"].get("schedulerName") or DEFAULT_SCHEDULER


class _Call(NamedTuple):
    """``names`` of the nodes asked about; ``rows`` of those that are known, ascending."""

    framework: Framework
    evaluation: Evaluation
    names: list[str]
    rows: IntArray


class Extender:
    """Answers the calls of a kube-scheduler. ``warn`` is called with each error of an object or a plugin."""

    def __init__(self, nodes: Nodes, warn: Callable[[str], object] = lambda line: None) -> None:
        self._nodes = nodes
        self._warn = RepeatFilter(warn)
        self._parser = Parser(self._warn)
        self._unknown: UnknownNames | None = None

    @ignoring_division_by_zero
    def filter(self, args: Mapping[str, Any], only: str | None = None) -> dict[str, Any]:
        """Return the ExtenderFilterResult for ExtenderArgs.

        With ``only``, pods of another schedulerName pass everywhere, and an error rejects every node: kube-scheduler
        would skip an ignorable extender that reports one, and bind the pod without the policy.
        """
        given = _Args.of(args)
        try:
            rejected = self._answer(given, self._rejected) if only in (None, given.scheduler_name) else {}
            if failure := next((status for status in rejected.values() if not status.rejected), None):
                raise KschedError(f"{failure.plugin}: {', '.join(failure.reasons)}")
        except Exception as error:
            self._warn(text := describe(error))
            if only is None:
                return {"Error": text}
            rejected = dict.fromkeys(given.names, Status.unschedulable(text, resolvable=False))
        failed: dict[Code, dict[str, str]] = {Code.UNSCHEDULABLE: {}, Code.UNSCHEDULABLE_AND_UNRESOLVABLE: {}}
        for name, status in rejected.items():
            failed[status.code][name] = ", ".join(status.reasons)
        left = [name for name in given.names if name not in rejected]
        items = [node for node in given.documents if node["metadata"]["name"] not in rejected]
        return {
            "NodeNames": left if given.by_name else None,
            "Nodes": None if given.by_name else {"metadata": {}, "items": items},
            "FailedNodes": failed[Code.UNSCHEDULABLE],
            "FailedAndUnresolvableNodes": failed[Code.UNSCHEDULABLE_AND_UNRESOLVABLE],
            "Error": "",
        }

    @ignoring_division_by_zero
    def prioritize(self, args: Mapping[str, Any], only: str | None = None) -> list[dict[str, Any]]:
        """Return the HostPriorityList: 10 for the nodes that the policy would choose, less for all others.

        All nodes get 0 after an error, which kube-scheduler would ignore, and for pods whose schedulerName is not
        ``only``.
        """
        given = _Args.of(args)
        priorities = dict.fromkeys(given.names, 0)
        try:
            if only in (None, given.scheduler_name):
                priorities |= self._answer(given, self._priorities)
        except Exception as error:
            self._warn(describe(error))
        return [{"Host": name, "Score": priority} for name, priority in priorities.items()]

    def _priorities(self, call: _Call) -> dict[str, int]:
        call.evaluation.pre_filter()
        if not len(call.rows):
            return {}
        scored = call.evaluation.score(Filtered.of(call.rows, np.full(len(call.rows), PASSES, dtype=np.int32)))
        names = [call.framework.table.node_names[row] for row in scored.rows.tolist()]
        return dict(zip(names, ranked(scored.totals).tolist(), strict=True))

    def _answer(self, args: _Args, evaluate: Callable[[_Call], _Answer]) -> _Answer:
        """Evaluate a request, and warn of what the plugins read and the cluster lacks."""
        pod = self._parser.parse(Pod, args.pod)
        if pod is None or UNUSABLE in pod.metadata.annotations:
            raise KschedError("the pod cannot be parsed" if pod is None else pod.metadata.annotations[UNUSABLE])
        framework = self._nodes(filter(None, (self._parser.parse(Node, one) for one in args.documents)))
        index = framework.table.index
        rows = np.array(sorted(index[name] for name in args.names if name in index), dtype=np.intp)
        view = PodView(pod)
        if self._unknown is None:
            self._unknown = unknown_names_of([framework.profile])
        with self._unknown:
            evaluation = framework.evaluation(view, framework.new_cycle(view))
            answer = evaluate(_Call(framework, evaluation, args.names, rows))
        running = (placed.pod.pod for _, placed in framework.table.pods())
        for text in self._unknown.warnings(lambda: KnownNames(framework.table, [pod, *running])):
            self._warn(text)
        return answer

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


def caller(profile: Profile, url: str, *, by_name: bool, kubeconfig: Path | None = None) -> dict[str, Any]:
    """Build a KubeSchedulerConfiguration whose kube-scheduler lets the extender at ``url`` choose among the nodes.

    kube-scheduler asks an extender about the pods of all its profiles. The extender is therefore ignorable, and its
    URL names the profile whose pods it decides on.

    Args:
        profile: The policy.
        url: The extender's address.
        by_name: Whether the extender watches the nodes, so that their names suffice.
        kubeconfig: kube-scheduler's credentials; None inside a pod.
    """
    name = profile.scheduler_name
    if url.startswith("http"):
        url = f"{url}/profiles/{quote(name)}"
    extender: dict[str, Any] = {"urlPrefix": url, "nodeCacheCapable": by_name, "ignorable": True}
    if profile.points["filter"]:
        extender["filterVerb"] = "filter"
    if profile.points["score"]:
        extender |= {"prioritizeVerb": "prioritize", "weight": 1}
    own_scores = {"plugins": {"score": {"disabled": [{"name": "*"}]}}} if profile.points["score"] else {}
    ordinary = [] if name == DEFAULT_SCHEDULER else [{"schedulerName": DEFAULT_SCHEDULER}]
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        **({} if kubeconfig is None else {"clientConnection": {"kubeconfig": str(kubeconfig.resolve())}}),
        "profiles": [*ordinary, {"schedulerName": name, **own_scores}],
        "extenders": [extender],
    }


def application(extender: Extender) -> Starlette:
    """Build the extender's HTTP application: ``/VERB`` for all pods, ``/profiles/NAME/VERB`` for those of a profile."""

    def route(path: str, answer: Callable[[Mapping[str, Any], str | None], Any]) -> Route:
        async def respond(request: Request) -> Response:
            try:
                return JSONResponse(answer(json.loads(await request.body()), request.path_params.get("name")))
            except ValueError as error:
                return JSONResponse({"Error": f"no ExtenderArgs: {error}"}, 400)

        return Route(path, respond, methods=["POST"])

    verbs = {"filter": extender.filter, "prioritize": extender.prioritize}
    prefixes = ("", "/profiles/{name:path}")
    return Starlette(routes=[route(f"{prefix}/{verb}", verbs[verb]) for prefix in prefixes for verb in verbs])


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
    with first_error():
        async with AsyncExitStack() as stack:
            nodes: Nodes
            background: Callable[[], Coroutine[Any, Any, None]]
            if kubeconfig is None:
                nodes, background = partial(sent_nodes, configure(None).profiles[0]), free_memory
            else:
                connection = await stack.enter_async_context(Connection(kubeconfig, warn))
                configuration = configure(nearest_version(await connection.version()))
                profile = replace(configuration.profiles[0], scheduler_name=_NOBODY)
                live = LiveScheduler(connection, replace(configuration, profiles=(profile,)), warn, writes=False)
                nodes, background = partial(_watched_nodes, live), live.run
            task = (await stack.enter_async_context(asyncio.TaskGroup())).create_task(background())
            while kubeconfig is not None and live.current is None:
                await asyncio.sleep(_MOMENT_S)
            ready()
            app = application(Extender(nodes, warn))
            config = uvicorn.Config(app, log_level="warning", access_log=False, timeout_graceful_shutdown=1)
            await uvicorn.Server(config).serve(sockets=[listening])
            task.cancel()
