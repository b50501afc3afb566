"""The kubelet's modules form no import cycle, counting imports for type checking."""

import ast
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

from ksched.cluster import kubelet


@pytest.mark.slow
def test_the_kubelet_has_no_import_cycle() -> None:
    root = Path(kubelet.__file__).parent
    graph: TopologicalSorter[str] = TopologicalSorter()
    for path in root.rglob("*.py"):
        module = ".".join((kubelet.__name__, *path.relative_to(root).with_suffix("").parts)).removesuffix(".__init__")
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.ImportFrom):
                assert node.module and not node.level
                graph.add(module, node.module, *(f"{node.module}.{alias.name}" for alias in node.names))
            elif isinstance(node, ast.Import):
                graph.add(module, *(alias.name for alias in node.names))
    order = list(graph.static_order())  # raises CycleError, which names the modules
    assert order.index(f"{kubelet.__name__}.pods.worker") < order.index(f"{kubelet.__name__}.kubelet")
