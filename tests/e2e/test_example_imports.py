"""The README's example loads only what it uses."""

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
    "ksched.experiments.inspection.session",
    "ksched.report.write",
    "multiprocessing.popen_spawn_posix",  # no worker is started
)


@pytest.mark.slow
def test_the_example_imports_no_unused_component(tmp_path):
    readme = (Path(__file__).parents[2] / "README.md").read_text(encoding="utf-8")
    for name, text in re.findall(r"```csv\n# file: (\S+)\n(.*?)```", readme, re.DOTALL):
        (tmp_path / name).write_text(text)
    readme = readme.partition("\n## Compare policies in a report\n")[2]
    script = tmp_path / "example.py"
    script.write_text(re.search(r"```python\n(.*?)```", readme, re.DOTALL)[1] + "import sys\nprint(*sys.modules)\n")
    done = subprocess.run([sys.executable, script], cwd=tmp_path, capture_output=True, text=True, check=True)
    modules = done.stdout.splitlines()[-1].split()
    assert "ksched.runs.simulation" in modules
    assert [name for name in UNUSED if name in modules] == []
