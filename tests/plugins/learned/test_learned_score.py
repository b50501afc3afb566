"""The trained policy computes what its network is, and ships with weights that pack."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.errors import InputError
from ksched.testing import ask, make_node, make_pod
from ksched_plugins.learned.learned_score import LearnedScore, LearnedScoreArgs, read_weights, scores
from tests.unit.messages import pattern


def test_the_network_is_two_layers_over_node_pod_and_what_is_left() -> None:
    weights = read_weights(LearnedScoreArgs().weights)
    rng = np.random.default_rng(1)
    nodes, pod = rng.random((7, 8), dtype=np.float32), rng.random(4, dtype=np.float32)
    by_hand = [
        np.tanh(np.array([*node, *pod, *(node[:3] - pod[:3])]) @ weights["hidden"] + weights["hidden_bias"])
        @ weights["score"]
        for node in nodes
    ]
    np.testing.assert_allclose(scores(weights, nodes, pod), by_hand, rtol=1e-6)


def test_the_shipped_weights_fill_a_node_that_is_in_use() -> None:
    nodes = [make_node(name, cpu="8", memory="32Gi") for name in ("used", "empty")]
    placed = [(make_pod("p", cpu="4", memory="16Gi"), "used")]
    answer = ask(LearnedScore(LearnedScoreArgs()), make_pod(cpu="2", memory="8Gi"), nodes, placed)
    assert answer.raw is not None
    assert answer.raw["used"] > answer.raw["empty"]


@pytest.mark.parametrize("content", [b"PK\x03\x04 cut off", b"a text", b""])
def test_a_damaged_file_of_weights_is_named(content: bytes, tmp_path) -> None:
    (tmp_path / "w.npz").write_bytes(content)
    with pytest.raises(InputError, match=pattern("w.npz", "weights")):
        read_weights(str(tmp_path / "w.npz"))
