"""Validation of scores, with errors that name the plugin, the node and the expected result."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from numbers import Integral, Real
from typing import Any, ParamSpec, TypeVar

import numpy as np
import numpy.typing as npt

from ksched.errors import PluginError
from ksched.framework.decide.masked_scores import marked, masked_points, remasked
from ksched.framework.diagnostics.mistakes import line_of, wrong_answer
from ksched.framework.normalizers import MAX_NODE_SCORE, BestOnlyNormalizer, DefaultNormalizer
from ksched.framework.plugin_record import PluginRecord
from ksched.framework.score_scale import MAX_EXACT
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
_MAX_INT64 = np.iinfo(np.int64).max


def raw_scores(plugin: PluginRecord, scores: Any, n: int, method: str = "score") -> Raw:
    """Validate a Score or NormalizeScore result and return it as int64[n] or float64[n].

    Scores that neither type can hold keep their own, which is uint64 or longdouble.
    """
    if type(scores) is list and all(isinstance(score, Real) for score in scores):
        scores = _exact_array(scores)
    if not isinstance(scores, np.ndarray) or scores.shape != (n,) or scores.dtype.kind not in "iuf":
        expected = f"int64[{n}] or float64[{n}]"
        hint = "return one number per row of the nodes given"
        if getattr(scores, "dtype", None) == np.object_:
            hint += ". No type of NumPy holds these large integers exactly: use smaller factors, or subtract a constant"
        raise wrong_answer(plugin, method, scores, expected, hint)
    if hasattr(scores, "mask"):
        return _unmasked(plugin, scores, method)
    kind = scores.dtype.kind
    if kind == "f":
        return scores if scores.itemsize >= 8 else scores.astype(np.float64)
    if kind == "u" and _exceeds_int64(scores):
        return scores
    return scores.astype(np.int64, copy=False)


def _exact_array(scores: list[Any]) -> Any:
    """Convert a list. It becomes objects, which are refused, where NumPy would round large integers to floats."""
    array = np.array(scores)
    if array.dtype.kind != "f" or not (np.abs(array) >= MAX_EXACT).any():
        return array
    is_rounded = any(isinstance(score, Integral) and int(score) != float(score) for score in scores)
    return np.array(scores, dtype=object) if is_rounded else array


def _exceeds_int64(scores: Any) -> bool:
    return bool((scores > _MAX_INT64).any())


def common_type(plugin: PluginRecord, first: Raw, second: Raw) -> np.dtype[Any]:
    """Return a type that holds the raw scores of two calls exactly. Raise PluginError if there is none."""
    common = np.result_type(first, second)
    if first.dtype.kind != "f" and second.dtype.kind != "f" and min(first.min(), second.min()) >= 0:
        common = np.dtype(np.uint64)
    for scores in (first, second):
        if scores.dtype.kind != "f" and scores.astype(common).tolist() != scores.tolist():
            raise PluginError(
                f"plugin {plugin.name}: score returns {first.dtype} for some nodes and {second.dtype} for others, "
                f"and no type holds both exactly{line_of(plugin.cls, 'score')}",
                hint="return the same dtype in every call, or different scores would tie",
            )
    return common


def _unmasked(plugin: PluginRecord, scores: Any, method: str) -> Raw:
    """Convert a masked array to a plain one. The mask of scores that are still to be normalised can be restored."""
    if scores.dtype.kind == "u" and _exceeds_int64(scores.compressed()):
        hint = "subtract a constant, so that the scores fit into int64"
        raise wrong_answer(plugin, method, scores, "masked integers below 2**63", hint)
    is_normalised = plugin.normalizer is not None or "normalize_score" in plugin.hooks
    if method != "score" or not is_normalised:
        return masked_points(scores, plugin.scale)
    plugin.masking_methods.add(method)
    return marked(scores)


def checked_points(plugin: PluginRecord, scores: Raw, raw: Raw, nodes: NodeView) -> Raw:
    """Convert ``scores``, normalised from ``raw``, to points. Raise PluginError for one that is out of range."""
    scale = plugin.scale
    if len(scores) and not scale.contains(scores):
        check_bounds(plugin, scores, raw, nodes)
    if type(plugin.normalizer) is DefaultNormalizer and not scale.is_integer:
        _refuse_negative(plugin, raw, nodes)
    return scale.points(scores)


def _refuse_negative(plugin: PluginRecord, raw: Raw, nodes: NodeView) -> None:
    """Raise PluginError for a negative score that is too small beside the maximum to leave the range of points."""
    if not len(raw) or raw.item(raw.argmin()) >= 0:
        return
    is_negative = remasked(raw).filled(0) < 0
    if is_negative.any():
        place = int(is_negative.argmax())
        raise PluginError(
            f"plugin {plugin.name}: score of node {nodes.names[place]} is {raw[place]}, "
            f"expected 0 or more{line_of(plugin.cls, 'score')}",
            hint="DefaultNormalizer takes non-negative numbers, MinMaxNormalizer any. "
            "If rounding is the cause, return np.maximum(..., 0)",
        )


def check_bounds(plugin: PluginRecord, scores: Raw, raw: Raw, nodes: NodeView) -> None:
    """Raise PluginError unless ``scores``, normalised from ``raw``, are within the plugin's range."""
    scale = plugin.scale
    # Rounding can take 100 * x / x above 100.
    outside = ~((scores >= scale.lowest - _ROUNDING_ERROR) & (scores <= scale.highest + _ROUNDING_ERROR))  # or NaN
    if not outside.any():
        return
    spoiled = outside & ~np.isfinite(raw)  # one raw score that is not finite may spoil the normalisation of all
    place = int(np.flatnonzero(spoiled if spoiled.any() else outside)[0])
    if isinstance(plugin.normalizer, BestOnlyNormalizer):
        problem = f"{raw[place]}, expected a number of any size"
    elif scale.has_any_range:
        problem = f"{scores[place]}, expected a finite number"
    else:
        problem = f"{scores[place]} after normalisation, expected a finite number from 0 to {MAX_NODE_SCORE}"
    error = PluginError(
        f"plugin {plugin.name}: score of node {nodes.names[place]} is {problem}{line_of(plugin.cls, 'score')}",
        hint=_bounds_hint(plugin, raw[place], scores[place]),
    )
    error.is_hint_a_guess = not np.isfinite(raw[place])
    raise error


def _bounds_hint(plugin: PluginRecord, raw: Any, normalised: Any) -> str:
    if np.isinf(raw):
        return (
            "a division by 0, on a node without the resource? Divide by np.maximum(..., 1). "
            "If infinity is meant, declare normalizer = BestOnlyNormalizer()"
        )
    if np.isnan(raw):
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
    if plugin.scale.has_any_range:
        return "multiplied by the plugin's weight, it would be infinite: give an only score the weight 1"
    return (
        "only a policy's only score may have any range. Beside others, scale it yourself, or declare "
        "normalizer = DefaultNormalizer() or MinMaxNormalizer()"
    )
