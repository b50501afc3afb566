"""The clauses of the plugin contract, each as a search for a counterexample.

A clause is a generator over :class:`Subject` that yields one sentence per violation it finds; the first is reported.
Where a plugin raises, only the clause "answers" reports it: the others have nothing to compare.
"""

from __future__ import annotations

import json
import pickle
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cached_property
from itertools import zip_longest
from typing import Any

import numpy as np

from ksched.errors import InputError, KschedError, PluginError
from ksched.framework.configure.private_copy import PrivateCopy
from ksched.framework.configure.registry import PluginClass
from ksched.framework.diagnostics.mistakes import wrong_answer
from ksched.framework.diagnostics.plugin_watch import (
    has_nan,
    nan_rank_warning,
    watching_plugins,
)
from ksched.framework.protocols import REQUESTS, SCALING_POINTS
from ksched.framework.status import Status
from ksched.objects.gpu import means_whole_gpus
from ksched.tables import EndedPod, NodeTable, NodeView, PodView, UnknownName, noting_unknown_names
from ksched.tables.factories import make_table
from ksched.testing.contract import clusters
from ksched.testing.contract.probe import (
    NOW,
    Answer,
    CachedColumns,
    Probe,
    TakesTooLong,
    Watchdog,
    fitting,
    planned,
    waiting,
)
from ksched.testing.contract.requests import request_decisions
from ksched.testing.contract.rounding import equal_but_for_rounding, order_dependent
from ksched.testing.contract.snapshots import kept_state, pod_state, table_state

_NATIVE_PREFIXES = ("hugepages-", "attachable-volumes-")
_UNSTABLE = "state, clock or chance outside cycle"
_ORDER_HINT = (
    "break ties by nodes.name_ranks, or set follows_node_order = True if the order is meant; if a model's rounding "
    "is the cause, compute in float64 and return its raw output with a normalizer"
)

WORLDS = 12
PODS = 6
CHANGES = 12


@dataclass(frozen=True)
class Scenario:
    """A cluster and pods to be placed on it."""

    world: clusters.World
    pods: tuple[PodView, ...]
    usable: bool
    """Every node has cpu, memory, pod slots and watts, and none is overcommitted. The new pods have run times."""


