"""The first step: read a policy, however it is spelled."""

from __future__ import annotations

import os
import warnings
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.files import scratch_folder
from ksched.documents import Document, read_documents, read_text, validated
from ksched.errors import InputError, PluginWarning
from ksched.framework.configure.configuration import has_configuration
from ksched.framework.configure.registry import SCORING_STRATEGIES, registered
from ksched.policies.fragment import PolicyFragment
from ksched.policies.names import DEFAULT, is_profile_file, names_in_profile, plugins_of

_EXPERIMENT_FILE = "experiment.yaml"
_FRAGMENT_KEYS = {field.alias or name for name, field in PolicyFragment.model_fields.items()}
_EXPERIMENT_KEYS = {"axes", "trace", "policy"}


class Policy(NamedTuple):
    """A fragment, the folder of its paths, its name in messages, and the version that its experiment models."""

    fragment: PolicyFragment
    folder: Path
    where: str
    kubernetes: str | None = None

    @property
    def names(self) -> list[str]:
        """The names by which it was given, if any."""
        return names_in_profile(self.fragment.profile, self.folder, self.where)

    @property
    def is_explicit(self) -> bool:
        """Whether it is a profile in upstream's form, in a file or inline."""
        is_file = self.fragment.profile is not None and not self.names
        return is_file or self.fragment.is_inline


def read_policy(given: str | Path | Mapping[str, Any] | None, name: str | None = None, *, where: str = "") -> Policy:
    """Read a policy; None is the default profile.

    ``name`` selects one of an experiment or a result directory. Messages call a policy of names ``where``, if given.
    """
    if isinstance(given, Mapping):
        return policy_of(validated(PolicyFragment, Document(dict(given), "policy")), Path(), "policy")
    text = os.fspath(given or DEFAULT)
    path = Path(text)
    is_path = bool(given) and os.path.exists(path) and not (name is None and _is_name(text))
    if is_path and os.path.isdir(path):
        from ksched.experiments.chosen_policy import policy_of_results

        if not (path / _EXPERIMENT_FILE).is_file():
            hint = "name a policy, a file or a result directory"
            raise InputError(f"Is a directory, and has no {_EXPERIMENT_FILE}", where=text, hint=hint)
        policy = policy_of_results(path, name)
        _warn_of_starting_values(read_documents(path / _EXPERIMENT_FILE, "experiment file")[0], name)
        return policy
    if is_path and not os.path.isfile(path):  # a pipe can be read only once
        copy = scratch_folder() / f"{path.name}.yaml"
        copy.write_text(read_text(path, "policy"), encoding="utf-8")
        return read_policy(copy, name)

    document = _sole_mapping(path) if given and is_profile_file(path) else None
    if document is not None and document.data.keys() & _EXPERIMENT_KEYS and "kind" not in document.data:
        from ksched.experiments.chosen_policy import policy_of_experiment

        policy = policy_of_experiment(document, path, name)
        _warn_of_starting_values(document, name)
        return policy
    if name is not None:
        raise InputError(f"{text} is neither an experiment nor a result directory", where="--policy")
    return policy_of(PolicyFragment.model_validate({"profile": text} if given else {}), Path(), where or text)


def names_of(text: str, where: str = "") -> list[str]:
    """Return the names that a policy consists of; none if it is a file with a profile or with keys."""
    policy = read_policy(text, where=where)
    return policy.names if policy.fragment.profile == text else []


def policy_of(fragment: PolicyFragment, folder: Path, where: str, kubernetes: str | None = None) -> Policy:
    """Read the keys of a policy. If ``profile`` is a file with such keys, the others are merged over them."""
    policy = Policy(fragment, folder, where, kubernetes)
    followed: set[Path] = set()
    while (inner := _follow_file(policy)) is not None:
        path = Path(inner.where).resolve()
        if path in followed:
            raise InputError("this policy names itself as its 'profile'", where=inner.where)
        followed.add(path)
        policy = inner
    return policy


def _follow_file(policy: Policy) -> Policy | None:
    """Return the policy in the file that ``profile`` names, unless that is a KubeSchedulerConfiguration."""
    outer = policy.fragment
    if outer.profile is None or outer.is_short or outer.is_inline:  # expanding it reports such a mixture
        return None
    path = policy.folder / outer.profile
    if not (is_profile_file(path) and os.path.isfile(path)):
        return None
    document = _sole_mapping(path)
    if document is None or not document.data.keys() & _FRAGMENT_KEYS or document.data.keys() & {"kind", "profiles"}:
        return None
    if document.data.keys() - _FRAGMENT_KEYS and has_configuration(document):  # a chart's values may have 'args'
        return None
    inner = validated(PolicyFragment, document)
    keys = {key: getattr(outer, key) for key in outer.model_fields_set - {"profile"}}
    if outer.args:
        keys["args"] = inner.args | {name: inner.args.get(name, {}) | args for name, args in outer.args.items()}
    if outer.configuration:
        keys["configuration"] = inner.configuration | outer.configuration
    return Policy(inner.model_copy(update=keys), path.parent, str(path), policy.kubernetes)


def _warn_of_starting_values(experiment: Document, name: str | None) -> None:
    """Warn if the chosen policy of a valid experiment has arguments that ``ksched tune`` has yet to search."""
    keys = experiment.data
    if not keys.get("tune"):
        return
    chosen = (keys.get("axes") or {}).get("policy")
    if name is not None and isinstance(chosen, dict):
        chosen = chosen.get(name) or chosen.get(name.partition(",")[0])
    written = str([keys.get("policy"), chosen])
    if untuned := [argument for argument in keys["tune"]["arguments"] if f"${{{argument}}}" in written]:
        warnings.warn(
            f"{experiment.where(('tune', 'arguments'))}: the policy has the starting values of {', '.join(untuned)}, "
            "not tuned ones: name the result directory of `ksched tune` instead",
            PluginWarning,
            stacklevel=3,
        )


def _is_name(text: str) -> bool:
    """Return whether a text names a policy, even if there is a folder of that name."""
    if text in (DEFAULT, *SCORING_STRATEGIES, *registered()):
        return True
    is_spelled_otherwise = not text.endswith(".py") and plugins_of(text) != [text]
    return is_spelled_otherwise and not os.path.isfile(Path(text, _EXPERIMENT_FILE))


def _sole_mapping(path: Path) -> Document | None:
    documents = read_documents(path, "policy")
    if len(documents) == 1 and isinstance(documents[0].data, dict):
        return documents[0]
    return None
