"""Specs that differ from a shared template only in the amounts that their one container requests.

What does not depend on the amounts, such as defaulting, validation and most filters, is done once for the template.
"""

from __future__ import annotations

from ksched.objects.core.pod import PodSpec, ResourceRequirements
from ksched.objects.machinery.base import IdentityCache

_templates: IdentityCache[PodSpec, PodSpec] = IdentityCache()


def with_amounts(template: PodSpec, resources: ResourceRequirements) -> PodSpec:
    """Return a spec of the template whose container has these resources.

    They must name the template's resources, be zero where its own are, and equal their limits where its own do, so that
    validity and the QoS class stay the same. GPUs must be equal.
    """
    (container,) = template.containers
    spec = template.replaced(containers=(container.replaced(resources=resources),))
    _templates.put(spec, template)
    return spec


def template_of(spec: PodSpec) -> PodSpec | None:
    """Return the template of a spec that :func:`with_amounts` has made recently; None for any other spec."""
    return _templates.get(spec)