class Subject:
    """The plugin under test and the scenarios it is tested with, the same for every run."""

    def __init__(self, found: PluginClass, args: dict[str, Any] | None, copy: PrivateCopy | None = None) -> None:
        self.found = found
        self.copy = copy or PrivateCopy()
        """The copy that the plugin was found in. Pickle finds its classes only while it is active."""
        self.args = args
        self.endless = False
        """Whether a call timed out, after which the plugin must not be called again."""
        self.needed_input: str | None = None
        """A user's column or signal that the plugin reads, which ends the clauses that call it."""
        self.run_warnings: list[str] = []
        """The warnings of the simulation in which :func:`job_plans` has checked a job policy."""
        self._initial_state: dict[str, Any] | None = None

    def probe(self) -> Probe:
        """Create a fresh instance; raise InputError on failure."""
        try:
            created = Probe(self.found.make(self.args))
            if self._initial_state is None:
                self._initial_state = kept_state(created.plugin)
            return created
        except KschedError:
            raise
        except Exception as error:
            location = f"plugin {self.found.name}"
            raise InputError(f"its constructor raised {type(error).__name__}: {error}", where=location) from error

    @property
    def untouched(self) -> dict[str, Any]:
        """The plugin's state before its first call."""
        if self._initial_state is None:
            self.probe()
        return self._initial_state or {}

    @cached_property
    def node_local(self) -> bool:
        """Whether the plugin declares itself node-local."""
        return self.probe().node_local

    @cached_property
    def scenarios(self) -> tuple[Scenario, ...]:
        """The scenarios shared by all clauses; half of them include degenerate nodes."""
        return self.new_scenarios()

    @staticmethod
    def new_scenarios() -> tuple[Scenario, ...]:
        """Rebuild the scenarios from objects that no plugin has seen."""
        created = []
        for seed in range(WORLDS):
            choose = clusters.Seeded(seed)
            usable = seed % 2 == 0
            world = clusters.world(choose, odd=not usable)
            pods = [clusters.pod(choose, f"incoming-{seed}-{i}") for i in range(PODS)]
            if usable:
                world = world.usable()
                world.nodes = {name: clusters.with_watts(node) for name, node in world.nodes.items()}
                pods = [clusters.with_run_time(pod, choose.integer(10, 1000)) for pod in pods]
            created.append(Scenario(world, tuple(PodView(pod) for pod in pods), usable))
        return tuple(created)

    def questions(self) -> Iterator[tuple[Scenario, NodeTable, PodView]]:
        """Yield every pod of every scenario, each scenario with a fresh table."""
        for scenario in self.scenarios:
            table = scenario.world.table()
            for pod in scenario.pods:
                yield scenario, table, pod

    @cached_property
    def unknown_names(self) -> dict[UnknownName, str]:
        """A message for each resource or label that the plugin reads and no test node has."""
        probe = self.probe()
        with noting_unknown_names() as noted:
            for _, table, pod in self.questions():
                self.answer(probe, table, pod)
        known = make_table([clusters.complete_node()])
        unknown = [
            one
            for one in noted.values()
            if one.kind in ("resource", "label", "usage")
            and one.name not in (known.resources if one.kind == "resource" else known.labels)
            and not (one.kind == "resource" and means_whole_gpus(one.name, known.resources))
        ]
        return {one: one.sentence(known) for one in unknown}

    def answer(self, probe: Probe, table: NodeTable, pod: PodView, rows: Any = None) -> Answer | None:
        """Return the probe's result, or None if it raises."""
        try:
            return probe.answer(table, pod, rows)
        except KschedError:
            return None


Clause = Callable[[Subject], Iterator[str]]


def answers(subject: Subject) -> Iterator[str]:
    """Every extension point returns what the contract allows, on any cluster."""
    probe, questions = subject.probe(), list(subject.questions())
    with Watchdog() as watchdog:
        for _, table, pod in questions:
            watchdog.next()
            try:
                probe.answer(table, pod)
            except KschedError as error:
                subject.endless = isinstance(error.__cause__, TakesTooLong)
                yield _without_hint(error) + _hint_on_node_names(error.__cause__, table)


def _hint_on_node_names(cause: BaseException | None, table: NodeTable) -> str:
    """Explain the failure of a plugin that has data only for the nodes of its author's cluster."""
    if not isinstance(cause, KeyError) or not cause.args:
        return ""
    if str(cause.args[0]) not in table.names().tolist():
        return ""
    return (
        "\n    this check invents its nodes: give unknown names a default, or put the values into the node table and "
        "read them with nodes.column(NAME)"
    )


def in_range(subject: Subject) -> Iterator[str]:
    """Scores of nodes with room for the pod are finite, and within 0..100 after a declared normaliser."""
    probe = subject.probe()
    for scenario, table, pod in subject.questions():
        answer = subject.answer(probe, table, pod)
        if answer is None or not scenario.usable:
            continue
        passes = np.array([not (answer.filter or {}).get(name) for name in table.names().tolist()], dtype=np.bool_)
        try:
            probe.normalized(table, pod, np.flatnonzero(passes & fitting(table, pod)))
        except KschedError as error:
            yield _without_hint(error)


def resource_names(subject: Subject) -> Iterator[str]:
    """Resources are called as in Kubernetes: cpu, memory, pods, ephemeral-storage; all others domain/name."""
    for unknown, sentence in subject.unknown_names.items():
        if unknown.kind == "resource" and "/" not in unknown.name and not unknown.name.startswith(_NATIVE_PREFIXES):
            yield sentence


