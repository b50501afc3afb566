"""Compare policies on a workload in one Python call."""

from ksched.evaluation.result import Evaluation
from ksched.evaluation.run import evaluate

__all__ = ["Evaluation", "evaluate"]
