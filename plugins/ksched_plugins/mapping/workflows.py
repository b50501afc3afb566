"""HEFT, CPOP and PEFT: the usual baselines for workflows on machines that differ in speed."""

from __future__ import annotations

import numpy as np

from ksched.tables.arrays import FloatArray
from ksched_plugins.mapping.list_scheduling import ListScheduler, TimedJobGraph


def upward_ranks(workflow: TimedJobGraph) -> FloatArray:
    """Return the longest path from each job's start to the end, in mean run times and transfers."""
    ranks = workflow.mean_s.copy()
    for job in reversed(workflow.order):
        ranks[job] += max(
            (transfer_s + ranks[child] for child, transfer_s in workflow.children[job].items()), default=0
        )
    return ranks


def downward_ranks(workflow: TimedJobGraph) -> FloatArray:
    """Return the longest path from the beginning to each job's start."""
    ranks = np.zeros(len(workflow.order))
    for job in workflow.order:
        for child, transfer_s in workflow.children[job].items():
            ranks[child] = max(ranks[child], ranks[job] + workflow.mean_s[job] + transfer_s)
    return ranks


class HEFT(ListScheduler):
    """Heterogeneous earliest finish time: in the order of upward ranks, each job takes the gap where it ends first.

    Source: Topcuoglu, Hariri, Wu, IEEE Trans. Parallel Distrib. Syst. 13(3), 2002
    Claimed: a shorter makespan than earlier list schedulers, at less cost
    """

    name = "HEFT"

    def prioritize(self, workflow: TimedJobGraph) -> tuple[FloatArray, FloatArray]:
        return upward_ranks(workflow), np.zeros_like(workflow.times)


class CPOP(ListScheduler):
    """Critical path on a processor: that path runs on the node that is fastest for it, and other jobs as under HEFT.

    Jobs are ordered by the longest path through them. Those that arrive together have one critical path.

    Source: Topcuoglu, Hariri, Wu, IEEE Trans. Parallel Distrib. Syst. 13(3), 2002
    Claimed: makespans near those of HEFT
    """

    name = "CPOP"

    def prioritize(self, workflow: TimedJobGraph) -> tuple[FloatArray, FloatArray]:
        upward = upward_ranks(workflow)
        ranks = upward + downward_ranks(workflow)
        entries = sorted((job for job in workflow.order if not workflow.parents[job]), key=lambda job: -ranks[job])
        _, firsts = np.unique(workflow.arrivals_s[entries], return_index=True)
        penalties = np.zeros_like(workflow.times)
        for first in firsts.tolist():
            path = [entries[first]]
            while children := workflow.children[path[-1]]:
                # All critical jobs tie in rank, so that would not tell the path from a shortcut between them.
                remaining_s = {child: transfer_s + upward[child] for child, transfer_s in children.items()}
                path.append(max(remaining_s, key=remaining_s.__getitem__))
            totals = workflow.times[path].sum(0)
            # Among equally fast nodes, each path would otherwise take the first.
            if len(path) > 1 and np.isfinite(totals).any():
                fastest = np.flatnonzero(totals == totals.min())
                penalties[path] = np.inf
                penalties[path, fastest[first % len(fastest)]] = 0
        return ranks, penalties


class PEFT(ListScheduler):
    """Predict earliest finish time: each job takes the gap from which the workflow could end first on free nodes.

    Source: Arabnejad, Barbosa, IEEE Trans. Parallel Distrib. Syst. 25(3), 2014
    Claimed: a shorter makespan than HEFT on random graphs, in the same order of time
    """

    name = "PEFT"

    def prioritize(self, workflow: TimedJobGraph) -> tuple[FloatArray, FloatArray]:
        optimistic = np.zeros_like(workflow.times)
        for job in reversed(workflow.order):
            for child, transfer_s in workflow.children[job].items():
                rest = optimistic[child] + workflow.times[child]
                if np.isfinite(least := rest.min()):
                    np.maximum(optimistic[job], np.minimum(rest, least + transfer_s), out=optimistic[job])
        return optimistic.mean(1), optimistic
