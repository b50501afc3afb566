"""Notice when pod slots, rather than resources, made pods wait."""

from __future__ import annotations

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.traces.trace import column

_SHORTEST_WAIT_US = 1_000_000
"""A shorter time until the binding is the control plane's latency."""
_NOTABLE_SHARE = 0.1
_NEVER = 2**62


def slot_warnings(pods: pa.Table, nodes: pa.Table) -> list[str]:
    """Warn if many of the pods that waited arrived while the node that they got had no free slot."""
    created = column(pods, "t_create_us")
    bound = column(pods, "t_scheduled_us", _NEVER)
    waited = (bound < _NEVER) & (bound - created > _SHORTEST_WAIT_US)
    if not waited.any():
        return []
    ended = column(pods, "t_end_us", _NEVER)
    node_rows = pc.index_in(pods["node"].cast(pa.utf8()), nodes["node"]).fill_null(-1).to_numpy()
    order = np.argsort(node_rows, kind="stable")
    bounds = np.searchsorted(node_rows[order], np.arange(nodes.num_rows + 1))
    slots = column(nodes, "pods")
    blocked = 0
    limits = set()
    for row in np.flatnonzero(np.diff(bounds) > slots).tolist():
        own = order[bounds[row] : bounds[row + 1]]
        arrivals = created[own[waited[own]]]
        came = np.searchsorted(np.sort(bound[own]), arrivals, side="right")
        left = np.searchsorted(np.sort(ended[own]), arrivals, side="right")
        if count := int((came - left >= slots[row]).sum()):
            blocked += count
            limits.add(int(slots[row]))
    if blocked < _NOTABLE_SHARE * waited.sum():
        return []
    return [
        f"pods waited for pod slots: nodes were full at {' or '.join(map(str, sorted(limits)))} pods; for more, give "
        "the node table a column max_pods, or set `replay: {max_pods: 500}` if it has none"
    ]
