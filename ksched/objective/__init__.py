"""A function from a candidate policy to a number, for searches over policies."""

from ksched.objective.objective import Objective
from ksched.objective.outcome import Outcome

__all__ = ["Objective", "Outcome"]
