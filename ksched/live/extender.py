"""A policy as an extender of kube-scheduler: its calls, ``filter`` and ``prioritize``, answered by a framework.

Types: k8s.io/kube-scheduler/extender/v1. Their Go structs have no JSON tags, so keys are capitalised.
"""

from __future__ import annotations

import asyncio
import json
import socket
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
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
from ksched.framework.decide.best_nodes import best
from ksched.framework.decide.evaluation import Filtered
from ksched.framework.decide.invoke import ignoring_division_by_zero
from ksched.framework.decide.plain import Evaluation
from ksched.framework.decide.verdicts import PASSES
from ksched.framework.diagnostics.plugin_watch import unknown_names_of
from ksched.framework.groups.gangs import tracked_gang
from ksched.framework.status import Code, Status
from ksched.live.connection import Connection
from ksched.live.diagnostics import RepeatFilter, describe
from ksched.live.extender_choices import Choices
from ksched.live.extender_hooks import ALTERNATIVE, check_hooks, gang_problem
from ksched.live.inputs import Attach
from ksched.live.observer import Observer
from ksched.live.parsing import UNUSABLE, Parser
from ksched.live.process import Process
from ksched.live.scheduler import Configure, LiveScheduler, first_error, free_memory, nearest_version
from ksched.live.usage import LiveUsage
from ksched.live.watchdog import Watchdog
from ksched.objects import Node, Pod
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.tables import PodView
from ksched.tables.arrays import AnyArray, Int64Array, IntArray
from ksched.tables.known_names import KnownNames
from ksched.tables.remedies import LIVE
from ksched.tables.unknown_names import UnknownNames

MAX_PRIORITY = 10
_WEIGHT = 1000
"""kube-scheduler turns one step of priority into ten times this many points. Its own scores add up to about 1,400."""
_HEADROOM = 32
_MOMENT_S = 0.05
_CATCH_UP_S = 1.0
"""The longest wait for the watches. kube-scheduler gives up on a call after five seconds."""
_KEEP_ALIVE_S = 120
"""Longer than the 90 s for which Go keeps an idle connection: it does not repeat a POST on one that is being closed."""
_POLL_S = 0.002
_QUIET_S = 0.02
_NOBODY = ""
"""No pod has this schedulerName: a scheduler of this name follows the cluster and decides nothing."""
_LEFT_OUT = Status.unschedulable("left out by PreFilter", resolvable=False)


_Answer = TypeVar("_Answer")
Nodes = Callable[[Iterable[Node]], Framework]
"""Returns a framework over the policy's nodes, given those in the request: none where it has names only."""


def sent_nodes(profile: Profile, sent: Iterable[Node], usage: LiveUsage | None = None) -> Framework:
    """Build a new framework over the nodes that kube-scheduler sends along. Nothing is known of the pods on them."""
    table = node_table(profile.features)
    table.metrics = usage
    for node in sent:
        table.add_node(node)
    framework = Framework(profile, table)
    framework.expect(())
    return framework


