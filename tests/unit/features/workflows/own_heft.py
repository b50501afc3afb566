"""HEFT as a user would write it, for one workflow on nodes that run one job at a time."""

import numpy as np


class OwnHeft:
    name = "OwnHeft"
    queues = None

    def map_workflow(self, graph):
        times, sources, targets, transfers = graph.run_times(), graph.sources, graph.targets, graph.transfer_s
        ranks = times.mean(1)
        for _ in range(len(graph)):
            np.maximum.at(ranks, sources, times.mean(1)[sources] + transfers + ranks[targets])
        node_of, ends = np.zeros(len(graph), dtype=int), np.zeros(len(graph))
        busy = [[] for _ in times[0]]
        for job in np.argsort(-ranks.round(9), kind="stable"):
            parents = sources[targets == job]
            begins = []
            for node, intervals in enumerate(busy):
                begin = (ends[parents] + transfers[targets == job] * (node_of[parents] != node)).max(initial=0)
                for first, last, _ in sorted(intervals):
                    if begin + times[job, node] > first:
                        begin = max(begin, last)
                begins.append(begin)
            node = node_of[job] = np.argmin(begins + times[job])
            ends[job] = begins[node] + times[job, node]
            busy[node].append((begins[node], ends[job], job))
        return [[job for _, _, job in sorted(intervals)] for intervals in busy], ends

    def plan_jobs(self, plan, jobs, nodes):
        if self.queues is None:
            self.queues, ends = self.map_workflow(jobs.graph)
            plan.record(makespan=ends.max())
        for node, queue in enumerate(self.queues):
            rows = np.flatnonzero(jobs.graph_index == queue[0]) if queue else ()
            if len(rows) and plan.start(rows[0], among=np.arange(len(nodes)) == node):
                queue.pop(0)
