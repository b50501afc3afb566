"""Selection of the cached or the uncached algorithm."""

from __future__ import annotations

import os
from enum import Enum
from functools import partial

from ksched.framework.decide.cached import CachedEvaluation
from ksched.framework.decide.evaluation import DecidingPlugins, Evaluator
from ksched.framework.decide.plain import PlainEvaluation
from ksched.framework.decide.signatures import SignatureCache

PLAIN_VARIABLE = "KSCHED_PLAIN"
"""Environment variable: "1" makes every framework of the process use the plain algorithm."""


class Algorithm(Enum):
    """The filtering and scoring algorithm. Both give the same decisions."""

    CACHED = "cached"
    """Per-node results are cached until the node changes."""
    PLAIN = "plain"
    """The slow reference implementation, which recomputes everything for every pod."""


def signature_cache(algorithm: Algorithm, plugins: DecidingPlugins) -> SignatureCache | None:
    """Return a new cache for ``plugins`` if they are to have one; the environment variable overrides ``algorithm``."""
    return None if algorithm is Algorithm.PLAIN or os.environ.get(PLAIN_VARIABLE) == "1" else SignatureCache(plugins)


def evaluator(plugins: DecidingPlugins, cache: SignatureCache | None) -> Evaluator:
    """Return an evaluation factory for ``plugins``."""
    return partial(PlainEvaluation, plugins) if cache is None else partial(CachedEvaluation, cache)
