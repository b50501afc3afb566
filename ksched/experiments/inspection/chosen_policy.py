"""One policy of an experiment or of its results, for commands that take a single policy."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ksched.common.documents import Document, read_documents, validated
from ksched.common.files import read_json
from ksched.common.foreign_code import require_consent
from ksched.common.result_directory.consent import code_named_by
from ksched.common.result_directory.layout import ORIGIN
from ksched.common.result_directory.moved_files import with_moved_files
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.experiments.expand import expand
from ksched.experiments.file import FILE, is_stored_experiment, read_experiment
from ksched.runs.policies import ANY_CLUSTER, Policy, PolicyFragment, complete, policy_of
from ksched.runs.policies.names import is_profile_file
from ksched.runs.policies.reading import is_name, read_policy, rereadable, sole_mapping

_EXPERIMENT_KEYS = {"axes", "trace", "policy"}


def choose_policy(given: str | Path | Mapping[str, Any] | None, name: str | None = None) -> Policy:
    """Read a policy, or the one called ``name`` of an experiment or a result directory."""
    if not given or isinstance(given, Mapping):
        return _read_unnamed(given, name)
    text = rereadable(os.fspath(given))
    path = Path(text)
    if os.path.isdir(path) and not (name is None and is_name(text)):
        if not (path / FILE).is_file():
            hint = "name a policy, a file or a result directory"
            raise InputError(f"Is a directory, and has no {FILE}", where=text, hint=hint)
        return _stored_policy(path, name)
    document = sole_mapping(path) if is_profile_file(path) else None
    if document is None or "kind" in document.data or not document.data.keys() & _EXPERIMENT_KEYS:
        return _read_unnamed(text, name)
    if is_stored_experiment(path):
        return _stored_policy(path.parent, name)
    return policy_of_experiment(document, path, name)


def _stored_policy(folder: Path, name: str | None) -> Policy:
    """Read a policy of the experiment in a folder, which may be a result directory."""
    document = read_documents(folder / FILE, "experiment file")[0]
    if not is_stored_experiment(folder / FILE):
        return policy_of_experiment(document, folder / FILE, name)
    document.data = with_moved_files(document.data, folder)
    # The paths in a stored copy are relative to the original.
    original = Path(read_json(folder / ORIGIN).get("experiment") or folder / FILE)
    with code_named_by(folder) as is_allowed:
        policy = policy_of_experiment(document, original, name)
        if not is_allowed:
            # The caller would load its plugins, or start its program, unchecked.
            if policy.fragment.command is not None:
                require_consent(policy.fragment.command)
            complete(policy, ANY_CLUSTER).load()
    return policy


def _read_unnamed(given: str | Path | Mapping[str, Any] | None, name: str | None) -> Policy:
    if name is not None:
        raise InputError(f"{given or 'default'} is neither an experiment nor a result directory", where="--policy")
    return read_policy(given)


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
        hint = f"select a value, such as --policy {quoted(','.join([str(name), *min(changes, key=len)]))}"
        raise InputError(f"the policy {chosen} depends on another axis", where=where, hint=hint)
    versions: list[Any] = [cell.cluster.data.get("kubernetes") for cell in cells]
    version = versions[0] if all(other == versions[0] for other in versions) else None
    fragment = validated(PolicyFragment, first.policy)
    policy = policy_of(fragment, experiment.folder, first.policy.where(), None if version is None else str(version))
    _require_tuned(document, name)
    return policy


def _require_tuned(experiment: Document, name: str | None) -> None:
    """Raise InputError if the chosen policy has arguments that ``ksched tune`` has yet to search."""
    keys = experiment.data
    if not keys.get("tune"):
        return
    chosen = (keys.get("axes") or {}).get("policy")
    if name is not None and isinstance(chosen, dict):
        chosen = chosen.get(name) or chosen.get(name.partition(",")[0])
    written = str([keys.get("policy"), chosen])
    if untuned := [argument for argument in keys["tune"]["arguments"] if f"${{{argument}}}" in written]:
        raise InputError(
            f"the policy has only the starting values of {', '.join(untuned)}, which are yet to be tuned",
            where=experiment.where(("tune", "arguments")),
            hint="run `ksched tune` on this file with -o DIR, and name that result directory instead",
        )
