"""Syntax of names, labels, addresses and times (apimachinery pkg/util/validation and pkg/api/validate/content).

Each check gives None, or all that is wrong in the words of the api-server.
"""

from __future__ import annotations

import functools
import ipaddress
import re
from typing import Final

Problems = tuple[str, ...]

_LABEL: Final = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN: Final = rf"{_LABEL}(\.{_LABEL})*"
_QUALIFIED: Final = "([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]"
_PERCENT: Final = "[0-9]+%"
_CONFIG_KEY: Final = "[-._a-zA-Z0-9]+"

_is_label = re.compile(_LABEL, re.ASCII).fullmatch
_is_subdomain = re.compile(_SUBDOMAIN, re.ASCII).fullmatch
_is_qualified = re.compile(_QUALIFIED, re.ASCII).fullmatch
_is_percent = re.compile(_PERCENT, re.ASCII).fullmatch
_is_config_key = re.compile(_CONFIG_KEY, re.ASCII).fullmatch
_is_port_name = re.compile("[-a-z0-9]+", re.ASCII).fullmatch
_is_printable = re.compile("[ -<>-~]*", re.ASCII).fullmatch
_is_rfc3339 = re.compile(
    r"[0-9]{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|[12][0-9]|3[01])T(?:[01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9](?:\.[0-9]+)?"
    r"(?:Z|[+-](?:[01][0-9]|2[0-3]):[0-5][0-9])",
    re.ASCII,
).fullmatch

_ALPHANUMERIC_ENDS: Final = "and must start and end with an alphanumeric character"
_QUALIFIED_RULE: Final = f"must consist of alphanumeric characters, '-', '_' or '.', {_ALPHANUMERIC_ENDS}"
_SUBDOMAIN_RULE: Final = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', "
    + _ALPHANUMERIC_ENDS
)


def _regex_error(rule: str, pattern: str, *examples: str) -> str:
    """Format upstream's message for a value that does not match a pattern."""
    shown = " or ".join(f"'{example}', " for example in examples)
    return f"{rule} (e.g. {shown}regex used for validation is '{pattern}')"


def _size(text: str) -> int:
    return len(text) if text.isascii() else len(text.encode())


def _longer(text: str, most: int, unit: str = "characters") -> Problems:
    return (f"must be no more than {most} {unit}",) if _size(text) > most else ()


@functools.lru_cache(maxsize=8192)
def dns_label(text: str) -> Problems | None:
    """Validate an RFC 1123 label."""
    if len(text) <= 63 and _is_label(text):
        return None
    found = _longer(text, 63)
    if _is_label(text):
        return found
    if _is_subdomain(text):
        return (*found, "must not contain dots")
    rule = f"a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', {_ALPHANUMERIC_ENDS}"
    return (*found, _regex_error(rule, _LABEL, "my-name", "123-abc"))


def dns_subdomain(text: str) -> Problems | None:
    """Validate an RFC 1123 subdomain."""
    if len(text) <= 253 and _is_subdomain(text):
        return None
    return _subdomain_problems(text, "characters")


def _subdomain_problems(text: str, unit: str) -> Problems:
    found = _longer(text, 253, unit)
    return found if _is_subdomain(text) else (*found, _regex_error(_SUBDOMAIN_RULE, _SUBDOMAIN, "example.com"))


def path_segment(text: str) -> Problems | None:
    """Validate a name as a URL path segment, the minimum for all kinds."""
    if text in (".", ".."):
        return (f"may not be '{text}'",)
    return tuple(f"may not contain '{part}'" for part in "/%" if part in text) or None


