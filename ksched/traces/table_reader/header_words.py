"""Split a header into words, and match them to phrases. Tables of jobs, nodes, usage and calls share these words.

A phrase such as ``cpu|cores request [count]`` lists terms: ``|`` separates alternatives, and brackets mark those that
may be missing. A term stands for all its :data:`SPELLINGS`. A header matches if it has the required terms in any
order, at most one unit, and no other word. So ``NumCoresRequired`` matches that phrase, and ``req_gpu_cores`` does not.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from functools import cache, lru_cache
from typing import NamedTuple

from ksched.common.csv_files import KNOWN_HEADERS, column_key

_SUBJECTS = {
    "cpu": "cpu cpus vcpu vcpus",
    "cores": "cores processors vcores procs pes millicores mcpu",
    "core": "core vcore processor proc",
    "memory": "memory mem ram",
    "disk": "disk storage",
    "gpu": "gpu gpus",
    "job": "job task pod vm container instance workload process cloudlet app application guest lease",
    "pods": "pods pod replicas replica instances instance inst workers worker",
    "node": "node machine host server",
    "nodes": "nodes machines hosts servers",
    "priority": "priority prio",
    "deadline": "deadline ddl due",
    "duration": "duration dur lifetime lifespan life elapsed wcet",
    "time": "time timestamp ts datetime date at on t epoch unix utc tick ticks step slot",
    "source": "caller source src from client origin parent",
    "target": "called callee target destination dest dst to server child",
    "service": "workload service app svc deployment microservice",
    "site": "zone region site",
}
_EVENTS = {
    "submit": "submit submitted submission arrival arrive arrived arriving arr create created creation",
    "ready": "release ready enqueue enqueued queued generation generated",
    "start": "start started starting begin began launch launched dispatch dispatched schedule scheduled",
    "end": "end ended finish finished complete completed completion exit exited stop stopped shutdown",
    "delete": "delete deleted deletion terminate terminated termination depart departed departure destroy destroyed "
    "destruction remove removed removal release released dealloc deprovision deprovisioned decommission "
    "decommissioned leave left teardown",
    "run": "run running execution exec exe execute service processing process proc burst compute computation "
    "holding residence sojourn survival",
}
_QUALIFIERS = {
    "request": "request req requests requested required require requirement requirements reqs demand demands need "
    "needs needed",
    "allocated": "alloc allocated allocation",
    "capacity": "capacity cap",
    "total": "total tot",
    "count": "num n count number nb nr cnt qty #",
    "quantity": "n count cnt qty",  # `pod_number` may as well identify a pod
    "per": "per p",
    "size": "size space amount",
    "name": "name id",
    "level": "level lvl value class",
    "relative": "relative rel offset",
    "absolute": "absolute abs",
    "resource": "resource resources spec k8s kube kubernetes",
    "used": "used usage use consumed consumption actual measured",
    "utilization": "util utilization utilisation",
    "workingset": "workingset wss",
    "rss": "rss",
    "mean": "avg average mean",
    "peak": "peak",
    "max": "max maximum",
    "limit": "limit limits lim",
    "percent": "% percent percentage pct perc",
    "fraction": "ratio fraction frac",
}
SPELLINGS = {term: tuple(words.split()) for term, words in (_SUBJECTS | _EVENTS | _QUALIFIERS).items()}
"""The words for each term. Of two headers that differ in nothing else, that with the earlier word is read."""

_FILLERS = ("of", "in")
_UNIT_SPELLINGS = {
    "byte": "bytes", "kilobytes": "kb", "megabytes": "mb", "gigabytes": "gb", "millicore": "millicores",
    "mcores": "millicores", "milliseconds": "ms", "msec": "ms", "microseconds": "us", "usec": "us",
    "\N{GREEK SMALL LETTER MU}s": "us", "nanoseconds": "ns",
}  # fmt: skip
_JOINED_UNITS = ("kb", "mb", "gb", "kib", "mib", "gib", "bytes", "ms", "sec", "seconds", "minutes", "hours", "milli")
_KNOWN = frozenset(word for words in SPELLINGS.values() for word in words) - {"p"}  # `pcpu` is a percentage
_KNOWN |= {*_JOINED_UNITS, *_UNIT_SPELLINGS, "millis", "nanocores", "namespace", "of", "event", "inter", "ephemeral"}
_MAX_WORD_LENGTH = 40
_CAMEL_HUMP = re.compile(r"(?<=[a-z\d])(?<![KMGT]i)(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z]{2}|[KMGT]iB)")


class Match(NamedTuple):
    """How well a header matches some phrases, the lowest ``rank`` best, and the unit that it states."""

    rank: tuple[int, ...]
    unit: str | None


@lru_cache(maxsize=KNOWN_HEADERS)
def words_of(name: str) -> str:
    """Return a name's key with the words of camel case separated: ``ramGiB`` becomes ``ram_gib``."""
    words = column_key(_CAMEL_HUMP.sub("_", name))
    return re.sub(r"(?<![a-z])(mem|memory|ram)(?=bytes?|[kmgt]i?b$|size|req)", r"\1_", words)