def zero_nodes(subject: Subject) -> Iterator[str]:
    """A filter accepts no nodes: empty arrays, no error. A score always gets at least one."""
    none = np.array([], dtype=np.intp)
    for _, table, pod in subject.questions():
        for place, rows, label in ((NodeTable(), None, "an empty cluster"), (table, none, "no rows of a cluster")):
            if subject.answer(subject.probe(), table, pod) is None:
                continue
            try:
                subject.probe().answer(place, pod, rows)
            except KschedError as error:
                yield f"with {label}: {_without_hint(error)}"


def same_twice(subject: Subject) -> Iterator[str]:
    """The same input gives the same result: again, later, after other calls, and from a fresh instance."""
    probe, first = subject.probe(), {}
    for number, (_, table, pod) in enumerate(subject.questions()):
        first[number] = subject.answer(probe, table, pod)
        if first[number] != subject.answer(probe, table, pod):
            yield f"asked about pod {pod.name} twice in a row it returns different results: {_UNSTABLE}"
    with _shifted_clocks():
        for label, other in (("later, after other pods,", probe), ("a fresh instance", subject.probe())):
            questions = list(enumerate(subject.questions()))
            for number, (_, table, pod) in reversed(questions):
                if subject.answer(other, table, pod) != first[number]:
                    yield f"{label} it returns a different result for pod {pod.name}: {_UNSTABLE}"


