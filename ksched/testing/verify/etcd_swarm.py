"""Randomized testing of etcd's guarantees under random requests and faults.

    python -m ksched.testing.verify.etcd_swarm --seeds 0:10000 --jobs 2
    python -m ksched.testing.verify.etcd_swarm --seeds 17           one seed, the same again

A seed determines the cluster (size, delays, how often it takes snapshots), what its clients ask, and what goes
wrong. Checked inside: election safety, leader completeness, log matching, state-machine safety, leases. Checked from
outside: linearizability of each key, no acknowledged write lost, old reads true to their revision, and that watches
deliver all events, once, in order, across failures. And that a cluster whose faults have ended serves again.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from typing import Annotated

import numpy as np
import typer

from ksched.cluster.etcd.errors import EtcdError
from ksched.cluster.etcd.member import Proposal
from ksched.cluster.etcd.ops import FROM_KEY, Event, WatchBatch
from ksched.cluster.etcd.server import Etcd, EtcdConfig
from ksched.cluster.etcd.store import Store
from ksched.sim.delays import Uniform
from ksched.sim.disk import DiskConfig
from ksched.sim.kernel import MILLISECOND, SECOND, Kernel
from ksched.sim.network import LinkQuality
from ksched.sim.streams import Streams
from ksched.testing.verify.etcd_clients import KEYS, ClientCall, Clients, Watched
from ksched.testing.verify.etcd_faults import FaultInjector
from ksched.testing.verify.etcd_invariants import Invariants
from ksched.testing.verify.linearizability import is_linearizable
from ksched.testing.verify.swarm import SeedResult, Violation, run_and_report, violation_of

_FAULT_PERIOD = 3 * SECOND
_RECOVERY = 6 * SECOND
_CLIENTS = 4


def run(seed: int) -> SeedResult:
    """Run and check one history with faults."""
    outcome = SeedResult(seed)
    outcome.violation = violation_of(partial(_play, outcome))
    return outcome


def draw_config(rng: np.random.Generator) -> EtcdConfig:
    """Draw a configuration with short timeouts, so that a short history has many events."""
    return EtcdConfig(
        members=(1, 3, 3, 3, 3, 5)[int(rng.integers(6))],
        network=Uniform(low=0, high=int(rng.integers(2 * MILLISECOND))),
        peers=LinkQuality(delay=Uniform(low=0, high=int(rng.integers(1, 10 * MILLISECOND)))),
        disk=DiskConfig(sync=Uniform(low=0, high=int(rng.integers(1, 10 * MILLISECOND)))),
        heartbeat=30 * MILLISECOND,
        election=150 * MILLISECOND,
        snapshot_count=int(rng.integers(4, 40)),
        catch_up=int(rng.integers(8)),
        lease_check=100 * MILLISECOND,
        min_lease_ttl=1,
        max_append_bytes=int(rng.choice([30, 1024 * 1024])),
    )


def _play(outcome: SeedResult) -> None:
    """Run the fault and recovery periods, check the result, and fill in the statistics and the digest."""
    kernel, streams = Kernel(), Streams(outcome.seed)
    etcd = Etcd(kernel, streams, draw_config(streams.generator("swarm/config")))
    invariants = Invariants(kernel)
    etcd.group.observers.append(invariants)
    clients = Clients(kernel, etcd, streams.generator("swarm/clients"), _CLIENTS)
    injector = FaultInjector(kernel, etcd, streams.generator("swarm/faults"), 120 * MILLISECOND)
    while kernel.now < _FAULT_PERIOD:
        kernel.run(kernel.now + 200 * MILLISECOND)
        invariants.check_logs(etcd.group.members.values())
        invariants.check_states(etcd.group.members.values())
    clients.active = False
    injector.end()
    kernel.run(_FAULT_PERIOD + _RECOVERY)
    before = len(clients.calls)
    clients.read_all()
    kernel.run(_FAULT_PERIOD + _RECOVERY + SECOND)
    if any(call.end is None for call in clients.calls[before:]):
        raise Violation("recovery", "the cluster does not serve although nothing is wrong with it any more")
    outcome.counts["faults"] = injector.events
    outcome.counts["elections"] = invariants.elections
    outcome.counts["entries"] = len(invariants.entries)
    outcome.counts["requests"] = len(clients.calls)
    outcome.counts["unanswered"] = sum(call.end is None for call in clients.calls)
    outcome.counts["watch batches"] = sum(len(watched.batches) for watched in clients.watched)
    check_end(etcd, invariants, clients.calls, clients.watched)
    outcome.digest = hashlib.blake2b(repr((clients.calls, clients.watched)).encode(), digest_size=16).hexdigest()


def check_end(etcd: Etcd, invariants: Invariants, calls: list[ClientCall], watched: list[Watched]) -> None:
    """Check members, and client observations against the applied log, after recovery; raise Violation on failure."""
    invariants.check_logs(etcd.group.members.values())
    invariants.check_states(etcd.group.members.values())
    leader = etcd.group.leader()
    # A removed member need not have every entry.
    voters = leader.node.raft.tracker.configuration.voters if leader is not None else frozenset[int]()
    entries = invariants.entries
    # The search grows with every request whose outcome is open. Those that were never applied can be left out: if
    # the answers made sense only with one of them, they would still be wrong.
    done = {id(entry.op) for entry in entries if isinstance(entry, Proposal)}
    for key in KEYS:
        own = [one for one in calls if one.request[0] == key and not one.local]
        operations = [one.operation() for one in own if one.end is not None or id(one.op) in done]
        if not is_linearizable(operations):
            raise Violation("linearizability", f"no order of the requests for {key!r} explains their answers")
    truth = _Oracle(entries)
    for one in calls:
        if one.end is not None:
            truth.check_answer(one)
    for one_watch in watched:
        truth.check_watch(one_watch, cut_short=one_watch.member is not None and one_watch.member not in voters)


class _Oracle:
    """The expected history, obtained by replaying the applied log into a separate store."""

    def __init__(self, entries: Iterable[object]) -> None:
        store = Store()
        self.batches: dict[int, WatchBatch] = {}
        self.values: dict[bytes, list[tuple[int, object]]] = {key: [(0, None)] for key in KEYS}
        store.watch(self._note, FROM_KEY, FROM_KEY, prev_kv=True)
        for entry in entries:
            if isinstance(entry, Proposal):
                with suppress(EtcdError):
                    store.apply(entry.op)
        self.store = store

    def _note(self, batch: WatchBatch) -> None:
        self.batches[batch.revision] = batch
        for event in batch.events:
            if event.kv.key in self.values:
                value = None if event.is_delete else event.kv.value
                self.values[event.kv.key].append((batch.revision, value))

    def value_at(self, key: bytes, revision: int) -> object:
        """Return the value of ``key`` at ``revision``."""
        return next(value for at, value in reversed(self.values[key]) if at <= revision)

    def check_answer(self, call: ClientCall) -> None:
        """Check a read or an acknowledged write against the value at its revision."""
        key, kind = call.request[:2]
        if kind == "read":
            expected = call.result
        elif kind == "write" or call.result:
            expected = call.request[-1]
        else:
            return
        found = self.value_at(key, call.revision) if call.revision <= self.store.revision else "nothing"
        if found != expected:
            check = "reads" if kind == "read" else "no acknowledged write lost"
            raise Violation(check, f"{call.request} gave {expected!r} at revision {call.revision}, not {found!r}")

    def check_watch(self, watched: Watched, *, cut_short: bool) -> None:
        """Check that a watch received all events once and in order, with previous values if requested."""
        received = [batch for batch in watched.batches if not batch.canceled]
        ended = len(received) < len(watched.batches)
        first = watched.start or (received[0].revision if received else self.store.revision + 1)
        expected = [batch for revision, batch in sorted(self.batches.items()) if revision >= first]
        if ended and not watched.batches[-1].compact_revision > 0:
            raise Violation("watches", "a watch ended for no reason, or went on after its end")
        if ended or cut_short:
            expected = expected[: len(received)]
        if [batch.revision for batch in received] != [batch.revision for batch in expected]:
            raise Violation(
                "watches", _difference(watched, [b.revision for b in received], [b.revision for b in expected])
            )
        for batch, truth in zip(received, expected, strict=True):
            if not all(map(partial(_same_event, watched.prev_kv), batch.events, truth.events)):
                raise Violation("watches", f"at revision {batch.revision} a watch was told {batch}, not {truth}")


def _same_event(with_previous: bool, received: Event, truth: Event) -> bool:
    if received.kv != truth.kv:
        return False
    # The previous version may have been compacted by the time a late watch requests it.
    return received.prev_kv is None or (with_previous and received.prev_kv == truth.prev_kv)


def _difference(watched: Watched, received: list[int], expected: list[int]) -> str:
    if sorted(set(received)) != received:
        return f"a watch was told revisions twice or out of order: {received}"
    missing = sorted(set(expected) - set(received))
    extra = sorted(set(received) - set(expected))
    return f"a watch from revision {watched.start} was not told {missing}, and was told {extra} for nothing"


# -- command --------------------------------------------------------------------------------------------------


def main(
    seeds: Annotated[str, typer.Option(help="A range A:B of seeds, or one seed.")] = "0:300",
    jobs: Annotated[int, typer.Option(min=1, help="Processes to use.")] = 1,
) -> None:
    """Run histories under faults and say what was checked."""
    run_and_report(run, seeds, jobs, "ksched.testing.verify.etcd_swarm")


if __name__ == "__main__":
    typer.run(main)
