"""The result of ``ksched.capacity`` on a snapshot of a Kubernetes cluster: a size for each pool."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import astuple, dataclass, field
from itertools import zip_longest

import pandas as pd

from ksched.common.encoding import printable
from ksched.common.nouns import count
from ksched.objects import Node
from ksched.sizing.limits import named
from ksched.sizing.result import Answer, Capacity

_MOST_REASONS = 5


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
    """

    pools: Mapping[str, PoolSize] = field(default_factory=dict)
    in_any_order: Mapping[str, int] | None = None
    lower_bound: int = 0
    nodes: tuple[Node, ...] = field(default=(), repr=False)
    placement: Mapping[str, str] = field(default_factory=dict, repr=False)
    unplaceable: Mapping[str, str] = field(default_factory=dict)
    unsaved: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, repr=False)
class PoolCapacity(Capacity):
    """The sizes that each policy needs for a snapshot. Its ``answers`` are :class:`PoolAnswer`.

    Attributes:
        present: The pool of each node that the cluster has now.
        drain: Whether pods stay on the nodes that are kept.
        survive: "node" or "zone" if there is room for the worst such loss.
        warnings: What could make the answers wrong.
    """

    answers: Mapping[str, PoolAnswer]
    present: Mapping[str, str] = field(default_factory=dict)
    drain: bool = False
    survive: str | None = None
    warnings: tuple[str, ...] = ()

    @property
    def pools(self) -> pd.DataFrame:
        """A row per policy and pool, with the fields of :class:`PoolSize`."""
        rows = [
            (policy, name, *astuple(pool)) for policy, one in self.answers.items() for name, pool in one.pools.items()
        ]
        return pd.DataFrame(rows, columns=["policy", "pool", "now", "needed", "lower_bound", "limit"])

    @property
    def node_actions(self) -> pd.DataFrame:
        """A row per policy and node, whose ``action`` is keep, remove or add."""
        rows = []
        for policy, answer in self.answers.items():
            kept = dict.fromkeys(node.name for node in answer.nodes)
            rows += [(policy, name, "keep" if name in kept else "remove") for name in self.present]
            rows += [(policy, name, "add") for name in kept if name not in self.present]
        return pd.DataFrame(rows, columns=["policy", "node", "action"])

    @property
    def placements(self) -> pd.DataFrame:
        """A row per policy and pod, with its node."""
        rows = [(policy, *pair) for policy, answer in self.answers.items() for pair in answer.placement.items()]
        return pd.DataFrame(rows, columns=["policy", "pod", "node"])

    def __repr__(self) -> str:
        how = "only the pods of removed nodes move" if self.drain else "all pods are scheduled afresh"
        loss = f", also after the loss of any {self.survive}" if self.survive else ""
        lines = [f"Fewest nodes on which every replica runs{loss} ({how})"]
        for policy, answer in self.answers.items():
            lines += ["", *self._lines(policy, answer)]
        lines += [*[""] * bool(self.warnings), *(f"! {text}" for text in self.warnings)]
        return printable("\n".join(lines))

    def _lines(self, policy: str, answer: PoolAnswer) -> Iterator[str]:
        size = f"{count(len(answer.nodes), 'node', ',')} instead of {len(self.present):,}"
        if answer.unsaved:
            size += f", without saving {count(len(answer.unsaved), 'pod', ',')}"
        if answer.unplaceable:
            size = f"no size is enough for {count(len(answer.unplaceable), 'pod', ',')}; the others need {size}"
        yield f"{policy}: {size} (lower bound {answer.lower_bound:,})"
        rows: list[tuple[str, ...]] = [("pool", "now", "needed", "lower bound", "what prevents one fewer")]
        rows += [(name, *(f"{n:,}" for n in astuple(pool)[:3]), pool.limit) for name, pool in answer.pools.items()]
        widths = [max(map(len, cells)) for cells in zip_longest(*rows)]
        for name, *numbers, limit in rows:
            cells = (cell.rjust(width) for cell, width in zip(numbers, widths[1:], strict=False))
            yield "  ".join(["", name.ljust(widths[0]), *cells, limit]).rstrip()
        if answer.in_any_order is None:
            yield "  If pods arrive in another order, some may stay pending at any size."
        elif more := [
            f"{size:,} in {name}" for name, size in answer.in_any_order.items() if size > answer.pools[name].needed
        ]:
            yield f"  If pods arrive in another order than by age, that may not do; plan for {', '.join(more)}."
        for title, pods in (("No node at any size", answer.unplaceable), ("No size can save", answer.unsaved)):
            by_reason: dict[str, list[str]] = {}
            for pod, reason in pods.items():
                by_reason.setdefault(reason, []).append(pod)
            for reason, names in list(by_reason.items())[:_MOST_REASONS]:
                yield f"  {title}: {named(names, 1)} ({reason})"
            if others := sum(map(len, list(by_reason.values())[_MOST_REASONS:])):
                yield f"  {title}: {count(others, 'other pod', ',')}, listed in pending.csv"

    @property
    def pending(self) -> pd.DataFrame:
        """A row per policy and pod that no size helps, with the reason."""
        answers = self.answers.items()
        rows = [(policy, *pair) for policy, one in answers for pair in (*one.unplaceable.items(), *one.unsaved.items())]
        return pd.DataFrame(rows, columns=["policy", "pod", "reason"])
