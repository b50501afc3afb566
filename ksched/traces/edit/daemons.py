"""Keep the versions of a DaemonSet together in an edit. Each is a workload with one row in ``pods``."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.traces.schema import WorkloadKind
from ksched.traces.trace import Array, column, valid, with_column, workload_rows
from ksched.traces.usage_windows import pod_rows


def version_rows(tables: Mapping[str, pa.Table]) -> list[Array]:
    """List the rows of ``pods`` of each DaemonSet that has several."""
    is_daemon = column(tables["workloads"], "kind") == WorkloadKind.DAEMON.value
    groups: defaultdict[tuple[str, str], list[int]] = defaultdict(list)
    for row in np.flatnonzero(is_daemon[workload_rows(tables)]).tolist():
        metadata = json.loads(tables["pods"]["metadata"][row].as_py() or "{}")
        if "owner" in metadata:
            groups[metadata.get("namespace"), metadata.get("variantOf", metadata["owner"]["name"])].append(row)
    return [np.array(rows) for rows in groups.values() if len(rows) > 1]


def with_past_versions(tables: Mapping[str, pa.Table], is_over: Array, is_kept: Array) -> pa.Table:
    """Give the usage of each version that ``is_over`` to one that is kept, as a past that no node replays."""
    usage = tables["usage"]
    pods = tables["pods"]
    heirs = np.full(pods.num_rows + 1, -1)  # the last is for the windows of no pod
    for rows in version_rows(tables):
        if is_kept[rows].any():
            heirs[rows[is_over[rows]]] = column(pods, "pod_id")[rows[is_kept[rows]][0]]
    if heirs.max() < 0:
        return usage
    ids = heirs[pod_rows(usage, pods)]
    is_passed = (ids >= 0) & valid(usage, "node")
    nodes = usage["node"].cast(pa.utf8())
    former = pc.binary_join_element_wise(nodes, usage["subject_id"].cast(pa.utf8()), "/")
    usage = with_column(usage, "node", pc.if_else(is_passed, former, nodes).combine_chunks().dictionary_encode())
    return with_column(usage, "subject_id", np.where(is_passed, ids, column(usage, "subject_id")))
