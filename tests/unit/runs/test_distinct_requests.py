"""Pods that differ only in their amounts share a template, and whatever depends on the amounts stays exact."""

from dataclasses import fields
from random import Random

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.cluster import Cluster
from ksched.cluster.apiserver.admission.admission import Admission
from ksched.cluster.apiserver.errors import ApiError
from ksched.framework.decide.signatures import SignatureCache
from ksched.objects import PodSpec, pod_requests, unsimulated  # noqa: F401 - declares LimitRange
from ksched.objects.core.limits import LIMIT_RANGE, LimitRange
from ksched.runs.recording.samples import Shape, StateSampler
from ksched.tables import PodView, SpecInfo, compile_spec
from ksched.tables.factories import make_node, make_pod, make_table
from ksched.traces import Trace, from_jobs
from ksched.traces.replaying.specs import Shapes, resources_of_row

NODES = pd.DataFrame({"name": list("abcdef"), "cpu": 8, "mem_gb": 32})


def jobs_of(count, gap_s):
    draw = np.random.default_rng(1)
    amounts = {"cpu_milli": draw.integers(50, 4001, count), "memory_mib": draw.integers(64, 16385, count)}
    return pd.DataFrame({"job": range(count), "submit": np.arange(count) * gap_s, "run": 100, **amounts})


@pytest.fixture(scope="module")
def mixed_trace():
    """Requests that are missing, zero or positive, with limits that are missing, lower, equal or higher."""
    trace = from_jobs(jobs_of(300, 1), NODES)
    rng = Random(0)
    rows = trace.pods.to_pylist()
    for row in rows:
        for request, limit in (("cpu_milli", "cpu_limit"), ("memory_b", "memory_limit")):
            size = row[request]
            row[request] = rng.choice([None, 0, size, size, size])
            row[limit] = rng.choice([None, None, size, size, 2 * size, size // 2])
        row["extended"] = rng.choice([None, [{"name": "example.com/link", "qty": rng.randint(0, 99)}]])
    pods = type(trace.pods).from_pylist(rows, trace.pods.schema)
    return Trace.from_tables(
        trace.manifest, {"nodes": trace.nodes, "pods": pods, "workloads": trace.workloads}, "mixed"
    )


def admitted(cluster, spec):
    pod = make_pod("p").replaced(spec=spec)
    try:
        pod = cluster.api.admission.admit(pod, pod.metadata)
    except ApiError as error:
        return error.message
    info = compile_spec(pod.spec)
    return pod.to_dict(), [getattr(info, field.name) for field in fields(SpecInfo) if field.name != "template"]


@pytest.mark.parametrize("has_limit_range", [False, True])
def test_shared_admission_equals_that_of_each_spec(mixed_trace, has_limit_range):
    cluster = Cluster()
    if has_limit_range:
        cluster.api.serve(LIMIT_RANGE)
        limits = [{"type": "Container", "min": {"cpu": "1"}, "max": {"cpu": "3"}}]
        meta = {"name": "range", "namespace": "default"}
        cluster.client.create(LimitRange.model_validate({"metadata": meta, "spec": {"limits": limits}}))
        cluster.run(0)
    shapes = Shapes(mixed_trace)
    assert len(shapes.templates()) < len(shapes) - 50
    for row, shape in zip(mixed_trace.pods.to_pylist(), shapes.code.tolist(), strict=True):
        spec = shapes.spec(shape)
        assert spec.containers[0].resources.to_dict() == resources_of_row(row)
        assert admitted(cluster, spec) == admitted(cluster, PodSpec.model_validate(spec.to_dict()))


@pytest.mark.parametrize("resource", ["cpu", "memory", "example.com/link"])
def test_columns_equal_the_requests_of_the_specs(mixed_trace, resource):
    shapes = Shapes(mixed_trace)
    expected = [pod_requests(shapes.spec(shape)).get(resource, 0) for shape in range(len(shapes))]
    assert shapes.requests(resource).tolist() == expected


class ReadsAmounts:
    name = "ReadsAmounts"
    node_local = True

    def score(self, cycle, pod, nodes):
        return (nodes.free("cpu") + pod.spec.containers[0].resources.requests["cpu"].milli_value()) % 101


class SkipsSmallPods:
    name = "SkipsSmallPods"

    def skips(self, point, pod):
        return pod.request("cpu") < 2000

    def pre_filter(self, cycle, pod):
        return ksched.framework.Status.skip() if self.skips("preFilter", pod) else None

    def filter(self, cycle, pod, nodes):
        return {"kept for small pods": nodes.names < "c"}


def replay(policy, jobs, **keys):
    return ksched.evaluate({"p": policy}, jobs, nodes=NODES, jobs=1, progress=False, **keys)


@pytest.mark.parametrize(("policy", "decisions"), [({}, "all"), (ReadsAmounts, "none"), (SkipsSmallPods, "none")])
def test_tables_equal_those_without_shortcuts(policy, decisions, monkeypatch):
    jobs = jobs_of(70, 5)
    fast = replay(policy, jobs, replay={"decisions": decisions})
    monkeypatch.setenv("KSCHED_PLAIN", "1")
    plain = replay(policy, jobs, replay={"decisions": decisions}, cluster={"full_model": True})
    assert fast.table("jobs")["wait_s"].any()
    for name in ("pods", "decisions", "plugin_effects"):
        assert fast.results.finished[0].arrow(name).equals(plain.results.finished[0].arrow(name))


@pytest.mark.parametrize("plain", ["0", "table-loop"])
def test_a_pod_with_rare_amounts_may_fill_a_node_exactly(plain, monkeypatch, tmp_path):
    """Twelve pods run at a time, and four fill a node. Only late ones fit exactly, when the cache is trusted."""
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    jobs = jobs_of(300, 10).assign(cpu_milli=[1900] * 250 + [2000] * 50, run=115, memory_mib=range(100, 400))
    pods = replay("MostAllocated", jobs, replay={"decisions": "none"}, output=tmp_path).table("pods")
    assert pods["node"].nunique() == 3


def test_one_admission_and_one_cache_entry_serve_all_amounts(monkeypatch):
    calls = []
    for cls, name in ((Admission, "_admit_in_full"), (SignatureCache, "_new_entry")):
        method = getattr(cls, name)
        monkeypatch.setattr(cls, name, lambda *args, method=method: calls.append(method.__name__) or method(*args))
    replay({}, jobs_of(60, 50))
    assert calls == ["_admit_in_full", "_new_entry"]


def test_stranded_capacity_of_many_shapes_is_near_the_exact_value():
    jobs = jobs_of(20_000, 1)
    table = make_table([make_node("a", cpu=8, memory="32Gi")])
    table.add_pod(PodView(make_pod("p", cpu=6, memory="20Gi")), "a")
    shapes = {Shape(cpu, mib << 20): 1 for cpu, mib in zip(jobs["cpu_milli"], jobs["memory_mib"], strict=True)}
    sampler = StateSampler(table, shapes)
    sampler.sample()
    unfit = ((jobs["cpu_milli"] > 2000) | (jobs["memory_mib"] > 12 * 1024)).mean()
    assert sampler.states().stranded[0, 0] == pytest.approx(unfit * 2 / 8, rel=0.05)