def permutation(subject: Subject) -> Iterator[str]:
    """Permuting the nodes permutes the result and nothing else."""
    if subject.probe().record.follows_node_order:
        return
    pairs = []
    for scenario, table, pod in subject.questions():
        names = list(scenario.world.nodes)
        permuted = scenario.world.table(names[len(names) // 2 :][::-1] + names[: len(names) // 2])
        original = subject.answer(subject.probe(), table, pod)
        reordered = subject.answer(subject.probe(), permuted, pod)
        if original is not None and reordered is not None:
            pairs.append((original, reordered))
    for original, reordered in order_dependent(pairs):
        yield f"{_difference(original, reordered)} when the nodes come in another order\n    {_ORDER_HINT}"


def subset(subject: Subject) -> Iterator[str]:
    """Node-local: a row's result does not depend on which other rows are evaluated."""
    if not subject.node_local:
        return
    for _, table, pod in subject.questions():
        whole = subject.answer(subject.probe(), table, pod)
        for rows in (np.arange(0, table.n, 2), np.arange(table.n - 1, table.n), np.arange(table.n)[::-1]):
            part = subject.answer(subject.probe(), table, pod, rows)
            names = table.names()[rows].tolist()
            if whole is not None and part is not None and not equal_but_for_rounding(whole.only(names), part, whole):
                yield f"{_difference(whole.only(names), part)} when only some of the nodes are shown"


def cached(subject: Subject) -> Iterator[str]:
    """Node-local: results kept for unchanged nodes equal recomputed ones after any event in the cluster."""
    if not subject.node_local:
        return
    for seed, scenario in enumerate(subject.scenarios):
        choose = clusters.Seeded(1000 + seed)
        world, probe = clusters.World(dict(scenario.world.nodes), dict(scenario.world.pods), 100), subject.probe()
        table = world.table()
        try:
            columns = [(pod, CachedColumns(probe, table, pod)) for pod in scenario.pods]
        except KschedError:
            continue
        for _ in range(CHANGES):
            event = world.change(choose, table)
            fresh = world.table()
            if not fresh.n:  # no score is called then, not even to skip
                continue
            for pod, column in columns:
                recomputed = subject.answer(probe, fresh, pod)
                if recomputed is None:
                    continue
                try:
                    kept = column.answer()
                except KschedError:
                    continue
                kept.pre_filter = recomputed.pre_filter
                if not equal_but_for_rounding(recomputed, kept, recomputed):
                    yield f"{_difference(recomputed, kept)} when results are kept over the event {event!r}"


def signature(subject: Subject) -> Iterator[str]:
    """Node-local: pods of equal signature get equal results."""
    if not subject.node_local:
        return
    probe = subject.probe()
    choose = clusters.Seeded(7)
    pods = [PodView(clusters.pod(choose, f"same-{number}")) for number in range(60)]
    for scenario in subject.scenarios[:4]:
        table = scenario.world.table()
        by_signature: dict[Any, PodView] = {}
        for pod in pods:
            try:
                other = by_signature.setdefault(probe.signature(table, pod), pod)
            except (KschedError, TypeError) as error:
                yield f"signature() fails or is not hashable: {error}"
                continue
            own, second = subject.answer(probe, table, pod), subject.answer(probe, table, other)
            if own is not None and second is not None and own != second:
                yield (
                    f"signature() is equal for pod {pod.name} and pod {other.name}, but {_difference(own, second)}; "
                    "let it return all that decides"
                )


def no_mutation(subject: Subject) -> Iterator[str]:
    """Neither the pod nor the nodes are changed."""
    # Use fresh objects: a change made while another clause was tested would already be there.
    for scenario in subject.new_scenarios():
        table = scenario.world.table()
        nodes = table_state(table)
        for pod in scenario.pods:
            pod_before, nodes_before = pod_state(pod), nodes
            subject.answer(subject.probe(), table, pod)
            nodes = table_state(table)
            if nodes != nodes_before:
                yield "it changes the nodes it is shown"
            if pod_state(pod) != pod_before:
                yield "it changes the pod it is shown"


def no_memory(subject: Subject) -> Iterator[str]:
    """Node-local plugins remember nothing; no plugin leaves anything outside its instance, where runs would meet."""
    probe = subject.probe()
    # State outside the instance may have been changed while another clause was tested.
    outside = {key: value for key, value in subject.untouched.items() if not key.startswith("self.")}
    before = kept_state(probe.plugin) | outside
    for _, table, pod in subject.questions():
        subject.answer(probe, table, pod)
    after = kept_state(probe.plugin)
    changed = sorted(key for key in before.keys() | after.keys() if before.get(key) != after.get(key))
    for key in changed:
        if not key.startswith("self."):
            yield f"it changes {key}: that outlives a run and leaks into the next one in the same process"
        elif subject.node_local:
            yield (
                f"it changes {key} although it is node_local: its results are kept and shared, so it is not asked "
                "every time; keep per-pod work in cycle.state"
            )


def added_and_removed(subject: Subject) -> Iterator[str]:
    """After AddPod and RemovePod the result is as if PreFilter had seen the cluster like that."""
    if not subject.probe().has("add_pod", "remove_pod"):
        return
    for scenario, table, pod in subject.questions():
        if not scenario.world.nodes:
            continue
        for other, node_name in _moves(scenario):
            adding = table.node_of(other.uid) is None
            method = "add_pod" if adding else "remove_pod"
            probe = subject.probe()
            args = probe.args(table, pod)
            with table.fork():
                try:
                    outcome = probe.pre_filter(args)
                    if outcome and (outcome.status or outcome.skipped):
                        continue
                    if adding:
                        table.add_pod(other, node_name)
                    else:
                        table.remove_pod(other.uid)
                    probe.record.call(method, *args, other, node_name)
                    _, stepwise = probe.filter(args, NodeView(table))
                    recomputed = probe.answer(table, pod).filter
                except KschedError as error:
                    yield f"{method}: {_without_hint(error)}"
                    continue
                if stepwise != recomputed:
                    yield f"after {method} its filter differs from what it says after another PreFilter"


def reserve_returns(subject: Subject) -> Iterator[str]:
    """Reserve and Permit return None or a Status; Unreserve may be called twice."""
    probe = subject.probe()
    for _, table, pod in subject.questions():
        cycle, name = probe.cycle(table, pod), str(table.names()[0])
        for method in ("reserve", "permit", "unreserve", "unreserve"):
            if not probe.has(method):
                continue
            try:
                got = getattr(probe.plugin, method)(cycle, pod, name)
            except Exception as error:
                yield f"{method} raises {type(error).__name__}: {error}"
                continue
            if got is not None and (method == "unreserve" or not isinstance(got, Status)):
                expected = "None" if method == "unreserve" else "None or a Status"
                hint = "None goes on; Status.unschedulable('why') refuses the pod"
                yield _without_hint(wrong_answer(probe.record, method, got, expected, hint))
        ended = EndedPod(pod.pod, ran_s=0.0)
        for method, arguments in (("pod_gone", (pod, NOW)), ("pod_ended", (ended, name, "Failed"))):
            if not probe.has(method):
                continue
            try:
                probe.record.call(method, *arguments)
            except KschedError as error:
                yield f"of a pod that it never placed: {_without_hint(error)}"


def queueing(subject: Subject) -> Iterator[str]:
    """PreEnqueue returns None or a Status; queue keys of any two pods compare, and a pod keeps its key."""
    probe = subject.probe()
    keys = []
    try:
        for number, (_, _, pod) in enumerate(subject.questions()):
            if probe.has("pre_enqueue"):
                got = probe.record.call("pre_enqueue", pod)
                if got is not None and not isinstance(got, Status):
                    hint = "None lets the pod into the queue; Status.unschedulable('why') keeps it out"
                    yield _without_hint(wrong_answer(probe.record, "pre_enqueue", got, "None or a Status", hint))
            if probe.has("queue_sort_key"):
                keys.append(probe.record.call("queue_sort_key", pod, number))
                if has_nan(keys[-1]):
                    yield nan_rank_warning(type(probe.plugin), "queue_sort_key")
                elif probe.record.call("queue_sort_key", pod, number) != keys[-1]:
                    yield "queue_sort_key returns different keys for the same pod"
        sorted(keys)
    except KschedError as error:
        yield _without_hint(error)
    except TypeError as error:
        yield f"queue_sort_key returns keys that cannot be compared: {error}"


def plans(subject: Subject) -> Iterator[str]:
    """Place returns a row of the nodes or -1 for each pod, the same ones each time, and changes nothing it is shown."""
    if not subject.probe().has("place"):
        return
    for scenario in subject.new_scenarios():
        table, nodes = scenario.world.table(), table_state(scenario.world.table())
        for size in (1, len(scenario.pods)):
            pods = scenario.pods[:size]
            try:
                answers = [planned(subject.probe().plugin, table, waiting(table, pods)) for _ in range(2)]
            except KschedError as error:
                yield _without_hint(error)
                continue
            if answers[0] != answers[1]:
                yield f"place returns different results for the same {size} pods: {_UNSTABLE}"
            if table_state(table) != nodes:
                yield "place changes the nodes it is shown"


def arguments(subject: Subject) -> Iterator[str]:
    """Args are a frozen model that survives JSON and refuses unknown keys."""
    model = getattr(subject.found.cls, "Args", None)
    if model is None:
        return
    args = model.model_validate(dict(subject.args or {}))
    written = args.model_dump_json(by_alias=True, exclude_unset=True)
    try:
        if model.model_validate_json(written) != args:
            yield f"Args written as JSON are read back as something else: {written}"
    except ValueError as error:
        yield f"Args written as JSON are not accepted: {written}: {error}"
    try:
        model.model_validate({**json.loads(written), "noSuchArgument": 1})
        yield 'Args accept unknown keys, so a typo goes unnoticed: set model_config = ConfigDict(extra="forbid")'
    except ValueError:
        pass
    if not model.model_config.get("frozen"):
        yield "Args can be changed: set model_config = ConfigDict(frozen=True)"


def pickling(subject: Subject) -> Iterator[str]:
    """A pickled instance gives the same results in a worker process."""
    try:
        copy = Probe(pickle.loads(pickle.dumps(subject.probe().plugin)))
    except Exception as error:
        yield f"it cannot be pickled: {type(error).__name__}: {error}"
        return
    for _, table, pod in subject.questions():
        if subject.answer(copy, table, pod) != subject.answer(subject.probe(), table, pod):
            yield "it returns different results after pickling"


def job_plans(subject: Subject) -> Iterator[str]:
    """A job policy makes plans that can be carried out, and the same ones when the run is repeated."""
    if not subject.found.record.implements("jobs"):
        return
    from ksched.testing.contract.job_policies import job_decisions  # it imports the whole simulator

    yield from _repeatable(subject, job_decisions, "time, job, action, size")


def scaling(subject: Subject) -> Iterator[str]:
    """An autoscaler's plugin gives both autoscalers valid results, and the same ones when the run is repeated."""
    if not any(map(subject.found.record.implements, SCALING_POINTS)):
        return
    from ksched.testing.contract.scaling import scaling_decisions  # it imports the whole simulator

    yield from _repeatable(subject, scaling_decisions, "time, action, node")


def requests(subject: Subject) -> Iterator[str]:
    """A plugin that sets requests gives valid and repeatable results, even without a usage history."""
    if subject.found.record.implements(REQUESTS):
        yield from _repeatable(subject, request_decisions, "pod, requests")


def _repeatable(subject: Subject, simulate: Callable[..., list[tuple[Any, ...]]], fields: str) -> Iterator[str]:
    try:
        with Watchdog() as watchdog, watching_plugins() as watch:
            first = simulate(subject.found, subject.args, watchdog.next)
        subject.run_warnings += watch.nan_ranks.values()
        with _shifted_clocks():
            second = simulate(subject.found, subject.args)
    except KschedError as error:
        subject.endless = isinstance(error.__cause__, TakesTooLong)
        yield _without_hint(error)
        return
    for one, other in zip_longest(first, second):
        if one != other:
            yield f"two runs diverge, as ({fields}): {one} and {other}; seed any random generator"


CLAUSES: tuple[Clause, ...] = (
    answers,
    in_range,
    resource_names,
    zero_nodes,
    same_twice,
    permutation,
    subset,
    cached,
    signature,
    no_mutation,
    no_memory,
    added_and_removed,
    reserve_returns,
    queueing,
    plans,
    job_plans,
    scaling,
    requests,
    arguments,
    pickling,
)


def _moves(scenario: Scenario) -> Iterator[tuple[PodView, str]]:
    """Yield pods to take off their node, and pods to put on one."""
    for held, node_name in list(scenario.world.pods.values())[:3]:
        yield PodView(held), node_name
    choose = clusters.Seeded(99)
    for number in range(3):
        yield PodView(clusters.pod(choose, f"added-{number}")), choose.pick(list(scenario.world.nodes))


def _difference(expected: Answer, got: Answer) -> str:
    if expected.pre_filter != got.pre_filter:
        return "PreFilter returns different results"
    for label, left, right in (("filter", expected.filter, got.filter), ("score", expected.raw, got.raw)):
        if left is None or right is None:
            if left is not right:
                return f"{label} is skipped in one case only"
            continue
        for name in left:
            if name not in right or left[name] != right[name]:
                return f"{label} of node {name} is {left[name]!r} or {right.get(name)!r}"
    return "the results differ"


def _without_hint(error: KschedError) -> str:
    if isinstance(error, PluginError) and error.hint:
        return f"{error.message}\n    {error.hint}"
    return str(error)


@contextmanager
def _shifted_clocks() -> Iterator[None]:
    """Shift the clocks by an irregular offset to expose results that depend on them."""
    offsets = dict.fromkeys(("time", "monotonic", "perf_counter"), 98_765.4321) | {"time_ns": 98_765_432_109_877}
    clocks = {name: getattr(time, name) for name in offsets}
    vars(time).update({name: _shifted(clock, offsets[name]) for name, clock in clocks.items()})
    try:
        yield
    finally:
        vars(time).update(clocks)


def _shifted(clock: Callable[[], Any], by: Any) -> Callable[[], Any]:
    return lambda: clock() + by