@lru_cache(maxsize=KNOWN_HEADERS)
def split_header(header: str) -> tuple[str, ...]:
    """List the words of a header in lower case, whether separators, capitals or nothing divides them."""
    text = re.sub("([CGcg])(PU|pu)s(?![a-z])", r"\1pus", header)  # the s of CPUs begins no word
    text = re.sub(r"(?<![a-z])(working|milli|nano|v|m)_(set|core|cpu|second)", r"\1\2", words_of(text))
    words: list[str] = []
    for part in re.findall(r"[^\W_]+|[%#]", text):
        words += _known_words(part) or [part]
    return tuple(_UNIT_SPELLINGS.get(word, word) for word in words)


@lru_cache(maxsize=4096)
def _known_words(letters: str) -> tuple[str, ...]:
    """Divide ``numcpus`` into known words, the longest first; none if that is impossible."""
    if letters in _KNOWN:
        return (letters,)
    if len(letters) > _MAX_WORD_LENGTH:
        return ()
    for length in range(len(letters) - 2, 0, -1):  # no last word has one letter: `cput` is not `cpu` and `t`
        if letters[:length] in _KNOWN and (rest := _known_words(letters[length:])):
            return (letters[:length], *rest)
    return ()


def has_term(header: str, term: str) -> bool:
    """Return whether a header has a word for a term."""
    return not set(SPELLINGS[term]).isdisjoint(split_header(header))


def match_phrases(header: str, phrases: Sequence[str], units: Collection[str] = ()) -> Match | None:
    """Match a header to the first of some phrases that fits it; None if none does."""
    words = [word for word in split_header(header) if word not in _FILLERS]
    if _first_words(tuple(phrases)).isdisjoint(words):
        return None
    readings: list[tuple[list[str], str | None]] = [(words, None)]
    for position, word in enumerate(words):
        if unit := _unit_named(word, units, is_last=position == len(words) - 1):
            readings.append((words[:position] + words[position + 1 :], unit))
    for number, phrase in enumerate(phrases):
        for rest, unit in readings:
            positions = _spelling_positions(rest, phrase)
            if positions is not None:
                return Match((number, len(rest), *positions), unit)
    return None


@cache
def _first_words(phrases: tuple[str, ...]) -> frozenset[str]:
    """Return the spellings of the first required term of each phrase."""
    return frozenset(word for phrase in phrases for word in _parse_phrase(phrase)[0][0])


def _unit_named(word: str, units: Collection[str], *, is_last: bool) -> str | None:
    if word == "millis":
        word = "ms" if "ms" in units else "millicores"
    # Elsewhere, these are abbreviations: `min_duration`, `t_mem`.
    if not is_last and (len(word) == 1 or word == "min"):
        return None
    return word if word in units else None


def _spelling_positions(words: Sequence[str], phrase: str) -> list[int] | None:
    """Return which spelling each required term of a phrase has; None if the words do not form the phrase."""
    required, optional = _parse_phrase(phrase)
    rest = list(words)
    positions = []
    for spellings in required:
        word = next((word for word in spellings if word in rest), None)
        if word is None:
            return None
        rest.remove(word)
        positions.append(spellings.index(word))
    return positions if optional.issuperset(rest) else None


@cache
def _parse_phrase(phrase: str) -> tuple[list[list[str]], frozenset[str]]:
    """Return the spellings of each required term, and all optional words."""
    required, _, optional = phrase.removesuffix("]").partition("[")
    return [_spellings(terms.split("|")) for terms in required.split()], frozenset(_spellings(optional.split()))


def _spellings(terms: Sequence[str]) -> list[str]:
    return [word for term in terms for word in SPELLINGS.get(term, (term,))]
