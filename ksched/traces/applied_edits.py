"""The values that a trace keeps of its edits."""

from __future__ import annotations

from pydantic import Field

from ksched.common.options import Options


class AppliedEdits(Options):
    """The combined effect of a trace's edits, for programs. ``edits`` describes them in words."""

    is_as_recorded: bool = Field(default=True, description="Whether it has no edit other than windows and prices.")
    load: float = Field(default=1.0, description="The product of the factors of its arrival rate.")
    requests: dict[str, float] = Field(
        default_factory=dict, description="The product of the factors of its requests, for `cpu` and `memory`."
    )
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
