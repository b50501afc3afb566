"""Add the observing plugin to random experiments: ``python -m tests.combinations.views 0:1000``."""

from __future__ import annotations

import sys
import tempfile
from itertools import count, filterfalse
from pathlib import Path

from .__main__ import seeds
from .features import draw_features, draw_scenario, refused_pair
from .observer import false_views
from .runner import _less_overhead


def first_false_view(seed):
    """Describe the first thing that the plugin is shown wrongly, if any. Even seeds take the direct path."""
    draws = (draw_features(number, direct=seed % 2 == 0) for number in count(seed, 1_000_000))
    features = next(filterfalse(refused_pair, draws))
    scenario = draw_scenario(seed, [*features, "observer"])
    with tempfile.TemporaryDirectory() as folder, _less_overhead(scenario):
        return next(false_views(scenario.write(Path(folder))), None)


if __name__ == "__main__":
    chosen = [seed for text in sys.argv[1:] for seed in seeds(text)]
    failed = 0
    for seed in chosen:
        try:
            difference = first_false_view(seed)
        except Exception as error:
            difference = repr(error)
        if difference:
            failed += 1
            print(seed, difference, flush=True)
    print(f"{len(chosen)} experiments, {failed} with a false view")
    sys.exit(bool(failed))
