"""A linearizability checker. A history is linearizable if its operations could have taken effect one at a time, each
between its call and its return, in an order that a sequential model accepts.

The search of Wing and Gong ("Testing and Verifying Concurrent Objects", 1993) with Lowe's cache of visited
configurations ("Testing for linearizability", 2017): depth first over which pending operation took effect next; a set
of operations done together with the state they led to is never visited twice. Histories that split into independent
parts (one per key) can be checked part by part, since linearizability is compositional (Herlihy and Wing, 1990).
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol


class Operation(NamedTuple):
    """One operation of one client.

    ``call`` and ``end`` are positions in real time (any comparable numbers; distinct). ``end`` None: unknown
    whether or when it took effect, so it may have done so at any time after its call, or never. ``result`` is then
    ignored.
    """

    call: int
    end: int | None
    request: Any
    result: Any = None


class Model(Protocol):
    """A sequential object. States must be hashable; ``initial`` is the one it starts in."""

    initial: Hashable

    def step(self, state: Any, request: Any, result: Any) -> tuple[bool, Any]:
        """Return whether ``result`` is right for ``request`` in ``state``, and the state after it."""
        ...

    def unknown(self, state: Any, request: Any) -> Any:
        """Return the state after ``request`` took effect with an unknown result."""
        ...


class Register:
    """One register with read, write and compare-and-set; requests are ("read",), ("write", v), ("cas", old, new).

    A read's result is the value, None while nothing was written; a compare-and-set's whether it took place.
    """

    initial: Hashable = None

    def step(self, state: Any, request: Any, result: Any) -> tuple[bool, Any]:
        if request[0] == "read":
            return result == state, state
        if request[0] == "cas":
            return (state == request[1]) is bool(result), self.unknown(state, request)
        return True, request[1]

    def unknown(self, state: Any, request: Any) -> Any:
        if request[0] == "cas":
            return request[2] if state == request[1] else state
        return request[1] if request[0] == "write" else state


@dataclass(slots=True, eq=False)
class _Event:
    """A call or a return, linked to its neighbours in time among those not taken out."""

    number: int
    is_call: bool
    returned: _Event | None = None
    """The matching return event of a call, if any."""
    before: _Event | None = None
    after: _Event | None = None

    def take_out(self) -> None:
        """Unlink this entry; ``put_back`` in reverse order restores it."""
        assert self.before is not None
        self.before.after = self.after
        if self.after is not None:
            self.after.before = self.before

    def put_back(self) -> None:
        assert self.before is not None
        self.before.after = self
        if self.after is not None:
            self.after.before = self


def is_linearizable(history: Iterable[Operation], model: Model) -> bool:
    """Return whether ``history`` is linearizable with respect to ``model``.

    Exponential in the number of operations that overlap, as the problem is (Gibbons and Korach, 1997).
    """
    operations = list(history)
    head = _in_time_order(operations)
    waiting = sum(operation.end is not None for operation in operations)
    state, done = model.initial, 0
    seen: set[tuple[int, Any]] = set()
    taken: list[tuple[_Event, Any]] = []
    event = head.after
    # Operations that never returned need not have taken effect: the search ends when all others have.
    while waiting:
        if event is not None and event.is_call:
            operation = operations[event.number]
            fits, after = _effect(model, state, operation)
            reached = (done | 1 << event.number, after)
            if not fits or reached in seen:
                event = event.after
                continue
            seen.add(reached)
            taken.append((event, state))
            done, state = reached
            event.take_out()
            if event.returned is not None:
                event.returned.take_out()
                waiting -= 1
            event = head.after
            continue
        # A return whose operation has not taken effect: backtrack.
        if not taken:
            return False
        event, state = taken.pop()
        done ^= 1 << event.number
        if event.returned is not None:
            event.returned.put_back()
            waiting += 1
        event.put_back()
        event = event.after
    return True


def _effect(model: Model, state: Any, operation: Operation) -> tuple[bool, Any]:
    if operation.end is None:
        return True, model.unknown(state, operation.request)
    return model.step(state, operation.request, operation.result)


def _in_time_order(operations: Sequence[Operation]) -> _Event:
    """Link calls and returns in time order and return the sentinel head."""
    events: list[tuple[int, _Event]] = []
    for number, operation in enumerate(operations):
        call = _Event(number, True)
        events.append((operation.call, call))
        if operation.end is not None:
            call.returned = _Event(number, False)
            events.append((operation.end, call.returned))
    events.sort(key=lambda event: event[0])
    head = last = _Event(-1, False)
    for _, event in events:
        last.after, event.before = event, last
        last = event
    return head
