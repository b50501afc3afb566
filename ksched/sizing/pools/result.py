"""The result of ``ksched.capacity`` on a snapshot of a Kubernetes cluster: a size for each pool."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import astuple, dataclass, field

import pandas as pd

from ksched.common.encoding import printable
from ksched.common.nouns import count
from ksched.common.terminal import Console, indented, plain_table
from ksched.features.freed_nodes.reasons import Reason, explain_reasons
from ksched.objects import Node
from ksched.sizing.pools.drain_script import Move
from ksched.sizing.pools.limits import named
from ksched.sizing.result import Answer, Capacity

_MAX_REASONS = 5
_UNLIMITED_WIDTH = 10_000


@dataclass(frozen=True)
class PoolSize:
    """One pool: its nodes ``now``, those ``needed``, a ``lower_bound`` for any policy, and what prevents one fewer."""

    now: int
    needed: int
    lower_bound: int
    limit: str


@dataclass(frozen=True)
class PoolAnswer(Answer):
    """What one policy needs. ``value`` is the total of the pools; None if some pods are ``unplaceable``.

    Attributes:
        pools: By name. They are sized without the unplaceable pods.
        in_any_order: Sizes, by pool, that were also enough when the workloads arrived in two random orders; None if
            no size was.
        lower_bound: The fewest nodes in all that any policy could need.
        nodes: The nodes at these sizes. Those that have to be added are named after one that they copy.
        placement: The node of each pod, by "namespace/name".
        unplaceable: The pods that find no node at any size, with the reason.
        unsaved: The pods that find no node after some loss at any size, with the reason.
        reasons: The nodes that stay whatever the other pods need, each with its ``rule`` and a ``text``.
        added: The pool of each node that has to be added.
        afresh: If pods were left in place to avoid new nodes, the size that scheduling them all afresh takes.
        in_place_for: If pods were left in place to leave room for a rollout or a Job, which one.
        losses: The rollouts and Jobs that work today and not on these nodes, with what happens. They are suspended
            or released, or no further node helps them.
        outages: For a drain, the services whose only ready pod moves.
        unprotected: For a drain, those whose several ready pods all move, and no budget keeps one of them up.
        drain_steps: For a drain, the nodes to remove in their order, each with its flags for ``kubectl drain``.
        first_moves: The groups of pods that have to move before that, one after the other, since others could take
            their places. Each has its ``pods`` by "namespace/name", and the ``owners`` to wait for.
        assumptions: For a drain, the rows with which its script recognizes the cluster.
    """

    pools: Mapping[str, PoolSize] = field(default_factory=dict)
    in_any_order: Mapping[str, int] | None = None
    lower_bound: int = 0
    nodes: tuple[Node, ...] = field(default=(), repr=False)
    placement: Mapping[str, str] = field(default_factory=dict, repr=False)
    unplaceable: Mapping[str, str] = field(default_factory=dict)
    unsaved: Mapping[str, str] = field(default_factory=dict)
    reasons: Mapping[str, Reason] = field(default_factory=dict, repr=False)
    added: Mapping[str, str] = field(default_factory=dict, repr=False)
    afresh: int | None = None
    drain_steps: Mapping[str, tuple[str, ...]] = field(default_factory=dict, repr=False)
    first_moves: tuple[Move, ...] = field(default=(), repr=False)
    in_place_for: str | None = None
    losses: Mapping[str, str] = field(default_factory=dict)
    outages: tuple[str, ...] = ()
    unprotected: tuple[str, ...] = ()
    assumptions: tuple[str, ...] = field(default=(), repr=False)


@dataclass(frozen=True, repr=False)
class PoolCapacity(Capacity):
    """The sizes that each policy needs for a snapshot. Its ``answers`` are :class:`PoolAnswer`.

    Attributes:
        present: The pool of each node that the cluster has now.
        drain: Whether pods stay on the nodes that are kept.
        survive: "node" or "zone" if there is room for the worst such loss.
        warnings: What could make the results wrong.
        pending_now: The number of replicas that have no node in the snapshot.
        unready_now: The number of those that have one and are not ready.
        prices: The hourly price of each present or added node; empty without prices.
        has_script: False if the drain must not be carried out, since the disruption budgets are unknown.
    """

    answers: Mapping[str, PoolAnswer]
    present: Mapping[str, str] = field(default_factory=dict)
    drain: bool = False
    survive: str | None = None
    warnings: tuple[str, ...] = ()
    pending_now: int = 0
    unready_now: int = 0
    prices: Mapping[str, float] = field(default_factory=dict)
    has_script: bool = True

    @property
    def pools(self) -> pd.DataFrame:
        """A row per policy and pool, with the fields of :class:`PoolSize`."""
        rows = [
            (policy, name, *astuple(pool)) for policy, one in self.answers.items() for name, pool in one.pools.items()
        ]
        return pd.DataFrame(rows, columns=["policy", "pool", "now", "needed", "lower_bound", "limit"])

    @property
    def node_actions(self) -> pd.DataFrame:
        """A row per policy and node, whose ``action`` is keep, remove or add.

        ``reason`` says why a node is kept, and ``rule`` names a reason other than the pods' need for it. In a drain,
        ``step`` numbers the nodes to remove. With prices, ``price`` has the hourly one.
        """
        rows: list[tuple[object, ...]] = []
        for policy, answer in self.answers.items():
            kept = dict.fromkeys(node.name for node in answer.nodes)
            steps = {name: step for step, name in enumerate(answer.drain_steps, 1)}
            for name, pool in self.present.items():
                if name in kept:
                    reason = answer.reasons.get(name, Reason("", answer.pools[pool].limit))
                    rows.append((policy, name, "keep", pool, reason.text, reason.rule, None))
                else:
                    rows.append((policy, name, "remove", pool, "", "", steps.get(name)))
            rows += [
                (policy, name, "add", pool, answer.pools[pool].limit, "", None) for name, pool in answer.added.items()
            ]
        columns = ["policy", "node", "action", "pool", "reason", "rule", "step"]
        actions = pd.DataFrame(rows, columns=columns).astype({"step": "Int64"})
        if self.prices:
            actions["price"] = actions["node"].map(self.prices)
        return actions

    @property
    def placements(self) -> pd.DataFrame:
        """A row per policy and pod, with its node."""
        rows = [(policy, *pair) for policy, answer in self.answers.items() for pair in answer.placement.items()]
        return pd.DataFrame(rows, columns=["policy", "pod", "node"])

    def __repr__(self) -> str:
        how = "only the pods of removed nodes move" if self.drain else "all pods are scheduled afresh"
        loss = f", also after the loss of any {self.survive}" if self.survive else ""
        lines = [f"Fewest nodes on which every replica runs{loss} ({how})"]
        if self.pending_now:
            lines.append(f"Currently, there is no node for {count(self.pending_now, 'replica', ',')}.")
        elif self.unready_now:
            lines.append(
                f"Currently, every replica has a node, including {count(self.unready_now, 'unready pod', ',')}."
            )
        else:
            lines.append(f"Currently, every replica runs on the present {count(len(self.present), 'node', ',')}.")
        for policy, answer in self.answers.items():
            # A sentence that holds for an earlier policy too is not repeated.
            repeated = {f"  {sentence}" for sentence in explain_reasons(answer.reasons, "--release")} & set(lines)
            lines += ["", *(line for line in self._lines(policy, answer) if line not in repeated)]
        lines += [*[""] * bool(self.warnings), *(f"! {text}" for text in self.warnings)]
        return printable("\n".join(lines))

    def _lines(self, policy: str, answer: PoolAnswer) -> Iterator[str]:
        size = f"{count(len(answer.nodes), 'node', ',')} instead of {len(self.present):,}"
        if answer.unplaceable:
            size = f"no size is enough for {count(len(answer.unplaceable), 'pod', ',')}; the others need {size}"
        yield f"{policy}: {size} (lower bound {answer.lower_bound:,})"
        if cost := self._cost_change(answer):
            yield f"  They cost {cost}."
        yield from _pool_table(answer.pools)
        yield from (f"  {sentence}" for sentence in self._explanations(answer))
        if answer.in_any_order is None:
            yield "  If pods arrive in another order, some may stay pending at any size."
        elif more := [
            f"{size:,} in {name}" for name, size in answer.in_any_order.items() if size > answer.pools[name].needed
        ]:
            yield f"  If pods arrive in another order than by age, you may need {', '.join(more)}."
        for title, pods in (
            ("At no size is there a node for", answer.unplaceable),
            (f"After the loss of a {self.survive}, no size has a node for", answer.unsaved),
        ):
            by_reason: dict[str, list[str]] = {}
            for pod, reason in pods.items():
                by_reason.setdefault(reason, []).append(pod)
            for reason, names in list(by_reason.items())[:_MAX_REASONS]:
                yield f"  {title} {named(names, 1)} ({reason})."
            if others := sum(map(len, list(by_reason.values())[_MAX_REASONS:])):
                yield f"  {title} {count(others, 'other pod', ',')}, listed in pending.csv."

    def _explanations(self, answer: PoolAnswer) -> Iterator[str]:
        if answer.afresh is not None:
            yield (
                f"Running pods stay in place. Scheduled afresh by age they would take {answer.afresh:,} nodes, which "
                "is a fact about that order, not a need."
            )
        if answer.in_place_for is not None:
            yield f"Running pods stay in place. Scheduled afresh, they would leave no room for {answer.in_place_for}."
        if emptied := [name for name, pool in answer.pools.items() if not pool.needed]:
            yield f"The plan empties {named(emptied)}. If work that is not in the dump needs a pool, use --keep POOL."
        if first := [pod for move in answer.first_moves for pod in move.pods]:
            yield f"The drain first moves {named(first)}, whose places other pods could take."
        if answer.outages:
            yield f"These services are down while their only pod moves: {', '.join(answer.outages)}."
        if answer.unprotected:
            names = ", ".join(answer.unprotected)
            yield f"These may be down, since all their pods move and no disruption budget keeps one up: {names}."
        yield from explain_reasons(answer.reasons, "--release")
        for effect in dict.fromkeys(answer.losses.values()):
            purposes = [purpose for purpose, own in answer.losses.items() if own == effect]
            yield f"The plan leaves no room for {', '.join(purposes)}: {effect}."

    @property
    def pending(self) -> pd.DataFrame:
        """A row per policy and pod that no size helps, with the reason."""
        answers = self.answers.items()
        rows = [(policy, *pair) for policy, one in answers for pair in (*one.unplaceable.items(), *one.unsaved.items())]
        return pd.DataFrame(rows, columns=["policy", "pod", "reason"])


def _pool_table(pools: Mapping[str, PoolSize]) -> list[str]:
    table = plain_table("pool", numbers=("now", "needed", "lower bound"))
    table.add_column("what prevents one fewer")
    for name, pool in pools.items():
        table.add_row(name, f"{pool.now:,}", f"{pool.needed:,}", f"{pool.lower_bound:,}", pool.limit)
    lines = Console(width=_UNLIMITED_WIDTH).render_lines(indented(table), pad=False)
    return ["".join(segment.text for segment in line).rstrip() for line in lines]