class WatchedCluster:
    """The cluster as an extender with a kubeconfig sees it. Its watches are not kube-scheduler's, and may be behind."""

    def __init__(self, live: LiveScheduler, warn: Callable[[str], object]) -> None:
        self._live = live
        self._warn = RepeatFilter(warn)
        self._choices: Choices | None = None

    @property
    def choices(self) -> Choices:
        """The choices of the current scheduler; KschedError while it is being built."""
        scheduler = self._live.current
        if scheduler is None:
            raise KschedError("the extender is listing the cluster")
        if self._choices is None or self._choices.scheduler is not scheduler:
            self._choices = Choices(scheduler, self._warn)
        return self._choices

    def framework(self, sent: Iterable[Node]) -> Framework:
        """Return the framework over the watched nodes, whichever were ``sent``."""
        return self.choices.framework

    async def catch_up(self, args: _Args) -> None:
        """Wait briefly until the watches show the pod, its claims and the nodes of a request."""
        deadline = time.monotonic() + _CATCH_UP_S
        while not self._shows(args) and time.monotonic() < deadline:
            await asyncio.sleep(_POLL_S)

    def _shows(self, args: _Args) -> bool:
        scheduler = self._live.current
        if scheduler is None:
            return False
        metadata = args.pod["metadata"]
        if not metadata.get("uid"):  # no api-server has it
            return True
        pod = scheduler.pods.store.get((metadata.get("namespace"), metadata.get("name")))
        if pod is None or pod.metadata.uid != metadata["uid"]:
            return False
        table = scheduler.cache.table
        if pod.spec.resource_claims and table.claims is not None and table.claims.awaits_claims(PodView(pod)):
            return False
        return all(name in table.index for name in args.names)

    async def has_news(self) -> bool:
        """Wait until the watches pause, and return whether they have reported a change."""
        deadline = time.monotonic() + _CATCH_UP_S
        first = self._version()
        last = None
        while last != self._version() and time.monotonic() < deadline:
            last = self._version()
            await asyncio.sleep(_QUIET_S)
        return first != self._version()

    def _version(self) -> object:
        scheduler = self._live.current
        return None if scheduler is None else (scheduler, scheduler.state.progress.version)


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
    choices: Choices | None
    """None unless the watch will show where the pod is bound."""


class Extender:
    """Answers the calls of a kube-scheduler. ``warn`` is called with each error of an object or a plugin.

    With a ``cluster``, ``filter`` already chooses and reserves a node, since only its answer can refuse a pod, and
    kube-scheduler does not ask for the priority of a single node. ``prioritize`` then returns that choice.
    """

    def __init__(
        self, nodes: Nodes, warn: Callable[[str], object] = lambda line: None, cluster: WatchedCluster | None = None
    ) -> None:
        self._nodes = nodes
        self._cluster = cluster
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
            rejected = self._answer(given, self._decide) if only in (None, given.scheduler_name) else {}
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
                priorities |= self._chosen(given) or self._answer(given, self._priorities)
        except Exception as error:
            self._warn(describe(error))
        return [{"Host": name, "Score": priority} for name, priority in priorities.items()]

    async def filter_in_step(self, args: Mapping[str, Any], only: str | None = None) -> dict[str, Any]:
        """Do :meth:`filter` once the watches show what kube-scheduler has seen."""
        await self._catch_up(args, only)
        result = self.filter(args, only)
        is_refused = not (result.get("NodeNames") or (result.get("Nodes") or {}).get("items"))
        # kube-scheduler may be trying again because of an event that is still on its way here, and only does so once.
        if is_refused and self._cluster is not None and await self._cluster.has_news():
            return self.filter(args, only)
        return result

    async def prioritize_in_step(self, args: Mapping[str, Any], only: str | None = None) -> list[dict[str, Any]]:
        """Do :meth:`prioritize` once the watches show what kube-scheduler has seen."""
        await self._catch_up(args, only)
        return self.prioritize(args, only)

    async def _catch_up(self, args: Mapping[str, Any], only: str | None) -> None:
        given = _Args.of(args)
        if self._cluster is not None and only in (None, given.scheduler_name):
            await self._cluster.catch_up(given)

    def _chosen(self, args: _Args) -> dict[str, int] | None:
        """Return the priorities that ``filter`` found for these nodes, unless another extender has removed some."""
        if self._cluster is None:
            return None
        priorities = self._cluster.choices.priorities(args.pod["metadata"].get("uid"))
        return priorities if priorities is not None and priorities.keys() == set(args.names) else None

    def _priorities(self, call: _Call) -> dict[str, int]:
        if call.choices is not None:
            self._decide(call)
            return call.choices.priorities(call.evaluation.pod.uid) or {}
        call.evaluation.pre_filter()
        return _scores(call, call.rows) if len(call.rows) else {}

    def _decide(self, call: _Call) -> dict[str, Status]:
        """Filter the nodes, reserve the best, and return the rejection reasons by node name."""
        rejected = self._rejected(call)
        has_error = any(not status.rejected for status in rejected.values())
        feasible = [name for name in call.names if name not in rejected]
        if call.choices is None or has_error or not feasible:
            return rejected
        pod = call.evaluation.pod
        cycle = call.evaluation.cycle
        index = call.framework.table.index
        try:
            priorities = _scores(call, np.array(sorted(index[name] for name in feasible), dtype=np.intp))
        except Exception as error:
            self._warn(describe(error))
            call.choices.choose(pod, cycle, dict.fromkeys(feasible, 0), None)
            return rejected

        # kube-scheduler would break a tie at random, and the reservation would be on another node.
        tied = [name for name, priority in priorities.items() if priority == MAX_PRIORITY]
        row = call.framework.break_tie(np.array([index[name] for name in tied]), cycle)
        node = call.framework.table.node_names[row]
        priorities |= {name: MAX_PRIORITY - 1 for name in tied if name != node}
        refusal = call.choices.choose(pod, cycle, priorities, node)
        return rejected if refusal is None else dict.fromkeys(call.names, refusal)

    def _answer(self, args: _Args, evaluate: Callable[[_Call], _Answer]) -> _Answer:
        """Evaluate a request, and warn of what the plugins read and the cluster lacks."""
        pod = self._parser.parse(Pod, args.pod)
        if pod is None or UNUSABLE in pod.metadata.annotations:
            raise KschedError("the pod cannot be parsed" if pod is None else pod.metadata.annotations[UNUSABLE])
        framework = self._nodes(filter(None, (self._parser.parse(Node, one) for one in args.documents)))
        index = framework.table.index
        rows = np.array(sorted(index[name] for name in args.names if name in index), dtype=np.intp)
        view = PodView(pod)
        self._latest = (framework, pod)
        if self._unknown is None:
            self._unknown = unknown_names_of([framework.profile], self._known_names, LIVE)
        choices = None if self._cluster is None else self._cluster.choices
        with self._unknown:
            cycle = framework.new_cycle(view) if choices is None else choices.new_cycle(view)
            if choices is not None and not choices.is_pending(view):
                choices = None
            answer = evaluate(_Call(framework, framework.evaluation(view, cycle), args.names, rows, choices))
        for warning in self._unknown.warnings():
            self._warn(warning.text)
        return answer

    def _known_names(self) -> KnownNames:
        """Collect the names in the latest request, and those of the running pods."""
        framework, pod = self._latest
        running = (placed.pod.pod for _, placed in framework.table.pods())
        return KnownNames(framework.table, [pod, *running])

    def _rejected(self, call: _Call) -> dict[str, Status]:
        """Return the rejection reasons by node name."""
        pod = call.evaluation.pod
        if tracked_gang(pod.pod):
            if problem := gang_problem(call.framework.profile):
                raise KschedError(problem)
            self._warn(f"an extender has no permit, so it places the pods of a gang one by one; {ALTERNATIVE}")
        # A live scheduler's framework would keep an exception for an attempt that never comes.
        gate = Framework.pre_enqueue(call.framework, pod)
        if gate is not None:
            return dict.fromkeys(call.names, gate)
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


