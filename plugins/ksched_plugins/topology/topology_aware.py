"""TopologyAware: keep the pods of a gang close together in a hierarchy such as block, rack and host."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from typing import Literal, Self

import numpy as np
from pydantic import Field, PositiveInt, model_validator

from ksched.errors import InputError
from ksched.framework import JobPlan, JobTable, NodeRequest
from ksched.framework.configure.input_files import InputFile
from ksched.objects import Node
from ksched.objects.kueue_labels import POD_SET, PREFERRED_TOPOLOGY, REQUIRED_TOPOLOGY, TOPOLOGY_KEYS
from ksched.objects.node_labels import topology_label
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray, Int64Array
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.topology.constraints import MAX_LEVELS, check_levels, constraint_of, read_levels
from ksched_plugins.topology.domains import Assignment, Constraint, Hierarchy, Mode, incomplete_slices

_Asked = tuple[tuple[str, str], ...]
"""A job's topology annotations."""
_TOO_SMALL = "no {} could hold all its pods, even if it were empty"


class LevelArgs(PluginArgs):
    """The level that gangs ask for."""

    required: str | None = Field(None, description="a gang waits until one domain of this level holds all its pods")
    preferred: str | None = Field(None, description="a gang tries this level, then those above, then the whole cluster")

    @model_validator(mode="after")
    def _one_of_them(self) -> Self:
        if self.required is not None and self.preferred is not None:
            raise ValueError("give 'required' or 'preferred', not both")
        return self

    @property
    def asked(self) -> _Asked:
        """The annotations that say the same."""
        return tuple(
            (key, level)
            for key, level in ((REQUIRED_TOPOLOGY, self.required), (PREFERRED_TOPOLOGY, self.preferred))
            if level
        )


class Rule(LevelArgs):
    """The level of some gangs. With neither ``required`` nor ``preferred`` they are unconstrained."""

    labels: dict[str, str] = Field({}, description="pod labels that the gang must have, such as `ksched.dev/queue`")
    max_pods: PositiveInt | None = Field(None, description="the most pods that it may have")


class TopologyAwareArgs(LevelArgs):
    """A job's level comes from its annotations, else from the first rule that matches, else from these arguments."""

    levels: tuple[str, ...] = Field(
        (),
        max_length=MAX_LEVELS,
        description="node labels, or columns such as `zone` and `rack`, largest domain first; `node` is the host",
    )
    file: InputFile = Field("", description="instead of `levels`: manifests with a Topology of Kueue")
    topology: str | None = Field(None, description="the Topology's name, if `file` has several")
    rules: tuple[Rule, ...] = Field((), description="levels for gangs by their labels and size")
    mode: Mode = Field("BestFit", description="how domains are chosen for gangs with a required or preferred level")
    unconstrained_mode: Literal["BestFit", "LeastFreeCapacity"] = Field(
        "LeastFreeCapacity", description="how domains are chosen for gangs without a level"
    )

    @model_validator(mode="after")
    def _has_levels(self) -> Self:
        if bool(self.levels) == bool(self.file):
            raise ValueError("give either 'levels', such as [zone, rack, node], or a 'file' with a Topology")
        check_levels(self.levels)
        return self


@lru_cache(maxsize=1024)
def _constraint(levels: tuple[str, ...], asked: tuple[tuple[str, str], ...]) -> Constraint:
    return constraint_of(dict(asked), levels)


