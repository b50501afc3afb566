"""PowerAware: which node adds the fewest watts."""

from __future__ import annotations

import pytest

from ksched.testing import ask, make_node, make_pod
from ksched_plugins.energy.power_aware import PowerAware, PowerAwareArgs


def test_the_thriftier_machine_comes_first_and_an_empty_one_that_is_off_last() -> None:
    nodes = [make_node(name, cpu=10) for name in ("old-1", "new-1", "new-2")]
    energy = {"machines": {"old-*": [100, 300], "new-*": [100, 150]}}
    plugin = PowerAware(PowerAwareArgs.model_validate({"energy": energy}))
    held = [(make_pod("a", cpu=1), "old-1"), (make_pod("b", cpu=1), "new-1")]
    # One thread more: 20 W on an old machine, 5 W on a new one, and 105 W where it has to be switched on.
    assert ask(plugin, make_pod(cpu=1), nodes, held).raw == {"old-1": -20, "new-1": -5, "new-2": -105}


def test_the_nodes_own_watts_and_pue_count_without_arguments() -> None:
    def node(name: str, full: str, pue: str = "", gpus: int = 0):
        facts = {"ksched.dev/idle-watts": "100", "ksched.dev/max-watts": full, "ksched.dev/pue": pue}
        return make_node(name, cpu=10, annotations=facts, gpus=gpus)

    nodes = [node("hot", "300"), node("cooled", "200", "1.5"), node("unknown", "much"), node("gpu", "300", gpus=1)]
    # A thread of Cascade Lake adds 3.37 W, and a T4 60 W.
    expected = {"hot": -20, "cooled": -15, "unknown": -3.37, "gpu": -200 * 3.37 / (33.7 + 60)}
    awake = [(make_pod(name, cpu=1), name) for name in expected]
    assert ask(PowerAware(PowerAwareArgs()), make_pod(cpu=1), nodes, awake).raw == pytest.approx(expected)
