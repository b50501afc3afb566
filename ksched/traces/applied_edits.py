"""The values that a trace keeps of its edits."""

from __future__ import annotations

import re
from collections.abc import Sequence

from pydantic import Field

from ksched.common.options import Options


class AppliedEdits(Options):
    """The combined effect of a trace's edits, for programs. ``edits`` describes them in words."""

    is_as_recorded: bool = Field(default=True, description="Whether it has no edit other than windows and prices.")
    load: float = Field(default=1.0, description="The product of the factors of its arrival rate.")
    is_cell: bool = Field(default=False, description="Whether it is one cell of a larger trace.")
    is_draw: bool = Field(default=False, description="Whether its jobs were resampled.")
    has_other_nodes: bool = Field(default=False, description="Whether a list or another trace replaced its nodes.")
    has_synthetic_requests: bool = Field(
        default=False, description="Whether its requested run times were made from the true ones."
    )
    warnings: tuple[str, ...] = Field(default=(), description="The entries of `edits` that every run warns of.")

    def altered(self, **values: object) -> AppliedEdits:
        """Return the values after an edit that changes the jobs or the nodes."""
        return self.model_copy(update={"is_as_recorded": False, **values})


def migrate_edits(edits: Sequence[str]) -> AppliedEdits:
    """Recover the values from a manifest of 0.9.0 or earlier. The texts here are those that these releases wrote."""
    load = 1.0
    for edit in edits:
        if match := re.match(r"load (\d+(\.\d+)?(e[+-]\d+)?):", edit):
            load *= float(match[1])
    return AppliedEdits(
        is_as_recorded=all(edit.startswith(("from ", "prices")) for edit in edits),
        load=load,
        is_cell=any(edit.startswith("cell ") for edit in edits),
        is_draw=any(edit.startswith("draw ") for edit in edits),
        # "nodes 50%" keeps some of the nodes, and "nodes machines.csv" replaces them.
        has_other_nodes=any(re.match(r"nodes (?![\d.]+%?:)", edit) for edit in edits),
        has_synthetic_requests=any(edit.startswith("requested run times: ") for edit in edits),
        warnings=tuple(edit for edit in edits if "no node of these kinds is left" in edit),
    )
