"""The search for two gangs that start one after the other agrees with a brute force."""

from itertools import product

import numpy as np
import pytest

from ksched.framework.jobs.packing import GangPods, Turn, pack_in_turn

NODES = 2
DEVICES = 2


def draw_turn(rng, free):
    """Draw two pods, each with cores and a share of one GPU."""
    gpus = np.column_stack([rng.choice([300, 400, 600], 2), [1, 1]])
    pods = GangPods(rng.integers(1, 4, (2, 1)), gpus, np.ones(2, int), rng.choice([0, 2, 2, 2, 2], (2, NODES)))
    return Turn(pods, free, rng.choice([1, 2, 2], NODES))


def amounts_of(turn, places):
    amounts = np.zeros_like(turn.free)
    for shape, (node, device) in enumerate(places):
        amounts[0, node] += turn.pods.requests[shape, 0]
        amounts[1 + device, node] += turn.pods.gpus[shape, 0]
    return amounts


def placements(turn):
    for places in product(product(range(NODES), range(DEVICES)), repeat=2):
        nodes = [node for node, _ in places]
        is_allowed = all(turn.pods.most[shape, node] for shape, node in enumerate(nodes))
        if is_allowed and (np.bincount(nodes, minlength=NODES) <= turn.limits).all():
            amounts = amounts_of(turn, places)
            if (amounts <= turn.free).all():
                yield amounts


@pytest.mark.slow
def test_places_are_found_whenever_both_gangs_fit():
    rng = np.random.default_rng(0)
    for _ in range(400):
        now = np.vstack([rng.integers(2, 6, (1, NODES)), rng.choice([300, 600, 700], (DEVICES, NODES))])
        freed = np.vstack([rng.integers(0, 3, (1, NODES)), rng.choice([0, 300], (DEVICES, NODES))])
        first = draw_turn(rng, now)
        second = draw_turn(rng, now + freed)
        pairs = product(placements(first), placements(second))
        harmless = [later.tolist() for earlier, later in pairs if (earlier + later <= second.free).all()]

        packing = pack_in_turn(first, second)
        if not harmless:
            assert packing == (None, True)
            continue
        places = [(node, device) for ((node, (device,)),) in packing.places]
        assert amounts_of(second, places).tolist() in harmless
