"""``--arg NAME=VALUES``: set or sweep a plugin's argument or weight, a decision time, or an autoscaler's setting."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from pydantic import create_model
from pydantic.alias_generators import to_snake

from ksched.common.documents import Document, load_documents, validated
from ksched.common.nouns import did_you_mean
from ksched.common.options import Options
from ksched.errors import InputError
from ksched.framework import default_configuration
from ksched.framework.configure import registry
from ksched.framework.configure.private_copy import own_copy
from ksched.framework.configure.registry import SCORING_STRATEGIES
from ksched.runs.policies.completion import as_written
from ksched.runs.policies.fragment import PolicyFragment
from ksched.runs.policies.names import expand_profile_name
from ksched.runs.policies.reading import Policy, read_policy
from ksched.runs.policies.recorded_queues import names_under
from ksched.runs.scaler_options.karpenter import NodePool
from ksched.runs.scaler_options.settings import MODELS

OPTION = "--arg"
_DECISION_TIME = "decision_time"
_WEIGHTS = ("weight", "score_weight")
"""The second name reaches the weight in the profile if a plugin has an argument with the first."""
_NO_SETTINGS = ("kind", "pools", "groups", "is_manifest", "unmodelled")
_EXAMPLE = "write one value or several, as in memory=0.3 or memory=0,0.3,3"


class Scores(NamedTuple):
    """The scores of a policy.

    Attributes:
        weights: The value of its key ``score`` that changes nothing.
        references: The key in ``score`` for each score's name, including the default scores if it keeps them.
        named: The names of the scores that the policy names itself.
    """

    weights: dict[str, int]
    references: dict[str, str]
    named: list[str]


def scores_of(policy: Policy) -> Scores:
    """List the scores of a policy that is given by names or in the short form."""
    keys = expand_profile_name(policy.fragment.model_dump(exclude_unset=True), policy.folder, policy.where)
    plugins = keys.get("plugins") or []
    written = [*plugins, *(policy.fragment.score or ())]
    weights = keys.get("score")
    if weights is None:  # a strategy stands for all default scores
        strategy = next((name for name in plugins if name in SCORING_STRATEGIES), "LeastAllocated")
        weights = {strategy: 1}

    references = {}
    for reference in (*plugins, *weights):
        if reference in SCORING_STRATEGIES:
            references[reference] = reference
            continue
        plugin = registry.find(reference, base=policy.folder, where=policy.where)
        if plugin.record.implements("score"):
            references[plugin.name] = reference
    named = [name for name, reference in references.items() if reference in written]
    if references.keys() & SCORING_STRATEGIES:
        for entry in default_configuration().profiles[0].listed["score"]:
            references.setdefault(entry.plugin.name, entry.plugin.name)
    return Scores(weights, references, named)


class Argument(NamedTuple):
    """An argument's values. ``plugin`` is "" unless the user wrote ``Plugin.name``."""

    plugin: str
    name: str
    values: tuple[Any, ...]

    @property
    def label(self) -> str:
        """The name as the user wrote it."""
        return f"{self.plugin}.{self.name}".removeprefix(".")

    @property
    def key(self) -> str:
        """The name in snake case."""
        return to_snake(self.name).replace("-", "_")


class Target(NamedTuple):
    """A plugin or NodePool of a policy, and the path in the policy's keys at which it takes an argument.

    ``weights`` is the key ``score`` that the policy needs to keep its other scores, if the argument is a weight.
    """

    policy: str
    plugin: str
    path: tuple[str, ...]
    weights: Mapping[str, int] | None = None

    def set(self, keys: dict[str, Any], value: Any) -> None:
        """Put a value into the keys of the policy."""
        if self.weights is not None:
            keys.setdefault("score", dict(self.weights))
        for step in self.path[:-1]:
            keys = keys.setdefault(step, {})
        keys[self.path[-1]] = value


def parse_values(text: str, option: str, hint: str) -> tuple[str, list[Any]]:
    """Read ``NAME=VALUES``. The values are YAML, so ``0.3`` is a number and ``'0.3'`` a string."""
    label, _, written = (part.strip() for part in text.partition("="))
    try:
        (document,) = load_documents(f"values: [{written}]")
    except InputError:
        raise InputError(f"cannot read the values of {text!r}", where=option, hint=hint) from None
    values = document.data["values"]
    if not (label and values):
        raise InputError(f"{text!r} is not NAME=VALUE", where=option, hint=hint)
    return label, values


def parse_arguments(texts: Iterable[str]) -> list[Argument]:
    """Read each ``--arg``, and drop repeated values."""
    arguments: dict[str, Argument] = {}
    for text in texts:
        label, values = parse_values(text, OPTION, _EXAMPLE)
        if label in arguments:
            raise InputError(f"{label} is set twice", where=OPTION, hint=_EXAMPLE)
        plugin, _, name = label.rpartition(".")
        distinct = [value for number, value in enumerate(values) if value not in values[:number]]
        arguments[label] = Argument(plugin, name, tuple(distinct))
    return list(arguments.values())


