"""The defaults work with every feature, and change no key that a scenario sets."""

import pytest
import yaml

import ksched
from ksched.common.documents import merge, read_document
from tests.combinations.runner import draw_features, draw_scenario, refused_pair

SEEDS = [seed for seed in range(60) if not refused_pair(draw_features(seed))]


@pytest.mark.sample(4, release=8)
@pytest.mark.slow
@pytest.mark.parametrize(("seed", "defaults"), [(seed, "auto" if seed % 3 else None) for seed in SEEDS])
def test_a_scenario_is_resolved_run_and_answered(tmp_path, seed, defaults):
    path = draw_scenario(seed, draw_features(seed)).write(tmp_path)
    keys = read_document(path, "experiment file").data
    del keys["primary"]
    keys["axes"]["seed"] = keys["axes"]["seed"][:1]
    del keys["defaults"]
    path.write_text(yaml.safe_dump(keys | {"defaults": defaults}, sort_keys=False))

    sweep = ksched.run_experiment(path, tmp_path / "results", jobs=1, progress=False)
    sweep.raise_failures()
    resolved = sweep.results.experiment
    assert merge(resolved, keys) == resolved
    comparison = ksched.compare(sweep.results)
    asked = sweep.results.plan["asks"]
    totals = {name: metric.total for name, metric in comparison.metrics.items() if metric.total}
    assert list(comparison.question.metrics) in (asked, [totals.get(name, name) for name in asked])
    assert not comparison.failed_metrics