class TopologyAware:
    """Places each gang in as few blocks, racks and hosts as it asks for, whichever policy decides when it starts.

    Source: Topology Aware Scheduling of Kueue (kubernetes-sigs/kueue, KEP-2724)
    Measured: experiments/topology
    Claimed: pods of a distributed job reach each other over the fastest links
    Use: plugins: [TopologyAware], args: {TopologyAware: {levels: [zone, node], preferred: zone}}
    """

    name = "TopologyAware"
    Args = TopologyAwareArgs
    job_stage = "topology"
    saves_work = False

    def __init__(self, args: TopologyAwareArgs) -> None:
        self._args = args
        self.topology_levels = args.levels or read_levels(args.file, args.topology)
        self.required_node_labels = tuple(level for level in self.topology_levels if level != "node")
        self.required_level = next((one.required for one in (args, *args.rules) if one.required), None)
        self._parse = partial(_constraint, tuple(self.topology_levels))
        try:
            for one in (args, *args.rules):
                self._parse(one.asked)
        except ValueError as error:
            raise InputError(str(error)) from None
        self._choosers: dict[Constraint, Callable[[NodeRequest], list[int]]] = {}
        """One for each constraint, so that callers can tell which jobs ask for the same."""
        self._nodes: list[Node] = []
        self._labels: list[list[str]] = []
        self._hierarchy = Hierarchy([[]], [])

    def plan_jobs(self, plan: JobPlan, jobs: JobTable, nodes: NodeView) -> None:
        """Hold the jobs whose constraint cannot be met even in an empty cluster."""
        self._follow(nodes)
        held = plan.memory("held")
        for row in np.union1d(jobs.changed, held.nonzero()[0]).tolist():
            problem = None if jobs.running[row] else self._problem(plan, jobs, row)
            held[row] = problem is not None
            if problem is not None:
                plan.hold(row, problem)
                plan.warn(f"jobs cannot start: {problem}")

    def _follow(self, nodes: NodeView) -> None:
        """Rebuild the hierarchy if the nodes or their labels have changed."""
        if (objects := nodes.objects) != self._nodes:
            keys = [topology_label(level, nodes.label_keys) for level in self.topology_levels]
            self._nodes, labels = objects, [nodes.names.tolist(), *(nodes.label(key).tolist() for key in keys)]
            if labels != self._labels:
                self._labels, self._hierarchy = labels, Hierarchy(labels[1:], labels[0])

    def _problem(self, plan: JobPlan, jobs: JobTable, row: int) -> str | None:
        pods, least = jobs.members(row), jobs.min_size.item(row)
        if len(pods) < least or (asked := self._asked([jobs.pod(row), *pods], jobs.pods.item(row))) is None:
            return None
        is_part = pods[0].gang is None and row in plan.assigned  # of a workload that is placed as a whole
        if pods[0].gang is None and pods[0].owner and not is_part:
            plan.warn("pods with topology annotations that are not a gang are placed one by one")
        if f"{POD_SET}group-name" in pods[0].annotations:
            plan.warn(f"{POD_SET}group-name has no effect: make the pods of the group one gang")
        try:
            constraint = self._parse(asked)
        except ValueError as error:
            return str(error)
        if is_part:
            return None
        if any(pod.requests != pods[0].requests for pod in pods):
            return self._problem_of_unequal(plan, plan.capacity.shapes_of(list(pods)), least, constraint)
        room = plan.room(row, empty=True)
        empty = Assignment(self._hierarchy, room, constraint)
        if len(pods) // empty.unit * empty.unit < least:
            return f"its number of pods is not a multiple of its slice size, {empty.unit}"
        unlabelled = np.count_nonzero(room[self._hierarchy.of_node[0] < 0])
        if empty.capacity >= least or not (constraint.kind == "required" or (unlabelled and room.sum() >= least)):
            return None
        shape = jobs.shape.item(row)
        lacking = unlabelled and f"{unlabelled} node(s) lacked a label of the levels {', '.join(self.topology_levels)}"
        excluded = ", ".join(filter(None, (plan.capacity.exclusions(shape), lacking or "")))
        if excluded and np.count_nonzero(plan.capacity.eligible(shape)) == unlabelled:
            return f"no node is usable: {excluded}"
        level = self.topology_levels[constraint.level] if constraint.kind == "required" else "set of domains"
        return _TOO_SMALL.format(level) + (f"; {excluded}" if excluded else "")

    def _problem_of_unequal(self, plan: JobPlan, shapes: list[int], least: int, constraint: Constraint) -> str | None:
        if constraint.kind != "required":
            return None
        empty = plan.capacity.free_with_devices(empty=True)
        domains = self._hierarchy.domains(constraint.level)
        if all(plan.capacity.pack(shapes, least, empty, domain * least).is_impossible for domain in domains):
            return _TOO_SMALL.format(self.topology_levels[constraint.level])
        return None

    def _asked(self, pods: Sequence[PodView], size: int) -> _Asked | None:
        """Return a job's annotations, or what stands for them; None for a single pod without any."""
        first = pods[0]
        for pod in {id(pod.annotations): pod for pod in pods}.values():
            for given in (pod.annotations, pod.labels):
                if asked := tuple((key, given[key]) for key in TOPOLOGY_KEYS if key in given):
                    return asked
        if first.gang is None:
            return None
        for rule in self._args.rules:
            if rule.labels.items() <= first.labels.items() and size <= (rule.max_pods or size):
                return rule.asked
        return self._args.asked

    def node_chooser(self, pods: Sequence[PodView], size: int) -> Callable[[NodeRequest], list[int]] | None:
        """Return the function that chooses a job's nodes, or None to leave a single pod to the scores."""
        if (asked := self._asked(pods, size)) is None:
            return None
        try:
            constraint = self._parse(asked)
        except ValueError:
            return lambda request: []
        return self._choosers.setdefault(constraint, partial(self._choose, constraint))

    def required_domains(self, pods: Sequence[PodView], nodes: NodeView) -> list[BoolArray] | None:
        """Return the domains of the level that a job requires, if any. ``pods`` are as for :meth:`node_chooser`."""
        asked = self._asked(pods, len(pods) - 1)
        try:
            constraint = None if asked is None else self._parse(asked)
        except ValueError:
            return None
        if constraint is None or constraint.kind != "required":
            return None
        self._follow(nodes)
        return self._hierarchy.domains(constraint.level)

    def _choose(self, constraint: Constraint, request: NodeRequest) -> list[int]:
        """Choose nodes, near the job's running pods if it has any."""
        self._follow(request.nodes)
        hierarchy, placed = self._hierarchy, request.placed
        short = None
        if not placed:
            return self._choose_within(constraint, request, hierarchy.around(-1, []))
        if constraint.slices and request.size % constraint.slices[0][1]:
            short = incomplete_slices(hierarchy, dict(constraint.slices), placed)
            constraint = constraint._replace(slices=())
        highest = constraint.level if constraint.kind == "required" else -1
        for level in range(constraint.level, highest - 1, -1):
            near = hierarchy.around(level, placed)
            if rows := self._choose_within(constraint, request, near if short is None else near & short):
                return rows
        return []

    def _choose_within(self, constraint: Constraint, request: NodeRequest, among: BoolArray) -> list[int]:
        """Choose some of these nodes. Unequal pods take any domain for their quorum, if they fit none compactly."""
        rows = self._choose_compact(constraint, request, request.room * among)
        if rows or request.alike == request.size or constraint.slices:  # a slice cannot start in part
            return rows
        domains = self._hierarchy.domains(constraint.level) if constraint.kind == "required" else [among]
        rows = max((request.fit((domain & among) * request.size) for domain in domains), key=len, default=[])
        return rows if len(rows) >= request.least else []

    def _choose_compact(self, constraint: Constraint, request: NodeRequest, room: Int64Array) -> list[int]:
        """Place the most common kind of pod, and any others in the smallest domains around those that hold them all."""
        hierarchy, others = self._hierarchy, request.size - request.alike
        mode = self._args.unconstrained_mode if constraint.kind == "unconstrained" else self._args.mode
        while True:
            assignment = Assignment(hierarchy, room, constraint)
            count = min(request.alike - request.alike % assignment.unit, assignment.capacity)
            if count < max(request.least - others, 1):
                return []
            by_node = assignment.place(count, mode)
            if not others:
                return request.fit(by_node)
            chosen: Sequence[int] = by_node.nonzero()[0].tolist()
            highest = constraint.level if constraint.kind == "required" else -1
            for level in range(hierarchy.lowest + 1, highest - 1, -1):
                if len(rows := request.fit(hierarchy.around(level, chosen) * request.size)) >= count + others:
                    return rows
            room = room * ~hierarchy.around(highest, chosen)
