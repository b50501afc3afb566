"""Turn the GPU annotations of the FGD paper's simulator into a request and a node affinity.

Upstream: pkg/type/open-gpu-share/utils/pod.go of hkust-adsl/kubernetes-scheduler-simulator.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ksched.objects.core.pod import PodSpec
from ksched.objects.gpu import GPU_MILLI, GPU_RESOURCES, MILLI_PER_GPU, MODEL_LABEL
from ksched.objects.resources import pod_requests

_COUNT = "alibabacloud.com/gpu-count"
_REQUESTS = (GPU_MILLI, _COUNT, "alibabacloud.com/gpu-mem", "gpu-fraction", "gpu-memory")
"""The annotations that ask for GPUs. The last three, of open-simulator and KAI, are only named in a warning."""
_TEMPLATES = ("job_template", "template")


def with_annotated_gpus(holder: Any) -> tuple[Any, str | None]:
    """Return an object or template whose pods request their annotated GPUs, and a warning if they cannot."""
    spec = getattr(holder, "spec", None)
    if not isinstance(spec, PodSpec):
        for field in _TEMPLATES:
            if (template := getattr(spec, field, None)) is not None:
                converted, warning = with_annotated_gpus(template)
                if converted is not template:
                    holder = holder.replaced(spec=holder.spec.replaced(**{field: converted}))
                return holder, warning
        return holder, None
    annotations = holder.metadata.annotations
    given = [key for key in _REQUESTS if annotations.get(key, "0") != "0"]
    if not given or not spec.containers or not pod_requests(spec).keys().isdisjoint(GPU_RESOURCES):
        return holder, None
    milli = _total_milli(annotations)
    if milli is None:
        advice = f"write the resource {GPU_MILLI}: below 1000 for a share, or 1000 for each device"
        return holder, f"the annotations {', '.join(given)} are not read as a GPU request; {advice}"
    return holder.replaced(spec=_requesting(spec, milli, annotations.get(MODEL_LABEL))), None


def _total_milli(annotations: Mapping[str, str]) -> int | None:
    """Multiply the devices by the share of each; None unless that is a share of one, or whole devices."""
    try:
        count = int(annotations[_COUNT])
        milli = int(annotations[GPU_MILLI])
    except (KeyError, ValueError):
        return None
    is_share = count == 1 and 0 < milli < MILLI_PER_GPU
    is_whole = count > 0 and milli == MILLI_PER_GPU
    return count * milli if is_share or is_whole else None


def _requesting(spec: PodSpec, milli: int, models: str | None) -> PodSpec:
    data = spec.to_dict()
    for field in ("requests", "limits"):
        _map_at(data["containers"][0], "resources", field)[GPU_MILLI] = str(milli)
    if models:
        required = _map_at(data, "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
        required["nodeSelectorTerms"] = required.get("nodeSelectorTerms") or [{}]
        of_model = {"key": MODEL_LABEL, "operator": "In", "values": models.split("|")}
        for term in required["nodeSelectorTerms"]:
            term["matchExpressions"] = [*(term.get("matchExpressions") or ()), of_model]
    return PodSpec.model_validate(data)


def _map_at(data: dict[str, Any], *path: str) -> dict[str, Any]:
    """Return a nested map, creating those that are absent or null."""
    for key in path:
        data[key] = data.get(key) or {}
        data = data[key]
    return data
