"""On a cluster of one node, where no score matters, the direct path gives the tables of the full model."""

from random import Random

import pytest

from .features import FEATURES, draw_features, draw_scenario
from .runner import check

NEED_OTHER_NODES = {
    "recorded_start",
    "cell_of_trace",
    *(name for name, feature in FEATURES.items() if feature.group == "autoscaler"),
}
NEED_OTHER_NODES |= {name for name, feature in FEATURES.items() if feature.needs in NEED_OTHER_NODES}


@pytest.mark.parametrize("seeds", [range(8), pytest.param(range(8, 40), marks=pytest.mark.release)], ids=str)
@pytest.mark.slow
def test_one_node_gives_the_tables_of_the_full_model(seeds):
    for seed in seeds:
        features = Random(seed).choices(draw_features(seed, direct=True), k=4)
        features = [name for name in features if name not in NEED_OTHER_NODES]
        scenario = draw_scenario(seed, [*features, "no_decisions", "direct"])
        del scenario.nodes[1:]
        assert check(scenario).violations == {}, seed
