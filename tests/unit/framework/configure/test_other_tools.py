"""Configurations of neighbouring tools load, or are named with the next step."""

import json

import pytest
import yaml

from ksched import explain, load_configuration
from ksched.errors import InputError
from ksched.testing import make_node, make_pod
from tests.policies import configuration_of

VOLCANO = {"actions": "enqueue, allocate", "tiers": [{"plugins": [{"name": "gang"}]}]}
YUNIKORN = {"partitions": [{"name": "default", "queues": [{"name": "root"}]}]}
OLDER = {"apiVersion": "kubescheduler.config.k8s.io/v1beta2", "kind": "KubeSchedulerConfiguration", "other": 1}


def effective(name, state="enabled", **args):
    profile = {"plugins": {"score": {state: [{"name": name}]}}, "pluginConfig": [{"name": name, "args": args}]}
    return load_configuration({"profiles": [profile]}).effective()


def config_map(content):
    return {"apiVersion": "v1", "kind": "ConfigMap", "data": {"conf": yaml.safe_dump(content)}}


@pytest.mark.parametrize("name", ["TargetLoadPacking", "LoadVariationRiskBalancing", "LowRiskOverCommitment"])
def test_trimaran_keeps_only_the_type_of_its_provider(name):
    prometheus = effective(name, metricProvider={"type": "Prometheus"})
    assert effective(name, metricProvider={"type": "Prometheus", "token": "t"}, watcherAddress="w") == prometheus
    assert effective(name) != prometheus


def test_target_load_packing_takes_upstreams_types():
    upstream = effective("TargetLoadPacking", defaultRequestsMultiplier="2", defaultRequests={"cpu": 2})
    assert upstream == effective("TargetLoadPacking", defaultRequestsMultiplier=2, defaultRequests={"cpu": "2"})


@pytest.mark.parametrize("name", ["NodeResourcesLeastAllocated", "CapacityScheduling", "AcmeNodeScheduling"])
def test_an_absent_plugin_may_be_disabled_and_have_arguments(name):
    with pytest.warns(UserWarning, match=f"{name}.*ignored"):
        assert effective(name, "disabled", mode="Least") == load_configuration({}).effective()


@pytest.mark.parametrize(
    ("name", "source", "instead"),
    [
        ("CapacityScheduling", "scheduler-plugins", "Kueue"),
        ("NodeResourcesMostAllocated", "no longer", "type: MostAllocated"),
        ("ImageLocalityWrapped", "kube-scheduler-simulator", "write ImageLocality"),
    ],
)
def test_an_enabled_plugin_of_another_tool_is_named(name, source, instead):
    with pytest.raises(InputError, match=source) as caught:
        effective(name)
    assert instead in caught.value.hint


@pytest.mark.parametrize(
    ("documents", "tool"),
    [
        ([VOLCANO], "Volcano"),
        ([{"kind": "ServiceAccount"}, config_map(VOLCANO)], "Volcano"),
        ([YUNIKORN], "YuniKorn"),
        ([{"kind": "List", "items": [config_map(YUNIKORN)]}], "YuniKorn"),
        ([{"kind": "SimulatorConfiguration", "port": 1}], "kube-scheduler-simulator"),
        ([{"nodes": [], "schedulerConfig": {}}], "kube-scheduler-simulator"),
        ([{"kind": "Policy", "predicates": []}], "scheduler Policy"),
        ([config_map(OLDER)], "v1beta2, an older version"),
    ],
)
def test_a_file_of_another_tool_is_named(tmp_path, documents, tool):
    path = tmp_path / "other.yaml"
    path.write_text("\n---\n".join(map(json.dumps, documents)))
    with pytest.raises(InputError, match=rf"other\.yaml.*does not read.*{tool}"):
        configuration_of(str(path))


def test_an_empty_list_of_profiles_means_the_default(tmp_path):
    (tmp_path / "empty.yaml").write_text("profiles: []")
    loaded = configuration_of(tmp_path / "empty.yaml")
    assert loaded.effective() == load_configuration({}).effective()


def test_arguments_of_an_in_tree_plugin_without_any_are_ignored():
    with pytest.warns(UserWarning, match="ImageLocality, which takes none"):
        assert effective("ImageLocality", weight=2) == effective("ImageLocality")


def chart_profile(*enabled, **more):
    multi = {"enabled": [{"name": name} for name in enabled], "disabled": [{"name": "PrioritySort"}]}
    return {"plugins": {"multiPoint": multi, **more}}


@pytest.mark.parametrize(("mode", "scores"), [("Least", [100, 66, 0]), ("Most", [0, 33, 100])])
def test_the_profile_of_the_scheduler_plugins_chart_loads(mode, scores):
    plugins = ("Coscheduling", "CapacityScheduling", "NodeResourceTopologyMatch", "NodeResourcesAllocatable")
    arguments = [
        {"name": "Coscheduling", "args": {"permitWaitingTimeSeconds": 10}},
        {"name": "NodeResourcesAllocatable", "args": {"mode": mode}},
    ]
    with pytest.warns(UserWarning, match="ksched does not read: ignored") as caught:
        loaded = load_configuration({"profiles": [chart_profile(*plugins) | {"pluginConfig": arguments}]})
    assert len(caught) == 2
    assert [entry.plugin.name for entry in loaded.profiles[0].points["queueSort"]] == ["CoschedulingSort"]
    assert load_configuration(loaded.effective()).effective() == loaded.effective()
    nodes = [make_node(f"n{cpu}", cpu=cpu) for cpu in (2, 4, 8)]
    table = explain([*nodes, make_pod("web", cpu=1)], "web", loaded).score_table()
    own = table[table["plugin"] == "NodeResourcesAllocatable"].sort_values("node")
    assert own["normalized"].tolist() == scores


def test_coscheduling_does_not_sort_where_it_is_disabled():
    profile = chart_profile("Coscheduling", queueSort={"disabled": [{"name": "Coscheduling"}]})
    with pytest.raises(InputError, match="has no queueSort plugin"):
        load_configuration({"profiles": [profile]})
