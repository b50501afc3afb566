"""Count over time the services that one failure would take down."""

from __future__ import annotations

import math

import numpy as np
import pandas as pd

from ksched.report.data.column_arrays import columns_of
from ksched.report.data.measured_time import timeline_of
from ksched.report.data.nodes_in_use import Steps, sum_steps, workload_stays
from ksched.report.data.results import RunTables, is_among, once_a_run


@once_a_run
def concentrated_services(replay: RunTables, domain: str) -> Steps | None:
    """Count the services with several placed replicas that share one "node" or "zone".

    Returns None if no service has several replicas, or if the nodes are not in several zones.
    """
    jobs = columns_of(replay, "job_records")
    is_replicated = ~jobs.is_known("nominal_s") & (jobs.ints("replicas") > 1)
    if not is_replicated.any() or (domain == "zone" and replay.nodes["zone"].nunique() < 2):
        return None
    stays = workload_stays(replay)
    stays = stays[is_among(stays["job"], jobs["job"][is_replicated])]
    if not len(stays):
        return None
    places = stays["node"].astype(str)
    if domain == "zone":
        places = places.map(dict(zip(replay.nodes["node"], replay.nodes["zone"], strict=True)))
    changes = pd.DataFrame(
        {
            "service": np.tile(pd.factorize(stays["job"])[0], 2),
            "place": np.tile(pd.factorize(places)[0], 2),
            "t": np.concatenate([stays["begin"], stays["end"]]),
            "replicas": np.repeat([1, -1], len(stays)),
        }
    )
    by_place = changes.groupby(["service", "place", "t"]).sum()
    after = by_place.groupby(["service", "place"])["replicas"].cumsum()
    by_place["places"] = np.sign(after) - np.sign(after - by_place["replicas"])
    states = by_place.groupby(["service", "t"]).sum().groupby("service").cumsum()
    times = states.index.get_level_values("t").to_numpy()
    # A service's last state has no replicas, so each of these is followed by another of the same service.
    rows = np.flatnonzero((states["replicas"] > 1) & (states["places"] == 1))
    return sum_steps(times[rows], times[rows + 1], np.ones(len(rows), dtype=np.int64))


def final_node_share(run: RunTables) -> float:
    """Return the mean percentage of a replicated service on its fullest node, after the last measured arrival."""
    replay = run.replay
    stays = workload_stays(replay)
    jobs = replay.job_records
    # The last pod may be placed a moment after its arrival.
    time_us = min(max(timeline_of(replay).last_us - 1, stays["begin"].max()), run.interval_us[1] - 1)
    is_service = is_among(stays["job"], jobs["job"][jobs["nominal_s"].isna()])
    placed = stays[is_service & (stays["begin"] <= time_us) & (stays["end"] > time_us)]
    replicas = placed.groupby(["job", "node"], observed=True).size().groupby("job", observed=True)
    shares = (replicas.max() / replicas.sum())[replicas.sum() > 1]
    return 100 * float(shares.mean()) if len(shares) else math.nan
