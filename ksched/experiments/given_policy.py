"""A policy given to a command: names, a configuration, a fragment's file, an experiment or its results."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any, NamedTuple

from ksched.documents import read_documents, read_text, validated
from ksched.errors import InputError
from ksched.experiments.expand import expand
from ksched.experiments.file import FILE, Experiment, read_experiment
from ksched.experiments.inline import scratch_folder
from ksched.experiments.policy import PolicyFragment, scheduler_source
from ksched.experiments.policy_names import DEFAULT, is_profile_file, plugins_of
from ksched.experiments.store import ORIGIN
from ksched.framework import SchedulerConfiguration
from ksched.framework.configure.registry import SCORING_STRATEGIES, registered
from ksched.result_directory.layout import read_json
from ksched.runs.run_spec import SchedulerSource

_FRAGMENT_KEYS = {field.alias or name for name, field in PolicyFragment.model_fields.items()}
_EXPERIMENT_KEYS = {"axes", "trace", "policy"}


class GivenPolicy(NamedTuple):
    """A fragment, the folder of its paths, its name in messages, and the version that its experiment models."""

    fragment: PolicyFragment
    folder: Path
    where: str
    kubernetes: str | None = None

    def source(self, kubernetes: str | None = None) -> SchedulerSource:
        """Expand the policy for a version of Kubernetes; by default its own."""
        if self.fragment.command is not None:
            hint = "name its configuration instead"
            raise InputError("this policy is an external scheduler", where=self.where, hint=hint)
        version = kubernetes or self.kubernetes
        return scheduler_source(self.fragment, self.folder, where=self.where, kubernetes=version)

    def load(self, kubernetes: str | None = None) -> SchedulerConfiguration:
        """Return the checked configuration of :meth:`source`."""
        return self.source(kubernetes).load()


def given_policy(given: str | Path | None, name: str | None = None) -> GivenPolicy:
    """Read a policy; None is the default profile. ``name`` selects one of an experiment or a result directory."""
    text = os.fspath(given or DEFAULT)
    path = Path(text)
    is_name = name is None and text in (DEFAULT, *SCORING_STRATEGIES, *registered())
    is_name |= (
        name is None and not text.endswith(".py") and plugins_of(text) != [text] and not os.path.isfile(path / FILE)
    )
    if given and os.path.isdir(path) and not is_name:
        if not (path / FILE).is_file():
            hint = "name a policy, a file or a result directory"
            raise InputError(f"Is a directory, and has no {FILE}", where=text, hint=hint)
        return _of_experiment(_experiment_in(path), name)
    if given and os.path.exists(path) and not os.path.isfile(path) and not is_name:  # a pipe can be read only once
        copy = scratch_folder() / f"{path.name}.yaml"
        copy.write_text(read_text(path, "policy"), encoding="utf-8")
        return given_policy(copy, name)
    documents = read_documents(path, "policy") if given and is_profile_file(path) else []
    keys = documents[0].data if len(documents) == 1 and isinstance(documents[0].data, dict) else {}
    if keys.keys() & _EXPERIMENT_KEYS and "kind" not in keys:
        return _of_experiment(read_experiment(documents[0], path), name)
    if name is not None:
        raise InputError(f"{text} is neither an experiment nor a result directory", where="--policy")
    if keys.keys() & _FRAGMENT_KEYS and not keys.keys() & {"kind", "profiles"}:
        return GivenPolicy(validated(PolicyFragment, documents[0]), path.parent, text)
    return GivenPolicy(PolicyFragment.model_validate({"profile": text} if given else {}), Path(), text)


def _experiment_in(folder: Path) -> Experiment:
    """Read a folder's experiment. The paths in the copy that results keep are relative to the original."""
    original = read_json(folder / ORIGIN).get("experiment") or folder / FILE
    return read_experiment(read_documents(folder / FILE, "experiment file")[0], Path(original))


def _of_experiment(experiment: Experiment, name: str | None) -> GivenPolicy:
    """Select a policy by its name, followed by ``,AXIS=VALUE`` for each other axis that changes it."""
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
    return GivenPolicy(fragment, experiment.folder, first.policy.where(), None if version is None else str(version))
