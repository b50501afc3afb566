"""Up to 0.11.0, each pod of an imported table was in the namespace ``default`` and had one container, ``main``."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ksched.tables import PodView

MAIN = "main"
_IMAGE_OF_TABLES = "workload"


def is_from_table(pod: PodView) -> bool:
    """Return whether a pod's containers were made from the columns of a table."""
    return pod.info.spec.containers[0].image == _IMAGE_OF_TABLES
