"""Kinds that are only stored: what is known of them all the same."""

import pytest

from ksched.objects.kinds import DECLARED
from ksched.objects.validation import names
from ksched.serve.discovery import built_in
from ksched.serve.registry.resources import stored_model


@pytest.mark.parametrize(
    ("kind", "generation", "unconditional", "name_rule"),
    [
        ("Ingress", ("spec",), True, names.dns_subdomain),
        ("PodTemplate", ("template",), True, names.dns_subdomain),
        ("APIService", (), True, names.dns_subdomain),
        ("ClusterRole", (), True, names.path_segment),
        ("ValidatingWebhookConfiguration", ("webhooks",), False, names.dns_subdomain),
        ("ValidatingAdmissionPolicy", ("spec",), False, names.dns_subdomain),
    ],
)
def test_what_is_known(kind: str, generation: tuple[str, ...], unconditional: bool, name_rule: object) -> None:
    resource = next(resource for resource in built_in() if resource.kind == kind)
    declared = DECLARED[stored_model(resource)]
    assert (declared.generation, declared.unconditional) == (generation, unconditional)
    assert declared.name_rule is name_rule
