"""Host ports in use, by (protocol, port) and IP: few pods use any, so sparse maps beat columns."""

from __future__ import annotations

from collections.abc import Iterable

import numpy as np

from ksched.objects.host_ports import ANY_ADDRESS, HostPort
from ksched.tables.arrays import BoolArray, IntArray, add_count
from ksched.tables.column import NodeTableColumn
from ksched.tables.pod_view import PodView, SpecInfo


class PortColumns(NodeTableColumn):
    """(protocol, port) -> ip -> row -> number of pods holding it; ``sidecars`` counts their ports too."""

    def __init__(self, *, sidecars: bool = True) -> None:
        self._sidecars = sidecars
        self._used: dict[tuple[str, int], dict[str, dict[int, int]]] = {}

    def tracks(self, info: SpecInfo) -> bool:
        return bool(info.host_ports or info.sidecar_ports)

    def hold_pod(self, row: int, node_name: str, pod: PodView, devices: tuple[int, ...], sign: int) -> None:
        info = pod.info
        self.hold(row, info.host_ports, sign)
        if info.sidecar_ports and self._sidecars:
            self.hold(row, info.sidecar_ports, sign)

    def hold(self, row: int, ports: Iterable[HostPort], sign: int) -> None:
        """Allocate (sign +1) or release (-1) ``ports`` on ``row``."""
        for ip, protocol, port in ports:
            add_count(self._used.setdefault((protocol, port), {}).setdefault(ip, {}), row, sign)

    def conflicts(self, wanted: Iterable[HostPort], rows: IntArray | None, n: int) -> BoolArray:
        """Return the rows with a port conflict; 0.0.0.0 conflicts with every IP (upstream: HostPortInfo)."""
        holders = [
            used_rows
            for ip, protocol, port in wanted
            for used_ip, used_rows in self._used.get((protocol, port), {}).items()
            if used_rows and (ip == used_ip or ANY_ADDRESS in (ip, used_ip))
        ]
        if rows is None:
            taken = np.zeros(n, dtype=np.bool_)
            for holder in holders:
                taken[list(holder)] = True
            return taken
        return np.array([any(row in holder for holder in holders) for row in rows.tolist()], dtype=np.bool_)

    def grow(self, capacity: int) -> None:
        """Do nothing: a sparse map has no capacity."""

    def delete_row(self, row: int, count: int) -> None:
        """Delete ``row`` and shift the later ones up."""
        for by_ip in self._used.values():
            for ip, rows in by_ip.items():
                by_ip[ip] = {r - (r > row): count for r, count in rows.items() if r != row}
