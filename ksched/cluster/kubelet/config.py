"""Options of the kubelet and the container runtime."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any, Final, Literal

from pydantic import BeforeValidator, Field, model_validator

from ksched.common.options import Options
from ksched.errors import InputError
from ksched.objects.kinds import default, violations
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.manifests import parse
from ksched.sim.delays import Constant, Delay, Duration, LogNormal
from ksched.sim.kernel import MILLISECOND, MINUTE, SECOND


def _amount(value: Any) -> int:
    """Parse a Kubernetes quantity as an integer."""
    if isinstance(value, bool) or not isinstance(value, int | str):
        raise ValueError("must be an amount such as 100M or 2Gi")
    return Quantity.parse(value).value()


Amount = Annotated[int, BeforeValidator(_amount)]
"""A size in bytes; accepts quantities such as ``200Mi``."""


def _static_pod(value: Any) -> dict[str, Any]:
    """Validate a static pod's manifest."""
    if not isinstance(value, dict) or value.get("kind") != "Pod":
        raise ValueError("must be the manifest of a Pod")
    try:
        pod = default(parse(value))
    except InputError as error:
        raise ValueError(str(error)) from None
    errors = violations(pod)
    if errors:
        raise ValueError(errors.text)
    return value


StaticPod = Annotated[dict[str, Any], BeforeValidator(_static_pod)]


class KubeletConfig(Options):
    """Constants of the kubelet, upstream's by default.

    ``enabled``: whether nodes have one at all; without it pods stay Pending once they are bound and never end, as in
    upstream's scheduler_perf, where scheduling alone is of interest. ``initial_backoff``: wait before a container is
    restarted, doubled each time. ``max_backoff``: the longest wait before a container is restarted. ``backoff_reset``:
    after a container has run so long its wait is ``initial_backoff`` again.
    """

    enabled: bool = True
    initial_backoff: Duration = 10 * SECOND
    max_backoff: Duration = 300 * SECOND
    backoff_reset: Duration = 10 * MINUTE
    serialize_image_pulls: bool = Field(True, description="pull one image at a time.")
    image_gc_high: int = Field(
        85, ge=0, le=100, description="disk usage in percent at which unused images are deleted."
    )
    image_gc_low: int = Field(80, ge=0, le=100, description="disk usage in percent at which image deletion stops.")
    eviction_memory: Amount = Field(
        100 << 20, description="eviction threshold for available memory, in bytes; allocatable memory excludes it."
    )
    eviction_disk: int = Field(15, ge=0, le=100, description="eviction threshold for available disk space, in percent.")
    static_pods: tuple[StaticPod, ...] = Field(
        (),
        description="static pod manifests; each runs on every node that matches its `nodeSelector`.",
    )


_MEASURED: Final = {
    "run_pod_sandbox": LogNormal(median=77 * MILLISECOND, sigma=0.35),
    "create_container": LogNormal(median=25 * MILLISECOND, sigma=0.39),
    "start_container": LogNormal(median=55 * MILLISECOND, sigma=0.18),
    "stop_container": LogNormal(median=50 * MILLISECOND, sigma=0.41),
    "stop_pod_sandbox": LogNormal(median=42 * MILLISECOND, sigma=0.15),
}
"""Median, and p90 through sigma, of containerd 1.6 over runc 1.1 on a virtual machine with two processors."""


class RuntimeConfig(Options):
    """The container runtime, and how long its calls take.

    ``run_pod_sandbox``: the time to create a pod's sandbox. ``pull_image``, ``create_container`` and
    ``start_container``: the duration of this call, made for each container in turn. ``stop_container``: how long a
    process takes to end after SIGTERM; when that exceeds the grace period it is killed. ``sigterm_exit_code``: a
    container's exit code after SIGTERM.
    """

    name: str = Field(
        "containerd", description="`containerd`, `cri-o`, or a class of your own: `path/to/file.py:Class`."
    )
    latencies: Literal["none", "measured"] = Field(
        "none",
        description="`measured` uses containerd latencies measured on a small machine; the keys below override them.",
    )
    run_pod_sandbox: Delay = Constant()
    pull_image: Delay = Constant()
    create_container: Delay = Constant()
    start_container: Delay = Constant()
    stop_container: Delay = Constant()
    stop_pod_sandbox: Delay = Field(
        Constant(), description="the time to stop a deleted pod's sandbox, after its last container."
    )
    sigterm_exit_code: int = 143

    @model_validator(mode="before")
    @classmethod
    def _measured(cls, given: Any) -> Any:
        return _MEASURED | given if isinstance(given, dict) and given.get("latencies") == "measured" else given

    def located(self, folder: Path) -> RuntimeConfig:
        """Resolve the path of a custom runtime relative to ``folder``."""
        return self.model_copy(update={"name": str(folder / self.name)}) if ".py:" in self.name else self
