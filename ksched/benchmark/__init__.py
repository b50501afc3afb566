"""Score a policy against the strongest shipped policies on a fixed suite of contended scenarios."""

from ksched.benchmark.run import run_benchmark
from ksched.benchmark.scorecard import Scorecard

__all__ = ["Scorecard", "run_benchmark"]