def _scores(call: _Call, rows: IntArray) -> dict[str, int]:
    """Return the priorities of some feasible nodes, in the order of the table."""
    scored = call.evaluation.score(Filtered.of(rows, np.full(len(rows), PASSES, dtype=np.int32)))
    names = [call.framework.table.node_names[row] for row in scored.rows.tolist()]
    return dict(zip(names, ranked(scored.totals, best(scored)).tolist(), strict=True))


def ranked(totals: AnyArray, best_places: IntArray) -> Int64Array:
    """Convert totals to priorities: 10 for the best alone, 0 to 9 for the others by their distance from it."""
    # Scaled down by a power of two, so that an only score of any range cannot overflow below.
    lead = totals / _HEADROOM - totals.min() / _HEADROOM
    priorities: Int64Array = (lead * (MAX_PRIORITY - 1) // (lead.max() or 1)).astype(np.int64)
    priorities[best_places] = MAX_PRIORITY
    return priorities


def caller(profile: Profile, url: str, *, by_name: bool, kubeconfig: Path | None = None) -> dict[str, Any]:
    """Build a KubeSchedulerConfiguration whose kube-scheduler lets the extender at ``url`` choose among the nodes.

    kube-scheduler asks an extender about the pods of all its profiles. The extender is therefore ignorable, and its
    URL names the profile whose pods it decides on. That profile keeps kube-scheduler's scores for the time in which the
    extender is down; otherwise the extender's weight overrules them.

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
    # kube-scheduler would otherwise stop at its first feasible nodes, of which the policy may reject all.
    own: dict[str, Any] = {"schedulerName": name, "percentageOfNodesToScore": 100}
    extender["filterVerb"] = "filter"
    if profile.points["score"] or by_name:
        extender |= {"prioritizeVerb": "prioritize", "weight": _WEIGHT}
    ordinary = [] if name == DEFAULT_SCHEDULER else [{"schedulerName": DEFAULT_SCHEDULER}]
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        **({} if kubeconfig is None else {"clientConnection": {"kubeconfig": str(kubeconfig.resolve())}}),
        "profiles": [*ordinary, own],
        "extenders": [extender],
    }


def application(extender: Extender) -> Starlette:
    """Build the extender's HTTP application: ``/VERB`` for all pods, ``/profiles/NAME/VERB`` for those of a profile."""

    def route(path: str, answer: Callable[[Mapping[str, Any], str | None], Awaitable[Any]]) -> Route:
        async def respond(request: Request) -> Response:
            try:
                args = json.loads(await request.body())
                return JSONResponse(await answer(args, request.path_params.get("name")))
            except ValueError as error:
                return JSONResponse({"Error": f"no ExtenderArgs: {error}"}, 400)

        return Route(path, respond, methods=["POST"])

    verbs: dict[str, Any] = {"filter": extender.filter_in_step, "prioritize": extender.prioritize_in_step}
    prefixes = ("", "/profiles/{name:path}")
    return Starlette(routes=[route(f"{prefix}/{verb}", verbs[verb]) for prefix in prefixes for verb in verbs])


async def serve(
    kubeconfig: Path | None,
    configure: Configure,
    listening: socket.socket,
    ready: Callable[[], object],
    process: Process,
    attach: Attach | None = None,
) -> None:
    """Serve on ``listening`` until terminated, watching the cluster if there is a ``kubeconfig``.

    ``ready`` is called before the first answer.

    Raises:
        InputError: The policy has a hook that an extender cannot call.
    """
    warn = process.warn
    observers: list[Observer] = []
    if process.registry is not None:
        from ksched.live.metrics import RebuildMetric  # only this needs prometheus_client

        observers.append(RebuildMetric(process.registry))

    with Watchdog(warn) as watchdog, first_error():
        async with AsyncExitStack() as stack:
            background: Callable[[], Coroutine[Any, Any, None]]
            if kubeconfig is None:
                profile = configure(None).profiles[0]
                usage = LiveUsage(warn, "the extender needs --kubeconfig to read the metrics API")
                extender = Extender(partial(sent_nodes, profile, usage=usage), warn)
                background = free_memory
            else:
                connection = await stack.enter_async_context(Connection(kubeconfig, warn))
                configuration = configure(nearest_version(await connection.version()))
                profile = replace(configuration.profiles[0], scheduler_name=_NOBODY)
                live = LiveScheduler(
                    connection,
                    replace(configuration, profiles=(profile,)),
                    warn,
                    observers,
                    writes=False,
                    attach=attach,
                )
                cluster = WatchedCluster(live, warn)
                extender = Extender(cluster.framework, warn, cluster)
                background = live.run
            for text in check_hooks(profile, watches=kubeconfig is not None):
                warn(text)
            task = (await stack.enter_async_context(asyncio.TaskGroup())).create_task(background())
            while kubeconfig is not None and live.current is None:
                await asyncio.sleep(_MOMENT_S)
            ready()
            config = uvicorn.Config(
                application(extender),
                log_level="warning",
                access_log=False,
                timeout_keep_alive=_KEEP_ALIVE_S,
                timeout_graceful_shutdown=1,
            )
            with watchdog.exiting("every pod of kube-scheduler waits for the extender"):
                await uvicorn.Server(config).serve(sockets=[listening])
            task.cancel()
