"""Extender transports: HTTP or a Python function.

By HTTP POST of JSON, or, where its ``urlPrefix`` is ``python:module:function``, by calling ``function(verb, args)``
in this process with the same JSON as Python values. The source of such a function is part of a run's identity; the
code behind a URL cannot be.
"""

from __future__ import annotations

import http.client
import json
from collections.abc import Callable, Iterable
from contextlib import closing
from typing import Any
from urllib.parse import urlsplit

from ksched.errors import InputError
from ksched.framework.configure import registry
from ksched.framework.configure.configuration import ExtenderSpec
from ksched.framework.configure.plugin_modules import plugin_module

_PYTHON = "python:"

Transport = Callable[[str, dict[str, Any]], Any]
"""``transport(verb, args)`` returns the parsed JSON answer or raises :class:`ExtenderError`."""


class ExtenderError(Exception):
    """An extender was unreachable or returned an invalid response."""


def transport(spec: ExtenderSpec) -> Transport:
    """Create an extender's transport; raise InputError if its function cannot be imported."""
    if spec.url_prefix.startswith(_PYTHON):
        return _function(spec.url_prefix)
    return _http(spec.url_prefix, spec.timeout_s)


def _imported(prefix: str) -> Any:
    reference = prefix.removeprefix(_PYTHON)
    module, _, name = reference.partition(":")
    try:
        return getattr(plugin_module(module), name)
    except (ImportError, AttributeError, ValueError) as error:
        raise InputError(
            f"extender {reference!r} cannot be imported: {error}", hint="write urlPrefix: python:module:function"
        ) from None


def _function(prefix: str) -> Transport:
    found, reference = _imported(prefix), prefix.removeprefix(_PYTHON)

    def call(verb: str, args: dict[str, Any]) -> Any:
        try:
            return found(verb, args)
        except Exception as error:
            raise ExtenderError(f"extender {reference} failed: {type(error).__name__}: {error}") from error

    return call


def _http(prefix: str, timeout_s: float) -> Transport:
    """Return a transport that POSTs to ``prefix/verb``, each time over a new connection."""
    url = urlsplit(prefix)
    host, port, path = url.hostname or "", url.port, url.path.rstrip("/")

    def call(verb: str, args: dict[str, Any]) -> Any:
        try:
            with closing(http.client.HTTPConnection(host, port, timeout=timeout_s)) as connection:
                connection.request("POST", f"{path}/{verb}", json.dumps(args), {"Content-Type": "application/json"})
                response = connection.getresponse()
                body = response.read()
        except (OSError, http.client.HTTPException) as error:
            raise ExtenderError(f"extender {prefix} cannot be reached: {error}") from error
        if response.status != http.client.OK:
            raise ExtenderError(f"extender {prefix} answered {verb} with code {response.status}")
        try:
            return json.loads(body)
        except ValueError as error:
            raise ExtenderError(f"extender {prefix} answered {verb} with invalid JSON: {error}") from None

    return call


def extender_hashes(specs: Iterable[ExtenderSpec]) -> dict[str, str]:
    """Map the ``urlPrefix`` of each Python extender to the sha256 of its source."""
    prefixes = sorted(spec.url_prefix for spec in specs if spec.url_prefix.startswith(_PYTHON))
    return {prefix: registry.source_hash(_imported(prefix), f"extender {prefix}") for prefix in prefixes}
