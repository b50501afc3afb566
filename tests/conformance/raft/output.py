"""What the interaction files compare: the output of the commands."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

LEVELS = ("DEBUG", "INFO", "WARN", "ERROR", "FATAL", "NONE")


class Output:
    """Collects text. At the level NONE it is dropped."""

    def __init__(self) -> None:
        self._text: list[str] = []
        self.level = 0

    @property
    def quiet(self) -> bool:
        return LEVELS[self.level] == "NONE"

    def write(self, text: str) -> None:
        if not self.quiet:
            self._text.append(text)

    def take(self) -> str:
        text = "".join(self._text)
        self._text = []
        return text

    @contextmanager
    def indented(self) -> Iterator[None]:
        outer, self._text = self._text, []
        yield
        outer.extend(f"  {line}\n" for line in self.take().splitlines())
        self._text = outer
