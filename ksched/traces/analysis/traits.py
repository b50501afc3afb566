"""The traits of a trace that choose the question of a comparison."""

from __future__ import annotations

import numpy as np

from ksched.common.power.options import WATTS_COLUMN
from ksched.common.signals import CARBON, PRICE
from ksched.objects.wellknown import POWER_ANNOTATIONS, REGION_LABEL, ZONE_LABEL
from ksched.question import TraceTraits
from ksched.traces.edit.jobs import together
from ksched.traces.edit.rollouts import has_rollouts
from ksched.traces.kubernetes.recorded import is_cluster
from ksched.traces.named.named_workloads import as_published
from ksched.traces.own_columns import columns_of
from ksched.traces.pools import SIZE_TOLERANCE
from ksched.traces.recorded.recorded_placement import start_nodes
from ksched.traces.replaying.dependencies import has_dependencies, has_transfers
from ksched.traces.replaying.images import has_image_sizes
from ksched.traces.replaying.nodes import VM_SLOTS, cluster_nodes
from ksched.traces.replaying.specs import pod_priorities
from ksched.traces.schema import WorkloadKind
from ksched.traces.speeds import has_speeds
from ksched.traces.times import has_sampled_services, observed_span
from ksched.traces.trace import Trace, column, valid
from ksched.traces.usage_windows import has_pod_usage

_SIZES = {"gpu": "gpu_count", "cpu": "cpu_milli", "memory": "memory_b"}


def question_traits(trace: Trace) -> TraceTraits:
    """Describe a trace for :func:`ksched.question.workload_of`."""
    named = as_published(trace)
    return TraceTraits(
        own_metric="" if named is None else named.metric,
        is_cluster=is_cluster(trace),
        has_prices=bool(column(trace.nodes, "price").any()) and not trace.nodes["price"].null_count,
        unequal_resources=_unequal_resources(trace),
        has_services=has_services(trace),
        has_placed_services=has_sampled_services(trace.manifest) and bool(start_nodes(trace)),
        has_lasting_usage=_has_lasting_usage(trace),
        has_zones=has_services(trace) and _has_zones(trace),
        has_speeds=has_speeds(trace),
        has_image_sizes=has_image_sizes(trace),
        signals=signal_names(trace),
        is_packing=is_packing(trace),
        is_workflow=_is_workflow(trace),
        has_dependencies=has_dependencies(trace),
        has_transfers=has_transfers(trace),
        is_workflow_stream=_has_mostly_workflows(trace) and not _is_workflow(trace),
        has_run_times=bool(valid(trace.pods, "run_us").any()),
    )


def signal_names(trace: Trace) -> tuple[str, ...]:
    """List the names of a trace's signals."""
    signals = trace.table("signals")
    return () if signals is None else tuple(signals["name"].unique().to_pylist())


def has_job_power(trace: Trace) -> bool:
    """Return whether some jobs of a trace have their own power."""
    return WATTS_COLUMN in columns_of(trace.pods, "recognized")


def has_power_data(trace: Trace) -> bool:
    """Return whether a trace has what switches the metrics of energy on: watts, a PUE, carbon intensity or prices."""
    if any(valid(trace.nodes, name).any() for name in POWER_ANNOTATIONS):
        return True
    if has_job_power(trace):
        return True
    if not {CARBON, PRICE}.isdisjoint(signal_names(trace)):
        return True
    details = trace.nodes["details"].unique().to_pylist()  # a recorded node keeps its annotations there
    return any(key in text for text in details if text for key in POWER_ANNOTATIONS.values())


def is_packing(trace: Trace) -> bool:
    """Return whether all pods arrive at once, and nothing is known of any later time."""
    pods = trace.pods
    if valid(pods, "run_us").any() or valid(pods, "t_end").any() or observed_span(trace):
        return False
    return not np.ptp(column(pods, "t_submit")) and not has_pod_usage(trace)


def _is_workflow(trace: Trace) -> bool:
    if not has_dependencies(trace):
        return False
    return not np.ptp(column(trace.workloads, "t_submit")) or not together(trace.workloads).any()


def _has_mostly_workflows(trace: Trace) -> bool:
    if not has_dependencies(trace):
        return False
    sizes = np.bincount(together(trace.workloads))
    return bool(2 * sizes[sizes > 1].sum() >= sizes.sum())


def _has_zones(trace: Trace) -> bool:
    labels = (node.metadata.labels for node in cluster_nodes(trace))
    return len({(own.get(REGION_LABEL), own.get(ZONE_LABEL)) for own in labels}) > 1


def _has_lasting_usage(trace: Trace) -> bool:
    # A cluster's CronJobs and DaemonSets last too.
    if not (has_services(trace) or is_cluster(trace)):
        return False
    return has_pod_usage(trace) and not has_rollouts(trace.workloads).any()


def has_priorities(trace: Trace) -> bool:
    """Return whether its pods differ in priority, so that kube-scheduler could preempt one for another."""
    priorities, _ = pod_priorities(trace)
    return bool(len(priorities) and np.ptp(priorities))


def has_services(trace: Trace) -> bool:
    """Return whether a trace has services other than DaemonSets."""
    return bool((column(trace.workloads, "kind") == WorkloadKind.SERVICE.value).any())


def _unequal_resources(trace: Trace) -> tuple[str, ...]:
    """List the resources that the nodes have, the dearest first, if they differ in any."""
    sizes = {name: column(trace.nodes, key) for name, key in _SIZES.items()}
    sizes = {name: amounts for name, amounts in sizes.items() if amounts.any()}
    if all(amounts.max() <= amounts.min() * (1 + SIZE_TOLERANCE) for amounts in sizes.values()):
        return ()
    return tuple(sizes)


def has_virtual_machines(trace: Trace) -> bool:
    """Return whether a trace's jobs are virtual machines, whose hosts have no limit on their number."""
    return bool(trace.nodes.num_rows) and bool((column(trace.nodes, "max_pods") == VM_SLOTS).all())
