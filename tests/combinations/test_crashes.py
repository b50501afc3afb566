"""Node crashes give the tables of the full model on the direct path, or leave it with a reason."""

from unittest.mock import patch

import pytest

from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.runs import drivers

from .features import draw_scenario
from .paths import differences, run

pytestmark = pytest.mark.slow
MIXES = ("replicas gangs staggered_replicas", "replicas gangs priorities checkpoints", "priorities short_times")
# Jobs whose syncs tie after a gang restarts, a victim on a node that is down, a pod that fails after its deletion,
# and a node that returns just after an eviction.
KNOWN = [(39, 0), (41, 0), (118, 0), (281, 1), (370, 1), (441, 1), (228, 2)]


def crashing(seed, features, folder):
    """Plan a run with one crash, and for an odd seed with random ones too."""
    scenario = draw_scenario(seed, ["direct", "node_crash", *features.split()])
    if seed % 2:
        rate = {"mtbf": "10m", "repair": f"{[30, 100, 400][seed % 3]}s", "node_crash": {"share": 1}}
        scenario.configure(faults={"rates": [rate]})
    folder.mkdir()
    return make_plan(load_experiment(scenario.write(folder))).selected[0]


@pytest.fixture(autouse=True)
def few_samples():
    with patch.object(drivers, "SAMPLES", 10):
        yield


@pytest.mark.parametrize(
    "draws",
    [
        pytest.param([*KNOWN, *((seed, seed % 2) for seed in (2, 5, 11, 20, 33))], id="few"),
        pytest.param([(seed, seed // 6 % 3) for seed in range(180)], id="many", marks=pytest.mark.release),
    ],
)
def test_crashes_give_the_tables_of_the_full_model(draws, tmp_path):
    paths = []
    reasons = set()
    for seed, mix in draws:
        spec = crashing(seed, MIXES[mix], tmp_path / str(seed))
        output = run(spec)
        paths.append(output.path)
        if output.path == "direct":
            assert list(differences(spec, output)) == [], seed
            reasons.update(output.tables["pods"]["reason"].to_pylist())
    assert paths.count("direct") > 0.9 * len(paths)
    assert {"NodeLost", "GangRestart"} <= reasons


@pytest.mark.parametrize(
    ("seed", "features", "reason"),
    [
        (412, MIXES[1], "at the same instant"),
        (0, "services", "readiness of services"),
        (0, "bare_pods", "bare pods"),
        (0, "usage", "memory pressure"),
        (0, "node_loss", "comes back"),
        (0, "kubelet_stall", "comes back"),
    ],
)
def test_what_the_direct_path_cannot_match_takes_the_full_model(seed, features, reason, tmp_path):
    output = run(crashing(seed, features, tmp_path / "study"))
    assert output.path == "full"
    assert reason in output.path_reason
