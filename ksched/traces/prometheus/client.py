"""A client for the query API of Prometheus, Thanos, Mimir and VictoriaMetrics.

Credentials go to the given host only: redirects are not followed, and a proxy is used only where it cannot read them.
They are removed from every message, since a server may repeat what it was sent.
"""

from __future__ import annotations

import base64
import hashlib
import ipaddress
import json
import os
import re
import ssl
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar
from urllib.parse import parse_qsl, unquote, urlsplit

import requests
from requests.adapters import HTTPAdapter

from ksched.common.sockets import verify_like_go
from ksched.errors import InputError

RETRY_DELAYS_S = (0.5, 2, 5, 10, 20, 30, 60, 60, 60, 60)
_FEW_RETRIES = 3
"""For failures that rarely pass, or that take minutes each."""
_LONGEST_DELAY_S = 300
_CONNECT_TIMEOUT_S = 10
_READ_TIMEOUT_S = 150
"""Prometheus gives up a query after two minutes."""
_WHOLE_RAW_DATA = {"partial_response": "false", "max_source_resolution": "0", "deny_partial_response": "1"}
"""For Thanos and VictoriaMetrics. Prometheus ignores these, and Google's service refuses them."""
_PAGES = re.compile(r"(/api/v1(/query(_range)?)?|/graph|/query)?/*$")
"""What users copy along with the address of a server."""
_HEADER = re.compile(r"([\w!#$%&'*+.^`|~-]+):[ \t]*([ -~]*)", re.ASCII)
_LIMIT = re.compile(r"too (many|large|long)|exceed|limit|timed out|timeout", re.IGNORECASE)
_ADDRESS = "give the address of the query API with its prefix, such as http://localhost:9090 or https://HOST/prometheus"
_CREDENTIALS = (
    "give --token-file, --user, --header or --cert; Mimir needs the header X-Scope-OrgID, "
    "and Amazon's service a proxy that signs requests"
)
_LATER = "try again later: the same command resumes"
_LIMIT_OR_OUTAGE = f"{_LATER}; if the response names a limit, raise it, or choose one cluster with --select"
_SHORTEST_SECRET = 3


@dataclass(frozen=True)
class Access:
    """The credentials and certificates for a server.

    Attributes:
        headers: Texts such as "X-Scope-OrgID: team".
        user: NAME or NAME:PASSWORD, for basic authentication.
    """

    headers: Sequence[str] = field(default=(), repr=False)
    token_file: Path | None = None
    user: str | None = field(default=None, repr=False)
    password_file: Path | None = None
    ca_certificate: Path | None = None
    certificate: Path | None = None
    key: Path | None = None


class TemporaryFailure(InputError):
    """A request may succeed later, and not before ``delay_s``. It is worth ``retries`` more attempts."""

    delay_s = 0.0
    retries = len(RETRY_DELAYS_S)


class QueryFailed(TemporaryFailure):
    """The server is down, or the query exceeds one of its limits. Stores use the same statuses and words for both."""


_Error = TypeVar("_Error", bound=InputError)


