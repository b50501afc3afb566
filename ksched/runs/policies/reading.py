"""The first step: read a policy, however it is spelled."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.documents import Document, merge, read_documents, read_text, validated
from ksched.common.files import scratch_folder
from ksched.errors import InputError
from ksched.framework.configure.configuration import has_configuration
from ksched.framework.configure.registry import SCORING_STRATEGIES, registered
from ksched.runs.policies.fragment import PolicyFragment
from ksched.runs.policies.names import DEFAULT, is_profile_file, names_in_profile, plugins_of, split_names
from ksched.runs.policies.request_tables import read_request_table
from ksched.runs.scaler_options.settings import read_settings

_EXPERIMENT_FILE = "experiment.yaml"
_FRAGMENT_KEYS = {field.alias or name for name, field in PolicyFragment.model_fields.items()}


class Policy(NamedTuple):
    """A fragment, the folder of its paths, its name in messages, and the version that its experiment models."""

    fragment: PolicyFragment
    folder: Path
    where: str
    kubernetes: str | None = None

    @property
    def names(self) -> list[str]:
        """The names by which it was given, if any, in their standard spelling."""
        return names_in_profile(self.fragment.profile, self.folder, self.where)

    @property
    def is_explicit(self) -> bool:
        """Whether it is a profile in upstream's form, in a file or inline."""
        is_file = self.fragment.profile is not None and not self.names
        return is_file or self.fragment.is_inline


def read_policy(given: str | Path | Mapping[str, Any] | None, *, where: str = "") -> Policy:
    """Read a policy; None is the default profile. Messages call a policy of names ``where``, if given."""
    if isinstance(given, Mapping):
        return policy_of(validated(PolicyFragment, Document(dict(given), "policy")), Path(), "policy")
    text = os.fspath(given or DEFAULT)
    if os.path.isdir(text) and not is_name(text):
        raise InputError("Is a directory", where=text, hint="name a policy or its file")
    text = rereadable(text)
    if given and is_profile_file(Path(text)) and read_request_table(Path(text)) is None:
        read_settings(Path(text))  # reports a file that is missing or malformed
    return policy_of(PolicyFragment.model_validate({"profile": text} if given else {}), Path(), where or text)


def rereadable(text: str) -> str:
    """Replace the path of a pipe, which can be read only once, by that of a copy."""
    if not os.path.exists(text) or os.path.isdir(text) or os.path.isfile(text):
        return text
    copy = scratch_folder() / f"{Path(text).name}.yaml"
    copy.write_text(read_text(Path(text), "policy"), encoding="utf-8")
    return str(copy)


def names_of(text: str, where: str = "") -> list[str]:
    """Return the names that a policy consists of, as written; none if it is a file with a profile or with keys."""
    policy = read_policy(text, where=where)
    if policy.fragment.profile != text or not policy.names:
        return []
    return split_names(text, policy.folder, policy.where)


def policy_of(fragment: PolicyFragment, folder: Path, where: str, kubernetes: str | None = None) -> Policy:
    """Read the keys of a policy. If ``profile`` is a file with such keys, the others are merged over them."""
    policy = _with_settings(Policy(fragment, folder, where, kubernetes))
    followed: set[Path] = set()
    while (inner := _follow_file(policy)) is not None:
        path = Path(inner.where).resolve()
        if path in followed:
            raise InputError("this policy names itself as its 'profile'", where=inner.where)
        followed.add(path)
        policy = inner
    return policy


def _with_settings(policy: Policy) -> Policy:
    """Read the file of an autoscaler's settings or a table of requests, which ``profile`` may name."""
    fragment = policy.fragment
    if isinstance(fragment.autoscaler, str):
        path = policy.folder / fragment.autoscaler
        if (settings := read_settings(path, may_be_profile=False)) is None:
            raise InputError("has neither a NodePool nor flags of the cluster-autoscaler", where=str(path))
        fragment = fragment.model_copy(update={"autoscaler": settings})
    path = policy.folder / (fragment.profile or "")
    keys = fragment.model_dump(exclude_unset=True, exclude={"profile"})
    is_file = is_profile_file(path) and os.path.isfile(path)
    if is_file and (of_table := read_request_table(path)) is not None:
        keys = dict(merge(of_table, keys))
    elif is_file and (settings := read_settings(path)) is not None:
        keys["autoscaler"] = merge(settings, fragment.autoscaler or {})
    else:
        return policy._replace(fragment=fragment)
    return policy._replace(fragment=validated(PolicyFragment, Document(keys, policy.where)), where=str(path))


def _follow_file(policy: Policy) -> Policy | None:
    """Return the policy in the file that ``profile`` names, unless that is a KubeSchedulerConfiguration."""
    outer = policy.fragment
    adds_plugins = outer.model_copy(update={"score": None}).is_short
    if outer.profile is None or adds_plugins or outer.is_inline:  # expanding it reports such a mixture
        return None
    path = policy.folder / outer.profile
    if not (is_profile_file(path) and os.path.isfile(path)):
        return None
    document = sole_mapping(path)
    if document is None or not document.data.keys() & _FRAGMENT_KEYS or document.data.keys() & {"kind", "profiles"}:
        return None
    if document.data.keys() - _FRAGMENT_KEYS and has_configuration(document):  # a chart's values may have 'args'
        return None
    inner = _with_settings(Policy(validated(PolicyFragment, document), path.parent, str(path))).fragment
    keys = {key: getattr(outer, key) for key in outer.model_fields_set - {"profile"}}
    if outer.args:
        keys["args"] = inner.args | {name: inner.args.get(name, {}) | args for name, args in outer.args.items()}
    if outer.autoscaler:
        keys["autoscaler"] = merge(inner.autoscaler, outer.autoscaler)
    if outer.configuration:
        keys["configuration"] = inner.configuration | outer.configuration
    return Policy(inner.model_copy(update=keys), path.parent, str(path), policy.kubernetes)


def is_name(text: str) -> bool:
    """Return whether a text names a policy, even if there is a folder of that name."""
    if text in (DEFAULT, *SCORING_STRATEGIES, *registered()):
        return True
    is_spelled_otherwise = not text.endswith(".py") and plugins_of(text) != [text]
    return is_spelled_otherwise and not os.path.isfile(Path(text, _EXPERIMENT_FILE))


def sole_mapping(path: Path) -> Document | None:
    """Return the document of a file that holds one mapping; None for any other file."""
    documents = read_documents(path, "policy")
    if len(documents) == 1 and isinstance(documents[0].data, dict):
        return documents[0]
    return None
