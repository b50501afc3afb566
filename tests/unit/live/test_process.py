"""The log, probes and metrics of a real scheduler, and the summary of shadow mode."""

import logging
import signal
import time
import warnings
from datetime import datetime

import pytest

from ksched.cluster.apiserver.errors import ApiError
from ksched.errors import InputError
from ksched.live import watchdog
from ksched.live.endpoints import Health, parse_address, serving_endpoints
from ksched.live.leadership import Leadership
from ksched.live.metrics import SchedulerMetrics, process_registry
from ksched.live.observer import Observer
from ksched.live.process import Process, running_process
from ksched.live.shadow import ShadowComparison
from ksched.runs.policies import ANY_CLUSTER, complete, read_policy
from ksched.testing import make_pod
from tests.live_cluster import PODS, fetch

from .harness import in_loop, live, until


@pytest.mark.parametrize(("address", "host"), [("80", "127.0.0.1"), ("0.0.0.0:80", "0.0.0.0"), ("[::]:80", "::")])
def test_the_default_host_is_loopback(address, host) -> None:
    assert parse_address(address) == (host, 80)


@pytest.mark.parametrize("address", ["", ":80", "65536", "localhost", "::1:80", "http://localhost:80"])
def test_an_invalid_address_is_refused(address) -> None:
    with pytest.raises(InputError, match="neither a port"):
        parse_address(address)


def test_probes_follow_the_checks(monkeypatch) -> None:
    health = Health()
    health.liveness = watchdog.Watchdog(print).liveness
    with serving_endpoints("0", health, process_registry()) as url:
        assert [fetch(url + path)[0] for path in ("/healthz", "/readyz", "/metrics", "/")] == [200, 503, 200, 404]
        health.readiness = lambda: None
        assert fetch(f"{url}/readyz?verbose") == (200, "ok")
        monkeypatch.setattr(watchdog, "BLOCKED_S", 0)
        assert [fetch(url + path)[0] for path in ("/healthz", "/readyz")] == [503, 503]
        busy = url.removeprefix("http://")
        with pytest.raises(InputError, match="--metrics-address"), running_process(busy, timestamps=True):
            pass


@pytest.mark.filterwarnings("default")
def test_every_line_begins_with_the_time(capsys) -> None:
    with running_process(None, timestamps=True) as process:
        process.log("decision")
        process.warn("two\nlines")
        warnings.warn("plugin", stacklevel=1)
        logging.Logger("library").error("record")
    output = capsys.readouterr()
    lines = [line.split(" ", 1) for line in (output.out + output.err).splitlines()]
    assert [text for _, text in lines] == ["decision", "two", "lines", "warning: plugin", "record"]
    assert all(abs(datetime.fromisoformat(stamp).timestamp() - time.time()) < 60 for stamp, _ in lines)


def test_sigterm_has_a_handler_during_the_start_up() -> None:
    with running_process(None, timestamps=True), pytest.raises(SystemExit, match="0"):
        signal.getsignal(signal.SIGTERM)(signal.SIGTERM, None)


@pytest.mark.parametrize(
    "line",
    [
        "default/web -> n0: the only feasible node",
        "https://***@host/path",
        "{'Authorization': 'Bearer ***'}",
        "Authorization: Basic ***",
        "/query?a=1&api_key=***&b=2",
    ],
)
def test_without_timestamps_only_credentials_change(capsys, line) -> None:
    Process(timestamps=False).log(line.replace("***", "hunter2"))
    assert capsys.readouterr().out == f"{line}\n"


@pytest.mark.slow
@in_loop
async def test_metrics_count_each_result_and_queue() -> None:
    registry = process_registry()

    def value(name, **labels):
        return registry.get_sample_value(f"scheduler_{name}", labels)

    def attempts():
        results = ("scheduled", "unschedulable", "error")
        return [value("schedule_attempts_total", profile="default-scheduler", result=result) for result in results]

    async with live(cpu="2") as here:
        await here.schedule(observers=[SchedulerMetrics(registry)])
        await here.create(make_pod("gated", schedulingGates=[{"name": "gate"}]))
        here.connection.refusals["POST", "binding"] = ApiError(403, "Forbidden", "no")
        await here.create(make_pod("web", cpu=2))
        await here.says("web waits")
        here.connection.refusals.clear()
        assert attempts() == [0, 0, 1]
        await here.says("web ->")
        await here.create(make_pod("large", cpu=1))
        await here.says("large waits")
        assert attempts() == [1, 1, 1]
        queues = ("active", "backoff", "unschedulable", "gated")
        assert [value("pending_pods", queue=queue) for queue in queues] == [0, 0, 1, 1]
        assert value("pod_scheduling_attempts_sum") == 2
        assert value("preemption_attempts_total") == 1
        last_attempt = value("scheduling_attempt_duration_seconds_sum", profile="default-scheduler", result="scheduled")
        assert 0 < last_attempt < value("pod_scheduling_sli_duration_seconds_sum", attempts="2") < 60

        priority = {"metadata": {"name": "high"}, "value": 9}
        await here.connection.request("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", body=priority)
        await here.create(make_pod("urgent", cpu=2, priorityClassName="high"))
        await here.says("is preempted")
        assert value("preemption_victims_sum") == 1


