"""Measurements of a control plane that has latencies or faults, and of pod start-up."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ksched.question import Workload

TABLES = ("startup", "control_plane")


def question(workload: Workload) -> tuple[str, ...]:
    """Ask about the start-up of pods if they have to pull images."""
    pulls_images = all(cluster.get("images") is not None for cluster in workload.clusters)
    return ("startup_mean",) if pulls_images and workload.is_timed else ()
