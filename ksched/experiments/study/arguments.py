"""``--arg NAME=VALUES``: set an argument of the plugins under study or a setting of their autoscaler, or sweep it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

from pydantic import create_model
from pydantic.alias_generators import to_snake

from ksched.common.documents import Document, load_documents, validated
from ksched.common.nouns import did_you_mean
from ksched.common.options import Options
from ksched.errors import InputError
from ksched.framework.configure import registry
from ksched.framework.configure.private_copy import own_copy
from ksched.runs.policies import read_policy
from ksched.runs.policies.completion import as_written
from ksched.runs.policies.recorded_queues import names_under
from ksched.runs.scaler_options.karpenter import NodePool
from ksched.runs.scaler_options.settings import MODELS

OPTION = "--arg"
_NO_SETTINGS = ("kind", "pools", "groups", "is_manifest", "unmodelled")
_EXAMPLE = "write one value or several, as in memory=0.3 or memory=0,0.3,3"


class Argument(NamedTuple):
    """An argument's values. ``plugin`` is "" unless the user wrote ``Plugin.name``."""

    plugin: str
    name: str
    values: tuple[Any, ...]

    @property
    def label(self) -> str:
        """The name as the user wrote it."""
        return f"{self.plugin}.{self.name}".removeprefix(".")


class Target(NamedTuple):
    """A plugin or NodePool of a policy, and the path in the policy's keys at which it takes an argument."""

    policy: str
    plugin: str
    path: tuple[str, ...]


def parse_arguments(texts: Iterable[str]) -> list[Argument]:
    """Read each ``NAME=VALUES``. The values are YAML, so ``0.3`` is a number and ``'0.3'`` a text."""
    arguments: dict[str, Argument] = {}
    for text in texts:
        label, _, written = (part.strip() for part in text.partition("="))
        try:
            (document,) = load_documents(f"values: [{written}]")
        except InputError:
            raise InputError(f"cannot read the values of {text!r}", where=OPTION, hint=_EXAMPLE) from None
        values = document.data["values"]
        if not (label and values):
            raise InputError(f"{text!r} is not NAME=VALUE", where=OPTION, hint=_EXAMPLE)
        if label in arguments:
            raise InputError(f"{label} is set twice", where=OPTION, hint=_EXAMPLE)
        plugin, _, name = label.rpartition(".")
        distinct = [value for number, value in enumerate(values) if value not in values[:number]]
        arguments[label] = Argument(plugin, name, tuple(distinct))
    return list(arguments.values())


@own_copy(is_one_policy=False)
def targets_of(argument: Argument, policies: Sequence[str]) -> list[Target]:
    """Find the plugins that take an argument, among ``policies``. Raise InputError if there are none."""
    targets = []
    known: dict[str, None] = {}
    for text in policies:
        matches = []
        for plugin in _own_plugins(text):
            keys = _argument_keys(plugin.cls)
            known |= dict.fromkeys(f"{plugin.name}.{key}" if argument.plugin else key for key in keys.values())
            if argument.name in keys and argument.plugin in ("", plugin.name):
                _check_values(plugin.cls, keys[argument.name], argument.values)
                matches.append(Target(text, plugin.name, ("args", plugin.name, keys[argument.name])))
        if len(matches) > 1:
            choices = " or ".join(f"{target.plugin}.{argument.name}" for target in matches)
            raise InputError(f"several plugins of {text} take {argument.name}", where=OPTION, hint=f"write {choices}")
        targets += matches
        for owner, path, model in _autoscaler_parts(text):
            known |= dict.fromkeys(key for key in model.model_fields if key not in _NO_SETTINGS)
            key = to_snake(argument.name).replace("-", "_")
            if key in model.model_fields and key not in _NO_SETTINGS and argument.plugin in ("", owner):
                for value in argument.values:
                    validated(model, Document({key: value}, OPTION))
                targets.append(Target(text, owner, (*path, key)))
    if targets:
        return targets
    hint = f"the arguments are {', '.join(known)}" if known else "it takes none: give its class an __init__ with some"
    if guess := did_you_mean(argument.label, known):
        hint = f"{hint}; {guess}"
    raise InputError(f"{' or '.join(policies)} has no argument {argument.label!r}", where=OPTION, hint=hint)


def _check_values(cls: type, key: str, values: Iterable[Any]) -> None:
    """Check the type and range of one argument. What depends on the others is checked with the whole policy."""
    model = registry.args_model(cls)
    assert model is not None
    fields: dict[str, Any] = {
        name: (field.annotation, field) for name, field in model.model_fields.items() if key in (name, field.alias)
    }
    alone = create_model(model.__name__, __config__=model.model_config, **fields)
    for value in values:
        written = Document({key: value}, OPTION)
        try:
            validated(alone, written, strict=True)
        except InputError:
            # The plugin's own validators may convert the value, so they have the last word.
            validated(model, written, strict=True)


def _autoscaler_parts(text: str) -> list[tuple[str, tuple[str, ...], type[Options]]]:
    """List the autoscaler and the NodePools that a policy has settings for, each with its path and its keys."""
    settings = read_policy(text, where="--policy").fragment.autoscaler
    if not isinstance(settings, dict):
        return []
    pools = [(name, ("autoscaler", "pools", name), NodePool) for name in settings.get("pools", ())]
    return [(settings["kind"], ("autoscaler",), MODELS[settings["kind"]]), *pools]


def _own_plugins(text: str) -> list[registry.PluginClass]:
    """List the plugins that a policy enables by name. They are not created, since they may need the argument."""
    source = as_written(read_policy(text, where="--policy"))
    enabled = (name for one in source.data["profiles"] for name in names_under(one.get("plugins") or {}, "enabled"))
    return [registry.find(name, base=source.base, where="--policy") for name in dict.fromkeys(enabled)]


def _argument_keys(cls: type) -> dict[str, str]:
    """Map each spelling of a plugin's arguments to its key."""
    model = registry.args_model(cls)
    fields = {} if model is None else model.model_fields
    keys = {name: field.alias or name for name, field in fields.items()}
    return keys | {key: key for key in keys.values()}
