"""Random histories of Kubernetes clusters give equal tables on the direct path and in the full model."""

from collections import Counter
from random import Random

import pytest
import yaml

from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from tests.e2e.recordings import Recording

from .features import IMPATIENT
from .paths import differences, run

pytestmark = pytest.mark.slow

HOURS = 1
DEDICATED = {"key": "team", "value": "a", "effect": "NoExecute"}
POLICIES = (
    {},
    {"plugins": ["MostAllocated"]},
    {"plugins": ["Fifo"]},
    {"plugins": ["MostAllocated", "Consolidate"], "args": {"Consolidate": {"budget": 100, "intervalSeconds": 600}}},
)
DESCHEDULER = {"interval": "7m", "strategies": {"HighNodeUtilization": {"thresholds": {"cpu": 40, "memory": 40}}}}
SCALERS = (
    {},
    {},
    {"descheduler": DESCHEDULER},
    {"recorded": True, "scaler": {"kind": "cluster-autoscaler", "scale_down_unneeded_time": "2m"}},
    {"recorded": True, "scaler": "karpenter"},
)


def template(rng):
    """Draw what the pods of one workload have besides their requests."""
    spec = {}
    if rng.random() < 0.3:
        init = {"name": "init", "image": "app", "resources": {"requests": {"cpu": "100m"}}}
        spec["initContainers"] = [init | rng.choice([{}, {"restartPolicy": "Always"}])]
    if rng.random() < 0.3:
        spec["volumes"] = [{"name": "scratch", "emptyDir": rng.choice([{"medium": "Memory"}, {"sizeLimit": "1Gi"}])}]
    if rng.random() < 0.3:
        spec["tolerations"] = [{"key": "team", "operator": "Exists"}]
    if rng.random() < 0.3:
        spec["priority"] = rng.choice([10, 1000])
    if rng.random() < 0.2:
        spec["terminationGracePeriodSeconds"] = rng.choice([0, 5])
    if rng.random() < 0.1:
        spec["hostNetwork"] = True
    return lambda pod: pod["spec"].update(spec)


def history(rng):
    def moment():
        return rng.randrange(1, 20) / 20 * HOURS  # a coarse grid makes events coincide

    recording = Recording()
    nodes = {f"n{number}": {} for number in range(3)}
    nodes["dedicated"] = {"taints": [DEDICATED], "pool": "dedicated"}
    if rng.random() < 0.5:
        nodes["late"] = {"begin": moment()}
    if rng.random() < 0.5:
        nodes["early"] = {"end": moment()}
    daemons = rng.random()
    has_daemons = daemons < 0.7

    def prioritize(pod):
        # The preemption of a DaemonSet's pod ends the direct path, so most have a high priority, as in real clusters.
        if daemons < 0.55:
            pod["spec"]["priority"] = 10_000

    for name, options in nodes.items():
        recording.node(name, 4, **{"pool": "general"} | options)
        if has_daemons and name != "dedicated":
            times = options.get("begin", -1), options.get("end")
            recording.pod(f"agent-{name}", name, *times, cpu=0.25, service="agent", kind="DaemonSet", edit=prioritize)
    for service in ("web", "db", "cache"):
        keys = {"service": service, "kind": rng.choice(["ReplicaSet", "StatefulSet"]), "edit": template(rng)}
        if rng.random() < 0.25:
            recording.budget(service, rng.randint(0, 2))
        for number in range(rng.randint(1, 4)):
            begin = rng.choice([-1, moment()])
            end = rng.choice([None, max(begin, 0) + moment()])
            recording.pod(f"{service}-{number}", f"n{number % 3}", begin, end if end and end < HOURS else None, **keys)
    for number in range(rng.randint(3, 10)):
        begin = moment()
        owner = rng.choice([{}, {"service": f"job-{number}", "kind": "Job"}])
        keys = {"cpu": rng.choice([0.5, 2, 3]), "edit": template(rng), **owner}
        end = min(begin + moment() / 2, HOURS)
        for replica in range(rng.randint(1, 3) if owner else 1):
            recording.pod(f"job-{number}-{replica}", f"n{replica}", begin, end, **keys)
    return recording


def compare(seed, folder, policies=POLICIES):
    """Return the reason for the path of a seed's run, and how its tables differ from the full model's."""
    rng = Random(seed)
    replay = {"start": rng.choice(["empty", "recorded"]), "decisions": rng.choice(["all", "none"]), "horizon": "3h"}
    recording = history(rng)
    recording.pod("old", "n0", -1, service="old")
    experiment = {
        "name": "history",
        "policy": rng.choice(policies),
        "trace": {"path": str(recording.trace(folder, HOURS)), "replay": replay},
        "autoscaling": rng.choice(SCALERS),
    }
    (folder / "experiment.yaml").write_text(yaml.safe_dump(experiment))
    (spec,) = make_plan(load_experiment(folder / "experiment.yaml")).selected
    output = run(spec)
    if output.path != "direct":
        return output.path_reason, []
    return "direct", list(differences(spec, output))


@pytest.mark.parametrize("seeds", [range(6), pytest.param(range(6, 300), marks=pytest.mark.release)])
def test_both_paths_give_equal_tables(seeds, seed_limit, tmp_path_factory):
    seeds = seeds[:seed_limit]
    results = {seed: compare(seed, tmp_path_factory.mktemp("history")) for seed in seeds}
    assert {seed: found for seed, (_, found) in results.items() if found} == {}
    assert Counter(reason for reason, _ in results.values())["direct"] >= 0.8 * len(seeds)


def test_a_policy_may_reject_jobs_and_services_beside_daemon_sets(tmp_path):
    (tmp_path / "impatient.py").write_text(IMPATIENT.format(patience_s=900.5, one_in=4))
    assert compare(1, tmp_path, [{"plugins": ["impatient.py:Impatient"]}]) == ("direct", [])
