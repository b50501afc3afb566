"""Tuning of a policy's arguments and weights, with held-out evaluation (extra ``tune``)."""

from ksched.experiments.tuning.tuned import Tuned, tune

__all__ = ["Tuned", "tune"]
