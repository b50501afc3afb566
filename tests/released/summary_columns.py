"""The default columns of ``Evaluation.summary()`` in several kinds of study. It uses only names of release 0.3.0."""

from pathlib import Path

import pandas as pd

import ksched

JOBS = pd.DataFrame({"submit": [0, 600, 1200, 1800], "run": 900, "cpu": 3, "mem_gb": 4, "gpus": 1})
NODES = pd.DataFrame({"name": ["a", "b"], "cpu": 8, "mem_gb": 32, "gpus": 2})
_GROUP = {"like": "a", "max": 2}
_DUMP = Path(__file__).parent / "0.4.0/imported/kubectl"
STUDIES = {
    "queue": {"nodes": NODES[:1].assign(cpu=4)},
    "equal nodes": {},
    "unequal nodes": {"nodes": NODES.assign(cpu=[8, 32])},
    "prices": {"nodes": NODES.assign(price=2)},
    "autoscaler": {"autoscaling": {"groups": {"cloud": _GROUP}, "scaler": "karpenter"}},
    "autoscaler with prices": {"autoscaling": {"groups": {"cloud": _GROUP | {"price": 2}}, "scaler": "karpenter"}},
    "filled": {"replay": {"mode": "inflate"}},
    "snapshot": {"trace": _DUMP, "nodes": None, "replay": {"mode": "snapshot"}},
    "primary": {"primary": ["slowdown_mean"]},
}


def evaluate(study):
    """Run one of the studies."""
    keys = {"nodes": NODES, **STUDIES[study]}
    return ksched.evaluate({"default": {}}, keys.pop("trace", JOBS), jobs=1, progress=False, **keys)


def summary_columns(study):
    """Return a study's columns, separated by spaces."""
    return " ".join(evaluate(study).summary().columns)