@pytest.mark.slow
@in_loop
async def test_an_instance_that_cannot_schedule_is_not_ready() -> None:
    async with live() as here:
        here.connection.refusals["GET", "ksched"] = ApiError(403, "Forbidden", "no")
        leadership = Leadership(here.connection, here.lines.append, "kube-system", "ksched")
        here.tasks.create_task(leadership.acquire())
        await here.says("cannot take")
        assert leadership.readiness() is not None
        await here.schedule()
        assert here.running.readiness() is None
        here.connection.is_cut = True
        await until(here.running.readiness, "it is not ready")


@pytest.mark.slow
@in_loop
async def test_the_shadow_summary_counts_each_pod_once() -> None:
    async with live(2, cpu="4") as here:
        comparison = ShadowComparison(here.lines.append)
        await here.schedule(writes=False, observers=[comparison])
        on_n0 = {"kubernetes.io/hostname": "n0"}
        await here.create(make_pod("tied"))
        await here.says("tied ->")
        other_node = "n1" if "-> n0" in here.lines[0] else "n0"
        await here.create(make_pod("static", node_name="n0"))
        await here.create(make_pod("foreign", schedulerName="other"))
        for name in ("same", "different", "unbound", "deleted"):
            await here.create(make_pod(name, node_selector=on_n0))
        for name in ("huge", "rejected"):
            await here.create(make_pod(name, cpu=9))
        await here.says("rejected waits")
        await here.connection.request("DELETE", f"{PODS}/deleted")
        placements = {"tied": other_node, "foreign": "n0", "same": "n0", "different": "n1", "rejected": "n1"}
        for name, node in placements.items():
            binding = {"metadata": {"name": name}, "target": {"name": node}}
            await here.connection.request("POST", f"{PODS}/{name}/binding", body=binding)
        await here.says("rejected was bound to n1; the policy chose no node")
        for node in (None, "n0", "n0"):
            comparison.pod_read(make_pod("fast", node_name=node))
        comparison.log_summary()
        headline, *rows = here.lines[-1].splitlines()
        assert "2 of 4 placements (50%)" in headline
        assert [int(row.split()[0]) for row in rows] == [1, 1, 1, 1, 1, 2, 1]


@pytest.mark.slow
@pytest.mark.parametrize("policy", ["default", "Fifo"])
@in_loop
async def test_the_latency_counts_the_queue_but_no_gate(policy) -> None:
    registry = process_registry()

    def total():
        samples = (sample for family in registry.collect() for sample in family.samples)
        return sum(sample.value for sample in samples if sample.name.endswith("sli_duration_seconds_sum"))

    class Slow(Observer):
        def attach(self, scheduler):
            scheduler.on_decision.append(lambda decision: time.sleep(0.05))

    async with live() as here:
        for number in range(6):
            await here.create(make_pod(f"p{number}"))
        configuration = complete(read_policy(policy), ANY_CLUSTER, None).load_scheduler()
        await here.schedule(configuration=configuration, observers=[SchedulerMetrics(registry), Slow()])
        await here.create(make_pod("gated", schedulingGates=[{"name": "gate"}]))
        await until(lambda: sum("->" in line for line in here.lines) == 6, here.lines)
        backlog = total()
        assert backlog > 0.05 * (1 + 2 + 3 + 4 + 5 + 6)

        released = time.monotonic()
        patch = {"body": {"spec": {"schedulingGates": None}}, "content_type": "application/merge-patch+json"}
        await here.connection.request("PATCH", f"{PODS}/gated", **patch)
        await here.says("gated ->")
        assert 0.05 < total() - backlog < time.monotonic() - released
