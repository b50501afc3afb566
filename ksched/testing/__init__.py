"""Helpers for testing plugins: contract checks, node and pod factories, and a simulated cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ksched.common.lazy_names import lazy_lookup
from ksched.tables.factories import make_node, make_pod, make_table, node_affinity, term
from ksched.testing.contract.check import PluginCheck, PluginContractError, check_plugin, plugin_checks
from ksched.testing.contract.probe import Answer, ask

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

# The cluster takes as long to import as everything else here.
__getattr__ = lazy_lookup(__name__, {"Cluster": "cluster"})
