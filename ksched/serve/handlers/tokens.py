"""Service account tokens (pkg/registry/core/serviceaccount/storage/token.go).

They identify the account but are unsigned, and the served cluster does not accept them.
"""

from __future__ import annotations

import base64
import json
from datetime import datetime, timedelta
from typing import Any

from ksched.cluster.apiserver import errors
from ksched.common.times import format_timestamp
from ksched.objects.core.configuration import ServiceAccount
from ksched.objects.validation.field_errors import FieldErrors
from ksched.serve.backend import Backend
from ksched.serve.codecs.bodies import read_as
from ksched.serve.codecs.encoding import encode
from ksched.serve.handlers.writing import write_options
from ksched.serve.messages import Request, Response
from ksched.serve.schema import type_of

_REQUEST = type_of("authentication/v1.TokenRequest")
_VERSION = "authentication.k8s.io/v1"
_ISSUER = "https://kubernetes.default.svc.cluster.local"
_SHORTEST_S = 600
_LONGEST_S = 2**32
_USUAL_S = 3600


async def issue(backend: Backend, namespace: str | None, name: str, request: Request) -> Response:
    """Handle a POST of a TokenRequest to a service account."""
    options = write_options(request, "CreateOptions")
    wanted, warnings = read_as(request, "TokenRequest", _VERSION, _REQUEST, options.validation)
    await backend.ask(backend.api.get, ServiceAccount, namespace, name)
    spec: dict[str, Any] = {"audiences": [_ISSUER], "expirationSeconds": _USUAL_S} | (wanted.get("spec") or {})
    _check(spec["expirationSeconds"])
    now = backend.cluster.clock.timestamp()
    expires = datetime.fromisoformat(now) + timedelta(seconds=spec["expirationSeconds"])
    claims = {
        "aud": spec["audiences"],
        "exp": int(expires.timestamp()),
        "iat": int(datetime.fromisoformat(now).timestamp()),
        "iss": _ISSUER,
        "sub": f"system:serviceaccount:{namespace}:{name}",
    }
    status = {"token": _jwt(claims), "expirationTimestamp": format_timestamp(expires)}
    metadata = {"name": name, "namespace": namespace, "creationTimestamp": now}
    answer = {"kind": "TokenRequest", "apiVersion": _VERSION, "metadata": metadata, "spec": spec, "status": status}
    return Response(201, encode(answer, _REQUEST), warnings=warnings)


def _check(seconds: int) -> None:
    violated = FieldErrors()
    if seconds < _SHORTEST_S:
        violated.invalid("spec.expirationSeconds", seconds, "may not specify a duration less than 10 minutes")
    if seconds > _LONGEST_S:
        violated.invalid("spec.expirationSeconds", seconds, "may not specify a duration larger than 2^32 seconds")
    if violated:
        raise errors.invalid("TokenRequest.authentication.k8s.io", "", violated)


def _jwt(claims: dict[str, Any]) -> str:
    parts = ({"alg": "none", "typ": "JWT"}, claims)
    return "".join(f"{base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip('=')}." for part in parts)
