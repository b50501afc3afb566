"""Experiments in which the searched arguments have values: those of the search, and the one that judges its result."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ksched.common.documents import KeyPath
from ksched.errors import InputError
from ksched.experiments.file import SEED, TARGETS, Experiment, plain_keys, rewritten, typed_argument
from ksched.experiments.placeholders import filled, scalar_text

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


def with_values(data: Any, values: Values) -> Any:
    """Substitute the values of tuned arguments in ``data``, and keep the placeholders of axes."""

    def value_of(name: str, at: KeyPath) -> Any:
        return values.get(name, f"${{{name}}}")

    return filled(data, value_of, lambda name, at: scalar_text(value_of(name, at)))


def with_candidates(
    experiment: Experiment, policy: str, candidates: Mapping[str, Values], *, training: bool = False
) -> Experiment:
    """Replace ``policy`` with named candidates, each with its own values.

    The ``training`` experiment has the seeds and traces of ``train``, and of the other policies only the baseline.
    """
    document, tune = experiment.document, experiment.tune
    assert tune is not None
    policies: dict[str, Any] = {}
    for value in experiment.axes["policy"].values:
        fragment = document.as_typed(value.value, value.at)
        if value.name == policy:
            for name, values in candidates.items():
                typed = {key: typed_argument(document, tune, key, one) for key, one in values.items()}
                policies[name] = with_values(fragment, typed)
        elif not training or value.name == experiment.baseline["policy"]:
            policies[value.name] = fragment
    train = document.as_typed(tune.train, ("tune", "train")) if training else {}
    # A key that the search turns into an axis may have been a top-level key.
    data = {
        key: value for key, value in plain_keys(experiment).items() if key not in ("tune", "policy", "focus", *train)
    }
    axes = {**data.get("axes", {}), "policy": policies, **train}
    data["axes"] = {"policy": policies} | axes if training else axes
    if experiment.focus and not training:
        data["focus"] = [name for name in policies if (policy if name in candidates else name) in experiment.focus]
    if training:
        data.pop("placed_again", None)
    # The report answers whether the search reached its goal, unless the file asks for something else.
    data.setdefault("primary", [*tune.goal, "scheduled_pods"])
    return rewritten(experiment, data, "with values for its arguments")


def check_train(experiment: Experiment) -> None:
    """Raise InputError unless ``train`` names only seeds, traces and other axes that are not policies."""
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
