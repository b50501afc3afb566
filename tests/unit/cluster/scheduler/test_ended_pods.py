"""What ``pod_ended`` is shown: the outcome and the run time, equal on both paths."""

import numpy as np
import pytest

import ksched


class Witness:
    name = "Witness"

    def observe(self, objects):
        self.objects = objects

    def score(self, cycle, pod, nodes):
        return np.zeros(len(nodes))

    def pod_ended(self, pod, node_name, phase):
        self.objects.record(cpu=pod.request("cpu"), node=node_name, phase=phase, ran_s=pod.ran_s)


def ended_pods(jobs, *, full_model):
    nodes = [{"name": "a", "cpu": 4, "mem_gb": 8}]
    result = ksched.evaluate(Witness, jobs, nodes=nodes, cluster={"full_model": full_model}, progress=False)
    return result.table("plugin_values")[["cpu", "node", "phase", "ran_s"]].to_numpy().tolist()


@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
def test_the_run_time_leaves_out_the_wait(full_model):
    jobs = [{"submit": 0, "run": 60, "cpu": 4, "mem_gb": 1}, {"submit": 5, "run": 7, "cpu": 3, "mem_gb": 1}]
    assert ended_pods(jobs, full_model=full_model) == [[4000, "a", "Succeeded", 60], [3000, "a", "Succeeded", 7]]


@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
def test_a_preempted_pod_has_the_time_that_it_ran(full_model):
    jobs = [
        {"submit": 0, "run": 600, "cpu": 4, "mem_gb": 1, "priority": 0},
        {"submit": 100, "run": 7, "cpu": 3, "mem_gb": 1, "priority": 10},
    ]
    assert ended_pods(jobs, full_model=full_model)[:2] == [[4000, "a", "Failed", 100], [3000, "a", "Succeeded", 7]]
