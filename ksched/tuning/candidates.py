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
    using = {one.name: [name for name in wanted if f"${{{name}}}" in str(one.value)] for one in policies.values}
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


def with_candidates(
    experiment: Experiment, policy: str, candidates: Mapping[str, Values], *, training: bool = False
) -> Experiment:
    """Replace ``policy`` with named candidates, each with its own values.

    The ``training`` experiment has the seeds and traces of ``train``, and of the other policies only the baseline.
    """
    assert experiment.tune is not None
    policies: dict[str, Any] = {}
    for value in experiment.axes["policy"].values:
        if value.name == policy:
            policies |= {name: filled(value.value, values) for name, values in candidates.items()}
        elif not training or value.name == experiment.baseline["policy"]:
            policies[value.name] = value.value
    train = experiment.tune.train if training else {}
    # What is an axis of the search may have been a single value.
    data = {key: value for key, value in plain_keys(experiment).items() if key not in ("tune", "policy", *train)}
    axes = {**data.get("axes", {}), "policy": policies, **train}
    data["axes"] = {"policy": policies} | axes if training else axes
    # The report answers whether the search reached its goal, unless the file asks for something else.
    data.setdefault("primary", [*experiment.tune.goal, "scheduled_pods"])
    return rewritten(experiment, data, "with values for its arguments")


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
