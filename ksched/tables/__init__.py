"""Columnar tables of cluster state, read by policies and written by the scheduler cache.

Where to change what:

- To add a node column for plugins: one ``NodeField`` in ``node_view.py``, which also sets the ``reads`` flags;
  ``tests/unit/tables/test_accessors.py`` checks every accessor and its flags.
- To store other data by node, such as what pods hold: a ``NodeTableColumn`` (``column.py``) in the list of
  ``NodeTable.__init__``, and its accessor in ``node_view.py``.
- To warn of input that a plugin reads and the trace lacks: ``unknown_names.py`` notes the reads; ``known_names.py``
  has what there is.
"""

from ksched.objects.host_ports import HostPort
from ksched.tables.affinity_terms import AffinityTerm, Namespaces, PodTerms, terms_of
from ksched.tables.changes import ChangeLog
from ksched.tables.devices import WHOLE, DeviceState
from ksched.tables.fork import Fork
from ksched.tables.memo import Memo
from ksched.tables.network import Peers
from ksched.tables.node_columns import Domains, ImageState, Interner
from ksched.tables.node_table import ALL_GROUPS, COUNTED, ELSEWHERE, GROUPS, IMAGES, NODE, USAGE, NodeTable, PlacedPod
from ksched.tables.node_view import DeviceView, NodeView
from ksched.tables.pod_counts import PodSelector, TermColumn, TermKind
from ksched.tables.pod_view import EndedPod, ExpectedPod, PodView, SpecInfo, compile_spec
from ksched.tables.unknown_names import UnknownName, noting_unknown_names
from ksched.tables.usage_history import UsageSamples

__all__ = [
    "ALL_GROUPS",
    "COUNTED",
    "ELSEWHERE",
    "GROUPS",
    "IMAGES",
    "NODE",
    "USAGE",
    "WHOLE",
    "AffinityTerm",
    "ChangeLog",
    "DeviceState",
    "DeviceView",
    "Domains",
    "EndedPod",
    "ExpectedPod",
    "Fork",
    "HostPort",
    "ImageState",
    "Interner",
    "Memo",
    "Namespaces",
    "NodeTable",
    "NodeView",
    "Peers",
    "PlacedPod",
    "PodSelector",
    "PodTerms",
    "PodView",
    "SpecInfo",
    "TermColumn",
    "TermKind",
    "UnknownName",
    "UsageSamples",
    "compile_spec",
    "noting_unknown_names",
    "terms_of",
]
