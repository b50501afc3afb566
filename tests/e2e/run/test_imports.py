"""The README's example, and the comparison of a plain table, load only what they use."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

UNUSED = (
    "altair",
    "scipy",
    "ksched.cluster.controllers.apps.daemonset",
    "ksched.cluster.controllers.apps.horizontal",
    "ksched.cluster.controllers.apps.statefulset",
    "ksched.cluster.controllers.jobs.cronjob",
    "ksched.cluster.controllers.services",
    "ksched.cluster.proxy.proxies",
    "ksched.features.traffic.flows",
    "ksched.features.autoscaling.cluster_autoscaler.autoscaler",
    "ksched.features.autoscaling.descheduler.descheduler",
    "ksched.features.autoscaling.karpenter.karpenter",
    "multiprocessing.popen_spawn_posix",  # no worker is started
)
ONLY_FOR_REPORTS = ("ksched.experiments.inspection.session", "ksched.report.write")
UNUSED_BY_TABLES = (
    "unittest",
    "ksched.cluster.etcd.raft",
    "ksched.features.faults.injector",
    "ksched.live",
    "ksched.serve",
    "ksched.traces.prometheus",
)
ONLY_AFTER_EDITS = (
    "jinja2",
    "markdown_it",
    "vl_convert",
    "ksched.cluster.controllers.apps",  # the full model explains the first divergence
    "ksched.cluster.kubelet.kubelet",
    "ksched.testing.contract",
)
SCORE = """class Mine:
    name = "Mine"

    def score(self, cycle, pod, nodes):
        return {} * nodes.free("cpu") / nodes.allocatable("cpu")
"""
COMMAND = "import atexit, sys, ksched.cli; atexit.register(lambda: print(*sys.modules)); ksched.cli.main()"


@pytest.mark.slow
def test_the_example_imports_no_unused_component(tmp_path):
    readme = (Path(__file__).parents[3] / "README.md").read_text(encoding="utf-8")
    for name, text in re.findall(r"```csv\n# file: (\S+)\n(.*?)```", readme, re.DOTALL):
        (tmp_path / name).write_text(text)
    readme = readme.partition("\n## Compare policies in a report\n")[2]
    script = tmp_path / "example.py"
    script.write_text(re.search(r"```python\n(.*?)```", readme, re.DOTALL)[1] + "import sys\nprint(*sys.modules)\n")
    done = subprocess.run([sys.executable, script], cwd=tmp_path, capture_output=True, text=True, check=True)
    modules = done.stdout.splitlines()[-1].split()
    assert "ksched.runs.simulation" in modules
    assert [name for name in (*UNUSED, *ONLY_FOR_REPORTS) if name in modules] == []


@pytest.mark.slow
def test_a_comparison_of_a_plain_table_imports_no_unused_component(tmp_path):
    rows = [f"{30 * job},{20 + job % 7 * 15},{1 + job % 3}" for job in range(240)]
    (tmp_path / "jobs.csv").write_text("\n".join(["submit,run,cpu", *rows]))
    (tmp_path / "nodes.csv").write_text("name,cpu\na,8\nb,8\nc,8\n")
    words = ["compare", "jobs.csv", "--nodes", "nodes.csv", "--policy", "mine.py", "-j", "1", "--no-figures"]

    def modules_with(weight):
        (tmp_path / "mine.py").write_text(SCORE.format(weight))
        command = [sys.executable, "-c", COMMAND, *words]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)
        return set(done.stdout.splitlines()[-1].split())

    assert modules_with(100).intersection([*UNUSED, *UNUSED_BY_TABLES]) == set()
    assert modules_with(100).intersection([*UNUSED, *UNUSED_BY_TABLES, *ONLY_FOR_REPORTS, *ONLY_AFTER_EDITS]) == set()
    assert "ksched.testing.contract.check" in modules_with(90), "an edited plugin is checked again"
