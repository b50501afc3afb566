"""The manual's first score, job policy and run-time model, on inputs whose results are worked out by hand."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import NamedTuple

from ksched.testing import make_node, make_pod, node_affinity, term

DOCS = Path(__file__).parents[2] / "docs"
PAGES = {"ssd.py": "first-study.md", "time_slices.py": "guides/job-policies.md", "cold.py": "guides/run-times.md"}

# The disk, and the memory in GiB.
MACHINES = {"plain": ("hdd", 16), "small": ("ssd", 16), "large": ("ssd", 64)}
# Ssd gives a node its free share of memory, and 1.5 more if it has an SSD exactly when the pod prefers one.
# The GiB of each pod, whether it prefers an SSD, and its node.
PLACEMENTS = {
    "p0": (20, True, "large"),  # it fits nowhere else
    "p1": (8, True, "small"),  # 1.5 + 16/16 against 1.5 + 44/64
    "p2": (16, True, "large"),  # 1.5 + 44/64 against 16/16 on plain
    "p3": (4, False, "plain"),  # 1.5 + 16/16 against 8/16
    "p4": (4, True, "small"),  # 1.5 + 8/16 against 1.5 + 28/64
    "p5": (2, True, "large"),  # 1.5 + 28/64 against 1.5 + 4/16
}
RIGHT_NODES = [node for _, _, node in PLACEMENTS.values()]
LEAD_OF_P1 = "0.3125 points ahead of large (Ssd +0.3125)"

NODES = [make_node(name, cpu=8, memory=f"{gib}Gi", labels={"disk": disk}) for name, (disk, gib) in MACHINES.items()]
PREFERS_SSD = node_affinity(preferred=[(1, term("disk In ssd"))])
PODS = [
    make_pod(name, cpu=1, memory=f"{gib}Gi", affinity=PREFERS_SSD if prefers else None)
    for name, (gib, prefers, _) in PLACEMENTS.items()
]


class Subject(NamedTuple):
    """A policy with its tables and model. Its jobs have the JCTs ``jcts_s``, and ``nodes`` unless some tie."""

    policy: str
    job_table: str
    node_table: str
    jcts_s: list[float]
    nodes: list[str] | None = None
    model: str | None = None

    @property
    def keys(self):
        return {"nodes": "nodes.csv", "cluster": {"run_time": {"model": self.model}} if self.model else {}}

    @property
    def mean_jct_s(self):
        return sum(self.jcts_s) / len(self.jcts_s)

    def write(self, folder: Path):
        """Write its tables, and the plugin files as the manual shows them."""
        (folder / "jobs.csv").write_text(self.job_table)
        (folder / "nodes.csv").write_text(self.node_table)
        for name, page in PAGES.items():
            text = (DOCS / page).read_text(encoding="utf-8")
            (folder / name).write_text(re.search(rf"```python\n(# file: {name}\n.*?)```", text, re.S)[1])

    def check(self, table):
        """Assert that the result tables, which ``table`` returns by name, have the right values."""
        assert table("jobs").sort_values("job")["jct_s"].tolist() == self.jcts_s
        if self.nodes is not None:
            assert table("pods").sort_values("pod")["node"].tolist() == self.nodes


SCORE = Subject(
    "ssd.py",
    "job,submit,run,cpu,mem_gib,prefers\n"
    + "".join(
        f"{name},{name[1]},100,1,{gib},{'disk=ssd' if prefers else ''}\n"
        for name, (gib, prefers, _) in PLACEMENTS.items()
    ),
    "name,cpu,mem_gib,disk\n" + "".join(f"{name},8,{gib},{disk}\n" for name, (disk, gib) in MACHINES.items()),
    [100] * 6,
    RIGHT_NODES,
)
# p1 takes the node from 600 s to 720 s. p0 then needs the default 60 s to resume, and its other 1,200 s.
JOB_POLICY = Subject(
    "time_slices.py", "job,submit,run,cpu,mem_gib\np0,0,1800,4,1\np1,30,120,4,1\n", "cpu,mem_gib\n4,8\n", [1980, 690]
)
# The first call of each function takes 5 s longer. Later ones go to its warm node.
MODEL = Subject(
    "cold.py:Warmest",
    "job,submit,run,cpu,function\np0,0,3,1,a\np1,20,3,1,a\np2,40,3,1,b\np3,60,3,1,a\np4,80,3,1,b\n",
    "count,cpu\n8,2\n",
    [8, 3, 8, 3, 3],
    model="cold.py:ColdStarts",
)


def write_manifests(path: Path, objects) -> None:
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [one.to_dict() for one in objects]}))
