"""Authentication and authorization reviews. They are not stored, and the only user is allowed everything."""

from __future__ import annotations

from typing import Any

from ksched.serve.codecs.bodies import read_as
from ksched.serve.codecs.encoding import encode
from ksched.serve.codecs.negotiation import Form
from ksched.serve.handlers.writing import write_options
from ksched.serve.messages import Request, Response
from ksched.serve.registry.resources import Served

_ALLOWED = {"allowed": True}
ANSWERS: dict[str, dict[str, Any]] = {
    "SelfSubjectAccessReview": _ALLOWED,
    "LocalSubjectAccessReview": _ALLOWED,
    "SubjectAccessReview": _ALLOWED,
    "SelfSubjectRulesReview": {
        "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
        "incomplete": False,
    },
    "SelfSubjectReview": {
        "userInfo": {"username": "admin", "uid": "admin-uid", "groups": ["system:masters", "system:authenticated"]}
    },
    "TokenReview": {"user": {}, "error": "invalid bearer token"},
}
"""The response status by kind."""


def answer(served: Served, request: Request) -> Response:
    """Handle a POST of one of these kinds."""
    form, options = Form(request), write_options(request, "CreateOptions")
    resource = served.resource
    question, warnings = read_as(request, resource.kind, resource.api_version, served.go_type, options.validation)
    document = {"kind": resource.kind, "apiVersion": resource.api_version} | question
    reply = encode(document | {"status": ANSWERS[resource.kind]}, served.go_type)
    response = form.response(201, served, [reply], None)
    response.warnings += warnings
    return response