class Client:
    """Sends queries to one server, and reports each pause to ``on_pause``. The ``option`` gave its URL.

    Attributes:
        address: Has no credentials, and may be printed.
        pauses: How often it has waited for the server.
    """

    def __init__(
        self, url: str, access: Access, on_pause: Callable[[str], object] = lambda text: None, *, option: str = "--data"
    ) -> None:
        self.pauses = 0
        self._on_pause = on_pause
        self._token_file = access.token_file
        self._extensions = _WHOLE_RAW_DATA
        self._answered: set[str] = set()
        """The endpoints that have accepted a request."""
        try:
            parts = urlsplit(url.strip())
            is_valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
        except ValueError:
            is_valid = False
        # A password with a slash would become a part of the path, which is printed.
        if not is_valid or "@" in parts.path + parts.query + parts.fragment:
            raise InputError("expected a URL that starts with http:// or https://", where=option, hint=_ADDRESS)
        self.address = f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{_PAGES.sub('', parts.path, count=1)}"
        self._secrets = [value for _, value in parse_qsl(parts.query)]
        self._parameters = dict(parse_qsl(parts.query))
        user = access.user
        if user is None and parts.username is not None:
            user = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
        self._headers = self._read_headers(access, user)
        self._session = requests.Session()
        self._session.trust_env = False  # or ~/.netrc would replace the credentials
        self._session.headers.update(self._headers)
        _set_certificates(self._session, access)
        is_private = parts.scheme == "https" or not (self._headers or parts.query)
        if is_private and not _is_loopback(parts.hostname or ""):
            self._session.proxies = requests.utils.get_environ_proxies(self.address)

    def _read_headers(self, access: Access, user: str | None) -> dict[str, str]:
        headers = {}
        for number, text in enumerate(access.headers, 1):
            match = _HEADER.fullmatch(text.strip())
            if match is None:
                raise InputError(f"header {number} is not of the form 'Name: value' in ASCII", where="--header")
            headers[match[1].title()] = match[2]
        if sum(["Authorization" in headers, access.token_file is not None, user is not None]) > 1:
            hint = "give only one of --token-file, --user and a header Authorization"
            raise InputError("there are several kinds of authentication", hint=hint)
        if access.token_file is not None:
            headers["Authorization"] = f"Bearer {_token_in(access.token_file)}"
        if user is not None:
            name, _, password = user.partition(":")
            if access.password_file is not None:
                password = _secret_in(access.password_file)
            self._secrets.append(password)
            headers["Authorization"] = "Basic " + base64.b64encode(f"{name}:{password}".encode()).decode()
        elif access.password_file is not None:
            raise InputError("a password needs a user", where="--password-file", hint="add --user NAME")
        self._secrets += [word for value in headers.values() for word in value.split()[-1:]]
        return headers

    def close(self) -> None:
        """Close its connections."""
        self._session.close()

    def identity(self, *, with_token: bool) -> str:
        """Hash the address and the credentials, which may choose the tenant. It is too slow to guess a password by."""
        headers = [header for header in self._headers.items() if with_token or not header[1].startswith("Bearer ")]
        sent = repr((sorted(headers), sorted(self._parameters.items()), self._session.cert))
        return hashlib.pbkdf2_hmac("sha256", sent.encode(), self.address.encode(), 100_000).hex()[:32]

    def get(self, endpoint: str, parameters: Mapping[str, str], *, is_divisible: bool = False) -> Any:
        """Send a request to ``query`` or ``query_range``, with retries, and return its ``result``.

        Raises:
            QueryFailed: The server did not evaluate the query. This is not retried if the query ``is_divisible``.
            InputError: There is no complete answer.
        """
        for retries, delay_s in enumerate(RETRY_DELAYS_S):
            try:
                return self._request(endpoint, parameters)
            except TemporaryFailure as failure:
                if retries >= failure.retries or (is_divisible and isinstance(failure, QueryFailed)):
                    raise
                pause_s = max(delay_s, failure.delay_s)
                self._on_pause(f"waiting {pause_s:g} s, since the server {failure.message}")
                self.pauses += 1
                time.sleep(pause_s)
        return self._request(endpoint, parameters)

    def _request(self, endpoint: str, parameters: Mapping[str, str]) -> Any:
        parameters = {**self._parameters, **parameters}
        response = self._send(endpoint, self._extensions | parameters)
        if response.status_code in (401, 403) and self._renew_token():
            response = self._send(endpoint, self._extensions | parameters)
        if response.status_code in (400, 422) and self._extensions and endpoint not in self._answered:
            response = self._send(endpoint, parameters)
            if response.status_code == 200:
                self._extensions = {}
        try:
            body = response.json()
        except ValueError:
            body = None
        if not isinstance(body, dict):
            body = {}
        if response.status_code != 200 or body.get("status") == "error":
            raise self._refusal(response, body)
        self._answered.add(endpoint)
        return self._result(response, body)

    def _renew_token(self) -> bool:
        """Read the token's file again, unless it is a pipe, and return whether it has changed."""
        if self._token_file is None or not self._token_file.is_file():
            return False
        token = _token_in(self._token_file)
        if token in self._secrets:
            return False
        self._secrets.append(token)
        self._session.headers["Authorization"] = f"Bearer {token}"
        return True

    def _send(self, endpoint: str, parameters: Mapping[str, str]) -> requests.Response:
        try:
            return self._session.get(
                f"{self.address}/api/v1/{endpoint}",
                params=parameters,
                timeout=(_CONNECT_TIMEOUT_S, _READ_TIMEOUT_S),
                allow_redirects=False,
            )
        except requests.exceptions.SSLError as error:
            hint = "check that it serves https; give its authority with --ca-cert, and a client's with --cert and --key"
            raise self._error(InputError, f"the TLS connection failed: {_cause(error)}", hint) from None
        except requests.ReadTimeout:
            timeout = self._error(QueryFailed, f"did not respond within {_READ_TIMEOUT_S} s", _LIMIT_OR_OUTAGE)
            timeout.retries = _FEW_RETRIES
            raise timeout from None
        except (requests.exceptions.ChunkedEncodingError, requests.exceptions.ContentDecodingError):
            raise self._error(TemporaryFailure, "sent a partial response: it was cut off") from None
        except requests.RequestException as error:
            failure = self._error(TemporaryFailure, f"cannot be reached: {_cause(error)}", _LATER)
            if not self._answered:  # a wrong address is more likely than an outage
                failure = self._error(TemporaryFailure, failure.message, _ADDRESS)
                failure.retries = _FEW_RETRIES
            raise failure from None

    def _refusal(self, response: requests.Response, body: Mapping[str, Any]) -> InputError:
        """Explain a response that reports a failure."""
        status = response.status_code
        if response.is_redirect:
            target = re.sub(r"//[^/]*@|[?#].*", "", response.headers["Location"])
            hint = f"if that is a login page, {_CREDENTIALS}; if it is the server, give that address"
            return self._error(InputError, f"redirects to {target}, which is not followed", hint)
        if isinstance(body.get("error"), dict):  # as Google and Azure nest it
            body = body["error"]
        reason = str(body.get("error") or body.get("message") or ("" if _is_page(response) else response.text))
        text = f"answered with HTTP {status}: {reason.strip() or response.reason}"
        if status in (401, 403, 407):
            return self._error(InputError, text, _CREDENTIALS)
        if status in (404, 405):
            return self._error(InputError, text, _ADDRESS)
        asked = response.headers.get("Retry-After", "")
        if status == 429 or asked:
            busy = self._error(TemporaryFailure, text, _LATER)
            if asked.isdecimal():
                busy.delay_s = min(int(asked), _LONGEST_DELAY_S)
            return busy
        if status >= 500 or status in (408, 499) or body.get("errorType") == "timeout":
            return self._error(QueryFailed, text, _LIMIT_OR_OUTAGE)
        if status in (413, 422) or _LIMIT.search(reason):
            limit = self._error(QueryFailed, text, _LIMIT_OR_OUTAGE)
            limit.retries = _FEW_RETRIES
            return limit
        return self._error(InputError, text)

    def _result(self, response: requests.Response, body: Mapping[str, Any]) -> Any:
        """Check a response that reports success."""
        if not body and _is_page(response):
            hint = f"if it is a login page, {_CREDENTIALS}; otherwise {_ADDRESS}"
            raise self._error(InputError, "sent a web page, such as a login page, instead of data", hint)
        if not body and response.text.lstrip().startswith("{"):
            raise self._error(TemporaryFailure, "sent a partial response: its JSON is incomplete")
        data = body.get("data")
        if not isinstance(data, dict) or "result" not in data:
            raise self._error(InputError, "does not answer as Prometheus does", _ADDRESS)
        # Those that start with "PromQL" are advice on the query, and no loss of data.
        losses = [str(text) for text in body.get("warnings") or () if not str(text).startswith("PromQL")]
        if losses or body.get("isPartial"):
            text = f"sent a partial response: {'; '.join(losses) or 'a part of the store did not answer'}"
            raise self._error(TemporaryFailure, text, "try again when the whole store is available")
        return data["result"] or []

    def _error(self, kind: type[_Error], text: str, hint: str | None = None) -> _Error:
        return kind(self._redacted(text), where=self.address, hint=hint)

    def _redacted(self, text: str) -> str:
        for secret in sorted(self._secrets, key=len, reverse=True):
            if len(secret) >= _SHORTEST_SECRET:
                text = text.replace(secret, "***")
        return " ".join(text.split())[:300]


