"""Rules for single values: texts, numbers, ports, ids, paths."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final, TypeVar

from pydantic import ValidationError

from ksched.objects.machinery.base import KubeModel
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldError, FieldErrors

_M = TypeVar("_M", bound=KubeModel)

MAX_INT32: Final = 2**31 - 1
FILE_MODES: Final = 0o777
PROTOCOLS: Final = ("SCTP", "TCP", "UDP")

_HTTP_HEADER: Final = "[-A-Za-z0-9]+"
_SEARCH_LABEL: Final = "_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?"
_SEARCH_DOMAIN: Final = rf"{_SEARCH_LABEL}(\.{_SEARCH_LABEL})*"


def read(errors: FieldErrors, path: str, model: type[_M], value: Any) -> _M | None:
    """A setting that an object keeps as it was written; None when there is none, or when it is malformed."""
    if value is None:
        return None
    try:
        return model.model_validate(value)
    except ValidationError as error:
        first = error.errors(include_url=False)[0]
        place = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in first["loc"])
        errors.invalid(f"{path}{place}", first["input"], first["msg"])
        return None


def check(errors: FieldErrors, path: str, value: str, rule: Callable[[str], names.Problems | None]) -> None:
    """A text obeys a rule of :mod:`names`, or one below."""
    if (problems := rule(value)) is not None:
        errors.invalid(path, value, problems)


def check_count(errors: FieldErrors, path: str, value: int | None) -> None:
    """A number that is not negative. Manifests may hold larger ones than the int32 an api-server reads."""
    if value is not None and value > MAX_INT32:
        errors.invalid(path, value, f"must be less than or equal to {MAX_INT32}")
    else:
        errors.at_least(path, value, 0)


def check_id(errors: FieldErrors, path: str, value: int | None) -> None:
    """A user or group of Linux."""
    errors.within(path, value, 0, MAX_INT32)


def check_port(errors: FieldErrors, path: str, port: int | str | None) -> None:
    """A port by number or name."""
    if isinstance(port, str):
        check(errors, path, port, names.port_name)
    else:
        errors.within(path, port or 0, 1, 65535)


def check_mode(errors: FieldErrors, path: str, mode: int | None) -> None:
    """Permissions of a file."""
    if mode is not None and not 0 <= mode <= FILE_MODES:
        errors.invalid(path, mode, "must be a number between 0 and 0777 (octal), both inclusive")


def omitted(errors: FieldErrors, path: str, detail: str) -> None:
    """Something is invalid whose value says nothing."""
    errors.found.append(FieldError(path, "FieldValueInvalid", f"Invalid value: {detail}"))


# --- paths ----------------------------------------------------------------------------------------------------------


def check_no_backsteps(errors: FieldErrors, path: str, value: str) -> None:
    """A path that does not lead upwards."""
    if ".." in value.split("/"):
        errors.invalid(path, value, "must not contain '..'")


def check_relative(errors: FieldErrors, path: str, value: str) -> None:
    """A path below the one it is appended to."""
    if value.startswith("/"):
        errors.invalid(path, value, "must be a relative path")
    check_no_backsteps(errors, path, value)


def check_file_name(errors: FieldErrors, path: str, value: str) -> None:
    """The same where names with two dots in front are the kubelet's own."""
    check_relative(errors, path, value)
    if value.startswith("..") and not value.startswith("../"):
        errors.invalid(path, value, "must not start with '..'")


# --- texts ----------------------------------------------------------------------------------------------------------


def http_header(text: str) -> names.Problems | None:
    """The name of an HTTP header."""
    if re.fullmatch(_HTTP_HEADER, text):
        return None
    rule = "a valid HTTP header must consist of alphanumeric characters or '-'"
    return (f"{rule} (e.g. 'X-Header-Name', regex used for validation is '{_HTTP_HEADER}')",)


def search_domain(text: str) -> names.Problems | None:
    """A domain in which hosts are searched for; underscores are allowed."""
    found = ("must be no more than 253 characters",) if len(text) > 253 else ()
    if re.fullmatch(_SEARCH_DOMAIN, text):
        return found or None
    rule = (
        "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '_', '-' or '.', and must "
        "start and end with an alphanumeric character"
    )
    return (*found, f"{rule} (e.g. 'example.com', regex used for validation is '{_SEARCH_DOMAIN}')")
