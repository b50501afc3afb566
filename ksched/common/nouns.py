"""Counts, lists and suggestions in messages."""

from collections.abc import Iterable, Sequence

from ksched.errors import nearest


def count(number: int, noun: str, spec: str = "") -> str:
    """Format a count: ``1 pod``, ``2 pods``. ``spec`` is the format specification of the number."""
    return f"{number:{spec}} {noun}{'' if number == 1 else 's'}"


def first_of(names: Sequence[str], most: int) -> str:
    """List at most ``most`` names: ``a, b and 3 more``."""
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")


def did_you_mean(name: str, candidates: Iterable[str], *, quoted: bool = True) -> str | None:
    """Suggest the candidate that is most like ``name``; None if none is close."""
    guess = nearest(name, candidates)
    return f"did you mean {repr(guess) if quoted else guess}?" if guess else None


def rounded(number: float, digits: int = 3) -> float:
    """Round to significant digits."""
    return float(f"{number:.{digits}g}")
