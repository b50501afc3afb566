"""Run the plugins of a release's manual. With that release's code, this file freezes them and their results:

    python plugin_examples.py SOURCE_TREE FOLDER

It may use only what release 0.6.0 offered, except in the keys of an example that came later.
"""

from __future__ import annotations

import ast
import contextlib
import json
import re
import sys
from pathlib import Path

import pandas as pd

import ksched
from ksched.sim import SECOND
from ksched.testing import Cluster, make_node, make_pod

NODES = [{"name": f"n{number}", "cpu": 8 + 4 * number, "mem_gb": 32, "gpus": 2 * (number % 2)} for number in range(3)]
JOBS = [
    {
        "job": f"j{number}",
        "submit": 7 * (number // 3),
        "run": 60 + 130 * (number * 7 % 5),
        "cpu": 1 + number * 5 % 6,
        "mem_gb": 1 + number % 7,
        "gpus": (0, 0, 0.5, 0, 1)[number % 5],
        "user": "abc"[number % 3],
    }
    for number in range(24)
]
_POD_LEVEL = ("filter", "score", "reserve", "permit")
_ESTIMATES = {"replay": {"estimates": "run-time"}}
_MACHINES = {f"like-n{number}": {"like": f"n{number}", "max": 6, "price": 0.06 * (number + 1)} for number in range(3)}
_SCALER = {"kind": "cluster-autoscaler", "scale_down_unneeded_time": "30s", "scale_down_delay_after_add": "30s"}
_AUTOSCALED = {"autoscaling": {"groups": _MACHINES, "scaler": _SCALER}}
"""Karpenter would not do: its results change with its newest release, which the model follows."""
_MEASURED = {
    "trace": Path(__file__).parent / "0.11.0/usage/trace",
    "nodes": None,
    "usage": {},
    "faults": {"schedule": [{"at": "30m", "for": "20m", "node_crash": {"share": 0.5}}]},
}
"""The pods that replace those of the crashed nodes have a past."""
_SERVICES = Path(__file__).parent / "0.12.0/traffic"
_CALLING = {
    "trace": _SERVICES / "trace",
    "nodes": None,
    "traffic": {"calls": str(_SERVICES / "calls.csv"), "round_trips": str(_SERVICES / "round_trips.csv")},
}
_WITH_SIGNALS = {"trace": Path(__file__).parent / "0.14.0/signals/trace", "nodes": None} | _ESTIMATES
_WITH_DISKS = {
    "trace": pd.DataFrame(JOBS).assign(prefers=["disk=ssd", "", ""] * 8),
    "nodes": pd.DataFrame(NODES).assign(disk=["hdd", "ssd", "hdd"]),
}
_WITH_FUNCTIONS = {"trace": pd.DataFrame(JOBS).assign(function=["resize", "encode"] * 12)}


def replayed(path):
    """Replay the jobs with an example. Return each pod's node and times, and what the plugin recorded."""
    name = path.stem.partition("-")[2]
    reference = f"{path}:{name}"
    policy, keys = {
        "Caches": ("default", {"run_time": {"model": reference}}),
        "LeastUsed": (reference, {"usage": {"cpu": {"share": 0.5}}}),
        "MicroVm": ("default", {"cluster": {"runtime": {"name": reference}}}),
        "Fast": (reference, _CALLING),
        "Near": (reference, _CALLING),
        "LeastCarbon": (reference, _WITH_SIGNALS),
        **dict.fromkeys(("Ssd", "SsdFirst"), (reference, _WITH_DISKS)),
        "PodCap": ({"filter": [reference], "args": {"PodCap": {"pods": 3}}}, {}),
        "Relieve": ("default", {"autoscaling": {"descheduler": {"interval": "2m", "strategies": {reference: None}}}}),
        "Roomy": (reference, _AUTOSCALED),
        "Shortest": (reference, _ESTIMATES),
        "Sockets": ("PowerAware", {"energy": {"model": reference}}),
        "Warmest": (reference, _WITH_FUNCTIONS | {"run_time": {"model": f"{path}:ColdStarts"}} | _ESTIMATES),
        "Worth": (reference, _AUTOSCALED),
        **dict.fromkeys(("FreeNow", "P95", "PastFits", "ReallyFree"), (reference, _MEASURED)),
    }.get(name, (reference, {}))
    # These releases added no GpuShare here, so a pod could be spread over devices. That result has been corrected.
    policy = ({"profile": policy} if isinstance(policy, str) else policy) | {"disable": ["GpuShare"]}
    keys = {"trace": pd.DataFrame(JOBS), "nodes": pd.DataFrame(NODES), "defaults": "fixed"} | keys
    result = ksched.evaluate({"example": policy}, jobs=1, progress=False, **keys)
    pods = result.table("pods")
    rows = pods[["pod", "node", "t_scheduled_us", "t_end_us"]].astype(object)
    rows = rows.where(rows.notna(), None).to_numpy().tolist()
    if name == "Headroom":
        rows += result.table("plugin_values")[["t_us", "free_cpu"]].to_numpy().tolist()
    return sorted(" ".join(map(str, row)) for row in rows)


def placed(path):
    """Schedule pods and nodes with the labels, limits, prices and taints that the examples read. Return their nodes."""
    if not re.search(rf"def ({'|'.join(_POD_LEVEL)})\(", path.read_text(encoding="utf-8")):
        return []
    if path.stem.endswith(("-LeastCarbon", "-Ssd", "-SsdFirst", "-Warmest")):  # these need further inputs
        return []
    nodes = [
        make_node("ssd", cpu=8, memory="16Gi", labels={"disktype": "ssd"}),
        make_node("cheap", cpu=4, memory="32Gi"),
        make_node("dedicated", cpu=16, memory="8Gi", taints=["dedicated=batch:NoSchedule"]),
    ]
    for number, price in enumerate("31"):
        metadata = nodes[number].metadata.replaced(annotations={"example.org/price": price})
        nodes[number] = nodes[number].replaced(metadata=metadata)
    cluster = Cluster(nodes, plugins=[f"{path}:{path.stem.partition('-')[2]}"])
    for number in range(9):
        tolerations = ["dedicated=batch:NoSchedule"][: number % 2]
        labels = {"app": ("web", "web", "db")[number % 3]}
        pod = make_pod(f"p{number}", cpu=1, memory="2Gi", labels=labels, tolerations=tolerations).to_dict()
        pod["spec"]["containers"][0]["resources"]["limits"] = {"cpu": str(1 + number % 4)}
        cluster.apply(json.dumps(pod))
    cluster.run(90 * SECOND)
    return [f"{pod.name} {pod.spec.node_name}" for pod in cluster.pods().values()]


def results(path):
    return {"replayed": replayed(path), "placed": placed(path)}


def examples(page):
    """Yield each plugin of a page with the imports and functions before it, and with the classes of its block."""
    shared = []
    for block in re.findall(r"^```python\n(.*?)^```", page.read_text(encoding="utf-8"), re.MULTILINE | re.DOTALL):
        statements = []
        with contextlib.suppress(SyntaxError):
            statements = ast.parse(block).body
        classes = [node for node in statements if isinstance(node, ast.ClassDef)]
        needed = [node for node in statements if isinstance(node, ast.Import | ast.ImportFrom | ast.FunctionDef)]
        texts = [ast.get_source_segment(block, node) for node in needed]
        is_file = block.startswith("# file:")
        if not is_file:
            shared += [text for text in texts if text not in shared]
        needs_training = "np.load(" in block
        if classes and not needs_training:
            own = [ast.get_source_segment(block, node) for node in classes]
            yield classes[-1].name, block if is_file else "\n".join(shared) + "\n\n\n" + "\n\n\n".join(own) + "\n"


def freeze(tree, folder):
    folder.mkdir(exist_ok=True)
    seen = set()
    for page in [tree / "README.md", *sorted(tree.glob("docs/*.md")), *sorted(tree.glob("docs/guides/*.md"))]:
        for name, source in examples(page):
            if source not in seen:
                seen.add(source)
                (folder / f"{page.stem.lower().replace('-', '_')}-{name}.py").write_text(source, encoding="utf-8")
    frozen = {path.stem: results(path) for path in sorted(folder.glob("*.py"))}
    lines = (f"{json.dumps(name)}: {json.dumps(value)}" for name, value in frozen.items())
    (folder / "results.json").write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")


if __name__ == "__main__":
    freeze(Path(sys.argv[1]), Path(sys.argv[2]).resolve())
