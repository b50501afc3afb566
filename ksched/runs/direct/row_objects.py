"""Admit pods that are rows once for each spec, and build their objects on demand."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from ksched.cluster.apiserver.errors import ApiError
from ksched.objects import Pod, PodSpec
from ksched.objects.job_identity import POD_GROUP_LABEL
from ksched.objects.machinery.base import IdentityCache
from ksched.objects.spec_templates import with_amounts
from ksched.objects.wellknown import RUNNING
from ksched.runs.direct.jobs import DirectJobs
from ksched.runs.direct.omitted import guarded_pod
from ksched.runs.direct.pod_row import Admitted, PodRow
from ksched.runs.direct.store import PodStore
from ksched.sim.kernel import SECOND
from ksched.tables import compile_spec
from ksched.traces.replaying.replay import Arrival, ArrivalPods
from ksched.traces.trace import Trace, per_trace

if TYPE_CHECKING:
    from ksched.runs.builder import AssembledCluster


@per_trace
def _admitted_specs(trace: Trace, options: str) -> tuple[IdentityCache[PodSpec, Admitted | bool], ...]:
    """Return the admitted specs of Jobs' pods and of bare ones; False stands for pods that cannot be rows.

    Runs share them: admission reads only the cluster's options and the trace's priority classes.
    """
    return IdentityCache(), IdentityCache()


class RowObjects:
    """Stands for the api-server's part in the rows of one cluster."""

    def __init__(self, cluster: AssembledCluster, store: PodStore, jobs: DirectJobs) -> None:
        self._clock = cluster.clock
        self._admission = cluster.api.admission
        self._store = store
        self._jobs = jobs
        self._admitted = _admitted_specs(cluster.setup.trace(), cluster.config.model_dump_json())

    def admitted(self, template: ArrivalPods, arrival: Arrival) -> Admitted | None:
        """Return what admission makes of the pods of an arrival; None if they need objects."""
        admitted = self._admitted[template.is_bare].get(template.spec)
        if admitted is None:
            admitted = self._admit(template, arrival)
        if type(admitted) is not Admitted or POD_GROUP_LABEL in template.metadata.labels:
            return None
        return admitted

    def _admit(self, template: ArrivalPods, arrival: Arrival) -> Admitted | bool:
        """Admit the first pod of a spec as an object, which then stands for all. Return False if it cannot."""
        spec = template.spec
        known = self._admitted[template.is_bare]
        admitted = None
        if (common := self._admission.shared_template(spec)) is not None:
            shared = known.get(common) or self._admit(template.replaced(spec=common), arrival)
            if type(shared) is Admitted:
                own = with_amounts(shared.info.spec, spec.containers[0].resources)
                admitted = Admitted(shared.pod, compile_spec(own))
        elif not (spec.scheduling_group or spec.workload_ref):
            pod = template.bare_pod(arrival.workload, 0) if template.is_bare else self._jobs.blank(template)
            with suppress(ApiError):  # the store reports it
                pod = self._admission.admit(pod, pod.metadata.replaced(name=arrival.workload, generation=1))
                if self._admission.ignores_metadata(spec):
                    admitted = Admitted(guarded_pod(pod), compile_spec(pod.spec))
        return known.put(spec, admitted or False)

    def build(self, row: PodRow) -> Pod:
        """Build the object of a row, as the api-server would have it."""
        blank, job = row.submission.admitted.pod, row.submission.job
        spec = row.submission.admitted.info.spec
        fields = {
            "name": row.name,
            "uid": row.uid,
            "creation_timestamp": self._clock.format(row.created_ns // SECOND),
            "labels": row.plain_labels,
            "annotations": row.plain_annotations,
        }
        if job is None:
            metadata = blank.metadata.replaced(**fields)
        else:
            metadata = blank.metadata.replaced(
                **fields, generate_name=job.prefix(row.index), owner_references=job.owners
            )
        if not row.node_name:
            return blank.replaced(metadata=metadata, spec=spec)
        status = blank.status.replaced(phase=RUNNING, start_time=self._clock.format(row.started_ns // SECOND))
        spec = self._store.bound_specs.get(spec, row.node_name)
        return blank.replaced(metadata=metadata, spec=spec, status=status)
