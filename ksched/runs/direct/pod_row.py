"""A pod as a row of plain values. Its Kubernetes object is built only when something asks for it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from sys import intern
from typing import TYPE_CHECKING, Any, NamedTuple

from ksched.common.first_use import OnFirstUse
from ksched.objects import Pod, PodSpec
from ksched.objects.wellknown import COMPLETION_INDEX, DEFAULT_NAMESPACE, GANG, GANG_MIN, JOB_ANNOTATION
from ksched.tables import PodView, SpecInfo, unknown_names
from ksched.tables.unknown_names import watched
from ksched.traces.replaying.replay import Arrival, PodRows
from ksched.units import SECOND

if TYPE_CHECKING:
    from ksched.runs.direct.jobs import TraceJob
    from ksched.runs.direct.store import StoredPod
    from ksched.runs.jobs.ledger import Gang
    from ksched.sim.kernel import Timer

_NAMESPACE = f"{DEFAULT_NAMESPACE}/"


class Admitted(NamedTuple):
    """What admission makes of all pods of one spec: a ``pod`` that lacks its metadata and amounts, and its spec.

    ``submitted`` is the spec as it was before.
    """

    pod: Pod
    info: SpecInfo
    submitted: SpecInfo


class Submission:
    """The pods of one arrival, for as long as they are rows.

    The first ``created`` of ``arrival.run_ns`` have had a pod. ``rows`` has those that have not ended, by position.
    ``saved`` has the work that suspended replicas keep and the overhead of their next start (ns), and ``vacant`` those
    that have no pod yet.
    ``first_replica`` is the row of the first position in the ledger.
    ``job`` is their controller, or None for bare pods, and ``name`` is their job's name in the results. They share
    ``labels`` and ``annotations``. A Job adds its own labels, and pods that are ``indexed`` have a completion index.
    ``build`` makes the object of a row.
    """

    __slots__ = (
        *("admitted", "annotations", "arrival", "build", "created", "first_replica", "gang", "gang_min"),
        *("indexed", "job", "labels", "name", "rows", "saved", "unfinished", "vacant"),
    )

    first_replica: int
    labels: Mapping[str, Any]

    def __init__(
        self, arrival: Arrival, template: PodRows, admitted: Admitted, build: Callable[[PodRow], Pod], gang: Gang | None
    ) -> None:
        self.arrival = arrival
        self.admitted = admitted
        self.build = build
        self.gang = gang
        self.labels, self.annotations = template.metadata
        self.name = self.annotations.get(JOB_ANNOTATION) or self.annotations.get(GANG) or arrival.workload
        self.gang_min = 1 if gang is None else int(self.annotations[GANG_MIN])
        self.indexed = template.indexes is not None
        self.job: TraceJob | None = None
        self.rows: dict[int, PodRow] = {}
        self.saved: dict[int, tuple[int, int]] = {}
        self.vacant: set[int] = set()
        self.created = 0
        self.unfinished = len(arrival.run_ns)


def _labels_of(row: PodRow) -> Mapping[str, str]:
    job = row.submission.job
    if job is None:
        return row.submission.labels
    return _with_index(job.labels, row) if row.submission.indexed else job.labels


def _annotations_of(row: PodRow) -> Mapping[str, str]:
    annotations = row.submission.annotations
    return _with_index(annotations, row) if row.submission.indexed else annotations


def _with_index(shared: dict[str, str], row: PodRow) -> dict[str, str]:
    return shared | {COMPLETION_INDEX: intern(str(row.index))}


class PodRow(PodView):
    """A pod whose job has at most been suspended. It is also the view that the scheduler and its plugins have of it.

    The properties of :class:`PodView` that read the object are attributes here. Once the pod is ``stored`` as an
    object, this view follows the versions that the scheduler receives.
    """

    namespace = DEFAULT_NAMESPACE
    gang: str | None = None
    gang_min = 1
    node_name = ""
    nominated_node = ""
    terminating = False
    is_leaving = False
    is_current = True
    index = 0
    job = ""
    plain_labels: Any = OnFirstUse(_labels_of)
    plain_annotations: Any = OnFirstUse(_annotations_of)
    _assumption = None
    _label_key = None
    _start_unit = None
    started_ns = 0
    awaits_confirmation = False
    """Whether it is bound, and the scheduler's watch has yet to report that."""
    stored: StoredPod | None = None
    resume_overhead: int | None = None
    """Set when a job policy is about to stop it, and it can stay a row until then."""

    def __init__(
        self, submission: Submission, name: str, uid: str, index: int, position: int, number: int, now: int
    ) -> None:
        self.submission = submission
        self.info = info = submission.admitted.info
        self.gpu = info.gpu
        self.name = name
        self.key = _NAMESPACE + name
        self.uid = uid
        self.workload = submission.arrival.workload
        self.job = submission.name
        self.index = index
        self.number = number
        """Its row in the table ``pods``."""
        self.created_ns = now
        self.position = position
        """Its place among the pods of its submission."""
        self.first_tie_break = submission.arrival.tie_breaks[position]
        self.exit: Timer | None = None
        """Ends it, along with the other rows in its argument."""
        self._pod: Pod | None = None
        self.is_current, self.node_name = True, ""  # an instance's attributes are read faster than its class's
        if submission.gang is None:
            self.gang = None
        else:
            self.gang, self.gang_min = submission.annotations[GANG], submission.gang_min
        if not submission.indexed:
            self.plain_annotations = submission.annotations
        if submission.job is None:
            self.plain_labels = submission.labels

    @property
    def labels(self) -> Mapping[str, str]:
        """The pod's labels."""
        labels: Mapping[str, str] = self.plain_labels
        return watched("pod label", labels) if unknown_names.watches_pods else labels

    @property
    def shared_labels(self) -> Mapping[str, str]:
        """The labels without those that a Job adds."""
        return self.submission.labels

    @property
    def annotations(self) -> Mapping[str, str]:
        """The pod's annotations."""
        annotations: Mapping[str, str] = self.plain_annotations
        return watched("pod annotation", annotations) if unknown_names.watches_pods else annotations

    @property
    def spec(self) -> PodSpec:
        """The pod's spec. That of a pending pod needs no object."""
        return self.pod.spec if self.node_name else self.info.spec

    @property
    def pod(self) -> Pod:
        """The object, as the api-server would have it."""
        if self._pod is None:
            self._pod = self.submission.build(self)
        return self._pod

    @pod.setter
    def pod(self, pod: Pod) -> None:
        view = PodView(pod)
        self._pod = pod
        self.plain_annotations = view.plain_annotations
        self.node_name = view.node_name
        self.nominated_node, self.terminating, self.is_leaving = view.nominated_node, view.terminating, view.is_leaving

    @property
    def version(self) -> object:
        """Its object if it is stored as one. A row changes only when it gets its node."""
        if self.awaits_confirmation:
            return None
        return self.node_name if self.stored is None and self._assumption is None else self.pod

    def on_node(self, node_name: str) -> PodView:
        """Return the pod as the scheduler knows it on a node: pending until its binding is confirmed."""
        if self.awaits_confirmation:
            return self.showing(self.pod.replaced(status=self.submission.admitted.pod.status))
        return super().on_node(node_name)

    def start_ns(self, parse: Callable[[str], int]) -> int | None:
        """Return status.startTime, which has whole seconds, without building the object."""
        if self.stored is not None or self._assumption is not None or not self.node_name:
            return super().start_ns(parse)
        return self.started_ns // SECOND * SECOND

    def count_as_reported(self) -> None:
        """Do nothing: the pods of a trace are never resized."""

    def bind(self, node: str, annotations: Mapping[str, str], now: int) -> None:
        """Note that the pod has a node, where it starts at once."""
        self.node_name, self.started_ns, self._pod = node, now, None
        self._assumption = None
        if annotations:
            self.plain_annotations = {**self.plain_annotations, **annotations}
        self._note_binding()

    def _note_binding(self) -> None:
        if (job := self.submission.job) is not None:
            job.controller.note_event(job)  # in the order of the bindings, which orders the syncs that follow

    def __reduce__(self) -> tuple[Any, ...]:
        return PodView, (self.pod,)  # a copy must not take the whole run along
