"""The initial state of a served cluster: empty, restored from a snapshot, or replaying a trace."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from itertools import count
from pathlib import Path

from ksched.cluster.apiserver.config import ApiServerConfig
from ksched.cluster.cluster import Cluster
from ksched.cluster.controllers.common.events import Recorder
from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.kubelet import Containerd, KubeletConfig
from ksched.cluster.scheduler.event_recorder import EventWriter, PodEvent
from ksched.common.documents import Document
from ksched.common.times import format_timestamp
from ksched.errors import InputError
from ksched.experiments.file import read_experiment
from ksched.experiments.inspection.chosen_policy import choose_policy
from ksched.experiments.study.loading import plan_one_run
from ksched.framework import SchedulerConfiguration
from ksched.objects import Node, Pod, default, read_manifests
from ksched.objects.kinds import DECLARED
from ksched.objects.manifests import check_replicas
from ksched.objects.unsimulated import UNSIMULATED
from ksched.runs.builder import build_cluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.simulation import Simulation, setup_of
from ksched.tables.factories import make_node

# Machines that a client switches off and on: ``kubectl annotate node n1 ksched.dev/machine=off``.
MACHINE = "ksched.dev/machine"
OFF = "off"


def follow_annotations(cluster: Cluster) -> None:
    """Keep a machine off while its node has the annotation."""

    def changed(old: Node, new: Node) -> None:
        was, is_off = (node.metadata.annotations.get(MACHINE) == OFF for node in (old, new))
        if is_off and not was:
            cluster.kubelets.fail(new.name)
        elif was and not is_off:
            cluster.kubelets.recover(new.name)

    cluster.client.informer(Node, on_update=changed)


def write_kubelet_events(cluster: Cluster) -> None:
    """Record the kubelets' events, for ``kubectl describe pod``."""
    recorder = Recorder(cluster.api.client("kubelets"), cluster.clock, enabled=True)

    def write(pod: Pod, kind: str, reason: str, message: str) -> None:
        recorder.record("kubelet", pod, reason, message, kind)

    cluster.kubelets.on_event.append(write)


def write_events(cluster: Cluster) -> None:
    """Record the schedulers' events, for ``kubectl describe pod``."""
    for scheduler in cluster.schedulers:
        scheduler.recorders.append(_Events(cluster))


class _Events(EventWriter):
    def __init__(self, cluster: Cluster) -> None:
        self._recorder = Recorder(cluster.api.client("kube-scheduler"), cluster.clock, enabled=True)

    def write(self, event: PodEvent) -> None:
        self._recorder.record(event.scheduler, event.pod.pod, event.reason, event.note, event.kind)


SERVED_VERSION = "v1.36.2"
"""The Kubernetes version reported by ``/version``."""
_STRICT = ApiServerConfig(admission="strict")


def new_cluster(scheduler: SchedulerConfiguration, *, nodes: int = 0) -> Cluster:
    """Build a cluster with ``nodes`` nodes whose clock starts now."""
    initial = [_as_reported(make_node(f"n{number}"), number) for number in range(nodes)]
    cluster = build_cluster(ClusterOptions(epoch=_now(), apiserver=_STRICT), scheduler, initial)
    _connect_clients(cluster)
    return cluster


def _connect_clients(cluster: Cluster) -> None:
    """Add what only interactive clients use: events, and the annotation that switches machines off."""
    follow_annotations(cluster)
    write_events(cluster)
    write_kubelet_events(cluster)


def _as_reported(node: Node, number: int) -> Node:
    """Add the address and system info that a kubelet reports. Log requests need the address."""
    address = {"type": "InternalIP", "address": f"192.168.{number // 250}.{number % 250 + 1}"}
    system = {
        "kubeletVersion": SERVED_VERSION,
        "containerRuntimeVersion": f"{Containerd.name}://{Containerd.version}",
        "operatingSystem": "linux",
        "architecture": "amd64",
    }
    return node.replaced(status=node.status.replaced(addresses=[address], node_info=system))


def _report_system_info(cluster: Cluster) -> None:
    """Complete the status of a trace's nodes as they join."""
    numbers = count()

    def added(node: Node) -> None:
        if node.status.node_info is None:
            change = partial(_as_reported, number=next(numbers))
            cluster.client.patch(Node, None, node.name, change, subresource="status")

    cluster.client.informer(Node, on_add=added)


def api_server_alone(epoch: str | None = None) -> Cluster:
    """Build an API server without controllers, scheduler or kubelets, whose clock starts at ``epoch`` or now."""
    options = ClusterOptions(
        epoch=epoch or _now(),
        apiserver=_STRICT,
        controllers=ControllersConfig(enabled=False),
        kubelet=KubeletConfig(enabled=False),
    )
    return build_cluster(options)


def from_trace(trace: str, profile: Path | str | None, data: Path | None) -> Simulation:
    """Build the simulation that ``ksched.evaluate`` would run of a trace, with a clock that starts now."""
    policy = choose_policy(profile)
    keys = {
        "name": "served",
        "trace": {"path": str(Path(trace).absolute())} if Path(trace).is_dir() else {"name": trace},
        "policy": policy.fragment.model_dump(exclude_unset=True),
        "cluster": {"epoch": _now(), "apiserver": {"admission": _STRICT.admission}},
    }
    given = read_experiment(Document(keys, "--trace"), policy.folder.absolute() / "--trace")
    spec = plan_one_run(given, {}, data)
    simulation = Simulation(spec, lambda done, total: None, setup=replace(setup_of(spec), is_served=True))
    _connect_clients(simulation.cluster)
    _report_system_info(simulation.cluster)
    return simulation


def _now() -> str:
    return format_timestamp(datetime.now(UTC))


def load_snapshot(cluster: Cluster, path: Path) -> int:
    """Store a snapshot's objects unchanged, including status and UIDs, and return their number."""
    objects = read_manifests(path, also=[kind.model for kind in UNSIMULATED])
    check_replicas(objects, str(path))
    for obj in objects:
        if not DECLARED[type(obj)].stored:
            continue
        if not obj.name:
            raise InputError(f"a {obj.KIND} has no name")
        cluster.api.serve(DECLARED[type(obj)])
        cluster.api.restore(default(obj))
    cluster.run(cluster.kernel.now)
    return len(objects)
