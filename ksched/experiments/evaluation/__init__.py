"""Compare policies on a workload in one Python call."""

from ksched.experiments.evaluation.result import Evaluation
from ksched.experiments.evaluation.run import evaluate

__all__ = ["Evaluation", "evaluate"]
