"""LearnedScore: scores each node independently with a small neural network.

The network is trained in :mod:`ksched.gym` by MaskablePPO (Huang, Ontañón: A Closer Look at Invalid Action Masking in
Policy Gradient Algorithms, FLAIRS 2022). That one network serves all nodes, as in Decima (Mao et al., SIGCOMM 2019),
lets a policy that was trained on a small cluster place pods in a large one.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from zipfile import BadZipFile

import numpy as np

from ksched.errors import InputError
from ksched.framework import Cycle, InputFile, MinMaxNormalizer
from ksched.framework.observation import Float32Array, of_nodes, of_pod
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import FloatArray
from ksched_plugins.plugin_args import PluginArgs

ARRAYS = ("hidden", "hidden_bias", "score")


class LearnedScoreArgs(PluginArgs):
    """``weights``: the trained network, a ``.npz`` file with ``hidden`` [15, k], ``hidden_bias`` [k] and ``score`` [k].
    A node's score is ``tanh(x @ hidden + hidden_bias) @ score``. Its 15 inputs ``x`` are those of
    ``ksched.framework.observation.observe``: the node's 8 columns, the pod's 4, and the 3 amounts that would be left,
    ``nodes[:, :3] - pod[:3]``. The highest score wins, but scores are rounded to 101 levels, whose ties are random.
    The default was trained on generated clusters of 30 nodes with GPUs."""

    weights: InputFile = str(Path(__file__).with_name("weights.npz"))


class LearnedScore:
    """Scores each node independently with a small neural network.

    Source: trained in ksched.gym by MaskablePPO (Huang, Ontañón, FLAIRS 2022); one network for all nodes as in Decima
        (Mao et al., SIGCOMM 2019)
    Measured: experiments/learned
    """

    name = "LearnedScore"
    normalizer = MinMaxNormalizer()
    Args = LearnedScoreArgs

    def __init__(self, args: LearnedScoreArgs) -> None:
        self._weights = read_weights(args.weights)

    def score(self, cycle: Cycle, pod: PodView, nodes: NodeView) -> FloatArray:
        """Return the network's preference for each node, float64[n]."""
        return scores(self._weights, of_nodes(cycle, nodes), of_pod(cycle, pod))


def scores(weights: Mapping[str, FloatArray], nodes: Float32Array, pod: Float32Array) -> FloatArray:
    """Evaluate the network on each node's features, the pod's and the remaining capacity.

    Sums are taken one product after the other. A matrix product rounds differently from row to row, and equal nodes
    would be unequal.
    """
    repeated = np.broadcast_to(pod, (len(nodes), len(pod)))
    seen = np.concatenate([nodes, repeated, nodes[:, :3] - pod[:3]], axis=1)
    hidden = np.tanh((seen.T[:, :, None] * weights["hidden"][:, None]).sum(axis=0) + weights["hidden_bias"])
    given: FloatArray = (hidden.T * weights["score"][:, None]).sum(axis=0)
    return given


def read_weights(path: str) -> Mapping[str, FloatArray]:
    """Load a weights file; raise InputError if it is invalid."""
    try:
        # numpy leaves a file open that it opened itself and cannot read.
        with open(path, "rb") as source, np.load(source, allow_pickle=False) as file:
            weights = {name: file[name].astype(np.float64) for name in ARRAYS}
    except (OSError, ValueError, KeyError, EOFError, BadZipFile) as error:
        raise InputError(
            f"invalid network weights: {error}",
            where=path,
            hint="experiments/learned/train.py writes such a file",
        ) from error
    return weights
