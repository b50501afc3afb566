"""Helpers for testing plugins: contract checks, node and pod factories, and a simulated cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ksched.contract.check import PluginCheck, PluginContractError, check_plugin, plugin_checks
from ksched.contract.probe import Answer, ask
from ksched.tables.factories import make_node, make_pod, make_table, node_affinity, term

if TYPE_CHECKING:
    from ksched.testing.cluster import Cluster

__all__ = [
    "Answer",
    "Cluster",
    "PluginCheck",
    "PluginContractError",
    "ask",
    "check_plugin",
    "make_node",
    "make_pod",
    "make_table",
    "node_affinity",
    "plugin_checks",
    "term",
]


def __getattr__(name: str) -> Any:
    """Import the cluster when it is first used: it takes as long to import as everything else here."""
    if name != "Cluster":
        raise AttributeError(f"module 'ksched.testing' has no attribute {name!r}")
    from ksched.testing.cluster import Cluster

    return Cluster
