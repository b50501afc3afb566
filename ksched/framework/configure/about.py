"""Plugin descriptions parsed from docstrings, for `ksched plugins list` and the policy gallery.

    class BestFit:
        '''The node on which the least remains free once the pod is there.

        Source: Johnson et al., SIAM J. Comput. 3(4), 1974
        Measured: experiments/quickstart
        Claimed: at most 1.7 times as many bins as the optimum
        Use: score: {BestFit: 1}
        '''

The first paragraph is the idea. The rest is optional: its source, the experiments that measure it, what the source
claims, and how an experiment names it, if that is not obvious from its extension points.
"""

from __future__ import annotations

import inspect
import re
from dataclasses import dataclass

FIELDS = ("Source", "Measured", "Claimed", "Use")
_FIELD = re.compile(rf"^({'|'.join(FIELDS)}):[ \t]*", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class About:
    """A plugin's description; missing fields are empty."""

    idea: str
    source: str = ""
    measured: str = ""
    claimed: str = ""
    use: str = ""
    more: str = ""
    """The rest of the docstring."""


def about(cls: type) -> About:
    """Parse the docstring of a plugin class."""
    text = inspect.cleandoc(cls.__doc__ or "")
    idea, _, rest = text.partition("\n\n")
    fields: dict[str, str] = {}
    more = []
    for paragraph in rest.split("\n\n"):
        before, *found = _FIELD.split(paragraph)
        more.append(before.strip("\n"))
        fields |= {name.lower(): _line(value) for name, value in zip(found[::2], found[1::2], strict=True)}
    return About(_line(idea), **fields, more="\n\n".join(filter(None, more)))


def _line(text: str) -> str:
    return " ".join(text.split()).replace("``", "")
