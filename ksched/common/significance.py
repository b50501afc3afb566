"""How many replicates a verdict needs. Experiments plan by it, and reports test by it."""

from __future__ import annotations

import math

SIGNIFICANT = 0.05
"""Family-wise error rate: a difference counts when its Holm-corrected p is below this."""


def fewest_replicates(tests: int = 1, alpha: float = SIGNIFICANT) -> int:
    """Return the fewest replicates with which one of some Holm-corrected signed-rank tests can reject."""
    return math.floor(math.log2(2 * tests / alpha) + 1e-9) + 1
