"""The copy of a user's run-time model that policies ask and read. Nothing that happens to it can reach the run."""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from inspect import ismethod
from typing import Any, NamedTuple

import numpy as np

from ksched.cluster.kubelet.execution.run_time_model import Machine, RunningPod, tell
from ksched.common.randomness import keyed_bits
from ksched.features.run_time.purity import PurityCheck
from ksched.framework.configure.checksums import Checksum
from ksched.framework.configure.global_generators import kept_generators, seed_generators
from ksched.framework.configure.models import shared_parts
from ksched.framework.configure.own_models import OwnModel
from ksched.framework.configure.private_copy import separate_copy
from ksched.tables.run_times import ShownModel
from ksched.tables.unknown_names import ReadingForTheModel

_Generator = random.Random | np.random.Generator | np.random.RandomState


class ModelCopy:
    """A second instance of a model. It shares no class, module, argument, pod or random draw with the run's.

    Args:
        build: Makes the instance.
        seed: That of the run.

    Attributes:
        model: The instance. Call it only within :meth:`questions`.
        shown: What ``nodes.model`` reads.
        hook_calls: How often it was told of a start or an end.
    """

    def __init__(self, build: Callable[[], OwnModel], seed: int) -> None:
        self.hook_calls = 0
        self._seed = seed
        self._pods: dict[str, RunningPod] = {}
        with self._own_draws("build"), separate_copy():
            self.model = build()
            self._purity = PurityCheck(self.model.instance)
            for _, value in self._purity.variables():
                for generator in _GeneratorSearch(value).found:
                    _reseed(generator, random.getrandbits(32))
        self.shown = ShownModel(self.model.class_name, ModelView(self))

    def tell(self, hook: str, pod: RunningPod, node: Machine, now: int) -> None:
        """Call the hook that the run's model has just had."""
        self._purity.verify()
        self.hook_calls += 1
        if hasattr(self.model, hook):
            machine = Machine(node.node, [self._own_view(other) for other in node.pods], _Instant(now))
            with self._own_draws("hook"):
                tell(self.model, hook, self._own_view(pod), machine)
        if hook == "pod_ended":
            self._pods.pop(pod.uid, None)

    @contextmanager
    def questions(self, subject: str, count: int) -> Iterator[None]:
        """Ask ``count`` questions about a subject within this context. No earlier question affects their draws."""
        self._purity.note_questions(count)
        with self._own_draws(subject):
            yield

    def read(self, name: str) -> Any:
        """Return an attribute of the instance. Its code counts as the model's, and not as the policy's."""
        instance = self.model.instance
        if isinstance(getattr(type(instance), name, None), property):
            return self._call(getattr, instance, name)
        self._purity.note_questions(1)
        value = getattr(instance, name)
        return partial(self._call, value) if ismethod(value) else value

    def finish(self) -> None:
        """Raise InputError if a question since the last hook has changed the instance."""
        self._purity.verify()

    def _call(self, function: Callable[..., Any], /, *args: Any, **keywords: Any) -> Any:
        with self.questions("read", 1), ReadingForTheModel():
            return function(*args, **keywords)

    def _own_view(self, pod: RunningPod) -> RunningPod:
        """Return the same view of a pod in each hook. It records nothing."""
        if pod.uid not in self._pods:
            view = self._pods[pod.uid] = RunningPod(pod.pod)
            view.containers = pod.containers
        return self._pods[pod.uid]

    @contextmanager
    def _own_draws(self, purpose: str) -> Iterator[None]:
        with kept_generators():
            seed_generators(keyed_bits(self._seed, "copy of the model", self.hook_calls, purpose, size=4))
            yield


class _Instant(NamedTuple):
    """The time of a hook of the copy. Its reads of signals schedule nothing."""

    time_ns: int

    def read_ns(self) -> int:
        return self.time_ns

    def expire_at(self, node: str, change_ns: int, /) -> None:
        pass


class ModelView:
    """What ``nodes.model`` is: the attributes and methods of a copy."""

    __slots__ = ("__copy",)
    __copy: ModelCopy

    def __init__(self, copy: ModelCopy) -> None:
        object.__setattr__(self, "_ModelView__copy", copy)

    def __setattr__(self, name: str, value: object) -> None:
        raise AttributeError(f"a policy cannot set nodes.model.{name}; only the model's hooks change its state")

    def __getattr__(self, name: str) -> Any:
        return self.__copy.read(name)


class _GeneratorSearch(Checksum):
    """Finds the random generators that a value holds. With a fixed seed, they would repeat the draws of the run."""

    def __init__(self, value: object) -> None:
        self.found: list[_Generator] = []
        super().__init__(value, shared_parts())

    def persistent_id(self, obj: Any) -> int | None:
        number = super().persistent_id(obj)
        if number is None and isinstance(obj, _Generator):
            self.found.append(obj)
            return 0
        return number


def _reseed(generator: _Generator, seed: int) -> None:
    if isinstance(generator, np.random.Generator):
        generator.bit_generator.state = type(generator.bit_generator)(seed).state
    else:
        generator.seed(seed)
