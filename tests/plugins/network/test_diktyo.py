"""TopologicalSort, and the profile in which Diktyo combines it with NetworkOverhead."""

import pytest

from ksched.experiments.study.policy_traits import with_preferences
from ksched.framework import load_configuration
from ksched.runs.policies import ClusterTraits, complete, read_policy
from ksched.runs.policies.names import fragment_of_names
from ksched.tables import PodView
from ksched.tables.network import Distances, Network, showing_network
from ksched.testing import make_pod
from ksched_plugins.network.topological_sort import TopologicalSort


@pytest.mark.parametrize(
    ("calls", "urgent", "expected"),
    [
        ("ab bc cd", "", "dcba"),
        ("ad ab bc cd", "", "dcba"),
        ("ab bc cb cd dd", "", "dbca"),
        ("ab bc cd", "b", "bdca"),
        ("", "", "abcd"),
    ],
    ids=["chain", "shortcut", "cycles", "priority", "no calls"],
)
def test_callees_precede_their_callers(calls, urgent, expected):
    pods = {name: PodView(make_pod(name, priority=int(name == urgent))) for name in "abcd"}
    jobs = {name: [(pod.namespace, pod.job)] for name, pod in pods.items()}
    graph = [(jobs[caller], jobs[callee]) for caller, callee in calls.split()]
    plugin = TopologicalSort()
    with showing_network(Network(None, None, Distances(), graph)):
        keys = {name: plugin.queue_sort_key(pods[name], time) for time, name in enumerate(pods)}
    assert "".join(sorted(keys, key=keys.get)) == expected


def weights_of(policy):
    (profile,) = complete(read_policy(policy), ClusterTraits()).load().profiles
    return {entry.plugin.name: entry.weight for entry in profile.listed["score"]}


@pytest.mark.parametrize("name", ["Diktyo", "diktyo"])
def test_the_weights_are_those_of_upstreams_profile(name):
    score = {"disabled": [{"name": "NodeResourcesFit"}], "enabled": [{"name": "NetworkOverhead", "weight": 5}]}
    upstream = weights_of({"plugins": {"score": score}})
    for later_score in ("VolumeBinding", "DynamicResources"):
        upstream.pop(later_score, None)
    assert weights_of(name) == upstream
    assert weights_of(with_preferences(fragment_of_names([name]), {"NodeAffinity": 2})) == upstream
    assert weights_of("NetworkOverhead") == {"NetworkOverhead": 1}


def test_a_profile_with_upstreams_points_and_arguments_loads():
    overhead, order = {"enabled": [{"name": "NetworkOverhead"}]}, {"enabled": [{"name": "TopologicalSort"}]}
    plugins = dict.fromkeys(("preFilter", "filter", "score"), overhead)
    plugins["queueSort"] = order | {"disabled": [{"name": "*"}]}
    args = {"namespaces": ["shop"], "weightsName": "UserDefined", "networkTopologyName": "zones"}
    config = [{"name": "TopologicalSort", "args": {"namespaces": ["shop"]}}, {"name": "NetworkOverhead", "args": args}]
    (profile,) = load_configuration({"profiles": [{"plugins": plugins, "pluginConfig": config}]}).profiles
    assert [entry.plugin.name for entry in profile.points["queueSort"]] == ["TopologicalSort"]
    assert "NetworkOverhead" in [entry.plugin.name for entry in profile.points["preFilter"]]
