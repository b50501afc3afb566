"""The queue between a controller's event handlers and its syncs (client-go util/workqueue).

A key is never synced twice at the same time, a key added while it is being synced is synced again afterwards, and
failures are retried after a delay that doubles per key and has a shared rate limit.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Generator, Sequence
from functools import partial
from typing import Any, NamedTuple

from ksched.cluster.apiserver.errors import ApiError, Then
from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.priorities import RECONCILE
from ksched.sim.kernel import SECOND, Kernel, Timer

# Sequential controller code over asynchronous API calls.
#
# A sync is a generator. It yields a call (or a list of calls to make at once) and is resumed with the answer, a pair
# ``(result, error)`` (or a list of them):
#
#     created, error = yield call(client.create, pod)
ApiReply = tuple[Any, ApiError | None]
Call = Callable[[Then], object]
Steps = Generator[Call | Sequence[Call], Any, None]
GONE = (404, 409)
"""The codes of a write with a uid precondition whose object is gone; 409 if another one has its name."""


def call(method: Callable[..., object], *args: Any, **options: Any) -> Call:
    """Bind all arguments of a client call except ``then``."""
    return lambda then: method(*args, then=then, **options)


def checked(method: Callable[..., object], *args: Any, **options: Any) -> Generator[Call, Any, Any]:
    """Make a client call and return its result. An error fails the sync."""
    result, error = yield call(method, *args, **options)
    if error is not None:
        raise error
    return result


def if_found(method: Callable[..., object], *args: Any, **options: Any) -> Generator[Call, Any, Any]:
    """Like ``checked``, but return None if the object is not found."""
    result, error = yield call(method, *args, **options)
    if error is not None and not error.is_not_found:
        raise error
    return result


def unless_gone(write: Call) -> Generator[Call, Any, Any]:
    """Make a write with a uid precondition and return its result, or None if the object it was meant for is gone."""
    result, error = yield write
    if error is not None and error.code not in GONE:
        raise error
    return result


def noting_calls(steps: Steps) -> Generator[Call | Sequence[Call], Any, bool]:
    """Run ``steps``, and return whether they made any call."""
    has_called = False
    answer = None
    while True:
        try:
            wanted = steps.send(answer)
        except StopIteration:
            return has_called
        has_called = has_called or bool(wanted)
        answer = yield wanted


def part(steps: Steps) -> Call:
    """Wrap ``steps`` as a call for concurrent use. Its response is (None, error)."""
    return lambda then: run(steps, lambda error: then(None, error))


def pause(kernel: Kernel, delay: int) -> Call:
    """Return a call that completes after ``delay`` ns."""
    return lambda then: kernel.call_later(delay, then, None, None)


def in_batches(calls: Sequence[Call]) -> Any:
    """Issue calls in batches of 1, 2, 4 ... until one fails, and return the responses (slowStartBatch)."""
    answers: list[ApiReply] = []
    size = 1
    while len(answers) < len(calls):
        batch = yield calls[len(answers) : len(answers) + size]
        answers += batch
        if any(error is not None for _, error in batch):
            break
        size *= 2
    return answers


def run(steps: Steps, done: Callable[[ApiError | None], object], answer: Any = None) -> None:
    """Resume ``steps`` and, at its end, call ``done(error)``; an ApiError that escapes is passed, others are bugs."""
    try:
        wanted = steps.send(answer)
    except StopIteration:
        done(None)
        return
    except ApiError as error:
        done(error)
        return
    if callable(wanted):
        wanted(lambda result, error: run(steps, done, (result, error)))
    else:
        _together(steps, wanted, done)


def _together(steps: Steps, calls: Sequence[Call], done: Callable[[ApiError | None], object]) -> None:
    answers: list[ApiReply] = [(None, None)] * len(calls)
    missing = len(calls)
    if not missing:
        run(steps, done, answers)

    def collect(index: int, result: Any, error: ApiError | None) -> None:
        nonlocal missing
        answers[index] = (result, error)
        missing -= 1
        if missing == 0:
            run(steps, done, answers)

    for index, one in enumerate(calls):
        one(partial(collect, index))


Key = Any


class Backoff(NamedTuple):
    """Delays (ns) that double with each failure (upstream: ItemExponentialFailureRateLimiter)."""

    first: int
    longest: int

    def delay(self, earlier_failures: int) -> int:
        """Return the delay of the next retry."""
        return min(self.first << min(earlier_failures, 40), self.longest)


class WorkQueue:
    """Runs ``sync(key)`` for keys that were added, at most ``workers`` at once.

    A ``backoff`` replaces the configured delays of retries, and their shared rate limit.
    """

    def __init__(
        self,
        kernel: Kernel,
        sync: Callable[[Key], Steps],
        config: ControllersConfig,
        workers: int | None = None,
        backoff: Backoff | None = None,
    ) -> None:
        self._backoff = backoff
        self._kernel = kernel
        self._sync = sync
        self._free = workers or config.workers
        self._config = config
        self._failures: dict[Key, int] = {}
        self._bucket_full_at = 0
        self._waiting: deque[Key] = deque()
        self._dirty: dict[Key, None] = {}
        self._processing: dict[Key, None] = {}
        self._delayed: dict[Key, Timer] = {}
        self._scheduled = False
        self._is_shut_down = False

    def add(self, key: Key) -> None:
        """Sync ``key`` as soon as a worker is free."""
        if key in self._dirty:
            return
        self._dirty[key] = None
        if key not in self._processing:
            self._waiting.append(key)
            self._wake()

    def add_after(self, key: Key, delay: int) -> None:
        """Sync ``key`` after ``delay`` ns, unless it is already due earlier."""
        if delay <= 0:
            self.add(key)
            return
        self.add_at(key, self._kernel.now + delay)

    def add_at(self, key: Key, due: int) -> None:
        """Sync ``key`` once the messages of that instant have arrived, unless it is already due earlier."""
        pending = self._delayed.get(key)
        if pending is not None:
            if pending.time <= due:
                return
            pending.cancel()
        self._delayed[key] = self._kernel.call_at(due, self._due, key, priority=RECONCILE)

    def add_rate_limited(self, key: Key) -> None:
        """Sync ``key`` again after the longer of its own exponential back-off and the wait for a shared token."""
        config, now = self._config, self._kernel.now
        failures = self._failures.get(key, 0)
        self._failures[key] = failures + 1
        if self._backoff is not None:
            self.add_after(key, self._backoff.delay(failures))
            return
        own = Backoff(config.base_delay, config.max_delay).delay(failures)
        token_every = SECOND // config.qps
        self._bucket_full_at = max(self._bucket_full_at, now) + token_every
        self.add_after(key, max(own, self._bucket_full_at - config.burst * token_every - now))

    def shut_down(self) -> None:
        """Start no further sync."""
        self._is_shut_down = True

    def _due(self, key: Key) -> None:
        del self._delayed[key]
        self.add(key)

    def _wake(self) -> None:
        if not self._scheduled and self._free and self._waiting:
            self._scheduled = True
            self._kernel.call_later(0, self._work, priority=RECONCILE)

    def _work(self) -> None:
        self._scheduled = False
        while self._free and self._waiting and not self._is_shut_down:
            key = self._waiting.popleft()
            del self._dirty[key]
            self._processing[key] = None
            self._free -= 1
            run(self._sync(key), partial(self._done, key))

    def _done(self, key: Key, error: ApiError | None) -> None:
        self._free += 1
        del self._processing[key]
        if error is None:
            self._failures.pop(key, None)
        else:
            self.add_rate_limited(key)
        if key in self._dirty:
            self._waiting.append(key)
        self._wake()
