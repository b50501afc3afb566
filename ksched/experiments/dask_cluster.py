"""Runs on a Dask cluster: ``--executor dask://HOST:PORT``, with the extra ``ksched[dask]``.

Workers write results themselves, straight into the result directory: it, the traces and policy files in a checkout have
to be on a file system that the driver and all workers see under the same paths. Start workers with one thread each::

    dask scheduler
    dask worker HOST:8786 --nworkers 16 --nthreads 1

The driver holds nothing but the plan. When it dies, what runs is finished and committed by its worker; the same command
goes on from there. When a worker dies, the scheduler gives its runs to another, a bounded number of times.
"""

from __future__ import annotations

import contextlib
import queue
import sys
import uuid
from typing import Any

from ksched.errors import InputError, KschedError
from ksched.experiments.executors import Executor
from ksched.experiments.worker import OnProgress, Task, at_most_every
from ksched.runs.run_spec import RunOutcome

_IN_FLIGHT_PER_WORKER = 2
"""One running and one queued task per worker; the remaining runs stay in the runner's queue."""
_CONNECT_S = 10
_POLL_S = 0.2
_REPORT_EVERY_S = 1.0
_AGAIN = "repeat the command to resume; finished runs are kept"


def connect(address: str) -> Any:
    """Return a client of the Dask scheduler at ``HOST:PORT``; raise InputError if there is none."""
    try:
        import distributed
    except ImportError as error:
        raise InputError(
            "running on Dask needs the extra 'dask'", where="--executor", hint="pip install 'ksched[dask]'"
        ) from error
    client: Any = distributed.Client  # Dask's client is partly typed only
    try:
        return client(f"tcp://{address}", timeout=_CONNECT_S, set_as_default=False)
    except (OSError, ValueError) as error:
        raise InputError(
            f"there is no Dask scheduler at {address}",
            where="--executor",
            hint="start one with 'dask scheduler' and workers with 'dask worker HOST:PORT --nthreads 1'",
        ) from error


class DaskCluster(Executor):
    """Hands tasks to the workers of a running Dask scheduler at ``HOST:PORT``."""

    def __init__(self, address: str) -> None:
        self._address, self._client = address, connect(address)
        self._futures: dict[Any, str] = {}
        self._group = ""
        self._had_workers = True
        self._ended: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self._progress: queue.SimpleQueue[tuple[str, int, int]] = queue.SimpleQueue()
        self._topic = f"ksched-{uuid.uuid4()}"
        self._client.subscribe_topic(self._topic, lambda event: self._progress.put(event[1]))

    def room(self) -> list[str]:
        """Return two slots per current worker. The Dask scheduler assigns the runs."""
        return [self._group] * (_IN_FLIGHT_PER_WORKER * len(self._workers()) - len(self._futures))

    def _workers(self) -> dict[str, int]:
        try:
            workers: dict[str, int] = self._client.nthreads()
        except (OSError, ValueError) as error:
            raise self._scheduler_lost() from error
        if self._had_workers and not workers:
            sys.stderr.write(
                f"waiting for workers: the Dask scheduler at {self._address} has none; "
                f"start them with 'dask worker {self._address} --nthreads 1'\n"
            )
        self._had_workers = bool(workers)
        for worker, threads in workers.items():
            if threads != 1:
                raise InputError(
                    f"the Dask worker {worker} has {threads} threads; a run needs a process of its own",
                    where="--executor",
                    hint="start workers with --nthreads 1, and with --nworkers as many as there are cores",
                )
        return workers

    def submit(self, task: Task) -> None:
        """Send a task to the scheduler."""
        future = self._client.submit(_do, task, self._topic, pure=False)
        self._futures[future] = task.spec.run_id
        self._group = task.spec.group
        future.add_done_callback(self._ended.put)

    def completed(self, on_progress: OnProgress) -> list[RunOutcome]:
        """Return the tasks that the Dask scheduler reports as finished."""
        outcomes = []
        with contextlib.suppress(queue.Empty):
            outcomes.append(self._outcome(self._ended.get(timeout=_POLL_S)))
            while True:
                outcomes.append(self._outcome(self._ended.get_nowait()))
        with contextlib.suppress(queue.Empty):
            while True:
                on_progress(*self._progress.get_nowait())
        if self._client.status in ("closing", "closed"):
            raise self._scheduler_lost()
        if not outcomes:
            self._workers()  # the last one may have left while runs were submitted
        return outcomes

    def _outcome(self, future: Any) -> RunOutcome:
        from distributed import KilledWorker

        run_id = self._futures.pop(future)
        # A run is cancelled if the scheduler forgot it, for example because it was restarted.
        if future.status == "cancelled" or isinstance(error := future.exception(), KilledWorker):
            return RunOutcome(run_id, "lost")
        if error is None:
            outcome: RunOutcome = future.result()
            return outcome
        if isinstance(error, KschedError):
            raise error
        raise InputError(
            f"a Dask worker cannot execute a run: {type(error).__name__}: {error}",
            where="--executor",
            hint="all workers need the same Python, ksched and plugins as the process that starts the experiment",
        ) from error

    def _scheduler_lost(self) -> InputError:
        return InputError(
            f"lost the connection to the Dask scheduler at {self._address}", where="--executor", hint=_AGAIN
        )

    def cancel(self, cause: object = None) -> None:
        """Withdraw the runs that no worker has started."""
        futures = list(self._futures)
        self._futures.clear()
        if futures:
            with contextlib.suppress(OSError, ValueError):
                self._client.cancel(futures)

    def __exit__(self, *exception: object) -> None:
        self.cancel(exception[1])
        self._client.close()


def _do(task: Task, topic: str) -> RunOutcome:
    """Execute a task in a Dask worker."""
    from distributed import get_worker

    if not task.store.plan_file.is_file():
        raise InputError(
            "a Dask worker cannot access the result directory",
            where=str(task.store.root),
            hint="choose, with -o DIR, a place on a file system that all workers share",
        )
    worker = get_worker()
    return task(at_most_every(_REPORT_EVERY_S, lambda *progress: worker.log_event(topic, progress)))
