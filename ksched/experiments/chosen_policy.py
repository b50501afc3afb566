"""One policy of an experiment or of its results, for commands that take a single policy."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from ksched.documents import Document, read_documents, validated
from ksched.errors import InputError
from ksched.experiments.expand import expand
from ksched.experiments.file import FILE, read_experiment
from ksched.experiments.store import ORIGIN
from ksched.policies import Policy, PolicyFragment, policy_of
from ksched.result_directory.layout import read_json


def policy_of_results(folder: Path, name: str | None) -> Policy:
    """Select a policy of a folder's experiment. The paths in the stored copy are relative to the original."""
    original = read_json(folder / ORIGIN).get("experiment") or folder / FILE
    return policy_of_experiment(read_documents(folder / FILE, "experiment file")[0], Path(original), name)


def policy_of_experiment(document: Document, path: Path, name: str | None) -> Policy:
    """Select a policy by its name, followed by ``,AXIS=VALUE`` for each other axis that changes it."""
    experiment = read_experiment(document, path)
    where, names = experiment.document.file, experiment.axes["policy"].names
    if name is None and len(names) == 1:
        name = names[0]
    chosen, *others = [str(name)] if name in names else (name or "").split(",")
    if chosen not in names:
        problem = "the experiment has several policies" if name is None else f"the experiment has no policy {chosen!r}"
        raise InputError(problem, where=where, hint=f"pass --policy with one of: {', '.join(names)}")
    wanted = {f"policy={chosen}", *others}
    cells = [cell for cell in expand(experiment) if wanted <= {f"{axis}={value}" for axis, value in cell.axes.items()}]
    if not cells:
        raise InputError(f"no run has {', '.join(others)}", where=where, hint="write --policy NAME,AXIS=VALUE")
    first = cells[0]
    if differing := [cell for cell in cells if cell.policy.data != first.policy.data]:
        changes = ([f"{a}={v}" for a, v in cell.axes.items() if v != first.axes[a]] for cell in differing)
        hint = f"select a value, such as --policy {','.join([str(name), *min(changes, key=len)])}"
        raise InputError(f"the policy {chosen} depends on another axis", where=where, hint=hint)
    versions: list[Any] = [cell.cluster.data.get("kubernetes") for cell in cells]
    version = versions[0] if all(other == versions[0] for other in versions) else None
    fragment = validated(PolicyFragment, first.policy)
    return policy_of(fragment, experiment.folder, first.policy.where(), None if version is None else str(version))
