"""The switches of the shortcuts: mechanisms that make a run faster, and must not change its results.

``KSCHED_PLAIN=1`` turns all of them off, and ``KSCHED_PLAIN=shortages,table-loop`` only those. ARCHITECTURE.md says
what each one skips and gains.
"""

from __future__ import annotations

import os
from enum import Enum

from ksched.errors import InputError

PLAIN_VARIABLE = "KSCHED_PLAIN"


class Shortcut(Enum):
    """A shortcut, by the name that turns it off."""

    DIRECT_PATH = "direct-path"
    TABLE_LOOP = "table-loop"
    SIGNATURE_CACHE = "signature-cache"
    BULK_RETRIES = "bulk-retries"
    SHORTAGES = "shortages"
    SKIPPED_PLANS = "skipped-plans"

    def is_on(self) -> bool:
        """Return whether the shortcut may be taken. Ask when its mechanism is set up, not for each pod."""
        return self not in disabled_shortcuts()


def disabled_shortcuts() -> frozenset[Shortcut]:
    """Return the shortcuts that the environment turns off. Raise InputError for an unknown name."""
    text = os.environ.get(PLAIN_VARIABLE, "").strip()
    if text in ("", "0"):
        return frozenset()
    if text == "1":
        return frozenset(Shortcut)
    try:
        return frozenset(Shortcut(name.strip()) for name in text.split(","))
    except ValueError:
        names = ",".join(shortcut.value for shortcut in Shortcut)
        hint = f"set it to 1 to turn all shortcuts off, or to some of {names}"
        raise InputError(f"{text!r} is not a list of shortcuts", where=PLAIN_VARIABLE, hint=hint) from None
