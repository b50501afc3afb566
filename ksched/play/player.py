"""Plays a file in a cluster of its own."""

from __future__ import annotations

import warnings

from ksched.cluster.apiserver.client import PersistentClient
from ksched.documents import validated
from ksched.errors import InputError
from ksched.experiments.expand import Cell
from ksched.experiments.policy import PolicyFragment, scheduler_source
from ksched.features.autoscaling.feature import find_strategies, start_autoscaling
from ksched.objects import ManifestWarning, Node
from ksched.play.file import Play, Step
from ksched.play.observer import Observer
from ksched.play.record import Record
from ksched.play.remarks import never_ending, without_effect
from ksched.play.requests import Requests
from ksched.runs.cluster_options import ClusterOptions
from ksched.testing.cluster import Cluster


def play(file: Play, cell: Cell) -> Record:
    """Play the file once, with one value of each axis."""
    try:
        return _play(file, cell)
    except InputError as error:
        error.where = error.where or str(file.path)
        raise


def _play(file: Play, cell: Cell) -> Record:
    folder = file.path.resolve().parent
    options = validated(ClusterOptions, cell.cluster).located(folder)
    policy = validated(PolicyFragment, cell.policy)
    source = scheduler_source(policy, folder, where=cell.policy.where(), kubernetes=options.kubernetes)
    # As strict as a real api-server: Services, autoscalers and the like are only served there.
    whole = {"apiserver": {**options.apiserver.model_dump(mode="json"), "admission": "strict"}}
    configuration = source.load()
    given = options.model_dump(mode="json") | whole
    begin, *others = file.steps
    cluster = Cluster(begin.apply, profile=configuration, options=given, seed=cell.seed)
    record = Record(file.title(cell), file.span_ns, {}, {})
    Observer(cluster, record)
    Requests(cluster, options.traffic, record)
    strategies = find_strategies(options.autoscaling, cell.cluster, folder)
    nodes = [node for node in begin.apply if isinstance(node, Node)]
    scaling = start_autoscaling(cluster, options.autoscaling, configuration, strategies, lambda: nodes)
    if scaling is not None:
        cluster.apply(scaling.cloud.at_start())
    for step in others:
        cluster.run(step.at_ns)
        _take(cluster, step)
        if step.at_ns:
            record.marks.append((step.at_ns, step.title()))
    cluster.run(file.span_ns)
    record.faults = cluster.faults.records
    for remark in (*without_effect(options, record), *never_ending(cluster)):
        warnings.warn(f"{file.path}: {remark}", ManifestWarning, stacklevel=3)
    return record


def _take(cluster: Cluster, step: Step) -> None:
    """What the step says; it is tried again while the api-server does not answer."""
    client = PersistentClient(cluster.client)
    for cls, key in step.delete:
        namespace, _, name = key.rpartition("/")
        client.delete(cls, namespace or None, name)
    for obj in step.apply:
        cluster.submit(obj)
