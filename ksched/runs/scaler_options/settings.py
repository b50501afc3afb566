"""The settings that a policy gives its autoscaler: keys, or a file with NodePools or the cluster-autoscaler's flags."""

from __future__ import annotations

import re
import warnings
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from ksched.common.documents import Document, load_documents, read_text, validated
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.framework.configure.configuration import has_configuration
from ksched.objects.manifests import ManifestWarning
from ksched.runs.scaler_options.cluster_autoscaler import OTHER_FLAGS, ClusterAutoscalerOptions
from ksched.runs.scaler_options.installations import installed_flags
from ksched.runs.scaler_options.karpenter import KarpenterOptions
from ksched.runs.scaler_options.manifests import misspelt, pools_of

ScalerOptions = ClusterAutoscalerOptions | KarpenterOptions
MODELS: dict[str, type[ScalerOptions]] = {"cluster-autoscaler": ClusterAutoscalerOptions, "karpenter": KarpenterOptions}
_FLAG = re.compile(r"(?:-\s+)?--([a-z][a-z0-9-]*)(?:[=\s]\s*(?!--)([^\s#\\]+))?")
_KEYS = {key for model in MODELS.values() for key in model.model_fields} - {"kind"}


def as_settings(keys: Mapping[Any, Any]) -> dict[str, Any]:
    """Spell flags as keys, and add the ``kind`` of the autoscaler that has them."""
    settings = {_key(key): value for key, value in keys.items()}
    if "max_graceful_termination_sec" in settings:
        settings["max_graceful_termination"] = f"{settings.pop('max_graceful_termination_sec')}s"
    is_karpenter = not settings.keys().isdisjoint(KarpenterOptions.model_fields)
    return {"kind": "karpenter" if is_karpenter else "cluster-autoscaler"} | settings


def _key(flag: Any) -> str:
    return str(flag).lstrip("-").replace("-", "_")


class _Settings(Document):
    """Settings, with the place of each key as the file spells it."""

    def __init__(
        self, keys: Mapping[str, Any], places: Mapping[str, str | None], path: Path, *, is_installed: bool = False
    ) -> None:
        super().__init__(as_settings(keys), str(path))
        self.is_installed = is_installed
        self._key_places = {_key(key): place for key, place in places.items()}

    def place(self, path: Sequence[str | int] = ()) -> str | None:
        return self._key_places.get(str(path[0]), self.file) if path else self.file


def read_settings(path: Path, *, may_be_profile: bool = True) -> dict[str, Any] | None:
    """Return the settings in a file; None if it holds something else. Raise InputError if they are invalid.

    A file that installs both a scheduler and the cluster-autoscaler stands for the scheduler if it ``may_be_profile``.
    """
    text = read_text(path, "policy")
    settings = _flags(text, path)
    if settings is None:
        documents = load_documents(text, str(path))
        if pools := pools_of(documents):
            return {"kind": "karpenter", "pools": pools}
        settings = _keys(documents, path) or _installed(documents, path, may_be_profile)
    if settings is None:
        return None
    if settings.data["kind"] == "cluster-autoscaler":
        _drop_other_flags(settings)
    validated(MODELS[settings.data["kind"]], settings)
    return dict(settings.data)


def _flags(text: str, path: Path) -> _Settings | None:
    """Read a command line, or a container's list of arguments."""
    values: dict[str, str] = {}
    places = {}
    for number, line in enumerate(text.splitlines(), 1):
        words = re.sub(r"#.*|[\"']|^[-\s]*\S*cluster-autoscaler(?!\S)", "", line)
        if _FLAG.sub("", words).strip(" \t\\"):
            return None
        for flag, value in _FLAG.findall(words):
            values[flag] = value or "true"
            places[flag] = f"{path}:{number}"
    return _Settings(values, places, path) if values else None


def _keys(documents: Sequence[Document], path: Path) -> _Settings | None:
    if len(documents) != 1 or not isinstance(keys := documents[0].data, dict):
        return None
    is_meant = str(keys["kind"]) in MODELS if "kind" in keys else not _KEYS.isdisjoint(map(_key, keys))
    return _Settings(keys, {key: documents[0].place((key,)) for key in keys}, path) if is_meant else None


def _installed(documents: Sequence[Document], path: Path, may_be_profile: bool) -> _Settings | None:
    if may_be_profile and any(map(has_configuration, documents)):
        return None
    flags = installed_flags(documents)
    if flags is None:
        return None
    values = {"kind": "cluster-autoscaler"} | {flag.name: flag.value for flag in flags}
    return _Settings(values, {flag.name: flag.place for flag in flags}, path, is_installed=True)


def _drop_other_flags(settings: _Settings) -> None:
    """Leave out, with a warning, the flags that a real deployment has beside the modelled ones."""
    others = [key for key in settings.data if key not in ClusterAutoscalerOptions.model_fields]
    for key in others:
        # An installation may have any flag of its cloud or release, but a misspelt one would change the answer.
        is_suspect = not settings.is_installed or misspelt(key, ClusterAutoscalerOptions.model_fields)
        if is_suspect and key not in OTHER_FLAGS:
            hint = did_you_mean(key, ClusterAutoscalerOptions.model_fields) or "remove it"
            raise InputError("this flag is unknown, or not modelled", where=settings.where((key,)), hint=hint)
        del settings.data[key]
    if others:
        flags = ", ".join([f"--{key.replace('_', '-')}" for key in others])
        warnings.warn(f"{settings.file}: not modelled, and ignored: {flags}", ManifestWarning, stacklevel=1)


def with_settings(options: ScalerOptions, settings: Mapping[str, Any]) -> ScalerOptions:
    """Apply a policy's settings, except for its pools, which depend on those that the cluster has today."""
    if not settings:
        return options
    own = {key: value for key, value in as_settings(settings).items() if key != "pools"}
    ground = dict(options) if own["kind"] == options.kind else {}
    return MODELS[own["kind"]].model_validate(ground | own)