@functools.lru_cache(maxsize=8192)
def qualified_name(text: str) -> Problems | None:
    """Validate a label key: ``name`` or ``dns.prefix/name``."""
    prefix, slash, name = text.partition("/")
    if not slash:
        name = text
    elif "/" in name:
        rule = _regex_error(f"a valid label key {_QUALIFIED_RULE}", _QUALIFIED, "MyName", "my.name", "123-abc")
        return (f"{rule} with an optional DNS subdomain prefix and '/' (e.g. 'example.com/MyName')",)
    found: list[str] = []
    if slash and not prefix:
        found.append("prefix part must be non-empty")
    elif slash and (len(prefix) > 253 or not _is_subdomain(prefix)):
        found += (f"prefix part {problem}" for problem in _subdomain_problems(prefix, "bytes"))
    if not name:
        found.append("name part must be non-empty")
    found += (f"name part {problem}" for problem in _longer(name, 63, "bytes"))
    if not _is_qualified(name):
        found.append(_regex_error(f"name part {_QUALIFIED_RULE}", _QUALIFIED, "MyName", "my.name", "123-abc"))
    return tuple(found) or None


@functools.lru_cache(maxsize=8192)
def label_value(text: str) -> Problems | None:
    """Validate a label value; may be empty."""
    if not text or (len(text) <= 63 and _is_qualified(text)):
        return None
    found = _longer(text, 63, "bytes")
    if _is_qualified(text):
        return found
    rule = f"a valid label must be an empty string or {_QUALIFIED_RULE.removeprefix('must ')}"
    return (*found, _regex_error(rule, f"({_QUALIFIED})?", "MyValue", "my_value", "12345"))


def env_name(text: str) -> Problems | None:
    """Validate the name of an environment variable."""
    found = () if text else ("environment variable name must be non-empty",)
    if not _is_printable(text):
        rule = "a valid environment variable name must consist only of printable ASCII characters other than '='"
        return (*found, rule)
    return found or None


def config_key(text: str) -> Problems | None:
    """Validate a key of a ConfigMap or Secret, which becomes the name of a file."""
    found = _longer(text, 253)
    if not _is_config_key(text):
        rule = "a valid config key must consist of alphanumeric characters, '-', '_' or '.'"
        found = (*found, _regex_error(rule, _CONFIG_KEY, "key.name", "KEY_NAME", "key-name"))
    if text in (".", ".."):
        found = (*found, f"must not be '{text}'")
    elif text.startswith(".."):
        found = (*found, "must not start with '..'")
    return found or None


def port_name(text: str) -> Problems | None:
    """Validate the name of a port (IANA service name)."""
    found = list(_longer(text, 15))
    if not _is_port_name(text):
        found.append("must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)")
    if not re.search("[a-z]", text):
        found.append("must contain at least one letter (a-z)")
    if "--" in text:
        found.append("must not contain consecutive hyphens")
    if text[:1] == "-" or text[-1:] == "-":
        found.append("must not begin or end with a hyphen")
    return tuple(found) or None


LEADING_ZEROS: Final = "must not have leading 0s"


@functools.lru_cache(maxsize=8192)
def ip_address(text: str) -> Problems | None:
    """Validate an IPv4 or IPv6 address."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        if _without_leading_zeros(text):
            return (LEADING_ZEROS,)
        return ("must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)",)
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        return ("must not be an IPv4-mapped IPv6 address",)
    return None


def _without_leading_zeros(text: str) -> bool:
    """Return whether the text is an IPv4 address apart from leading zeros: 010.001.002.003."""
    parts = text.split(".")
    return len(parts) == 4 and all(part.isascii() and part.isdecimal() and int(part) < 256 for part in parts)


@functools.lru_cache(maxsize=1024)
def rfc3339(text: str) -> str | None:
    """Validate a timestamp from a file. The API server rejects other formats while decoding."""
    return None if _is_rfc3339(text) else "must be an RFC 3339 time, like 2024-05-01T12:00:00Z"


def percentage(text: str) -> Problems | None:
    """Validate a percentage like 25%."""
    if _is_percent(text):
        return None
    rule = "a valid percent string must be a numeric string followed by an ending '%'"
    return (_regex_error(rule, _PERCENT, "1%", "93%"),)
