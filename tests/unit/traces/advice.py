"""Follow the options that an import offers, as its user would."""

import re
from collections.abc import Iterator

from ksched.errors import InputError
from ksched.traces import from_jobs

_OPTION = re.compile(
    r"""--(?P<flag>column|unit) (?:"(?P<quoted>[^"]+)"|(?P<pair>[\w.]+=[\w.%/-]*))"""
    r"""(?P<others>(?: or [\w%]+\b(?![=.]))*)"""
    r"""|--(?P<valued>total|decimal|time-format) (?P<value>cpu|memory|disk|gpu|none|point|comma|%[^\s,]+|"[^"]+")"""
    r"|--(?P<switch>drop-faulty|gangs)|(?P<zone>--timezone)"
)
_AFTER_AN_EDIT = re.compile(r"and give --column \S+")
_ZONES = ("Europe/Berlin", "America/New_York")
"""Only the user knows the zone, so the advice has to work with one of these."""
_PLACEHOLDERS = {"COLUMN", "UNIT", "another"}


def remedies(text):
    """List the remedies in a message. Each is a list of (keyword, name, value) for options that stand together."""
    found = []
    end = None
    text = _AFTER_AN_EDIT.sub("", text)
    for option in _OPTION.finditer(text):
        choices = [[choice] for choice in _choices(option)]
        if end is not None and text[end : option.start()] == " ":
            choices = [first + second for first in found.pop() for second in choices]
        found.append(choices)
        end = option.end()
    return [remedy for choices in found for remedy in choices]


def _choices(option):
    if option["switch"]:
        return [(option["switch"].replace("-", "_"), None, True)]
    if option["zone"]:
        return [("timezone", None, _ZONES[0])]
    if option["valued"] == "total":
        return [("totals", option["value"], None)]
    if option["valued"]:
        return [(option["valued"].replace("-", "_"), None, option["value"].strip('"'))]
    name, _, value = (option["quoted"] or option["pair"]).partition("=")
    table, _, name = name.rpartition(".")
    keyword = {"": "", "nodes": "node_", "usage": "usage_"}[table] + option["flag"] + "s"
    values = [value, *option["others"].split(" or ")[1:]] if option["flag"] == "unit" else [value]
    return [(keyword, name, value) for value in values if value not in _PLACEHOLDERS]


def with_remedy(options, remedy):
    options = dict(options)
    for keyword, name, value in remedy:
        if keyword == "totals":
            options[keyword] = {*(options.get(keyword) or ()), name}
        elif name is None:
            options[keyword] = value
        else:
            # An option for a column replaces the one that gave it another meaning.
            given = (options.get(keyword) or {}).items()
            kept = {key: old for key, old in given if not (value and old == value and keyword.endswith("columns"))}
            options[keyword] = kept | {name: value}
    return options


def _error_with(remedy, tables, options):
    try:
        from_jobs(*tables, **with_remedy(options, remedy))
    except InputError as error:
        return error
    return None


def checked_import(*tables, **options):
    """Import tables, and check the advice on them.

    An option in an error has to get the table past that error. One in a warning may at most need a unit, or --total.
    """
    if any(isinstance(table, Iterator) for table in tables):  # it can be read only once
        return from_jobs(*tables, **options)
    try:
        trace = from_jobs(*tables, **options)
    except InputError as error:
        for remedy in remedies(error.hint or ""):
            variants = [[("timezone", None, zone)] for zone in _ZONES] if remedy[0][0] == "timezone" else [remedy]
            errors = (_error_with(variant, tables, options) for variant in variants)
            helps = any(new is None or (new.message, new.where) != (error.message, error.where) for new in errors)
            assert helps, f"{remedy} does not help: {error}"
        raise
    for warning in trace.manifest.records:
        for remedy in remedies(warning.message) if warning.note.startswith("warning") else ():
            refusal = _error_with(remedy, tables, options)
            if refusal is None or all(value == "" for _, _, value in remedy):  # other tables may need an ignored column
                continue
            units = [step for step in remedies(refusal.hint or "") if step[0][0].endswith(("units", "totals"))]
            is_read = any(_error_with(remedy + step, tables, options) is None for step in units)
            assert is_read, f"{remedy} is refused: {refusal}\nIt is offered in: {warning}"
    return trace
