"""The images that a trace names for its workloads, and their sizes."""

from __future__ import annotations

from collections.abc import Callable

from ksched.traces.replaying.replay import Arrival
from ksched.traces.trace import Trace, per_trace, workload_rows


def has_image_sizes(trace: Trace) -> bool:
    """Return whether a trace gives the size of any image."""
    return bool(trace.workloads["image_b"].null_count < trace.workloads.num_rows)


def image_sizes(trace: Trace) -> dict[str, int]:
    """Return the bytes of each image that has a size."""
    sized = trace.workloads.select(["image", "image_b"]).drop_null()
    return dict(zip(sized["image"].to_pylist(), sized["image_b"].to_pylist(), strict=True))


def has_images(trace: Trace) -> bool:
    """Return whether a trace names the image of any workload."""
    return bool(trace.workloads["image"].null_count < trace.workloads.num_rows)


@per_trace
def image_lookup(trace: Trace) -> Callable[[Arrival], str | None]:
    """Return a function that finds the image of an arrival, if the trace names it."""
    images: list[str | None] = trace.workloads["image"].to_pylist()
    by_id = dict(zip(trace.workloads["workload_id"].to_pylist(), images, strict=True))
    workload_of_pod = workload_rows(trace)

    def image_of(arrival: Arrival) -> str | None:
        if arrival.pod_rows:  # the arrivals of an untimed replay have no ID
            return images[int(workload_of_pod[arrival.pod_rows[0]])]
        return by_id.get(arrival.workload_id)

    return image_of
