"""Transfer one file over HTTP. urllib3's ``Retry`` decides whether to try again, and when."""

from __future__ import annotations

import sys
from collections.abc import Callable
from http import HTTPStatus
from typing import TYPE_CHECKING

import requests
from requests.adapters import HTTPAdapter
from urllib3.exceptions import InvalidHeader, MaxRetryError
from urllib3.util import Retry

if TYPE_CHECKING:
    from urllib3 import BaseHTTPResponse

_TIMEOUT_S = 20
"""How long a server may be silent."""
_CHUNK_BYTES = 1 << 16
_RATE_LIMIT_PAUSE_S = 60
"""GitHub asks for at least a minute if its response names no time."""


class _AnnouncedRetry(Retry):
    """Waits for a rate limit to pass, and reports the pause, since it may be long."""

    # GitHub also reports a rate limit as 403. Without Retry-After, that status is final.
    RETRY_AFTER_STATUS_CODES = Retry.RETRY_AFTER_STATUS_CODES | {HTTPStatus.FORBIDDEN}

    def get_retry_after(self, response: BaseHTTPResponse) -> float | None:
        try:
            pause_s = super().get_retry_after(response)
        except InvalidHeader:
            pause_s = None
        if pause_s is None and response.status in (HTTPStatus.FORBIDDEN, HTTPStatus.TOO_MANY_REQUESTS):
            return _RATE_LIMIT_PAUSE_S
        return pause_s

    def sleep_for_retry(self, response: BaseHTTPResponse) -> bool:
        if pause_s := self.get_retry_after(response):
            status = f"HTTP {response.status} {response.reason}"
            sys.stderr.write(f"{status}: waiting for {pause_s:.0f} s before trying again\n")
        return super().sleep_for_retry(response)


# Being offline or distrusting a certificate seldom passes, so those get fewer attempts.
_RETRY = _AnnouncedRetry(
    total=5,
    connect=2,
    other=1,
    backoff_factor=0.5,
    status_forcelist=(408, 429, *range(500, 600)),
    raise_on_status=False,
)


def transfer(url: str, path: str, max_bytes: int, report: Callable[[int], object]) -> None:
    """Write the file at ``url`` to ``path``, and ``report`` how many of its bytes have arrived.

    Raises:
        OSError: The last attempt failed.
        ValueError: The file is longer than ``max_bytes``.
    """
    retry = _RETRY
    with requests.Session() as session:
        for scheme in ("http://", "https://"):
            session.mount(scheme, HTTPAdapter(max_retries=_RETRY))
        while True:
            with session.get(url, stream=True, timeout=_TIMEOUT_S) as response:
                response.raise_for_status()
                try:
                    _write_body(response, path, max_bytes, report)
                    return
                except requests.RequestException as error:
                    broken = error
            # The adapter's retries end when the headers have arrived.
            try:
                retry = retry.increment("GET", url)
            except MaxRetryError:
                break
            retry.sleep()
    raise broken


def _write_body(response: requests.Response, path: str, max_bytes: int, report: Callable[[int], object]) -> None:
    with open(path, "wb") as output:
        for chunk in response.iter_content(_CHUNK_BYTES):
            if output.tell() + len(chunk) > max_bytes:
                raise ValueError("longer than the pinned file")
            output.write(chunk)
            report(output.tell())
