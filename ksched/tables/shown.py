"""How a run passes an input to the views of pods and nodes, which know no run."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Generic, TypeVar

T = TypeVar("T")


class Shown(Generic[T]):
    """The ``value`` that the views read now. Outside a run, it is ``default``."""

    def __init__(self, default: T) -> None:
        self._default = default
        self.value = default

    @contextmanager
    def showing(self, value: T | None) -> Iterator[None]:
        """Let the views read a value within the context. None stands for the default."""
        outer = self.value
        self.value = self._default if value is None else value
        try:
            yield
        finally:
            self.value = outer
