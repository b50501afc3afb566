"""A class that repeats the nodes' own watts gives the metrics of the built-in model, whatever happens to the nodes."""

import pytest

import ksched
from tests.combinations.features import draw_scenario

pytestmark = pytest.mark.slow

METRICS = ("energy", "job_energy", "carbon", "power_final")


def energy_metrics(folder, seed, features):
    folder.mkdir()
    sweep = ksched.run_experiment(draw_scenario(seed, features).write(folder), folder / "out", jobs=1, progress=False)
    rows = ksched.compare(sweep.results).per_run
    return rows[rows["metric"].isin(METRICS)].groupby("metric")["value"].sum().to_dict()


@pytest.mark.parametrize(
    ("seed", "features"),
    [(1, ("node_churn", "gangs")), (2, ("node_crash",)), (3, ("cluster_autoscaler", "usage")), (4, ("untimed",))],
)
def test_a_linear_class_equals_the_nodes_watts(tmp_path, seed, features):
    built_in = energy_metrics(tmp_path / "curves", seed, ("signals", *features))
    assert any(built_in.values())
    own = energy_metrics(tmp_path / "own", seed, ("signals", "power_model", *features))
    assert own == pytest.approx(built_in)
