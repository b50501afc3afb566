"""``ksched init``: create a starter project."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Annotated

import typer

from ksched.common.files import staging_folder
from ksched.common.ownership import entry_names, visible_entries
from ksched.common.shell import quoted
from ksched.errors import InputError

_GENERATED = shutil.ignore_patterns("report", "results", "__pycache__")


def init(
    directory: Annotated[Path, typer.Argument(help="Output directory; must be new or empty.")] = Path("quickstart"),
) -> None:
    """Create a starter project: the quickstart, a sample trace and recording, and a policy template."""
    hint = "choose a new directory"
    if directory.exists() and not directory.is_dir():
        raise InputError("is not an empty directory", where=str(directory), hint=hint)
    if entries := visible_entries(directory):
        problem = f"is not an empty directory: it holds {entry_names(directory, entries)}"
        raise InputError(problem, where=str(directory), hint=hint)
    # An existing directory is filled and not replaced, since it may be the working directory of the user's shell.
    is_new = not directory.exists()
    try:
        with staging_folder(directory.parent if is_new else directory) as staging:
            _fill(staging)
            if is_new:
                staging.rename(directory)
            else:
                for entry in list(staging.iterdir()):
                    entry.rename(directory / entry.name)
    except OSError as error:
        raise InputError(f"cannot write: {error.strerror}", where=str(directory)) from None
    typer.echo(f"wrote {directory}")
    typer.echo(f"the quickstart:   ksched compare {quoted(directory / 'experiment.yaml')}")
    typer.echo(f"your own policy:  edit {directory / 'my_policy.py'},")
    typer.echo(f"                  then ksched compare {quoted(directory / 'my_experiment.yaml')}")
    recording = quoted(directory / "recording.jsonl.gz")
    typer.echo(f"a cluster's history: ksched traces convert recording --data {recording} -o pools")
    typer.echo(f"right-sizing:     ksched compare {quoted(directory / 'shop' / 'history')} --policy KRR --autoscale")


def _fill(folder: Path) -> None:
    from ksched.shipped import shipped

    shutil.copytree(shipped("experiments/quickstart"), folder, ignore=_GENERATED, dirs_exist_ok=True)
    shutil.copytree(shipped("traces/quickstart"), folder / "trace")
    shutil.copy(shipped("experiments/pools/recording.jsonl.gz"), folder)
    shutil.copytree(shipped("experiments/karpenter"), folder / "karpenter")
    shutil.copytree(shipped("experiments/shop"), folder / "shop", ignore=_GENERATED)
    _point_at_copies(folder)
    for name, content in FILES.items():
        (folder / name).write_text(content, encoding="utf-8")


def _point_at_copies(folder: Path) -> None:
    """Rewrite repository paths in the copied files."""
    for file in (folder / "experiment.yaml", folder / "README.md"):
        file.write_text(file.read_text(encoding="utf-8").replace("experiments/quickstart/", ""), encoding="utf-8")


# The two files that ``ksched init`` writes for a custom policy.
POLICY = '''\
"""A policy template. Check it with: ksched plugins check my_policy.py:MyPolicy"""


class MyPolicy:
    """Keeps 10% of each node's memory free and prefers nodes with an SSD."""

    name = "MyPolicy"

    def filter(self, cycle, pod, nodes):
        """Return {reason: boolean mask of the rejected nodes}."""
        left = nodes.free("memory") - pod.request("memory")
        return {"node keeps a tenth of its memory": left < nodes.allocatable("memory") // 10}

    def score(self, cycle, pod, nodes):
        """Return a score from 0 to 100 per node; higher is better."""
        return 100 * (nodes.label("disktype") == "ssd")
'''

EXPERIMENT = """\
# Your policy against kube-scheduler's default profile.
#
#   ksched compare my_experiment.yaml
#
name: my-experiment
# Add a rival, and replicates unless the trace has some. --dry-run lists all that ksched chooses.
defaults: auto
question: Does my policy place this workload better than the default profile?
baseline: {policy: default}
# The metrics that are tested for significance. Testing more of them needs more draws.
primary: [job_wait_mean, job_wait_p99, job_completion_mean]

axes:
  policy:
    default: {}
    # Exactly these plugins score, with these weights.
    my-policy:
      score: {"my_policy.py:MyPolicy": 5, NodeResourcesFit: 1}

# For a trace of your own, or the sample beside this file: {path: trace, replicates: {draws: 8}}
trace:
  # A synthetic mix of services, batch, training and inference jobs.
  generate: {pods: 1000, nodes: 50}
  # Every policy runs on the same eight workloads.
  replicates: {draws: 8}

# Under every policy, a preempted job starts again from the beginning. With `resume`, it keeps its work.
on_preemption: restart
"""

FILES = {"my_policy.py": POLICY, "my_experiment.yaml": EXPERIMENT}
"""File name -> content."""
