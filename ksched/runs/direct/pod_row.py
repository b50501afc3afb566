"""A pod as a row of plain values. Its Kubernetes object is built only when something asks for it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from ksched.objects import Pod
from ksched.objects.wellknown import DEFAULT_NAMESPACE, GANG, GANG_MIN, JOB_ANNOTATION
from ksched.tables import PodView, SpecInfo
from ksched.traces.replay import Arrival

if TYPE_CHECKING:
    from ksched.runs.direct.jobs import TraceJob
    from ksched.runs.direct.store import StoredPod
    from ksched.runs.jobs.ledger import Gang
    from ksched.sim.kernel import Timer


class Admitted(NamedTuple):
    """What admission makes of all pods of one spec: a ``pod`` whose metadata is still to be filled in, and its spec."""

    pod: Pod
    info: SpecInfo


class Submission:
    """The pods of one arrival, for as long as they are rows.

    ``rows`` are in the order of ``arrival.run_ns``, and ``first_replica`` is the row of the first in the ledger.
    ``job`` is their controller, or None for bare pods. ``build`` makes the object of a row.
    """

    __slots__ = ("admitted", "arrival", "build", "first_replica", "gang", "job", "rows", "unfinished")

    def __init__(
        self,
        arrival: Arrival,
        admitted: Admitted,
        build: Callable[[PodRow], Pod],
        first_replica: int,
        gang: Gang | None,
    ) -> None:
        self.arrival = arrival
        self.admitted = admitted
        self.build = build
        self.first_replica = first_replica
        self.gang = gang
        self.job: TraceJob | None = None
        self.rows: list[PodRow] = []
        self.unfinished = len(arrival.run_ns)


class PodRow(PodView):
    """A pod that has not been interrupted. It is also the view that the scheduler and its plugins have of the pod.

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
    labels: Mapping[str, str] = {}
    annotations: Mapping[str, str] = {}
    _label_key = None
    _start_unit = None
    _pod: Pod | None = None
    started_ns = 0
    exit: Timer | None = None
    stored: StoredPod | None = None

    def __init__(
        self,
        submission: Submission,
        name: str,
        uid: str,
        index: int,
        labels: Mapping[str, str],
        annotations: Mapping[str, str],
        now: int,
    ) -> None:
        self.submission = submission
        self.info = info = submission.admitted.info
        self.gpu = info.gpu
        self.name = name
        self.key = f"{DEFAULT_NAMESPACE}/{name}"
        self.uid = uid
        self.workload = workload = submission.arrival.workload
        self.index = index
        self.labels = labels
        self.annotations = annotations
        self.created_ns = now
        self.position = len(submission.rows)
        """Its place among the pods of its submission."""
        self.number = 0
        """Its row in the table ``pods``."""
        if submission.gang is None:
            self.job = annotations.get(JOB_ANNOTATION) or workload
        else:
            self.gang, self.gang_min = annotations[GANG], int(annotations[GANG_MIN])
            self.job = annotations.get(JOB_ANNOTATION) or annotations[GANG]

    @property
    def pod(self) -> Pod:
        """The object, as the api-server would have it."""
        if self._pod is None:
            self._pod = self.submission.build(self)
        return self._pod

    @pod.setter
    def pod(self, pod: Pod) -> None:
        view = PodView(pod)
        self._pod, self.annotations, self.node_name = pod, view.annotations, view.node_name
        self.nominated_node, self.terminating, self.is_leaving = view.nominated_node, view.terminating, view.is_leaving

    def count_as_reported(self) -> None:
        """Do nothing: the pods of a trace are never resized."""

    def bind(self, node: str, annotations: Mapping[str, str], now: int) -> None:
        """Note that the pod has a node, where it starts at once."""
        self.node_name, self.started_ns, self._pod = node, now, None
        if annotations:
            self.annotations = {**self.annotations, **annotations}
        if (job := self.submission.job) is not None:
            job.controller.note_event(job)  # in the order of the bindings, which orders the syncs that follow

    def __reduce__(self) -> tuple[Any, ...]:
        return PodView, (self.pod,)  # a copy must not take the whole run along
