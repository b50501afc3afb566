"""Rules for single values: texts, numbers, ports, ids, paths."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final, TypeVar

from pydantic import ValidationError

from ksched.objects.machinery.base import KubeModel, camel
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldError, FieldErrors

_M = TypeVar("_M", bound=KubeModel)
NameRule = Callable[[str], names.Problems | None]

MAX_INT32: Final = 2**31 - 1
FILE_MODES: Final = 0o777
PROTOCOLS: Final = ("SCTP", "TCP", "UDP")

_HTTP_HEADER: Final = "[-A-Za-z0-9]+"
_SEARCH_LABEL: Final = "_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_SEARCH_DOMAIN: Final = rf"{_SEARCH_LABEL}(\.{_SEARCH_LABEL})*"


def read(errors: FieldErrors, path: str, model: type[_M], value: Any) -> _M | None:
    """Parse a raw setting into ``model``. Return None if it is absent or malformed."""
    if value is None:
        return None
    try:
        return model.model_validate(value)
    except ValidationError as error:
        first = error.errors(include_url=False)[0]
        place = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in first["loc"])
        errors.invalid(f"{path}{place}", first["input"], first["msg"])
        return None


def parsed(model: type[_M], rule: Callable[[FieldErrors, str, _M], None]) -> Callable[[FieldErrors, str, Any], None]:
    """Turn a rule for ``model`` into one for the raw setting."""

    def check_raw(errors: FieldErrors, path: str, written: Any) -> None:
        if (value := read(errors, path, model, written)) is not None:
            rule(errors, path, value)

    return check_raw


def check(errors: FieldErrors, path: str, value: str | None, rule: NameRule) -> bool:
    """Apply a string rule from :mod:`names` or this module to ``value``, if set. Return whether it holds."""
    problems = None if value is None else rule(value)
    if problems is not None:
        errors.invalid(path, value, problems)
    return problems is None


def check_required(errors: FieldErrors, path: str, value: str | None, rule: NameRule, detail: str = "") -> None:
    """Require a string, and apply a rule to it."""
    if value:
        check(errors, path, value, rule)
    else:
        errors.required(path, detail)


def check_count(errors: FieldErrors, path: str, value: int | None) -> None:
    """Require a non-negative int32. Manifests can hold larger numbers than the API server decodes."""
    if value is not None and value > MAX_INT32:
        errors.invalid(path, value, f"must be less than or equal to {MAX_INT32}")
    else:
        errors.at_least(path, value, 0)


def check_not_negative(errors: FieldErrors, path: str, owner: KubeModel, *attributes: str) -> None:
    """Reject negative values of the given attributes."""
    for name in attributes:
        errors.at_least(f"{path}.{camel(name)}", getattr(owner, name), 0)


def check_id(errors: FieldErrors, path: str, value: int | None) -> None:
    """Validate a Linux user or group ID."""
    errors.within(path, value, 0, MAX_INT32)


def check_port(errors: FieldErrors, path: str, port: int | str | None) -> None:
    """Validate a port by number or name."""
    if isinstance(port, str):
        check(errors, path, port, names.port_name)
    else:
        errors.within(path, port or 0, 1, 65535)


def check_mode(errors: FieldErrors, path: str, mode: int | None) -> None:
    """Validate file permissions."""
    if mode is not None and not 0 <= mode <= FILE_MODES:
        errors.invalid(path, mode, "must be a number between 0 and 0777 (octal), both inclusive")


def omitted(errors: FieldErrors, path: str, detail: str) -> None:
    """Report an invalid field without its value."""
    errors.found.append(FieldError(path, "FieldValueInvalid", f"Invalid value: {detail}"))


# --- paths ----------------------------------------------------------------------------------------------------------


def check_no_backsteps(errors: FieldErrors, path: str, value: str) -> None:
    """Reject a path that contains ``..``."""
    if ".." in value.split("/"):
        errors.invalid(path, value, "must not contain '..'")


def check_relative(errors: FieldErrors, path: str, value: str) -> None:
    """Require a relative path without ``..``."""
    if value.startswith("/"):
        errors.invalid(path, value, "must be a relative path")
    check_no_backsteps(errors, path, value)


def check_file_name(errors: FieldErrors, path: str, value: str) -> None:
    """Require a relative path without the prefix ``..``, which the kubelet reserves."""
    check_relative(errors, path, value)
    if value.startswith("..") and not value.startswith("../"):
        errors.invalid(path, value, "must not start with '..'")


# --- texts ----------------------------------------------------------------------------------------------------------


def http_header(text: str) -> names.Problems | None:
    """Validate the name of an HTTP header."""
    if re.fullmatch(_HTTP_HEADER, text):
        return None
    rule = "a valid HTTP header must consist of alphanumeric characters or '-'"
    return (f"{rule} (e.g. 'X-Header-Name', regex used for validation is '{_HTTP_HEADER}')",)


def search_domain(text: str) -> names.Problems | None:
    """Validate a DNS search domain; underscores are allowed."""
    found = ("must be no more than 253 characters",) if len(text) > 253 else ()
    if re.fullmatch(_SEARCH_DOMAIN, text):
        return found or None
    rule = (
        "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' or '.', and must "
        "start and end with an alphanumeric character"
    )
    return (*found, f"{rule} (e.g. 'example.com', regex used for validation is '{_SEARCH_DOMAIN}')")
