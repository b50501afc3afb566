"""On random combinations of features, an objective's in-memory value is that of the stored runs."""

import warnings

import pytest
import yaml

import ksched
from ksched.errors import InputError

from .features import draw_features, draw_scenario

METRIC = "job_wait_mean"


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.sample(1)
def test_the_value_is_that_of_evaluate(seed, tmp_path, monkeypatch):
    scenario = draw_scenario(seed, draw_features(seed))
    scenario.rival = None
    experiment = yaml.safe_load(scenario.write(tmp_path).read_text())
    keys = {"trace": experiment["trace"], "cluster": experiment["cluster"], "seed": experiment["axes"]["seed"]}
    monkeypatch.chdir(tmp_path)
    warnings.simplefilter("ignore")
    try:
        expected = ksched.evaluate({"drawn": scenario.policy}, jobs=1, progress=False, **keys).summary(METRIC)
    except InputError:
        with pytest.raises(InputError):
            ksched.Objective(metric=METRIC, baseline=scenario.policy, **keys)
        return
    with ksched.Objective(metric=METRIC, baseline=scenario.policy, **keys) as objective:
        outcome = objective(scenario.policy)
    assert (outcome.error, outcome.value) == (None, expected[METRIC]["drawn"])
