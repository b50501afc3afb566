"""Keep the import paths of earlier releases working. To move a module or a name, add a line to a table below.

Paths are relative to ``ksched``, except those in ``ksched_plugins``.
A target is imported on first use, and may itself have moved again.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from functools import wraps
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from types import CodeType, ModuleType
from typing import Any, TypeVar, cast

_Function = TypeVar("_Function", bound=Callable[..., Any])

MOVED_MODULES = {
    "arrow_frames": "result_directory.frames",
    "axis_columns": "result_directory.axes",
    "axis_filter": "result_directory.axes",
    "cli.starter": "cli.init",
    "cluster.apiserver.admission.default_ingress_class": "cluster.apiserver.admission.defaults",
    "cluster.apiserver.admission.default_storage_class": "cluster.apiserver.admission.defaults",
    "cluster.apiserver.admission.default_toleration_seconds": "cluster.apiserver.admission.defaults",
    "cluster.apiserver.admission.plugins": "cluster.apiserver.admission.admission",
    "cluster.apiserver.admission.pod_topology_labels": "cluster.apiserver.admission.admission",
    "cluster.apiserver.admission.storage_object_in_use_protection": "cluster.apiserver.admission.defaults",
    "cluster.apiserver.admission.taint_nodes_by_condition": "cluster.apiserver.admission.defaults",
    "cluster.apiserver.checks": "cluster.apiserver.updates",
    "cluster.apiserver.lookup": "cluster.apiserver.registry",
    "cluster.apiserver.persistent": "cluster.apiserver.client",
    "cluster.autoscaling": "features.autoscaling",
    "cluster.autoscaling.autoscaling": "features.autoscaling.autoscaling",
    "cluster.autoscaling.cloud": "features.autoscaling.cloud",
    "cluster.autoscaling.cluster_autoscaler": "features.autoscaling.cluster_autoscaler",
    "cluster.autoscaling.cluster_autoscaler.autoscaler": "features.autoscaling.cluster_autoscaler.autoscaler",
    "cluster.autoscaling.cluster_autoscaler.drainability": "features.autoscaling.cluster_autoscaler.scale_down",
    "cluster.autoscaling.cluster_autoscaler.expanders": "features.autoscaling.cluster_autoscaler.scale_up",
    "cluster.autoscaling.cluster_autoscaler.options": "features.autoscaling.cluster_autoscaler.options",
    "cluster.autoscaling.cluster_autoscaler.scale_down": "features.autoscaling.cluster_autoscaler.scale_down",
    "cluster.autoscaling.cluster_autoscaler.scale_up": "features.autoscaling.cluster_autoscaler.scale_up",
    "cluster.autoscaling.descheduler": "features.autoscaling.descheduler",
    "cluster.autoscaling.descheduler.descheduler": "features.autoscaling.descheduler.descheduler",
    "cluster.autoscaling.descheduler.evictor": "features.autoscaling.descheduler.descheduler",
    "cluster.autoscaling.descheduler.options": "features.autoscaling.descheduler.options",
    "cluster.autoscaling.drain": "features.autoscaling.drain",
    "cluster.autoscaling.karpenter": "features.autoscaling.karpenter",
    "cluster.autoscaling.karpenter.consolidation": "features.autoscaling.karpenter.consolidation",
    "cluster.autoscaling.karpenter.karpenter": "features.autoscaling.karpenter.karpenter",
    "cluster.autoscaling.karpenter.options": "features.autoscaling.karpenter.options",
    "cluster.autoscaling.karpenter.packing": "features.autoscaling.karpenter.packing",
    "cluster.autoscaling.options": "features.autoscaling.options",
    "cluster.autoscaling.pods": "features.autoscaling.snapshot",
    "cluster.autoscaling.rounds": "features.autoscaling.rounds",
    "cluster.autoscaling.samples": "features.autoscaling.samples",
    "cluster.autoscaling.snapshot": "features.autoscaling.snapshot",
    "cluster.autoscaling.trials": "features.autoscaling.trials",
    "cluster.controllers.backoff": "cluster.controllers.common.workqueue",
    "cluster.controllers.conditions": "cluster.controllers.common.status",
    "cluster.controllers.context": "cluster.controllers.common.context",
    "cluster.controllers.cronjob": "cluster.controllers.jobs.cronjob",
    "cluster.controllers.daemon_pods": "cluster.controllers.apps.daemon_pods",
    "cluster.controllers.daemon_rollout": "cluster.controllers.apps.daemon_pods",
    "cluster.controllers.daemonset": "cluster.controllers.apps.daemonset",
    "cluster.controllers.deployment": "cluster.controllers.apps.deployment",
    "cluster.controllers.deployment_status": "cluster.controllers.apps.deployment_status",
    "cluster.controllers.disruption": "cluster.controllers.lifecycle.disruption",
    "cluster.controllers.endpoints": "cluster.controllers.services.endpoints",
    "cluster.controllers.endpointslice": "cluster.controllers.services.endpointslice",
    "cluster.controllers.endpointslicemirroring": "cluster.controllers.services.mirroring",
    "cluster.controllers.ephemeral_volume": "cluster.controllers.storage.claims",
    "cluster.controllers.events": "cluster.controllers.common.events",
    "cluster.controllers.eviction_rate": "cluster.controllers.nodes.lifecycle",
    "cluster.controllers.expectations": "cluster.controllers.common.owned",
    "cluster.controllers.finalizers": "cluster.controllers.common.status",
    "cluster.controllers.garbagecollector": "cluster.controllers.lifecycle.garbagecollector",
    "cluster.controllers.hashes": "cluster.controllers.apps.revisions",
    "cluster.controllers.horizontal": "cluster.controllers.apps.horizontal",
    "cluster.controllers.indexes": "cluster.controllers.jobs.indexes",
    "cluster.controllers.job": "cluster.controllers.jobs.job",
    "cluster.controllers.job_failures": "cluster.controllers.jobs.failures",
    "cluster.controllers.job_indexes": "cluster.controllers.jobs.indexes",
    "cluster.controllers.job_tracking": "cluster.controllers.jobs.tracking",
    "cluster.controllers.namespace": "cluster.controllers.lifecycle.namespace",
    "cluster.controllers.node_taints": "cluster.controllers.nodes.taints",
    "cluster.controllers.nodelifecycle": "cluster.controllers.nodes.lifecycle",
    "cluster.controllers.on_demand": "cluster.controllers.manager",
    "cluster.controllers.owned": "cluster.controllers.common.owned",
    "cluster.controllers.owned_slices": "cluster.controllers.services.service_pods",
    "cluster.controllers.persistentvolume": "cluster.controllers.storage.persistentvolume",
    "cluster.controllers.podgc": "cluster.controllers.lifecycle.podgc",
    "cluster.controllers.pods": "cluster.controllers.common.pods",
    "cluster.controllers.provisioning": "cluster.controllers.storage.persistentvolume",
    "cluster.controllers.replicaset": "cluster.controllers.apps.replicaset",
    "cluster.controllers.replicationcontroller": "cluster.controllers.apps.replicaset",
    "cluster.controllers.resourceclaim": "cluster.controllers.storage.resourceclaim",
    "cluster.controllers.resourcequota": "cluster.controllers.lifecycle.resourcequota",
    "cluster.controllers.revisions": "cluster.controllers.apps.revisions",
    "cluster.controllers.rollout": "cluster.controllers.apps.rollout",
    "cluster.controllers.scales": "cluster.controllers.lifecycle.disruption",
    "cluster.controllers.scaling": "cluster.controllers.apps.scaling",
    "cluster.controllers.selected_pods": "cluster.controllers.common.selected_pods",
    "cluster.controllers.service_pods": "cluster.controllers.services.service_pods",
    "cluster.controllers.serviceaccount": "cluster.controllers.lifecycle.namespace",
    "cluster.controllers.stateful_claims": "cluster.controllers.apps.stateful_pods",
    "cluster.controllers.stateful_pods": "cluster.controllers.apps.stateful_pods",
    "cluster.controllers.statefulset": "cluster.controllers.apps.statefulset",
    "cluster.controllers.statuses": "cluster.controllers.common.status",
    "cluster.controllers.steps": "cluster.controllers.common.workqueue",
    "cluster.controllers.surroundings": "cluster.controllers.manager",
    "cluster.controllers.tainteviction": "cluster.controllers.nodes.taints",
    "cluster.controllers.timetable": "cluster.controllers.jobs.cronjob",
    "cluster.controllers.topology_hints": "cluster.controllers.services.topology_hints",
    "cluster.controllers.ttl": "cluster.controllers.nodes.ttl",
    "cluster.controllers.ttl_after_finished": "cluster.controllers.jobs.ttl_after_finished",
    "cluster.controllers.usage": "cluster.controllers.apps.scaling",
    "cluster.controllers.volume_protection": "cluster.controllers.storage.claims",
    "cluster.controllers.workqueue": "cluster.controllers.common.workqueue",
    "cluster.controllers.written": "cluster.controllers.common.owned",
    "cluster.evictions": "cluster.scheduler.evictions",
    "cluster.faults": "features.faults.injector",
    "cluster.faults.checkpoints": "cluster.kubelet.execution.progress",
    "cluster.faults.clients": "features.faults.targets",
    "cluster.faults.fault": "features.faults.targets",
    "cluster.faults.injector": "features.faults.injector",
    "cluster.faults.kinds": "features.faults.kinds",
    "cluster.faults.kinds.apiserver_restart": "features.faults.kinds",
    "cluster.faults.kinds.etcd_crash": "features.faults.kinds",
    "cluster.faults.kinds.etcd_partition": "features.faults.kinds",
    "cluster.faults.kinds.etcd_pause": "features.faults.kinds",
    "cluster.faults.kinds.etcd_slow_disk": "features.faults.kinds",
    "cluster.faults.kinds.kubelet_stall": "features.faults.kinds",
    "cluster.faults.kinds.node_crash": "features.faults.kinds",
    "cluster.faults.kinds.partition": "features.faults.kinds",
    "cluster.faults.kinds.slow_network": "features.faults.kinds",
    "cluster.faults.kinds.slow_registry": "features.faults.kinds",
    "cluster.faults.members": "features.faults.targets",
    "cluster.faults.nodes": "features.faults.targets",
    "cluster.faults.options": "features.faults.options",
    "cluster.faults.progress": "cluster.kubelet.execution.progress",
    "cluster.faults.rates": "features.faults.injector",
    "cluster.kubelet.admission": "cluster.kubelet.node.admission",
    "cluster.kubelet.awake": "cluster.kubelet.context",
    "cluster.kubelet.behavior": "cluster.kubelet.execution.behavior",
    "cluster.kubelet.container_run": "cluster.kubelet.pods.containers",
    "cluster.kubelet.containerd": "cluster.kubelet.runtime.high_level",
    "cluster.kubelet.cri": "cluster.kubelet.runtime.cri",
    "cluster.kubelet.crio": "cluster.kubelet.runtime.high_level",
    "cluster.kubelet.eviction": "cluster.kubelet.node.eviction",
    "cluster.kubelet.heartbeats": "cluster.kubelet.node.status",
    "cluster.kubelet.high_level": "cluster.kubelet.runtime.high_level",
    "cluster.kubelet.host": "cluster.kubelet.runtime.host",
    "cluster.kubelet.image_manager": "cluster.kubelet.node.image_manager",
    "cluster.kubelet.image_store": "cluster.kubelet.runtime.image_store",
    "cluster.kubelet.images": "cluster.kubelet.runtime.registry",
    "cluster.kubelet.metrics_server": "cluster.kubelet.execution.metrics",
    "cluster.kubelet.node_status": "cluster.kubelet.node.status",
    "cluster.kubelet.paced_runc": "cluster.kubelet.runtime.runc",
    "cluster.kubelet.pod_actions": "cluster.kubelet.pods.containers",
    "cluster.kubelet.pod_worker": "cluster.kubelet.pods.worker",
    "cluster.kubelet.probes": "cluster.kubelet.pods.probes",
    "cluster.kubelet.processes": "cluster.kubelet.execution.processes",
    "cluster.kubelet.registry": "cluster.kubelet.runtime.registry",
    "cluster.kubelet.runc": "cluster.kubelet.runtime.runc",
    "cluster.kubelet.running": "cluster.kubelet.execution.work",
    "cluster.kubelet.runtimes": "cluster.kubelet.runtime.high_level",
    "cluster.kubelet.start_round": "cluster.kubelet.pods.termination",
    "cluster.kubelet.static_pods": "cluster.kubelet.pods.static_pods",
    "cluster.kubelet.status": "cluster.kubelet.pods.status",
    "cluster.kubelet.status_manager": "cluster.kubelet.pods.status_manager",
    "cluster.kubelet.stopping": "cluster.kubelet.pods.termination",
    "cluster.kubelet.usage_meter": "cluster.kubelet.execution.metrics",
    "cluster.kubelet.use": "cluster.kubelet.execution.behavior",
    "cluster.kubelet.work": "cluster.kubelet.execution.work",
    "cluster.scheduler.changes": "cluster.scheduler.event_handlers",
    "cluster.scheduler.ended_pods": "cluster.scheduler.event_handlers",
    "cluster.scheduler.group_pods": "cluster.scheduler.event_handlers",
    "cluster.scheduler.other_pods": "cluster.scheduler.held_pods",
    "cluster.scheduler.plugin_api": "cluster.scheduler.api_port",
    "cluster.wellknown": "objects.wellknown",
    "experiments.checkpoint_rules": "features.faults.feature",
    "experiments.cluster_options": "runs.cluster_options",
    "experiments.columns": "runs.recording.columns",
    "experiments.decision_log": "runs.recording.decision_log",
    "experiments.diff": "inspection.diff",
    "experiments.divergence": "inspection.divergence",
    "experiments.document": "documents.document",
    "experiments.driver": "runs.simulation",
    "experiments.fault_targets": "features.faults.feature",
    "experiments.frames": "inspection.frames",
    "experiments.judgement": "inspection.side_by_side",
    "experiments.modes": "runs.drivers",
    "experiments.node_groups": "features.autoscaling.feature",
    "experiments.pod_log": "runs.recording.pod_log",
    "experiments.probes": "runs.recording.probes",
    "experiments.recorded_choices": "inspection.recorded_choices",
    "experiments.recorder": "runs.recording.recorder",
    "experiments.rejection_log": "runs.recording.decision_details",
    "experiments.reopen": "inspection.reopen",
    "experiments.replay_options": "runs.replay_options",
    "experiments.run_spec": "runs.run_spec",
    "experiments.samples": "runs.recording.samples",
    "experiments.session": "inspection.session",
    "experiments.timing": "inspection.timing",
    "experiments.waiting": "experiments.runner",
    "experiments.worker_memory": "experiments.worker_process",
    "framework.chance": "common.randomness",
    "framework.columns": "framework.decide.columns",
    "framework.configuration": "framework.configure.configuration",
    "framework.explain.admission": "inspection.manifests.admission",
    "framework.explain.another_node": "inspection.manifests.explain",
    "framework.explain.asked": "inspection.manifests.target",
    "framework.explain.bound": "inspection.manifests.warnings",
    "framework.explain.claims": "inspection.manifests.claims",
    "framework.explain.given": "inspection.manifests.objects",
    "framework.explain.manifests": "inspection.manifests.explain",
    "framework.explain.missing": "inspection.manifests.missing",
    "framework.explain.preemption": "inspection.manifests.preemption",
    "framework.explain.remarks": "inspection.manifests.warnings",
    "framework.explain.replicas": "inspection.manifests.replicas",
    "framework.explain.settled": "inspection.manifests.controllers",
    "framework.explain_manifests": "inspection.manifests.explain",
    "framework.explanation": "framework.explain.explanation",
    "framework.invoke": "framework.decide.invoke",
    "framework.lineups": "framework.eviction_order",
    "framework.missed_events": "framework.queue.requeueing",
    "framework.node_order": "framework.decide.node_order",
    "framework.nominated_pass": "framework.preempt.nominated_pass",
    "framework.nominator": "framework.preempt.nominator",
    "framework.obstacles": "framework.explain.obstacles",
    "framework.plugin_sources": "framework.configure.imported",
    "framework.pre_filter": "framework.decide.pre_filter",
    "framework.preemption": "framework.preempt.preemption",
    "framework.profile": "framework.configure.profile",
    "framework.registry": "framework.configure.registry",
    "framework.score_part": "framework.decide.score_part",
    "framework.selection": "framework.decide.selection",
    "framework.signatures": "framework.decide.signatures",
    "framework.twin": "framework.explain.twin",
    "framework.variants": "framework.explain.variants",
    "framework.verdicts": "framework.decide.verdicts",
    "framework.what_if": "framework.preempt.what_if",
    "live.lines": "live.scheduler",
    "live.times": "live.clock",
    "objects.accounts": "objects.core.configuration",
    "objects.autoscaling": "objects.apis.autoscaling",
    "objects.base": "objects.machinery.base",
    "objects.configuration": "objects.core.configuration",
    "objects.cron": "objects.apis.cron",
    "objects.defaulting": "objects.core.defaulting",
    "objects.definitions": "objects.apis.definitions",
    "objects.device_selectors": "objects.apis.device_selectors",
    "objects.devices": "objects.apis.devices",
    "objects.endpoints": "objects.core.endpoints",
    "objects.events": "objects.core.events",
    "objects.groups": "objects.apis.pod_groups",
    "objects.jobs": "objects.apis.batch",
    "objects.kind": "objects.machinery.kind",
    "objects.label_keys": "objects.core.label_keys",
    "objects.limits": "objects.core.limits",
    "objects.meta": "objects.machinery.meta",
    "objects.namespace": "objects.core.namespace",
    "objects.networking": "objects.core.networking",
    "objects.node": "objects.core.node",
    "objects.paths": "documents.paths",
    "objects.pod": "objects.core.pod",
    "objects.policy": "objects.apis.policy",
    "objects.quantity": "objects.machinery.quantity",
    "objects.scheduling": "objects.apis.scheduling",
    "objects.selectors": "objects.machinery.selectors",
    "objects.service_updates": "objects.core.service_updates",
    "objects.setting_defaults": "objects.core.setting_defaults",
    "objects.settings": "objects.core.settings",
    "objects.storage": "objects.core.storage",
    "objects.storage_claims": "objects.core.volumes",
    "objects.tolerations": "objects.core.tolerations",
    "objects.volume_claims": "objects.core.volume_claims",
    "objects.volumes": "objects.core.volumes",
    "objects.workloads": "objects.apis.apps",
    "objects.yaml_text": "documents.yaml_dialect",
    "play.layout": "play.picture",
    "play.svg": "play.picture",
    "report.cautions": "report.page.validity",
    "report.collection": "report.analysis.collection",
    "report.columns": "report.data.columns",
    "report.comparison": "report.analysis.comparison",
    "report.control_plane_series": "features.control_plane.report",
    "report.control_plane_tables": "features.control_plane.report",
    "report.cost_tables": "features.autoscaling.report",
    "report.csv_cells": "report.export.load_curves",
    "report.departures": "report.analysis.divergence",
    "report.diagnosis": "report.analysis.diagnosis",
    "report.distributions": "report.views.distributions",
    "report.effects_tables": "features.run_time.report",
    "report.energy": "report.data.energy",
    "report.exports": "report.export.exports",
    "report.fault_tables": "features.faults.report",
    "report.fragmentation": "report.metrics.fragmentation",
    "play.requests": "features.traffic.requests",
    "report.grid": "report.analysis.collection",
    "report.group_table": "features.gangs.report",
    "report.headlines": "report.page.headlines",
    "report.charts.control_plane": "features.control_plane.report",
    "report.charts.groups": "features.gangs.report",
    "report.jobs": "report.data.job_classes",
    "report.page.sections.effects": "features.run_time.report",
    "report.page.sections.groups": "features.gangs.report",
    "report.html": "report.page.html",
    "report.leaders": "report.page.leaders",
    "report.load_curves": "report.export.load_curves",
    "report.metrics.costs": "features.autoscaling.report",
    "report.metrics.effects": "features.run_time.report",
    "report.metrics.faults": "features.faults.report",
    "report.metrics.groups": "features.gangs.report",
    "report.metrics.load": "features.control_plane.report",
    "report.metrics.reduced": "report.metrics.registry",
    "report.metrics.startup": "features.control_plane.report",
    "report.metrics.traffic": "features.traffic.report",
    "report.node_use": "report.views.node_use",
    "report.numbers": "report.page.numbers",
    "report.opening": "report.data.opening",
    "report.outcomes": "report.metrics.outcomes",
    "report.precision": "report.analysis.precision",
    "report.primary": "report.analysis.primary",
    "report.published": "report.export.published",
    "report.results": "report.data.results",
    "report.run_differences": "report.data.runs",
    "report.runs": "report.data.runs",
    "report.series": "report.views.series",
    "report.shares": "report.views.shares",
    "report.statistics.multiple": "report.statistics.paired_tests",
    "report.statistics.streams": "report.statistics.samples",
    "report.sweeps": "report.views.sweeps",
    "report.table_schema": "report.data.table_schema",
    "report.terminal": "report.page.terminal",
    "report.traffic_table": "features.traffic.report",
    "report.unplaced": "report.analysis.diagnosis",
    "report.words": "report.page.summary",
    "report.ideas": "report.page.descriptions",
    "report.kept": "report.cache",
    "report.page.cautions": "report.page.validity",
    "report.page.certainty": "report.page.significance",
    "report.page.phrases": "report.page.terms",
    "report.page.words": "report.page.summary",
    "runs.columns": "runs.recording.columns",
    "runs.decision_log": "runs.recording.decision_log",
    "runs.fault_log": "features.faults.feature",
    "runs.group_log": "features.gangs.feature",
    "runs.load_log": "features.control_plane.feature",
    "runs.node_groups": "features.autoscaling.feature",
    "runs.pod_groups": "features.gangs.feature",
    "runs.pod_log": "runs.recording.pod_log",
    "runs.pod_templates": "traces.pod_templates",
    "runs.probes": "runs.recording.probes",
    "runs.recorder": "runs.recording.recorder",
    "runs.rejection_log": "runs.recording.decision_details",
    "runs.run_time": "features.run_time",
    "runs.run_time.factors": "features.run_time.models",
    "runs.run_time.log": "features.run_time.feature",
    "runs.run_time.neighbours": "features.run_time.models",
    "runs.run_time.options": "features.run_time.options",
    "runs.run_time.pairs": "features.run_time.models",
    "runs.run_time.start": "features.run_time.feature",
    "runs.samples": "runs.recording.samples",
    "runs.startup_log": "features.control_plane.feature",
    "runs.strategies": "features.autoscaling.feature",
    "runs.submitters": "runs.recording.recorder",
    "runs.table_file": "runs.recording.columns",
    "runs.traffic": "features.traffic",
    "runs.traffic.flows": "features.traffic.flows",
    "runs.traffic.log": "features.traffic.log",
    "runs.traffic.members": "features.traffic.members",
    "runs.traffic.options": "features.traffic.options",
    "runs.traffic.pods": "features.traffic.flows",
    "runs.usage": "features.usage",
    "runs.usage.courses": "features.usage.series",
    "runs.usage.log": "features.usage.feature",
    "runs.usage.options": "features.usage.options",
    "runs.usage.recorded": "features.usage.series",
    "runs.usage.start": "features.usage.feature",
    "runs.workload_images": "traces.pod_templates",
    "serve.apply": "serve.patch.apply",
    "serve.autoscaler_versions": "serve.registry.conversions",
    "serve.bodies": "serve.codecs.bodies",
    "serve.conversions": "serve.registry.conversions",
    "serve.decoding": "serve.codecs.decoding",
    "serve.definitions": "serve.registry.definitions",
    "serve.door": "serve.handlers.router",
    "serve.encoding": "serve.codecs.encoding",
    "serve.field_sets": "serve.patch.field_sets",
    "serve.forms": "serve.codecs.negotiation",
    "serve.go_text": "serve.codecs.go_text",
    "serve.json_patch": "serve.patch.json_patch",
    "serve.kubelet_events": "serve.start",
    "serve.logs": "serve.handlers.logs",
    "serve.machines": "serve.start",
    "serve.managed_fields": "serve.patch.managed_fields",
    "serve.metrics": "serve.handlers.metrics",
    "serve.options": "serve.handlers.writing",
    "serve.pace": "serve.backend",
    "serve.pages": "serve.handlers.reading",
    "serve.patches": "serve.patch.patches",
    "serve.pod_groups": "serve.registry.pod_groups",
    "serve.protobuf": "serve.codecs.protobuf",
    "serve.reading": "serve.handlers.reading",
    "serve.resources": "serve.registry.resources",
    "serve.reviews": "serve.handlers.reviews",
    "serve.scales": "serve.patch.tracking",
    "serve.scheduler_events": "serve.start",
    "serve.selectors": "serve.handlers.selectors",
    "serve.service_proxy": "serve.handlers.service_proxy",
    "serve.stored": "serve.registry.resources",
    "serve.strategic_merge": "serve.patch.strategic_merge",
    "serve.subresources": "serve.handlers.subresources",
    "serve.tables.admissionregistration": "serve.tables.control_plane",
    "serve.tables.ages": "serve.tables.printers",
    "serve.tables.apiregistration": "serve.tables.control_plane",
    "serve.tables.apps": "serve.tables.workloads",
    "serve.tables.autoscaling": "serve.tables.workloads",
    "serve.tables.batch": "serve.tables.workloads",
    "serve.tables.certificates": "serve.tables.control_plane",
    "serve.tables.coordination": "serve.tables.control_plane",
    "serve.tables.discovery": "serve.tables.infrastructure",
    "serve.tables.flowcontrol": "serve.tables.control_plane",
    "serve.tables.json_paths": "serve.tables.custom",
    "serve.tables.networking": "serve.tables.infrastructure",
    "serve.tables.node": "serve.tables.infrastructure",
    "serve.tables.policy": "serve.tables.workloads",
    "serve.tables.rbac": "serve.tables.control_plane",
    "serve.tables.resource": "serve.tables.infrastructure",
    "serve.tables.scheduling": "serve.tables.workloads",
    "serve.tables.storage": "serve.tables.infrastructure",
    "serve.tables.texts": "serve.tables.printers",
    "serve.tokens": "serve.handlers.tokens",
    "serve.tracking": "serve.patch.tracking",
    "serve.typed_checks": "serve.patch.typed_checks",
    "serve.typed_values": "serve.patch.typed_values",
    "serve.unstructured": "serve.codecs.decoding",
    "serve.warnings": "serve.handlers.warnings",
    "serve.whole_objects": "serve.codecs.bodies",
    "serve.writing": "serve.handlers.writing",
    "serve.yaml_text": "serve.codecs.encoding",
    "testing.agreement": "conformance.agreement",
    "testing.check": "contract.check",
    "testing.clauses": "contract.clauses",
    "testing.cluster_faults": "verify.cluster_swarm",
    "testing.cluster_invariants": "verify.cluster_invariants",
    "testing.cluster_mutations": "verify.cluster_mutations",
    "testing.cluster_record": "verify.cluster_record",
    "testing.cluster_swarm": "verify.cluster_swarm",
    "testing.cluster_users": "verify.cluster_users",
    "testing.clusters": "contract.clusters",
    "testing.conformance": "conformance.cases",
    "testing.conformance_run": "conformance.run",
    "testing.deviations": "conformance.deviations",
    "testing.doubts": "contract.warnings",
    "testing.etcd_clients": "verify.etcd_clients",
    "testing.etcd_faults": "verify.etcd_faults",
    "testing.etcd_invariants": "verify.etcd_invariants",
    "testing.etcd_mutations": "verify.etcd_mutations",
    "testing.etcd_scenarios": "verify.etcd_scenarios",
    "testing.etcd_swarm": "verify.etcd_swarm",
    "testing.factories": "tables.factories",
    "testing.linearizability": "verify.linearizability",
    "testing.patience": "contract.probe",
    "testing.plans": "contract.probe",
    "testing.pod_rules": "contract.pod_rules",
    "testing.probe": "contract.probe",
    "testing.snapshots": "contract.snapshots",
    "testing.swarm": "verify.swarm",
    "testing.usage": "contract.clusters",
    "traces.csv_text": "traces.rows",
    "traces.edit.rate": "traces.edit.edits",
    "traces.formats.plain_csv": "common.csv_files",
    "traces.openb": "traces.formats.openb",
    "ksched_plugins.backfilling.waiting_jobs": "ksched_plugins.compat.reservations",
    "ksched_plugins.batches.room": "ksched_plugins.capacity",
    "ksched_plugins.groups.room": "ksched_plugins.capacity",
    "ksched_plugins.kubernetes.affinity_hints": "ksched_plugins.kubernetes.inter_pod_affinity",
    "ksched_plugins.kubernetes.owner_selector": "ksched_plugins.kubernetes.spread_constraints",
    "ksched_plugins.kubernetes.pod_claims": "ksched_plugins.kubernetes.dynamic_resources",
    "ksched_plugins.kubernetes.storage_score": "ksched_plugins.kubernetes.volume_binding",
    "ksched_plugins.queues.making_room": "ksched_plugins.queues.job_preemption",
    "ksched_plugins.queues.waiting_line": "ksched_plugins.compat.waiting_line",
}
"""Module or package that no longer exists -> its successor. Each module of a moved package needs its own line."""

MOVED_NAMES = {
    "cluster.controllers.rollout": {"cluster.controllers.hashes": "template_hash"},
    "cluster.kubelet.cri": {"cluster.kubelet.config": "RuntimeConfig"},
    "cluster.scheduler": {"cluster.scheduler.scheduler": "SchedulerConfig=SchedulerModel"},
    "framework.decide.evaluation": {"framework.decide.evaluation": "Kept=CachedResults"},
    "framework.mistakes": {"framework.mistakes": "blamed=plugin_error"},
    "framework.explain": {"framework.explain.explanation": "Explanation Obstacle ScoreDetail"},
    "framework.invoke": {
        "framework.decide.invoke": "blamed=plugin_error guarded=call_plugin judging=ignoring_division_by_zero"
    },
    "framework.lineups": {"framework.eviction_order": "Lineups=EvictionOrder"},
    "framework.plugin_sources": {"framework.configure.plugin_sources": "source_digest"},
    "framework.preemption": {"framework.preempt.preemption": "Rejected=DryRuns"},
    "inspection.reopen": {"inspection.specs": "one_cell spec_of"},
    "inspection.session": {"inspection.explain": "explain_run"},
    "objects.defaulting": {"objects.kinds": "default"},
    "objects.validation": {"objects.kinds": "validate", "objects.validation.field_errors": "FieldErrors"},
    "objects.workloads": {
        "objects.jobs": "CronJob CronJobSpec CronJobStatus Job JobSpec JobStatus JobTemplateSpec "
        "UncountedTerminatedPods"
    },
    "objects.yaml_text": {"documents.document": "Document load_documents", "documents.text": "read_text"},
    "framework.explain.obstacles": {"common.nouns": "count"},
    "report.charts.figure": {"report.charts.spec": "colour=policy_colour"},
    "report.departures": {
        "report.analysis.divergence": "Departure=Divergence departures=first_divergences "
        "departures_table=divergence_table"
    },
    "report.ideas": {"report.page.descriptions": "ideas=policy_descriptions"},
    "report.kept": {"report.cache": "keep=store_summary kept=load_summary may_be_kept=is_cacheable"},
    "report.page.certainty": {"report.page.significance": "Certainty=Significance certainty=significance"},
    "report.page.phrases": {"report.page.numbers": "brief=change"},
    "report.page.tables": {
        "report.page.tables": "brief_cell=metric_cell",
        "report.page.headlines": "table_head=heading",
    },
    "report.jobs": {"report.data.job_classes": "job_table=classify_jobs"},
    "report.metrics": {
        "report.metrics.registry": "BETTER Better ENTRY_POINT_GROUP Function Metric Outcome all_metrics "
        "find_metric metric"
    },
    "report.statistics.samples": {"common.randomness": "generator=resampling_generator"},
    "result_directory": {
        "result_directory.layout": "EXPORTS FAILED RUN_COLUMNS ResultDirectory SCHEMA_VERSION State TABLES read_json"
    },
    "testing.conformance_run": {"experiments.executors": "default_jobs"},
    "testing.etcd_swarm": {"testing.swarm": "parse_seeds"},
    "serve.handlers.router": {"serve.handlers.router": "Door=RequestHandler"},
    "traces.formats.plain_csv": {"traces.formats.raw_files": "beside first_cell"},
    "traces.formats.raw_files": {"common.csv_files": "is_zipped numbers=read_numbers"},
    "traces.nodes": {"objects.node_labels": "RACK_LABEL PARTITION_LABEL PLATFORM_LABEL GPU_MEMORY_LABEL"},
    "traces.replay": {"traces.released": "replay"},
    "traces.specs": {"traces.released": "initial_nodes"},
    "cluster.apiserver.admission": {"cluster.apiserver.admission": "Surroundings=AdmissionContext"},
    "cluster.apiserver.admission.plugin": {"cluster.apiserver.admission.plugin": "Surroundings=AdmissionContext"},
    "conformance.run": {"conformance.run": "Judged=CaseResult judge=check_case"},
    "conformance.scenarios": {"conformance.scenarios": "judged=check_scenario"},
    "contract.clusters": {"contract.clusters": "MadeUpUsage=SyntheticUsage"},
    "contract.probe": {"contract.probe": "Patience=Watchdog"},
    "contract.warnings": {"contract.warnings": "Doubt=WarningCheck DOUBTS=WARNING_CHECKS"},
    "experiments.worker_process": {"experiments.worker_process": "give_back=release_memory"},
    "objects.validation.containers": {"objects.validation.containers": "Surroundings=PodContext"},
    "verify.cluster_record": {"verify.cluster_record": "Told=Acknowledgement Inside=ComponentSpy"},
    "verify.etcd_clients": {"verify.etcd_clients": "Asked=ClientCall"},
    "verify.etcd_faults": {"verify.etcd_faults": "Trouble=FaultInjector"},
    "verify.swarm": {"verify.swarm": "tell=run_and_report"},
    "ksched_plugins.backfilling.forecast": {
        "ksched_plugins.compat.reservations": "Forecast=NodeForecast Release Start packed"
    },
    "ksched_plugins.batches.room": {"ksched_plugins.capacity": "Room=FreeCapacity"},
    "ksched_plugins.groups.room": {"ksched_plugins.capacity": "too_little_room=capacity_shortfall"},
    "ksched_plugins.kubernetes.shared_devices": {"ksched_plugins.kubernetes.shared_devices": "has_room=has_capacity"},
    "ksched_plugins.queues.job_order": {"framework.jobs.store": "job_of=job_key"},
    "ksched_plugins.queues.making_room": {"ksched_plugins.queues.job_preemption": "make_room=select_victims"},
}
"""Module, existing or moved -> new module -> the names that went there, with ``old=new`` for a renamed one."""


def renamed_argument(old: str, new: str) -> Callable[[_Function], _Function]:
    """Let the decorated function accept its argument ``new`` under the released keyword ``old``."""

    def decorate(function: _Function) -> _Function:
        @wraps(function)
        def call(*args: Any, **kwargs: Any) -> Any:
            if old in kwargs and new not in kwargs:
                kwargs[new] = kwargs.pop(old)
            return function(*args, **kwargs)

        return cast(_Function, call)

    return decorate


def absolute(path: str) -> str:
    """Return the full module name of a path in the tables."""
    return path if path.startswith("ksched_plugins.") else f"ksched.{path}"


def _forward_missing_names(module: ModuleType) -> None:
    """Give ``module`` a ``__getattr__`` that looks names up where they are now."""
    path = module.__name__.removeprefix("ksched.")
    moved = {
        entry.partition("=")[0]: (target, entry.rpartition("=")[2])
        for target, entries in MOVED_NAMES.get(path, {}).items()
        for entry in entries.split()
    }
    own_lookup = vars(module).get("__getattr__")

    def lookup(name: str) -> Any:
        if name in moved:
            target, new_name = moved[name]
            return getattr(import_module(absolute(target)), new_name)
        if f"{path}.{name}" in MOVED_MODULES:
            return import_module(f"{module.__name__}.{name}")
        if path in MOVED_MODULES and (name == "__all__" or not name.startswith("__")):
            successor = import_module(absolute(MOVED_MODULES[path]))
            if name == "__all__":
                return [*getattr(successor, name, [n for n in vars(successor) if not n.startswith("_")]), *moved]
            return getattr(successor, name)
        if own_lookup is not None:
            return own_lookup(name)
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

    vars(module)["__getattr__"] = lookup


class _ExistingModuleLoader(SourceFileLoader):
    """Loads a module that has lost some of its names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _forward_missing_names(module)


