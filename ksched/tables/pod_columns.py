"""A columnar view of pods, for policies that consider several at once."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from operator import methodcaller

import numpy as np
import numpy.typing as npt

from ksched.tables.arrays import AnyArray, FloatArray, Int64Array, IntArray, StrArray, readonly
from ksched.tables.own_columns import column_array, job_dtype
from ksched.tables.pod_store import PodSlots
from ksched.tables.pod_view import PodView
from ksched.tables.unknown_names import note


class PodColumns:
    """Read-only arrays with an entry for each of ``pods``, in their order; ``len(columns)`` is n.

    Columns are built on first use.

    Examples:
        >>> from ksched.tables.pod_columns import PodColumns
        >>> pods = PodColumns(ksched.tables.PodView(ksched.testing.make_pod(f"p{n}", cpu=n)) for n in (1, 3))
        >>> pods[pods.request("cpu").argmax()].name
        'p3'
    """

    __slots__ = ("_made", "_pods", "_slots", "_store")

    def __init__(self, pods: Iterable[PodView]) -> None:
        store = PodSlots()
        store.pods = list(pods)
        self._select(store, np.arange(len(store.pods)))

    def _select(self, store: PodSlots, slots: IntArray) -> None:
        """Become a view of some slots of a store."""
        self._store = store
        self._slots = slots
        self._pods: tuple[PodView, ...] | None = None
        self._made: dict[str, AnyArray] = {}

    @property
    def pods(self) -> tuple[PodView, ...]:
        """The pods themselves, for fields without a column."""
        if self._pods is None:
            self._pods = tuple(map(self._store.pods.__getitem__, self._slots.tolist()))
        return self._pods

    def __len__(self) -> int:
        return len(self._slots)

    def __iter__(self) -> Iterator[PodView]:
        return iter(self.pods)

    def __getitem__(self, place: int) -> PodView:
        return self.pods[place]

    def __repr__(self) -> str:
        return f"<{type(self).__name__}: {len(self)} pods>"

    def column(
        self,
        name: str,
        of_pod: Callable[[PodView], object] | None = None,
        dtype: npt.DTypeLike = np.float64,
        *,
        is_fixed: bool = False,
    ) -> AnyArray:
        """Return ``pod.column(name)`` of each pod, float64[n] or U[n]; or else ``of_pod(pod)``, dtype[n].

        Args:
            name: A header of the job table. With ``of_pod``, the key under which the column is cached: all plugins
                share these keys, so choose a distinctive one.
            of_pod: A function of the pod alone, called only if the column is not cached.
            dtype: The type of the array.
            is_fixed: Whether a value lasts until its own pod changes, which is much faster. Otherwise all values are
                computed again after any pod has come, changed or gone.
        """
        if of_pod is None:
            cells = self.column(f"own column {name}", methodcaller("column", name), job_dtype(name), is_fixed=True)
            return column_array(cells) if cells.dtype == object else cells
        column = self._made.get(name)
        if column is not None:
            return column
        if not is_fixed:
            return self._keep(name, [of_pod(pod) for pod in self.pods], dtype)
        column = self._made[name] = readonly(self._store.column(name, of_pod, dtype)[self._slots])
        return column

    def _keep(self, name: str, values: Sequence[object] | AnyArray, dtype: npt.DTypeLike) -> AnyArray:
        column = self._made[name] = readonly(np.array(values, dtype=dtype))
        return column

    def request(self, resource: str) -> Int64Array:
        """Return effective requests, int64[n]: millicores of cpu, bytes of memory or storage, else units; default 0."""
        asked = self.column(f"request {resource}", lambda pod: pod.info.request(resource), np.int64, is_fixed=True)
        if not asked.any():
            note("resource", resource)
        return asked

    def limit(self, resource: str) -> Int64Array:
        """Return effective limits, int64[n], in the units of :meth:`request`; 0 where absent."""
        return self.column(f"limit {resource}", lambda pod: pod.limit(resource), np.int64, is_fixed=True)

    @property
    def gpu_milli(self) -> Int64Array:
        """Total requested milli-GPU, under any GPU resource name, int64[n]."""
        return self.column(
            "gpu_milli", lambda pod: pod.gpu.total_milli if pod.gpu is not None else 0, np.int64, is_fixed=True
        )

    @property
    def priority(self) -> Int64Array:
        """spec.priority, int64[n]; 0 where absent."""
        return self.column("priority", lambda pod: pod.info.priority, np.int64, is_fixed=True)

    @property
    def user(self) -> StrArray:
        """The submitting user, U[n]; "" where unknown, as in all text columns."""
        return self._texts("user")

    @property
    def tenant(self) -> StrArray:
        """The user's organisation or subscription, U[n]."""
        return self._texts("tenant")

    @property
    def queue(self) -> StrArray:
        """The queue the pod was submitted to, U[n]."""
        return self._texts("queue")

    @property
    def app(self) -> StrArray:
        """The application, U[n]."""
        return self._texts("app")

    @property
    def job(self) -> StrArray:
        """The name of the pod's job, U[n]."""
        return self._texts("job")

    @property
    def gang(self) -> StrArray:
        """The group whose pods start together or not at all, U[n]."""
        return self._texts("gang")

    @property
    def deadline_s(self) -> FloatArray:
        """The deadline in seconds on the clock of ``cycle.now``, float64[n]; NaN if there is none."""
        return self._numbers("deadline_s")

    @property
    def requested_run_s(self) -> FloatArray:
        """The run time its user asked for in seconds, float64[n]; NaN where unknown."""
        return self._numbers("requested_run_s")

    @property
    def estimated_run_s(self) -> FloatArray:
        """The estimated run time in seconds, float64[n]; NaN where unknown."""
        return self._numbers("estimated_run_s")

    def _texts(self, name: str) -> StrArray:
        return self.column(name, lambda pod: getattr(pod, name) or "", np.str_, is_fixed=True)

    def _numbers(self, name: str) -> FloatArray:
        def number(pod: PodView) -> float:
            value = getattr(pod, name, None)
            return np.nan if value is None else value

        return self.column(name, number, np.float64, is_fixed=True)
