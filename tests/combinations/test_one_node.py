"""On a cluster of one node, requests alone decide. That gives the tables of the full model on random experiments."""

from collections import Counter
from random import Random
from unittest.mock import patch

import pytest

from ksched.runs.direct.bypass.choice import DirectChoice

from .features import draw_features, draw_scenario
from .runner import check


@pytest.mark.parametrize("seeds", [range(8), pytest.param(range(8, 200), marks=pytest.mark.release)], ids=str)
@pytest.mark.slow
def test_one_node_gives_the_tables_of_the_full_model(seeds):
    answers, fits = Counter(), DirectChoice._fits_only_node

    def counted(*args):
        answers[answer := fits(*args)] += 1
        return answer

    for seed in seeds:
        features = Random(seed).choices(draw_features(seed, direct=True), k=4)
        scenario = draw_scenario(seed, [*features, "no_decisions", "direct"])
        del scenario.nodes[1:]
        with patch.object(DirectChoice, "_fits_only_node", counted):
            assert check(scenario).violations == {}, seed
    assert answers[True] > 10 and answers[False] > 10, answers
