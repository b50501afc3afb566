"""Validation of scores, with errors that name the plugin, the node and the expected result."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any, ParamSpec, TypeVar

import numpy as np
import numpy.typing as npt

from ksched.errors import PluginError
from ksched.framework.decide.masked_scores import marked, masked_points
from ksched.framework.diagnostics.mistakes import line_of, wrong_answer
from ksched.framework.diagnostics.plugin_watch import ScoreRange, final_score_method, observe_scores
from ksched.framework.normalizers import MAX_NODE_SCORE, BestOnlyNormalizer
from ksched.framework.plugin_record import PluginRecord
from ksched.tables import NodeView

Raw = npt.NDArray[Any]
P = ParamSpec("P")
T = TypeVar("T")


class _IgnoreDivision:
    """A decorator and context manager that suppresses NumPy's division warnings in plugins.

    A node without a resource causes a division by zero, which score validation reports. Setting the error state
    costs more than some plugins do, so decorated calls inside a ``with`` block skip it.
    """

    def __init__(self) -> None:
        self.entered: list[np.errstate] = []
        """Not empty while inside a ``with``."""

    def __enter__(self) -> None:
        state = np.errstate(divide="ignore", invalid="ignore")
        state.__enter__()
        self.entered.append(state)

    def __exit__(self, *error: object) -> None:
        self.entered.pop().__exit__(None, None, None)

    def __call__(self, method: Callable[P, T]) -> Callable[P, T]:
        @wraps(method)
        def wrapper(*args: P.args, **kwargs: P.kwargs) -> T:
            if self.entered:
                return method(*args, **kwargs)
            with self:
                return method(*args, **kwargs)

        return wrapper


ignoring_division_by_zero = _IgnoreDivision()
_ROUNDING_ERROR = 1e-9


def raw_scores(
    plugin: PluginRecord, scores: Any, n: int, method: str = "score", earlier: ScoreRange | None = None
) -> Raw:
    """Validate a Score or NormalizeScore result and return it as int64[n] or float64[n].

    ``earlier`` is the range of the other calls whose scores compete with these.
    """
    if not isinstance(scores, np.ndarray) or scores.shape != (n,) or scores.dtype.kind not in "iuf":
        expected = f"int64[{n}] or float64[{n}]"
        raise wrong_answer(plugin, method, scores, expected, "return one number per row of the nodes given")
    if hasattr(scores, "mask"):
        return _unmasked(plugin, scores, method, earlier)
    observe_scores(plugin, method, scores, earlier)
    return scores.astype(np.float64 if scores.dtype.kind == "f" else np.int64, copy=False)


def _unmasked(plugin: PluginRecord, scores: Any, method: str, earlier: ScoreRange | None) -> Raw:
    """Convert a masked array to a plain one. The mask of scores that are still to be normalised can be restored."""
    observe_scores(plugin, method, scores.compressed(), earlier)
    if method != "score" or final_score_method(plugin) == "score":
        return masked_points(scores)
    plugin.masking_methods.add(method)
    return marked(scores)


def check_bounds(plugin: PluginRecord, scores: Raw, raw: Raw, nodes: NodeView) -> None:
    """Raise PluginError unless ``scores``, normalised from ``raw``, are finite and within 0..100."""
    # argmin and argmax are faster than min and max.
    if not len(scores) or (scores.item(scores.argmin()) >= 0 and scores.item(scores.argmax()) <= MAX_NODE_SCORE):
        return
    # Rounding can take 100 * x / x above 100. Truncation to an integer then gives the bound.
    outside = ~((scores >= -_ROUNDING_ERROR) & (scores <= MAX_NODE_SCORE + _ROUNDING_ERROR))  # true for NaN
    if not outside.any():
        return
    spoiled = outside & ~np.isfinite(raw)  # one raw score that is not finite may spoil the normalisation of all
    place = int(np.flatnonzero(spoiled if spoiled.any() else outside)[0])
    problem = f"{scores[place]} after normalisation, expected a finite number from 0 to {MAX_NODE_SCORE}"
    if isinstance(plugin.normalizer, BestOnlyNormalizer):
        problem = f"{raw[place]}, expected a number of any size"
    raise PluginError(
        f"plugin {plugin.name}: score of node {nodes.names[place]} is {problem}{line_of(plugin.cls, 'score')}",
        hint=_bounds_hint(plugin, raw[place], scores[place]),
    )


def _bounds_hint(plugin: PluginRecord, raw: Any, normalised: Any) -> str:
    if not np.isfinite(raw):
        return (
            "0/0, on a node without the resource? Divide by np.maximum(..., 1); no normaliser can fix it. "
            "nodes.usage is NaN on a node without metrics: use np.nan_to_num"
        )
    if plugin.normalizer is not None:
        return f"score returned {raw}: DefaultNormalizer takes non-negative numbers, MinMaxNormalizer any"
    if "normalize_score" in plugin.hooks and np.isnan(normalised):
        return "0/0 in normalize_score, where all nodes have the same score? Divide by max(..., 1)"
    if "normalize_score" in plugin.hooks:
        return f"score returned {raw}: normalize_score has to bring it into the range"
    return "scale it yourself, or declare normalizer = DefaultNormalizer() or MinMaxNormalizer()"
