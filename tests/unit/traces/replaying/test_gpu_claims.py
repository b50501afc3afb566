"""GPUs of a trace that pods claim: as many run at once as where pods request them, and every claim is given back."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.objects.apis.devices import ResourceClaim
from ksched.runs.simulation import Simulation
from ksched.traces.replaying.gpu_claims import gpu_template
from tests.unit.experiments.small import GIB, S, columns, experiment_file, make_trace

NODES = [{"gpu_count": 2, "gpu_model": "T4", "gpu_mem_b": 16 * GIB}, {"gpu_count": 4, "gpu_model": "A10"}, {}]
WHOLE = [{"gpu_count": count, "gpu_milli": 1000} for count in (2, 1, 4, 1, 2, 1, 3)]
SHARES = [{"gpu_count": 1, "gpu_milli": milli} for milli in (600, 600, 400, 500, 400, 1000, 700, 700, 700, 700)]
OF_MODEL = [{"gpu_count": 1, "gpu_milli": 1000, "gpu_models": ["T4"]} for _ in range(4)]


def planned(parent: Any, pods: list[dict[str, Any]], gpus: str, version: str = "1.36", **replay: Any) -> Any:
    folder = parent / gpus
    make_trace(folder, [{"cpu_milli": 100.0, "t_submit": i * S} | pod for i, pod in enumerate(pods)], nodes=NODES)
    trace = {"path": "trace", "replay": {"mode": "timestamp", "gpus": gpus, **replay}}
    file = experiment_file(folder, trace=trace, kubernetes=version, policy={"filter": ["GpuShare"]})
    return make_plan(load_experiment(file)).selected[0]


@pytest.mark.sample(2)
@pytest.mark.parametrize("expand", ["pods", "workloads"])
@pytest.mark.parametrize("pods", [WHOLE, SHARES, OF_MODEL], ids=["whole", "shares", "of a model"])
@pytest.mark.slow
def test_pods_start_when_those_do_that_request_their_gpus(tmp_path: Any, pods: list[Any], expand: str) -> None:
    times = {}
    for gpus in ("resource", "claims"):
        simulation = Simulation(planned(tmp_path, pods, gpus, expand=expand), lambda done, total: None)
        simulation.run()
        held = [c for c in simulation.scheduler.objects.list(ResourceClaim) if c.status.allocation is not None]
        free = simulation.scheduler.cache.table.devices.free.T[: len(NODES)].tolist()
        output = simulation.output()
        times[gpus] = columns(output, "pods", "workload", "t_scheduled_us", "gpu_count", "gpu_milli")
        assert max(started for _, started, *_ in times[gpus]) >= 10 * S, "there is a queue"
        assert columns(output, "nodes", "gpu_count", "gpu_model") == [(2, "T4"), (4, "A10"), (0, "")]
        assert (held, free) == ([], [[1000, 1000, -1, -1], [1000] * 4, [-1] * 4])
    assert sorted(times["claims"]) == sorted(times["resource"])


def test_a_template_asks_for_devices_of_the_models_and_for_a_share_of_their_capacity() -> None:
    templates = gpu_template(1, 600, ()), gpu_template(2, 1000, ("A", "B"))
    share, two = (template.spec.spec.devices.requests[0].exactly for template in templates)
    assert (share.count, share.selectors, share.capacity.to_dict()) == (1, (), {"requests": {"milli": "600"}})
    assert (two.count, two.capacity) == (2, None)
    assert two.selectors[0].cel.expression == """device.attributes['gpu.ksched.dev'].model in ["A", "B"]"""


@pytest.mark.parametrize(
    ("version", "pods", "text"),
    [
        ("1.33", WHOLE, "gpus: claims needs the plugin DynamicResources, which the policy lacks (Kubernetes 1.33)"),
        (
            "1.35",
            SHARES,
            "gpus: claims: 9 pods of the trace ask for a share of a GPU, and in Kubernetes 1.35",
        ),
    ],
)
def test_what_a_version_cannot_claim_is_said_before_any_run(tmp_path: Any, version: str, pods: Any, text: str) -> None:
    with pytest.raises(InputError) as error:
        planned(tmp_path, pods, "claims", version)
    assert error.value.message.startswith(text)