class _MovedModuleImporter:
    """Finds the modules in the tables, and loads those that no longer exist as proxies."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        old = name.removeprefix("ksched.")
        if absolute(old) != name:
            return None
        is_parent = old in _PARENTS
        if old in MOVED_MODULES:
            return ModuleSpec(name, self, origin=name, is_package=is_parent)  # type: ignore[arg-type]
        spec = PathFinder.find_spec(name, path) if is_parent or old in MOVED_NAMES else None
        if spec is not None and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _ExistingModuleLoader(name, spec.loader.path)
        return spec

    def create_module(self, spec: ModuleSpec) -> None:
        """Use the default module object."""

    def exec_module(self, module: ModuleType) -> None:
        _forward_missing_names(module)

    def get_code(self, name: str) -> CodeType:
        """Return the successor's code, for ``python -m``."""
        spec: Any = find_spec(absolute(MOVED_MODULES[name.removeprefix("ksched.")]))
        code: CodeType = spec.loader.get_code(spec.name)
        return code


_PARENTS = {old.rpartition(".")[0] for old in MOVED_MODULES} - {""}


def install() -> None:
    """Register the importer, once."""
    if not any(isinstance(finder, _MovedModuleImporter) for finder in sys.meta_path):
        sys.meta_path.insert(0, _MovedModuleImporter())
