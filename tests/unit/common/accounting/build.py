"""Result tables written by hand, with times in seconds."""

import pyarrow as pa

from ksched.common.accounting.tables import replica_rows, replica_table

S = 1_000_000
_TYPES = {
    **dict.fromkeys(("job", "workload", "pod", "node", "outcome", "reason", "state", "cause"), pa.string()),
    **dict.fromkeys(("useful_s", "wasted_s", "nominal_s", "run_s", "work_s", "wait_s"), pa.float64()),
}
REQUESTS = {"cpu_milli": 1000, "memory_b": 1, "gpu_milli": 0}
_EVENTS = ("create", "scheduled", "running", "finished", "deleted", "end", "stopped")
POD = {
    **dict.fromkeys(("job", "workload", "pod"), "a"),
    "replica": 0,
    "index": 0,
    "node": "n0",
    "outcome": "bound",
    "reason": None,
    "useful_s": 0,
    "wasted_s": 0,
    **{f"t_{event}": None for event in _EVENTS},
    **REQUESTS,
}
REPLICA = {
    "job": "a",
    "workload": "a",
    "replica": 0,
    "t_submit": 0,
    "t_end": None,
    "state": None,
    "reason": None,
    "nominal_s": 50,
    **REQUESTS,
}


def table(defaults, rows):
    """Build a table from rows that override ``defaults``. A key such as ``t_end`` gives the column ``t_end_us``."""
    columns = {}
    for name, default in defaults.items():
        values = [row.get(name, default) for row in rows]
        if name == "t" or name.startswith("t_"):
            name, values = f"{name}_us", [None if value is None else value * S for value in values]
        columns[name] = pa.array(values, _TYPES.get(name, pa.int64()))
    return pa.table(columns)


def values(found, *names):
    """Return some columns row by row, naming and scaling times as :func:`table` does."""

    def column(name):
        if name.startswith("t_"):
            return [None if value is None else value / S for value in found[f"{name}_us"].to_pylist()]
        return found[name].to_pylist()

    return list(zip(*map(column, names), strict=True))


def attempt(created, bound, **keys):
    """Describe a pod that runs as soon as it is bound."""
    return {"t_create": created, "t_scheduled": bound, "t_running": bound, **keys}


def replicas_of(submitted, pods, end=100):
    """Build the table ``replicas`` of a run that ends at ``end``."""
    submitted = table(REPLICA, submitted)
    return replica_table(submitted, *replica_rows(table(POD, pods), submitted), end * S)
