"""`compare --set` works with every feature: keys on the command line plan the same runs as in a file."""

import json
from pathlib import Path

import pytest
import yaml

from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.experiments.study.flags import TraceStudy
from ksched.experiments.study.overrides import parse_overrides

from .features import draw_features, draw_scenario, refused_pair


def assignments(value, path=()):
    """Yield ``KEY=VALUE`` for each innermost key that a dotted path can name."""
    if isinstance(value, dict) and value and all(str(key).isidentifier() for key in value):
        for key, item in value.items():
            yield from assignments(item, (*path, key))
    else:
        yield f"{'.'.join(path)}={json.dumps(value)}"


def planned_runs(path, settings=()):
    study = TraceStudy(overrides=parse_overrides(settings))
    return [spec.run_id for spec in make_plan(load_experiment(path, study=study)).selected]


@pytest.mark.sample(3, release=12)
@pytest.mark.slow
@pytest.mark.parametrize("seed", [seed for seed in range(60) if not refused_pair(draw_features(seed))])
def test_set_plans_the_same_runs_as_a_file(seed, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    path = draw_scenario(seed).write(tmp_path)
    keys = yaml.safe_load(path.read_text())
    # --set makes paths absolute, and those of models are part of a run's ID.
    for model in ("transfer.py", "power.py"):
        path.write_text(path.read_text().replace(f"{model}:", f"{Path.cwd() / model}:"))
    expected = planned_runs(path)

    path.write_text("name: replaced\n")
    assert planned_runs(path, assignments(keys)) == expected
