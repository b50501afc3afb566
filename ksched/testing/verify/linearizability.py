"""A linearizability checker. A history is linearizable if its operations could have taken effect one at a time, each
between its call and its return, in an order that explains their results.

The search of Wing and Gong ("Testing and Verifying Concurrent Objects", 1993) with Lowe's cache of visited
configurations ("Testing for linearizability", 2017): depth first over which pending operation took effect next; a set
of operations done together with the state they led to is never visited twice. Histories that split into independent
parts (one per key) can be checked part by part, since linearizability is compositional (Herlihy and Wing, 1990).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import inf
from typing import Any, NamedTuple


class Operation(NamedTuple):
    """One operation of one client on a register: ("read",), ("write", v) or ("cas", old, new).

    A read's result is the value, None while nothing was written; a compare-and-set's whether it took place.

    ``call`` and ``end`` are positions in real time (any comparable numbers; distinct). ``end`` None: unknown
    whether or when it took effect, so it may have done so at any time after its call, or never. ``result`` is then
    ignored.
    """

    call: int
    end: int | None
    request: Any
    result: Any = None


_Configuration = tuple[int, Any]
"""The operations that have not taken effect, as bits in the order of their calls, and the register's value."""


def is_linearizable(history: Iterable[Operation]) -> bool:
    """Return whether the ``history`` of one register is linearizable.

    Exponential in the number of operations that overlap, as the problem is (Gibbons and Korach, 1997).
    """
    operations = sorted(history, key=lambda operation: operation.call)
    returned = sum(1 << number for number, operation in enumerate(operations) if operation.end is not None)
    stack: list[_Configuration] = [((1 << len(operations)) - 1, None)]
    seen: set[_Configuration] = set()
    while stack:
        left, value = configuration = stack.pop()
        if not left & returned:  # operations that never returned need not have taken effect
            return True
        if configuration not in seen:
            seen.add(configuration)
            stack += reversed(list(_successors(operations, left, value)))
    return False


def _successors(operations: Sequence[Operation], left: int, value: Any) -> Iterator[_Configuration]:
    """Yield the outcome of each operation that can be next: it was called before any other one ``left`` returned."""
    first_return, untried = inf, left
    while untried:
        bit = untried & -untried
        untried ^= bit
        call, end, request, result = operations[bit.bit_length() - 1]
        if call > first_return:
            return
        is_right, after = _step(value, request, result)
        if is_right or end is None:
            yield left ^ bit, after
        if end is not None:
            first_return = min(first_return, end)


def _step(value: Any, request: Any, result: Any) -> tuple[bool, Any]:
    """Return whether ``result`` is right for ``request`` while the register holds ``value``, and the value after it."""
    if request[0] == "read":
        return result == value, value
    if request[0] == "cas":
        return (value == request[1]) is bool(result), request[2] if value == request[1] else value
    return True, request[1]
