"""A cache for pure functions of a key."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any, TypeVar, cast
from weakref import WeakValueDictionary

K = TypeVar("K")
V = TypeVar("V")

_LIMIT = 1 << 13


class Memo(dict[K, V]):
    """A dict of results that depend on their key alone, so dropping any of them changes no answer.

    This is the only state that a node-local plugin may keep. It is cleared when it grows too large, and copies are
    empty.
    """

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        _memos[id(self)] = self

    def __setitem__(self, key: K, value: V) -> None:
        if len(self) >= _LIMIT:
            self.clear()
        dict.__setitem__(self, key, value)  # faster than super()

    def store(self, keys: Sequence[K], values: Iterable[V]) -> None:
        """Store several results."""
        if len(self) + len(keys) > _LIMIT:
            self.clear()
        self.update(zip(keys, values, strict=True))

    def each(self, keys: Sequence[K], compute: Callable[[K], V]) -> list[V]:
        """Return the result (never None) for each key, computing missing ones once."""
        results: list[V | None] = list(map(self.get, keys))
        for i, result in enumerate(results):
            if result is None:
                key = keys[i]
                if key not in self:
                    self[key] = compute(key)
                results[i] = self[key]
        return cast("list[V]", results)

    def __reduce__(self) -> tuple[Any, ...]:
        return (Memo, ())


_memos: WeakValueDictionary[int, Memo[Any, Any]] = WeakValueDictionary()


def clear_memos() -> None:
    """Clear every :class:`Memo` to release the objects that are its keys."""
    for memo in list(_memos.values()):
        memo.clear()
