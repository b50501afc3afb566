"""The kinds of model that a user may write. A model describes the cluster, and is no part of a policy."""

from __future__ import annotations

import inspect
from collections.abc import Mapping
from types import FunctionType
from typing import NamedTuple

from ksched.common.annotations import signature_of
from ksched.errors import InputError
from ksched.framework.descheduling import STRATEGY_POINTS
from ksched.framework.protocols import POINTS, has_method


class ModelKind(NamedTuple):
    """What a run expects of one kind of model.

    Attributes:
        noun: Its name for a reader.
        key: The key of an experiment that names it.
        questions: The parameters of each method that answers a question. A model needs at least one.
        hooks: Likewise for the optional methods that are told of events.
    """

    noun: str
    key: str
    questions: Mapping[str, str]
    hooks: Mapping[str, str]

    @property
    def methods(self) -> dict[str, str]:
        """The parameters of all its methods."""
        return {**self.questions, **self.hooks}

    def usage(self, reference: str) -> str:
        """Say how a run gets such a model."""
        return f"name it in the key {self.key}, as with `ksched compare --set {self.key}={reference}`"

    def check(self, cls: type, reference: str, where: str | None) -> None:
        """Raise InputError unless a class answers a question, and a run can call each of its methods."""
        if not any(has_method(cls, name) for name in self.questions):
            forms = " or ".join(f"def {name}(self, {parameters})" for name, parameters in self.questions.items())
            problem = f"{reference} has no method {next(iter(self.questions))}"
            raise InputError(problem, where=where, hint=f"write {forms}")
        for name, parameters in self.methods.items():
            method = inspect.getattr_static(cls, name, None)
            if not isinstance(method, FunctionType):  # it is absent, or may not take self
                continue
            try:
                signature_of(method, follow_wrapped=False).bind("self", *parameters.split(", "))
            except TypeError as error:
                problem = f"{name} of the {self.noun} {reference} cannot be called: {error}"
                raise InputError(problem, where=where, hint=f"write def {name}(self, {parameters})") from None


RUN_TIME_MODEL = ModelKind(
    "run-time model",
    "run_time.model",
    questions={"speed": "pod, node, neighbours", "job_speed": "pods, nodes", "added_seconds": "pod, node"},
    hooks={"pod_started": "pod, node", "pod_ended": "pod, node"},
)
POWER_MODEL = ModelKind("power model", "energy.model", questions={"watts": "nodes"}, hooks={})


def model_kind(cls: type) -> ModelKind | None:
    """Return the kind of model that a class is; None for a plugin, which may have helpers of the same names."""
    if any(has_method(cls, hook) for hook in (POINTS | STRATEGY_POINTS).values()):
        return None
    for kind in (RUN_TIME_MODEL, POWER_MODEL):
        # Plugins have a pod_ended too, so that one shows nothing.
        if any(has_method(cls, name) for name in kind.methods if name != "pod_ended"):
            return kind
    return None
