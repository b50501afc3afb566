"""Record the tables ``node_power``, ``node_watts`` and ``signals``, and fail a run that outlasts a signal."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from contextlib import AbstractContextManager
from typing import Any

import pyarrow as pa

from ksched.cluster.apiserver.cacher import ADDED, DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.cluster.kubelet.execution.series import Stays
from ksched.cluster.priorities import OBSERVE
from ksched.common.signals import CARBON, PRICE, signals_of
from ksched.common.times import replay_horizon_us
from ksched.features.energy.placements import PODS_SCHEMA, DeviceLog, Placements
from ksched.features.energy.steps import JOB_WATTS, NodeHistory, RunHistory, check_model, watts_table
from ksched.framework.configure.model_kinds import POWER_MODEL
from ksched.framework.configure.own_models import OwnModel, model_hash
from ksched.objects import Node
from ksched.objects.node_power import annotated_pue, annotated_watts
from ksched.objects.own_cells import series_key
from ksched.runs.feature import RecordingFeature, Setup
from ksched.runs.recording.recorder import Recorder
from ksched.tables.loaded_nodes import DeviceSelection
from ksched.tables.power import MODEL_KEY, PowerModel, showing_power
from ksched.tables.unknown_names import UnknownNames
from ksched.traces.analysis.traits import has_job_power, has_power_data, is_packing
from ksched.traces.signals.coverage import replayed_signals, require_series, require_span
from ksched.traces.times import first_submission, start_unix_us


class _PowerLog:
    """Keeps what a user's power model may read, and the table ``pods`` lacks."""

    def __init__(self, cluster: Cluster, *, has_watts: bool) -> None:
        self._kernel = cluster.kernel
        self._nodes: defaultdict[str, NodeHistory] = defaultdict(NodeHistory)
        self._devices = DeviceLog(cluster.kernel, has_watts=has_watts)
        self._usage: dict[str, Stays] = {}
        self._numbers: dict[str, int] = {}
        table = cluster.schedulers[0].cache.table
        table.add_column(self._devices)
        self._claimable = table.devices.claimable
        cluster.api.observe(Node, self._node_changed)
        usage = cluster.processes.usage
        if usage is not None and cluster.config.kubelet.enabled:
            self._usage = {resource: load.stays for resource, load in usage.loads.items()}
            self._numbers = usage.numbers

    def _node_changed(self, event: WatchEvent) -> None:
        history = self._nodes[event.object.name]
        now_us = self._kernel.now // 1000
        if event.type == DELETED:
            history.deleted_us.append(now_us)
        elif event.type == ADDED or _facts(event.object) != _facts(history.versions[-1]):
            history.versions.append(event.object)
            history.since_us.append(now_us)

    def history(self, pods: pa.Table, end_ns: int) -> RunHistory:
        """Join it with the ``pods`` of a run that has reached a time."""
        names = sorted(self._nodes)
        placements = Placements(pods, names, self._devices)
        nodes = [self._nodes[name] for name in names]
        return RunHistory(nodes, placements, self._usage, self._numbers, self._claimable, end_ns)


def _device_selection(setup: Setup) -> DeviceSelection:
    """Return the rule by which the first profile gives a pod its share of a GPU."""
    args = setup.scheduler.profiles[0].args.get("GpuShare", {}) if setup.scheduler else {}
    selection: DeviceSelection = args.get("deviceSelection", args.get("device_selection", "best_fit"))
    return selection


def _facts(node: Node) -> tuple[object, ...]:
    return node.spec, node.status.allocatable, node.metadata.labels, node.metadata.annotations


class EnergyFeature(RecordingFeature):
    """Changes nothing in the cluster."""

    def check(self, replay: Mapping[str, Any]) -> None:
        self._power_model()

    def _power_model(self) -> PowerModel:
        options = self.setup.energy
        own = None
        if options.model is not None:
            own = OwnModel(options.model, options.args, POWER_MODEL, MODEL_KEY)
        return PowerModel(options, own, _device_selection(self.setup))

    def source_hashes(self) -> dict[str, str]:
        model = self.setup.energy.model
        return {} if model is None else {"power model": model_hash(model, MODEL_KEY)}

    def attach(self, cluster: Cluster) -> None:
        super().attach(cluster)
        self._model = self._power_model()
        self._log = None
        if self.setup.energy.model is not None:
            self._log = _PowerLog(cluster, has_watts=has_job_power(self.setup.trace()))

    def shown_to_plugins(self) -> AbstractContextManager[None]:
        return showing_power(self._model)

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        if has_power_data(self.setup.trace()):
            self.observe_nodes(cluster)
        if self._log is not None:
            cluster.kernel.call_later(0, self._try_model, self._log, priority=OBSERVE)

    def _try_model(self, log: _PowerLog) -> None:
        """Let a faulty model end the run at its start, where the names that it reads in vain are noted too."""
        check_model(self._model, log.history(PODS_SCHEMA.empty_table(), 0))

    def tables_of_pods(self, pods: pa.Table, end_ns: int) -> dict[str, pa.Table]:
        if self._log is None:
            return {}
        return {"node_watts": watts_table(self._model, self._log.history(pods, end_ns))}

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        trace = self.setup.trace()
        tables = {}
        if nodes := self.observed_nodes():
            tables["node_power"] = self._node_table(nodes)
        if trace.table("signals") is not None:
            duration_us = end_ns // 1000 if self.setup.is_timed else 0
            require_span(trace, first_submission(trace) + duration_us, is_over=True)
            # Idle power counts until a horizon, even if the run ends earlier.
            horizon_us = replay_horizon_us(self.setup.replay or {})
            tables["signals"] = replayed_signals(trace, max(duration_us, horizon_us or 0))
        return tables

    def _node_table(self, nodes: list[Node]) -> pa.Table:
        signals = signals_of(self.setup.trace().table("signals"))
        require_series(signals, nodes)  # an autoscaler may have added a node in another zone
        watts = [annotated_watts(node) for node in nodes]
        columns = {
            "node": pa.array([node.name for node in nodes], pa.string()),
            "idle_watts": pa.array([idle for idle, _ in watts], pa.float64(), from_pandas=True),
            "max_watts": pa.array([full for _, full in watts], pa.float64(), from_pandas=True),
            "pue": pa.array([annotated_pue(node) for node in nodes], pa.float64()),
        }
        for name in (CARBON, PRICE):
            column = signals[name].column if name in signals else ""
            columns[f"{name}_key"] = pa.array([series_key(node, column) for node in nodes], pa.string())
        return pa.table(columns)

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, Any]:
        facts: dict[str, Any] = {}
        if setup.energy.model is not None and has_job_power(setup.trace()):
            _, _, inputs_of_models, _ = missing.of_models
            facts["ignores_job_power"] = JOB_WATTS not in inputs_of_models
        if not setup.is_timed:
            return facts
        assert setup.replay is not None
        trace = setup.trace()
        facts["is_packing"] = setup.replay.get("horizon") is None and is_packing(trace)
        if (start_us := start_unix_us(trace)) is not None:
            facts["start"] = {"unix_us": start_us, "tz": trace.manifest.tz or "UTC"}
        return facts


FEATURE = EnergyFeature