@own_copy(is_one_policy=False)
def targets_of(argument: Argument, policies: Mapping[str, str | Policy]) -> list[Target]:
    """Find the plugins that take an argument, or else the policies that do. Raise InputError if there are none.

    ``policies`` maps each policy, as the user wrote it, to its key ``profile`` or to the policy that was read.
    """
    targets = []
    known: dict[str, None] = {}
    read = {text: _read(given if isinstance(given, Policy) else text) for text, given in policies.items()}
    for text, policy in read.items():
        matches = []
        for plugin in _own_plugins(policy):
            keys = _argument_keys(plugin.cls)
            known |= dict.fromkeys(f"{plugin.name}.{key}" if argument.plugin else key for key in keys.values())
            if argument.name in keys and argument.plugin in ("", plugin.name):
                _check_values(plugin.cls, keys[argument.name], argument.values)
                matches.append(Target(text, plugin.name, ("args", plugin.name, keys[argument.name])))
        if len(matches) > 1:
            choices = " or ".join(f"{target.plugin}.{argument.name}" for target in matches)
            raise InputError(f"several plugins of {text} take {argument.name}", where=OPTION, hint=f"write {choices}")
        targets += matches
        for owner, path, model in _autoscaler_parts(policy):
            known |= dict.fromkeys(key for key in model.model_fields if key not in _NO_SETTINGS)
            key = argument.key
            if key in model.model_fields and key not in _NO_SETTINGS and argument.plugin in ("", owner):
                for value in argument.values:
                    validated(model, Document({key: value}, OPTION))
                targets.append(Target(text, owner, (*path, key)))
    if targets:
        return targets
    for text, profile in policies.items():
        if argument.key == _DECISION_TIME:
            targets += _decision_time_targets(argument, text, read[text])
        elif argument.key in _WEIGHTS:
            targets += _weight_targets(argument, text, _read(profile))
    if targets:
        return targets
    hint = f"the arguments are {', '.join(known)}" if known else "it takes none: give its class an __init__ with some"
    hint += f"; any policy takes {_DECISION_TIME}, and any score a weight"
    if guess := did_you_mean(argument.label, known):
        hint = f"{hint}; {guess}"
    raise InputError(f"{' or '.join(policies)} has no argument {argument.label!r}", where=OPTION, hint=hint)


def with_arguments(policy: Policy, name: str, texts: Iterable[str]) -> Policy:
    """Apply each ``--arg`` to the policy of a real scheduler, which messages call ``name``."""
    for argument in parse_arguments(texts):
        if len(argument.values) > 1:
            hint = "give one, or compare them with ksched compare"
            raise InputError(f"{argument.label} has several values", where=OPTION, hint=hint)
        keys = policy.fragment.model_dump(exclude_unset=True)
        for target in targets_of(argument, {name: policy}):
            if target.path[0] not in ("args", "score"):
                raise InputError(f"{argument.label} applies only to a simulation", where=OPTION, hint="remove it")
            target.set(keys, argument.values[0])
        policy = policy._replace(fragment=validated(PolicyFragment, Document(keys, OPTION)))
    return policy


def _read(policy: str | Policy) -> Policy:
    return policy if isinstance(policy, Policy) else read_policy(policy, where="--policy")


def _decision_time_targets(argument: Argument, text: str, policy: Policy) -> list[Target]:
    """Target a policy's decision time. ``Plugin.decision_time`` selects the policies with that plugin."""
    if argument.plugin not in ("", text, *(plugin.name for plugin in _own_plugins(policy))):
        return []
    for value in argument.values:
        # As strings, numbers without a unit are refused instead of being read as nanoseconds.
        validated(PolicyFragment, Document({_DECISION_TIME: str(value)}, OPTION))
    return [Target(text, argument.plugin, (_DECISION_TIME,))]


def _weight_targets(argument: Argument, text: str, policy: Policy) -> list[Target]:
    """Target the weight of a score in a policy's profile."""
    if policy.is_explicit:
        hint = "name its plugins instead, as in --policy default+PLUGIN"
        raise InputError(f"cannot change a weight in the scheduler configuration {text}", where=OPTION, hint=hint)
    scores = scores_of(policy)
    names = [argument.plugin] if argument.plugin else scores.named
    if len(names) > 1:
        choices = " or ".join(f"{name}.{argument.name}" for name in names)
        raise InputError(f"{text} has several scores", where=OPTION, hint=f"write {choices}")
    if not names or names[0] not in scores.references:
        return []
    name = names[0]
    for value in argument.values:
        if type(value) is not int or value < 0:
            problem = f"the weight of the score {name} must be an integer of at least 0, not {value!r}"
            raise InputError(problem, where=OPTION, hint=f"write, for example, {argument.label}=0,1,5")
    if len(scores.references) == 1 and len(set(argument.values) - {0}) > 1:
        problem = f"{name} is the only score of {text}, so all weights above 0 give the same result"
        raise InputError(problem, where=OPTION, hint=f"add other scores, as in --policy default+{text}")
    return [Target(text, name, ("score", scores.references[name]), scores.weights)]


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


def _autoscaler_parts(policy: Policy) -> list[tuple[str, tuple[str, ...], type[Options]]]:
    """List the autoscaler and the NodePools that a policy has settings for, each with its path and its keys."""
    settings = policy.fragment.autoscaler
    if not isinstance(settings, dict):
        return []
    pools = [(name, ("autoscaler", "pools", name), NodePool) for name in settings.get("pools", ())]
    return [(settings["kind"], ("autoscaler",), MODELS[settings["kind"]]), *pools]


def _own_plugins(policy: Policy) -> list[registry.PluginClass]:
    """List the plugins that a policy enables by name. They are not created, since they may need the argument."""
    source = as_written(policy)
    enabled = (name for one in source.data["profiles"] for name in names_under(one.get("plugins") or {}, "enabled"))
    return [registry.find(name, base=source.base, where="--policy") for name in dict.fromkeys(enabled)]


def _argument_keys(cls: type) -> dict[str, str]:
    """Map each spelling of a plugin's arguments to its key."""
    model = registry.args_model(cls)
    fields = {} if model is None else model.model_fields
    keys = {name: field.alias or name for name, field in fields.items()}
    return keys | {key: key for key in keys.values()}
