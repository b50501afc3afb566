"""An exported policy is the same profile, has no needless key, and means the same to a real kube-scheduler."""

from __future__ import annotations

import random
import re
import subprocess
from copy import deepcopy
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from ksched.errors import InputError
from ksched.framework import default_configuration, load_configuration
from ksched.framework.configure.configuration import API_VERSION, KIND
from ksched.framework.kubernetes.version import known_versions
from ksched.runs.policies import Policy, PolicyFragment, read_policy
from ksched.runs.policies.export import export_policy
from tests.policies import configuration_of

VERSIONS = [version.name for version in known_versions()]
HEAD = {"apiVersion": API_VERSION, "kind": KIND}
PERCENTAGE = "percentageOfNodesToScore"
MOST = {"pluginConfig": [{"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}]}
RESOURCES = [{"name": "cpu", "weight": 1}, {"name": "nvidia.com/gpu", "weight": 5}]
SHAPE = {"shape": [{"utilization": 0, "score": 0}, {"utilization": 100, "score": 10}]}
SPREAD = {"maxSkew": 2, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}
TERM = {"matchExpressions": [{"key": "pool", "operator": "In", "values": ["a", "b"]}]}
ARGS = {
    "NodeResourcesFit": [
        {"scoringStrategy": {"type": "MostAllocated"}},
        {"scoringStrategy": {"resources": RESOURCES}},
        {"scoring_strategy": {"type": "RequestedToCapacityRatio", "requestedToCapacityRatio": SHAPE}},
        {"ignoredResources": ["example.com/a"], "scoringStrategy": {"type": "LeastAllocated"}},
    ],
    "NodeResourcesBalancedAllocation": [{"resources": [{"name": "cpu"}, {"name": "nvidia.com/gpu"}]}],
    "InterPodAffinity": [{"hardPodAffinityWeight": 0}, {"ignorePreferredTermsOfExistingPods": True}],
    "PodTopologySpread": [{"defaultingType": "List"}, {"defaultingType": "List", "defaultConstraints": [SPREAD]}],
    "DefaultPreemption": [{"minCandidateNodesAbsolute": 0}, {"minCandidateNodesPercentage": 10}],
    "NodeAffinity": [
        {"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [TERM]}}}
    ],
    "VolumeBinding": [{"bindTimeoutSeconds": 0}, {"bindTimeoutSeconds": 600}],
}
MANAGED = [{"name": "example.com/b", "ignoredByScheduler": True}]
TOP = {
    PERCENTAGE: [0, 30, 100],
    "podMaxBackoffSeconds": [10, 60],
    "clientConnection": [{"qps": 50}, {"qps": 200, "burst": 100}],
    "extenders": [[{"urlPrefix": "http://127.0.0.1:1/", "filterVerb": "filter", "managedResources": MANAGED}]],
}


def smallest_configuration(keys, kubernetes=None, *, folder=Path(), scheduler_name=None):
    if isinstance(keys, dict):
        policy = Policy(PolicyFragment(**keys), folder, "policy")
    else:
        policy = read_policy(keys)
    return export_policy(policy, kubernetes, scheduler_name).configuration


def random_fragment(seed, version):
    draw = random.Random(seed)
    listed = default_configuration(version).profiles[0].listed
    names = {point: [entry.plugin.name for entry in entries] for point, entries in listed.items()}
    optional = sorted({*names["filter"], *names["score"], "DefaultPreemption"})

    def some(choices, most):
        return draw.sample(list(choices), draw.randint(0, most))

    def entries(choices, most):
        return [{"name": name, "weight": draw.randint(1, 3)} for name in some(choices, most)]

    disabled = some(optional, draw.choice([2, len(optional)]))
    scoring, filtering = ([name for name in names[point] if name not in disabled] for point in ("score", "filter"))
    if draw.random() < 0.4:
        keys = {"disable": disabled, "score": {name: draw.randint(0, 3) for name in some(scoring, len(scoring))}}
    else:
        sets = {
            point: {"enabled": entries(kept, min(2, len(kept))), "disabled": entries(names[point], 2)}
            for point, kept in (("score", scoring), ("filter", filtering))
        }
        multi = {"enabled": entries(scoring, min(3, len(scoring))), "disabled": [{"name": name} for name in disabled]}
        keys = {"plugins": {"multiPoint": multi, **sets}}
    args = {name: draw.choice(ARGS[name]) for name in some(ARGS, 4)}
    return keys | {"args": args, "configuration": {key: draw.choice(TOP[key]) for key in some(TOP, 2)}}


def policy_of(keys):
    return Policy(PolicyFragment(**keys), Path(), "policy")


def effective(loaded):
    return replace(loaded, client_connection=loaded.rate_limit).effective()


def as_upstream_reads(data, version):
    """Return the effective configuration under kube-scheduler's defaults; None if it is invalid there."""
    configured = [entry for profile in data.get("profiles", ()) for entry in profile.get("pluginConfig", ())]
    strategies = [entry.get("args", {}).get("scoringStrategy", {"type": ""}) for entry in configured]
    if not HEAD.keys() <= data.keys() or not all("type" in strategy for strategy in strategies):
        return None
    try:
        return effective(load_configuration({PERCENTAGE: 0, **data}, kubernetes=version))
    except InputError:
        return None


def removals(value, path=()):
    """Yield the path of each key and item, and a copy of the value without it."""
    for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ():
        smaller = deepcopy(value)
        del smaller[key]
        yield (*path, key), smaller
        for where, part in removals(value[key], (*path, key)):
            smaller = deepcopy(value)
            smaller[key] = part
            yield where, smaller


@pytest.mark.slow
@pytest.mark.parametrize("version", VERSIONS)
def test_named_policies_give_only_their_difference(version):
    assert smallest_configuration("MostAllocated", version) == HEAD | {"profiles": [MOST]}
    assert smallest_configuration("default", version) == smallest_configuration("LeastAllocated", version) == HEAD


@pytest.mark.slow
@pytest.mark.parametrize(
    ("keys", "profile"),
    [
        ({"disable": ["ImageLocality"]}, {"plugins": {"multiPoint": {"disabled": [{"name": "ImageLocality"}]}}}),
        (
            {"score": {"MostAllocated": 5}},
            {"plugins": {"multiPoint": {"enabled": [{"name": "NodeResourcesFit", "weight": 5}]}}, **MOST},
        ),
        ({"configuration": {PERCENTAGE: 100}}, {PERCENTAGE: 100}),
        ({"plugins": ["MostAllocated", "GpuShare"]}, MOST),
    ],
)
def test_simple_changes_stay_simple(keys, profile):
    assert smallest_configuration(keys, "1.34") == HEAD | {"profiles": [profile]}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(96))
@pytest.mark.sample(8, release=24)
def test_an_export_is_the_same_profile_and_needs_every_key(seed):
    version = VERSIONS[seed % len(VERSIONS)]
    keys = random_fragment(seed, version)
    exported = smallest_configuration(keys, version)
    goal = effective(configuration_of(keys, kubernetes=version))
    assert effective(load_configuration(exported, kubernetes=version)) == goal
    assert (PERCENTAGE in yaml.safe_dump(exported)) == (PERCENTAGE in keys["configuration"])
    upstream = as_upstream_reads(exported, version)
    assert upstream is not None
    for path, smaller in removals(exported):
        if as_upstream_reads(smaller, version) == upstream:
            assert effective(load_configuration(smaller, kubernetes=version)) != goal, path


def written_by_kube_scheduler(data, folder):
    """Return the configuration that kube-scheduler completes, after it has built the profiles' plugins."""
    given, written = folder / "given.yaml", folder / "written.yaml"
    given.write_text(yaml.safe_dump(data))
    # It exits before its first request, so the api-server need not exist.
    flags = [f"--config={given}", f"--write-config-to={written}", "--master=http://127.0.0.1:1", "--secure-port=0"]
    done = subprocess.run(["kube-scheduler", *flags], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return yaml.safe_load(written.read_text())


@pytest.fixture(scope="module")
def installed_version():
    printed = subprocess.run(["kube-scheduler", "--version"], capture_output=True, text=True, check=True).stdout
    return ".".join(printed.split()[-1].removeprefix("v").split(".")[:2])


@pytest.mark.slow
@pytest.mark.needs("kube-scheduler")
@pytest.mark.sample(2)
@pytest.mark.parametrize("seed", range(100, 140))
def test_kube_scheduler_completes_an_export_to_the_policy(seed, installed_version, tmp_path):
    keys = random_fragment(seed, installed_version)
    keys["configuration"].pop("extenders", None)  # kube-scheduler writes their resources into the arguments too
    loaded = configuration_of(keys, kubernetes=installed_version)
    shown = written_by_kube_scheduler(loaded.effective(), tmp_path)
    assert effective(load_configuration(shown, kubernetes=installed_version)) == effective(loaded)
    completed = written_by_kube_scheduler(smallest_configuration(keys, installed_version), tmp_path)
    keys["configuration"].setdefault(PERCENTAGE, 0)
    goal = effective(configuration_of(keys, kubernetes=installed_version))
    assert effective(load_configuration(completed, kubernetes=installed_version)) == goal


@pytest.mark.slow
@pytest.mark.needs("kube-scheduler")
def test_kube_scheduler_accepts_several_profiles_and_an_extender(installed_version, tmp_path):
    data = {"profiles": [{}, {"schedulerName": "packer", **MOST}], "extenders": TOP["extenders"][0], "parallelism": 4}
    (tmp_path / "two.yaml").write_text(yaml.safe_dump(HEAD | data))
    policy = read_policy(tmp_path / "two.yaml")
    exported = export_policy(policy, installed_version)
    assert exported.configuration["profiles"] == [{"schedulerName": "default-scheduler"}, data["profiles"][1]]
    assert "Settings of the process are left out: parallelism." in exported.notes
    assert written_by_kube_scheduler(exported.configuration, tmp_path)["extenders"][0]["managedResources"] == MANAGED
    assert export_policy(policy, installed_version, "packer").configuration["profiles"] == data["profiles"][1:]


@pytest.mark.parametrize(
    ("policy", "message"),
    [
        ("BestFit", "1.34 has no plugin BestFit\n.*nearest policy that it can run is MostAllocated"),
        ("MostAllocated+Backfill", "no plugin Backfill\n.*this one without Backfill"),
        ("NodeDeclaredFeatures", "--kubernetes 1.36"),
        ({"args": {"DynamicResources": {"bindingTimeout": "1m"}}}, "bindingTimeout of DynamicResources\n.*1.36"),
        ({"args": {"VolumeBinding": SHAPE}}, "shape of VolumeBinding\n.*1.37"),
        ({"plugins": {"preFilter": {"disabled": [{"name": "*"}]}}}, "NodeResourcesFit at filter without its preFilter"),
        ({"command": "my-scheduler"}, "external scheduler"),
    ],
)
def test_what_kube_scheduler_lacks_is_named(policy, message):
    with pytest.raises(InputError, match=message):
        smallest_configuration(policy, "1.34")


def test_a_class_is_not_exported_under_the_name_of_an_in_tree_plugin(tmp_path):
    source = (
        "class Mine:\n    name = 'ImageLocality'\n    def score(self, cycle, pod, nodes):\n        return nodes.rows\n"
    )
    (tmp_path / "mine.py").write_text(source)
    with pytest.raises(InputError, match=r"no plugin mine\.py:Mine"):
        smallest_configuration({"score": {"mine.py:Mine": 1}, "disable": ["ImageLocality"]}, folder=tmp_path)


def test_a_second_scheduler_gets_a_valid_lease_of_its_own():
    names = ["packed", "Packed", "my_packer", "my-packer", "_", "kube-scheduler"]
    exports = [smallest_configuration("MostAllocated", scheduler_name=name) for name in names]
    leases = [export["leaderElection"]["resourceName"] for export in exports]
    assert leases[0] == "packed"
    assert len(set(leases) - {"kube-scheduler"}) == len(names)
    assert all(re.fullmatch("[a-z0-9]([-a-z0-9]*[a-z0-9])?", lease) for lease in leases)
    assert "leaderElection" not in smallest_configuration("MostAllocated", scheduler_name="default-scheduler")