def _token_in(path: Path) -> str:
    token = _secret_in(path).removeprefix("Bearer ")
    if not re.fullmatch(r"[!-~]+", token):
        raise InputError("expected a token on one line", where=str(path))
    return token


def _secret_in(path: Path) -> str:
    try:
        content = path.read_bytes()
        return content.decode(json.detect_encoding(content)).strip()
    except OSError as error:
        raise InputError(f"cannot be read: {error.strerror}", where=str(path)) from None
    except UnicodeError:
        raise InputError("expected text", where=str(path)) from None


class _Adapter(HTTPAdapter):
    """Opens its connections with a given TLS context, to which requests adds the session's files."""

    def __init__(self, context: ssl.SSLContext) -> None:
        self._context = context
        super().__init__()

    def init_poolmanager(self, *arguments: Any, **options: Any) -> None:
        super().init_poolmanager(*arguments, ssl_context=self._context, **options)

    def proxy_manager_for(self, proxy: str, **options: Any) -> Any:
        return super().proxy_manager_for(proxy, ssl_context=self._context, **options)


def _set_certificates(session: requests.Session, access: Access) -> None:
    """Load the files once now, so that an error names the file and not the server."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    authority = access.ca_certificate or os.environ.get("REQUESTS_CA_BUNDLE") or os.environ.get("SSL_CERT_FILE")
    if authority:
        try:
            context.load_verify_locations(authority)
        except OSError as error:
            raise InputError(f"expected certificates in PEM format: {_cause(error)}", where=str(authority)) from None
        session.verify = str(authority)
        verify_like_go(context)
        session.mount("https://", _Adapter(context))
    if access.certificate is not None:
        key = access.key or access.certificate
        try:
            context.load_cert_chain(access.certificate, key, password="")
        except OSError as error:
            message = f"expected a certificate and its unencrypted key in PEM format: {_cause(error)}"
            raise InputError(message, where=str(access.certificate), hint="give a separate key with --key") from None
        session.cert = str(access.certificate), str(key)
    elif access.key is not None:
        raise InputError("a key needs its certificate", where="--key", hint="add --cert FILE")


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _is_page(response: requests.Response) -> bool:
    return response.text.lstrip().startswith("<") or "html" in response.headers.get("Content-Type", "")


def _cause(error: BaseException) -> str:
    """Describe the innermost error. The outer ones repeat the URL, with its parameters."""
    while (inner := error.__cause__ or error.__context__) is not None:
        error = inner
    return str(getattr(error, "strerror", None) or type(error).__name__)
