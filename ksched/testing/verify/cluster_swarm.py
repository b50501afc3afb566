"""Randomized testing of a cluster's invariants under random users and faults.

    python -m ksched.testing.verify.cluster_swarm --seeds 0:10000 --jobs 2
    python -m ksched.testing.verify.cluster_swarm --seeds 17           one seed, the same again

A seed determines the cluster (nodes, zones, members of etcd, latencies), user actions and faults. When all faults have
ended the cluster gets time to settle, and is checked (:mod:`ksched.testing.verify.cluster_invariants`).
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Callable
from typing import Annotated, Any, get_args

import numpy as np
import typer

from ksched.features.faults.feature import FaultsFeature
from ksched.features.faults.options import FaultsOptions, FaultSpec
from ksched.framework import load_configuration
from ksched.runs.builder import AssembledCluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.feature import Setup
from ksched.runs.source import Source
from ksched.sim.kernel import MINUTE, SECOND
from ksched.sim.streams import Streams
from ksched.testing.verify.cluster_invariants import check
from ksched.testing.verify.cluster_record import ComponentSpy, Record
from ksched.testing.verify.cluster_users import ZONES, Users
from ksched.testing.verify.swarm import SeedResult, run_and_report, violation_of

_MEAN_PAUSE = 2 * SECOND
_MEAN_LENGTH = 5 * SECOND


def _any_of(*values: Any) -> Callable[[np.random.Generator], Any]:
    return lambda rng: values[int(rng.integers(len(values)))]


_VALUES: dict[str, Callable[[np.random.Generator], Any]] = {
    "share": _any_of(0.3, 0.6, 1),
    "zone": _any_of(*ZONES),
    "component": _any_of("scheduler", "controllers"),
    "member": _any_of(1, 2, 3),
    "delay": _any_of({"kind": "uniform", "high": "300ms"}, "2s"),
    "sync": _any_of("50ms", "500ms"),
    "bandwidth": _any_of(0, 0.1),
}
"""Value generators by fault key. Each fault gets its required keys and one optional key."""


def draw_faults(rng: np.random.Generator, members: int, end: int) -> FaultsOptions:
    """Draw faults that are over by ``end`` (ns), for an etcd of size ``members``."""
    schedule: list[dict[str, Any]] = []
    time = int(rng.exponential(_MEAN_PAUSE))
    while time < end - SECOND:
        kind = _any_of(*FaultSpec.model_fields)(rng)
        keys = _draw_keys(kind, rng)
        if keys.get("member", 0) <= members:
            length = min(SECOND // 10 + int(rng.exponential(_MEAN_LENGTH)), end - time)
            schedule.append({"at": time, "for": length, kind: keys})
        time += int(rng.exponential(_MEAN_PAUSE))
    return FaultsOptions.model_validate({"schedule": schedule})


def _draw_keys(kind: str, rng: np.random.Generator) -> dict[str, Any]:
    model = get_args(FaultSpec.model_fields[kind].annotation)[0]
    wanted = [key for key, field in model.model_fields.items() if field.is_required()]
    others = [key for key in model.model_fields if key not in wanted and key in _VALUES]
    if others:
        wanted.append(_any_of(*others)(rng))
    return {key: _VALUES[key](rng) for key in wanted}


_FAULT_PERIOD = 20 * SECOND
_SETTLING = 10 * MINUTE


def run(seed: int) -> SeedResult:
    """Run and check one history with faults."""
    outcome = SeedResult(seed)

    def history() -> None:
        record = play(seed, outcome.counts)
        outcome.digest = _digest(record)
        check(record)

    outcome.violation = violation_of(history)
    return outcome


def draw_options(rng: np.random.Generator) -> ClusterOptions:
    """Draw cluster options with short timeouts, so that a short history has many events."""

    def delay(most_ms: int) -> Any:
        return {"kind": "uniform", "high": f"{int(rng.integers(1, most_ms))}ms"} if slow else "0s"

    slow = bool(rng.random() < 0.5)
    return ClusterOptions.model_validate(
        {
            "etcd": {
                "members": int(rng.choice([1, 3])),
                "heartbeat": "100ms",
                "election": "500ms",
                "snapshot_count": int(rng.integers(20, 1000)),
                "catch_up": int(rng.integers(10)),
            },
            "apiserver": {
                "request": delay(20),
                "response": delay(20),
                "watch": delay(200),
                "compaction_interval": str(rng.choice(["5s", "5m"])),
                "default_toleration_seconds": 3,
            },
            "controllers": {
                "max_delay": "10s",
                "job_backoff": "1s",
                "job_max_backoff": "5s",
                "expectations_timeout": "20s",
                "node_monitor_period": "1s",
                "node_monitor_grace_period": "3s",
                "node_startup_grace_period": "10s",
                "node_eviction_rate": 2,
                "secondary_node_eviction_rate": 1,
            },
            "kubelet": {"initial_backoff": "1s", "max_backoff": "5s"},
            "runtime": {"run_pod_sandbox": delay(500), "stop_container": delay(3000)},
            "scheduler": {"decision": delay(20), "instances": int(rng.choice([1, 2]))},
        }
    )


def play(seed: int, counts: Counter[str] | None = None) -> Record:
    """Run the fault and recovery periods and return the record; write statistics to ``counts``."""
    counts = Counter() if counts is None else counts
    streams = Streams(seed)
    options = draw_options(streams.generator("swarm/options"))
    drawn = draw_faults(streams.generator("swarm/faults"), options.etcd.members, _FAULT_PERIOD)
    spy = ComponentSpy()
    with spy.noted():
        cluster = AssembledCluster(Setup(options.model_copy(update={"faults": drawn}), load_configuration({}), seed))
        record = Record(cluster, spy)
        users = Users(cluster, record, streams.generator("swarm/users"), SECOND)
        cluster.populate(Source(()))
        cluster.run(_FAULT_PERIOD)
        users.end()
        cluster.run(_FAULT_PERIOD + _SETTLING)
    if (faults := cluster.feature(FaultsFeature)) is not None:
        counts["faults"] = len(faults.injector.records)
    counts["requests"] = users.requests
    counts["revisions"] = record.store.revision
    counts["pods"] = len(record.ran)
    return record


def _digest(record: Record) -> str:
    seen = hashlib.blake2b(digest_size=16)
    for key, versions in record.versions.items():
        seen.update(repr((key, [version[:2] for version in versions])).encode())
    return seen.hexdigest()


def main(
    seeds: Annotated[str, typer.Option(help="A range A:B of seeds, or one seed.")] = "0:300",
    jobs: Annotated[int, typer.Option(min=1, help="Processes to use.")] = 1,
) -> None:
    """Run histories under faults and say what was checked."""
    run_and_report(run, seeds, jobs, "ksched.testing.verify.cluster_swarm")


if __name__ == "__main__":
    typer.run(main)
