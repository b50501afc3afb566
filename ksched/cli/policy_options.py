"""The options with which ``scheduler``, ``extender``, ``explain`` and ``serve`` take their one policy."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Annotated

import typer

if TYPE_CHECKING:
    from ksched.runs.policies import Policy

PolicyOption = Annotated[
    str | None,
    typer.Option(
        "--policy",
        "--profile",
        metavar="POLICY",
        help="As for compare: names such as MostAllocated or A+B, FILE.py, FILE.py:CLASS or a configuration file.",
        show_default="default",
    ),
]
ArgOption = Annotated[
    list[str] | None,
    typer.Option("--arg", metavar="NAME=VALUE", help="Set a plugin's argument or a score's weight. Repeatable."),
]
SchedulerNameOption = Annotated[
    str | None,
    typer.Option(
        metavar="NAME",
        help="Apply the policy to the pods with this schedulerName. Of several profiles, it selects one.",
        show_default="the profile's",
    ),
]


def given_policy(text: str | None, arguments: Iterable[str] | None) -> Policy:
    """Read the values of ``--policy`` and ``--arg``."""
    from ksched.experiments.inspection.chosen_policy import choose_policy
    from ksched.runs.policies.arguments import with_arguments

    return with_arguments(choose_policy(text), text or "default", arguments or ())
