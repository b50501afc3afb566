"""Workloads of a trace get images, which nodes pull and the scheduler knows of."""

from __future__ import annotations

from pathlib import Path

from ksched.traces import load_trace
from ksched.traces.replaying.pod_templates import with_images
from ksched.traces.replaying.replay import timestamp
from tests.unit.experiments.small import S, make_trace


def test_pods_of_one_template_and_image_share_their_spec(tmp_path: Path) -> None:
    make_trace(tmp_path, [{"t_submit": number * S} for number in range(6)])
    replay = timestamp(load_trace(str(tmp_path / "trace")), expand="pods")
    changed = with_images(replay, lambda arrival: f"image-{int(arrival.workload[-1]) % 2}:v1")
    pods = [pod for arrival in changed for pod in arrival.objects]
    assert [pod.spec.containers[0].image for pod in pods] == ["image-0:v1", "image-1:v1"] * 3
    assert len({id(pod.spec) for pod in pods}) == 2
    assert (len(changed), changed.pods, changed.work_span_ns()) == (len(replay), replay.pods, replay.work_span_ns())
