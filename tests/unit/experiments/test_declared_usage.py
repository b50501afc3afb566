"""The usage that manifests declare is replayed like measured usage."""

import pytest
import yaml

import ksched
from ksched.errors import InputError
from ksched.experiments.inspection.manifests.dump_format import import_dump
from tests.unit.features.usage.test_declared_loads import MIB, web

NODES = [{"name": "n", "count": 2, "cpu": 4, "mem_gb": 16}]


def written(folder, containers=None, **loads):
    manifest = web(**loads)
    template = manifest["spec"]["template"]
    del template["spec"]["nodeName"]
    if containers:
        template["metadata"]["annotations"] = {"ksched.dev/containers": containers}
    (folder / "apps.yaml").write_text(yaml.safe_dump(manifest))
    return folder / "apps.yaml"


def windows(path):
    rows = import_dump([path]).table("usage").to_pylist()
    return [(row["t0"] / 1e6, row["t1"] / 1e6, row["cpu_mean"], row["mem_mean"]) for row in rows]


def test_the_replicas_share_a_load_for_an_hour(tmp_path):
    assert windows(written(tmp_path, cpu="3", memory="600Mi")) == [(0, 3600, 1500, 300 * MIB)] * 2
    assert windows(written(tmp_path, cpu="3", replicas=1)) == [(0, 3600, 3000, None)]


def test_a_load_overrides_the_steps_of_a_container(tmp_path):
    steps = "{c: {cpu: {10s: 2}, memory: {0s: 1Mi, 60s: 2Mi}}}"
    expected = [(0, 10, 0, MIB), (10, 60, 2000, MIB), (60, 3660, 2000, 2 * MIB)]
    assert windows(written(tmp_path, steps, replicas=1)) == expected
    assert windows(written(tmp_path, steps, replicas=1, cpu="1")) == [(0, 60, 1000, MIB), (60, 3660, 1000, 2 * MIB)]


def test_manifests_without_usage_stay_a_snapshot(tmp_path):
    trace = import_dump([written(tmp_path, "{c: {stop: 1s}}")])
    assert (trace.manifest.replay_mode, trace.table("usage")) == ("snapshot", None)


@pytest.mark.parametrize("given", [{"cpu": "much"}, {"containers": "{c: {cpu: much}}"}])
def test_an_invalid_amount_is_refused(tmp_path, given):
    with pytest.raises(InputError, match=r"web.*much"):
        import_dump([written(tmp_path, **given)])


@pytest.mark.slow
def test_a_comparison_shows_the_demand_that_packing_leaves_unserved(tmp_path):
    policies = {"spread": {}, "packed": "FirstFit"}
    result = ksched.evaluate(policies, written(tmp_path, cpu="6"), nodes=NODES, progress=False)
    assert "risk_limits.unserved_cpu" in str(result.answer)
    unserved = result.summary("unserved_cpu")["unserved_cpu"]
    assert unserved.to_dict() == pytest.approx({"spread": 0, "packed": 100 / 3}, abs=0.01)


@pytest.mark.slow
def test_pools_are_still_sized_by_requests(tmp_path):
    found = ksched.capacity({"default": {}}, written(tmp_path, cpu="6"), nodes=NODES, progress=False)
    assert found.answers["default"].lower_bound == 1
    assert len(found.answers["default"].nodes) == 1
