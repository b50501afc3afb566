"""The spellings and abbreviations under which the literature names built-in policies."""

from __future__ import annotations

import re
from collections.abc import Iterable

_SYNONYMS = {
    "BestFit": "bf",
    "BestFitDecreasing": "bfd",
    "CyclicAssignment": "cyclic",
    "DominantResourceFairness": "drf",
    "Fifo": "first-in-first-out",
    "FirstFit": "ff",
    "FirstFitDecreasing": "ffd",
    "LeastAllocated": "least-requested",
    "LeastAttainedService": "las",
    "MostAllocated": "most-requested",
    "Random": "rand random-fit",
    "RoundRobin": "rr",
    "TwoChoices": "p2c po2 po2c power-of-2 power-of-2-choices power-of-two power-of-two-choices two-random-choices",
    "VerticalPodAutoscaler": "vpa",
    "WFP3": "wfp",
    "WorstFit": "wf",
    "backfill": "backfilling easy easy-backfill easy-backfilling",
    "edf": "edd earliest-due-date",
    "fcfs": "first-come-first-serve first-come-first-served",
    "mct": "minimum-completion-time",
    "sjf": "sjn spn spt shortest-job-next shortest-processing-time",
    "srsf": "shortest-remaining-service-first",
    "srtf": "srpt srt srtn stcf shortest-remaining-processing-time shortest-remaining-time-first",
}
"""The other names of a plugin, a scoring strategy or a short name."""
_MIN_SWAPPED = 4
_MIN_MISTYPED = 5
"""In a shorter name, one other letter makes another policy: ljf is no typo of sjf."""
_MIN_PART = 8


def _letters(name: str) -> str:
    return re.sub(r"[-_ ]", "", name).casefold()


_MEANINGS = {_letters(synonym): name for name, synonyms in _SYNONYMS.items() for synonym in synonyms.split()}


def meant_name(name: str, known: Iterable[str]) -> str | None:
    """Return the first known name that ``name`` abbreviates, or spells with any case and separator."""
    names = list(known)
    letters = _letters(name)
    for other in names:
        if _letters(other) == letters:
            return other
    meaning = _MEANINGS.get(letters)
    return meaning if meaning in names else None


def likely_name(name: str, known: Iterable[str]) -> str | None:
    """Return the known name to suggest for an unknown one; None unless it is plainly the same policy.

    Mere similarity is not enough: a user who follows a hint from next-fit to BestFit publishes the wrong baseline.
    """
    names = list(known)
    if meant := meant_name(name, names):
        return meant
    letters = _letters(name)
    for other in names:
        if _is_typo(letters, _letters(other)):
            return other
    longer = [other for other in names if letters in _letters(other)]
    return longer[0] if len(longer) == 1 and len(letters) >= _MIN_PART else None


def _common_length(first: str, second: str) -> int:
    """Count the letters with which both texts begin."""
    shorter = min(len(first), len(second))
    return next((at for at in range(shorter) if first[at] != second[at]), shorter)


def _is_typo(written: str, meant: str) -> bool:
    """Return whether two names differ in one letter, or in the order of two adjacent letters."""
    start = _common_length(written, meant)
    end = _common_length(written[start:][::-1], meant[start:][::-1])
    wrong = written[start : len(written) - end]
    right = meant[start : len(meant) - end]
    if len(wrong) == 2 and wrong == right[::-1]:
        return len(meant) >= _MIN_SWAPPED
    return len(wrong) <= 1 and len(right) <= 1 and len(meant) >= _MIN_MISTYPED
