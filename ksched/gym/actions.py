"""The action space of the environments."""

from __future__ import annotations

from typing import Any

import gymnasium
import numpy as np


class Actions(gymnasium.spaces.Discrete):
    """A ``Discrete`` space that also samples under a boolean mask, the form that sb3-contrib and NumPy use."""

    def sample(self, mask: Any = None, *more: Any, **options: Any) -> Any:
        """Draw one of the actions that the ``mask`` allows. Gymnasium itself takes only int8."""
        if isinstance(mask, np.ndarray) and mask.dtype == np.bool_:
            mask = mask.astype(np.int8)
        return super().sample(mask, *more, **options)
