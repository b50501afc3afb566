"""Terminal output that prints user-supplied names literally."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import rich.console
from rich.text import Text

if TYPE_CHECKING:
    from rich.status import Status


class Console(rich.console.Console):
    """A console that interprets neither markup (``pack[cpu]``) nor emoji codes (``gpu:a:1``). Style with ``Text``."""

    def __init__(self, **options: Any) -> None:
        super().__init__(markup=False, emoji=False, **options)

    def status(self, status: rich.console.RenderableType, **options: Any) -> Status:
        """Show a spinner; rich would parse its text as markup regardless of the console's setting."""
        return super().status(Text(status) if isinstance(status, str) else status, **options)
