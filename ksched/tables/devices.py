"""The per-node GPU device table: the free thousandths of each device.

Resource sums cannot express devices: two half-free devices do not make a whole one.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import NamedTuple, cast

import numpy as np

from ksched.objects import GpuRequest, Node, NodeDevices, node_devices
from ksched.objects.gpu import GPU_RESOURCES
from ksched.objects.gpu_drivers import suggests_gpus
from ksched.tables.arrays import Int32Array, Int64Array, IntArray, RowViews, delete_row, grown, readonly
from ksched.tables.column import NodeTableColumn
from ksched.tables.memo import Memo
from ksched.tables.node_columns import Interner
from ksched.tables.pod_view import PodView, SpecInfo

WHOLE = 1000
"""Milli-GPU of one device."""
TOTAL, LARGEST, WHOLLY_FREE = range(3)
NO_DEVICE = -1
"""``free`` of a slot the node has no device in."""


class DeviceState:
    """The ``model`` of a node's devices and their ``free`` milli, ascending.

    ``idle`` is the total free milli, and ``used`` the rest.

    Equal states are one object (:func:`device_state`), so results that follow from a state can be kept by it (Memo).
    """

    __slots__ = ("_choices", "free", "idle", "model", "used")

    def __init__(self, model: str, free: tuple[int, ...]) -> None:
        self.model = model
        self.free = free
        self.idle = sum(free)
        self.used = len(free) * WHOLE - self.idle
        self._choices: dict[tuple[int, int], dict[int, DeviceState]] = {}

    def choices(self, request: GpuRequest) -> dict[int, DeviceState]:
        """Return the possible states after ``request``, keyed by the free milli of the devices used; {} if none fit.

        A pod's devices all have the same free amount: it either shares one or takes whole ones.
        """
        key = milli, count = request.milli, request.count
        found = self._choices.get(key)
        if found is None:
            free = self.free
            amounts = dict.fromkeys(free[bisect_left(free, milli) :])
            found = {amount: self.taking(amount, milli, count) for amount in amounts if free.count(amount) >= count}
            self._choices[key] = found
        return found

    def taking(self, free: int, milli: int, count: int = 1) -> DeviceState:
        """Return the state after allocating ``milli`` on ``count`` devices with ``free``; ValueError if too few."""
        left = list(self.free)
        for _ in range(count):
            left[left.index(free)] -= milli
        return device_state(self.model, left)

    def __repr__(self) -> str:
        return f"DeviceState({self.model!r}, {self.free})"


_states: Memo[tuple[str, tuple[int, ...]], DeviceState] = Memo()


def device_state(model: str, free: Iterable[int]) -> DeviceState:
    """Return the interned state for ``model`` and the ``free`` amounts, in any order."""
    key = (model, tuple(sorted(free)))
    found = _states.get(key)
    if found is None:
        found = _states[key] = DeviceState(*key)
    return found


class ClaimableGpus(NamedTuple):
    """The GPUs that a driver offers on a node, and the milli of each that claims leave ``free``."""

    devices: NodeDevices
    free: tuple[int, ...]


class DeviceColumns(NodeTableColumn):
    """``free`` int64[slots, capacity] milli per device, ``count``, ``memory`` (bytes per device) and model ids.

    ``holders`` int32[1 + slots, capacity] counts the pods on a node by the whole devices each holds, those that share
    one as 0. ``summary`` int64[3, capacity] aggregates ``free``: the milli of all devices, those of the freest one, and
    how many devices are wholly free (TOTAL, LARGEST, WHOLLY_FREE).
    """

    def __init__(self, capacity: int) -> None:
        self._set_free(np.full((1, capacity), NO_DEVICE, dtype=np.int64))
        self._set_holders(np.zeros((2, capacity), dtype=np.int32))
        self._set_summary(np.zeros((3, capacity), dtype=np.int64))
        self._unsummarized: dict[int, list[int]] = {}
        self._lists: dict[int, list[int]] = {}
        """``free`` by row as lists: single numbers are read and written faster there."""
        self._states: dict[int, DeviceState] = {}
        """By row; dropped when the row changes."""
        self.count: Int64Array = np.zeros(capacity, dtype=np.int64)
        self.memory: Int64Array = np.zeros(capacity, dtype=np.int64)
        self.models: Interner[str] = Interner([""])
        self.model_ids: Int32Array = np.zeros(capacity, dtype=np.int32)
        self.claimable: dict[str, ClaimableGpus] = {}
        """By node name. They are shown unless the node has GPUs as a resource."""
        self.claimable_rows: dict[int, ClaimableGpus] = {}
        """The rows that show them. Pods hold nothing there."""
        self.unshown: dict[str, None] = {}
        """Warnings about GPUs that the columns leave out, for the plugins that read them."""

    def _set_free(self, array: Int64Array) -> None:
        self._free = array
        self.free = readonly(array)
        self._free_slots = RowViews(array)

    def _set_holders(self, array: Int32Array) -> None:
        self._holders = array
        self.holders = readonly(array)
        self._holder_counts = RowViews(array)

    def _set_summary(self, array: Int64Array) -> None:
        self._summary = array
        self._summary_view = readonly(array)

    @property
    def summary(self) -> Int64Array:
        """The aggregates of ``free``, updated when they are read."""
        summary = self._summary
        while self._unsummarized:
            row, free = self._unsummarized.popitem()
            summary[TOTAL, row], summary[WHOLLY_FREE, row] = sum(free), free.count(WHOLE)
            summary[LARGEST, row] = max(free, default=0)
        return self._summary_view

    def set_node(self, row: int, node: Node, before: Node | None) -> None:
        """Read a row's devices from its Node. If their number changed, all become free."""
        devices = node_devices(node)
        was_claimable = self.claimable_rows.pop(row, None) is not None
        if not devices.count and node.name in self.claimable:
            self.claimable_rows[row] = self.claimable[node.name]
            devices = self.claimable[node.name].devices
        for resource in _other_gpu_resources(tuple(node.status.allocatable)):
            self.unshown[f"nodes.devices and pod.gpu leave out the resource {resource}"] = None
        count = devices.count
        if count > self._free.shape[0]:
            extra = np.full((count - self._free.shape[0], self._free.shape[1]), NO_DEVICE, dtype=np.int64)
            self._set_free(np.concatenate([self._free, extra]))
            more = np.zeros((count + 1 - self._holders.shape[0], self._holders.shape[1]), dtype=np.int32)
            self._set_holders(np.concatenate([self._holders, more]))
        changed = count != self.count[row]
        self.count[row] = count
        self.memory[row] = devices.memory_b or 0
        self.model_ids[row] = self.models.id(devices.model or "")
        self._states.pop(row, None)
        if changed or was_claimable or row in self.claimable_rows:
            self.reset(row)

    def reset(self, row: int) -> None:
        """Free all devices of ``row``, except for what claims hold."""
        count = self.count.item(row)
        self._free[:count, row] = WHOLE
        self._free[count:, row] = NO_DEVICE
        self._holders[:, row] = 0
        self._unsummarized[row] = self._lists[row] = [WHOLE] * count
        self._states.pop(row, None)
        if row in self.claimable_rows:
            free = self.claimable_rows[row].free
            self._free[:count, row] = free
            self._lists[row][:] = free
            # Each device in use counts as one holder.
            self._holders[1, row] = free.count(0)
            self._holders[0, row] = count - free.count(0) - free.count(WHOLE)

    def tracks(self, info: SpecInfo) -> bool:
        return info.gpu is not None

    def hold_pod(self, row: int, node_name: str, pod: PodView, devices: tuple[int, ...], sign: int) -> None:
        self.hold(row, pod.info.gpu, devices, sign)

    def hold(self, row: int, request: GpuRequest | None, devices: tuple[int, ...], sign: int) -> None:
        """Allocate (sign +1) or release (-1) a pod's share of ``devices`` on ``row``."""
        if request is None or not devices or row in self.claimable_rows:
            return
        free, milli = self._lists.get(row) or self._list(row), request.milli
        if len(devices) == 1 and (device := devices[0]) < len(free):
            self._free_slots[device][row] = free[device] = free[device] - sign * milli
            self._holder_counts[milli == WHOLE][row] += sign
        elif existing := [device for device in devices if device < len(free)]:
            for device in existing:
                self._free_slots[device][row] = free[device] = free[device] - sign * milli
            self._holder_counts[len(existing) if milli == WHOLE else 0][row] += sign
        self._unsummarized[row] = free
        if self._states:
            self._states.pop(row, None)

    def free_on(self, row: int) -> list[int]:
        """Return the free milli of each device of a row."""
        return self._list(row).copy()

    def _list(self, row: int) -> list[int]:
        free = self._lists.get(row)
        if free is None:
            free = self._lists[row] = self._free[: self.count.item(row), row].tolist()
        return free

    def held(self, rows: IntArray) -> tuple[Int64Array, Int32Array, Int64Array]:
        """Snapshot the allocations on ``rows`` for :meth:`restore`."""
        return self._free[:, rows], self._holders[:, rows], self.summary[:, rows]

    def restore(self, rows: IntArray, held: tuple[Int64Array, Int32Array, Int64Array]) -> None:
        """Restore the allocations on ``rows``."""
        self._free[:, rows], self._holders[:, rows], self._summary[:, rows] = held
        for row in rows.tolist():
            self._lists.pop(row, None)
            self._unsummarized.pop(row, None)
            self._states.pop(row, None)

    def states(self, rows: Sequence[int]) -> list[DeviceState]:
        """Return the interned device state of each row."""
        found = list(map(self._states.get, rows))
        if None in found:
            return [self.state(row) for row in rows]
        return cast("list[DeviceState]", found)

    def state(self, row: int) -> DeviceState:
        """Return the device state of a row."""
        found = self._states.get(row)
        if found is None:
            model = self.models.values[self.model_ids.item(row)]
            found = self._states[row] = device_state(model, self._list(row))
        return found

    def fullest_fitting(self, row: int, request: GpuRequest) -> tuple[int, ...]:
        """Return the ``request.count`` fullest devices with ``request.milli`` free each; () if there are too few."""
        free, milli = self._lists.get(row) or self._list(row), request.milli
        if milli == WHOLE and request.count == 1:
            return (free.index(WHOLE),) if WHOLE in free else ()
        fitting = [device for device, amount in enumerate(free) if amount >= milli]
        fitting.sort(key=free.__getitem__)
        return tuple(fitting[: request.count]) if len(fitting) >= request.count else ()

    def grow(self, capacity: int) -> None:
        """Grow to ``capacity`` rows."""
        self._set_free(grown(self._free, capacity, NO_DEVICE))
        self._set_holders(grown(self._holders, capacity))
        self._set_summary(grown(self._summary, capacity))
        self.count = grown(self.count, capacity)
        self.memory = grown(self.memory, capacity)
        self.model_ids = grown(self.model_ids, capacity)

    def delete_row(self, row: int, count: int) -> None:
        """Delete ``row`` of ``count`` rows and shift the later ones up."""
        self._summary[:] = self.summary  # the pending updates are by row
        delete_row(self._free, row, count, NO_DEVICE)
        for array in (self._holders, self._summary, self.count, self.memory, self.model_ids):
            delete_row(array, row, count)
        self._lists.clear()
        self._states.clear()
        kept = [(other, gpus) for other, gpus in self.claimable_rows.items() if other != row]
        self.claimable_rows = {other - (other > row): gpus for other, gpus in kept}


@lru_cache(maxsize=256)
def _other_gpu_resources(resources: tuple[str, ...]) -> tuple[str, ...]:
    """Return the resources that seem to count GPUs or their parts, and that ksched does not read."""
    others = tuple(name for name in resources if suggests_gpus(name) and name not in GPU_RESOURCES)
    if set(resources).isdisjoint(GPU_RESOURCES):
        return others
    # Beside a known resource, most describe the same GPUs. NVIDIA's MIG instances and shared GPUs are further ones.
    return tuple(name for name in others if name.startswith("nvidia.com/mig-") or name.endswith(".shared"))
