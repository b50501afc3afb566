"""Experiments in which the searched arguments have values: those of the search, and the one that judges its result."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ksched.errors import InputError
from ksched.experiments.expand import PLACEHOLDER
from ksched.experiments.file import SEED, TARGETS, Experiment, plain_keys, rewritten

Values = Mapping[str, Any]
"""Argument -> value."""


def searched_policy(experiment: Experiment) -> str:
    """Find the policy that uses all tuned arguments; raise InputError if it or a baseline is missing."""
    assert experiment.tune is not None
    document, wanted = experiment.document, experiment.tune.arguments.keys()
    policies = experiment.axes["policy"]
    using = {value.name: _placeholders(value.value) & wanted for value in policies.values}
    found = [name for name, names in using.items() if names]
    if not found:
        raise InputError(
            "no policy uses the tuned arguments",
            where=document.where(("tune", "arguments")),
            hint=f"write for example 'score: {{FreeMemory: \"${{{next(iter(wanted))}}}\"}}' in one of them",
        )
    if len(found) > 1:
        raise InputError(
            f"the tuned arguments are in several policies: {', '.join(found)}",
            where=document.where(("tune", "arguments")),
            hint="tune one policy at a time",
        )
    for name in wanted:
        if name not in using[found[0]]:
            raise InputError(
                f"the policy {found[0]!r} does not use the argument {name!r}",
                where=document.where(("tune", "arguments", name)),
                hint=f'write "${{{name}}}" where its value belongs',
            )
    if experiment.baseline.keys() != {"policy"} or experiment.baseline["policy"] == found[0]:
        raise InputError(
            f"tuning {found[0]!r} needs another policy as the baseline",
            where=document.where(("baseline",)),
            hint="add one under 'axes: {policy: ...}' and name it: 'baseline: {policy: default}'",
        )
    return found[0]


def _placeholders(data: Any) -> set[str]:
    if isinstance(data, dict):
        return {name for item in data.items() for part in item for name in _placeholders(part)}
    if isinstance(data, list):
        return {name for item in data for name in _placeholders(item)}
    return set(PLACEHOLDER.findall(data)) if isinstance(data, str) else set()


def filled(data: Any, values: Values) -> Any:
    """Substitute ``values`` in ``data``; a placeholder on its own keeps the value's type."""
    if isinstance(data, dict):
        return {filled(key, values): filled(value, values) for key, value in data.items()}
    if isinstance(data, list):
        return [filled(item, values) for item in data]
    if not isinstance(data, str):
        return data
    whole = PLACEHOLDER.fullmatch(data)
    if whole is not None and whole[1] in values:
        return values[whole[1]]
    return PLACEHOLDER.sub(lambda match: str(values.get(match[1], match[0])), data)


def with_candidates(experiment: Experiment, policy: str, candidates: Mapping[str, Values]) -> Experiment:
    """Replace ``policy`` with named candidates, each with its own values."""
    data = _plain(experiment)
    policies: dict[str, Any] = {}
    for value in experiment.axes["policy"].values:
        if value.name == policy:
            policies |= {name: filled(value.value, values) for name, values in candidates.items()}
        else:
            policies[value.name] = value.value
    data["axes"] = {**data.get("axes", {}), "policy": policies}
    assert experiment.tune is not None
    # The report answers whether the search reached its goal, unless the file asks for something else.
    data.setdefault("primary", [*experiment.tune.goal, "scheduled_pods"])
    return _made(experiment, data)


def for_search(experiment: Experiment, policy: str, candidates: Mapping[str, Values]) -> Experiment:
    """Build the training experiment, with only the candidates and the baseline."""
    assert experiment.tune is not None
    made = with_candidates(experiment, policy, candidates)
    data, kept = _plain(made), {experiment.baseline["policy"], *candidates}
    axes = {name: value for name, value in data["axes"].items() if name != "policy"} | experiment.tune.train
    policies = {name: fragment for name, fragment in data["axes"]["policy"].items() if name in kept}
    # What is an axis of the search may have been a single value.
    data = {key: value for key, value in data.items() if key not in experiment.tune.train}
    return _made(experiment, {**data, "axes": {"policy": policies, **axes}})


def check_train(experiment: Experiment) -> None:
    """InputError where ``train`` is no choice of seeds and traces."""
    assert experiment.tune is not None
    for name in experiment.tune.train:
        if name not in experiment.axes and name not in (SEED, *TARGETS):
            raise InputError(
                f"{name!r} is not an axis of this experiment",
                where=experiment.document.where(("tune", "train", name)),
                hint="train has the seeds and traces of the search, for example 'train: {seed: [101, 102]}'",
            )
        if name == "policy":
            raise InputError(
                "'train' can vary seeds or traces, but not policies",
                where=experiment.document.where(("tune", "train", name)),
            )


def _plain(experiment: Experiment) -> dict[str, Any]:
    """Return the file's data without tuning settings."""
    return {key: value for key, value in plain_keys(experiment).items() if key not in ("tune", "policy")}


def _made(experiment: Experiment, data: dict[str, Any]) -> Experiment:
    return rewritten(experiment, data, "with values for its arguments")
