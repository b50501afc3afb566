"""Events (k8s.io/api/core/v1); events.k8s.io/v1 has other names for the same fields."""

from operator import attrgetter
from typing import Final

from pydantic import Field

from ksched.objects.machinery.base import Int, KubeModel, Str, Struct
from ksched.objects.machinery.kind import RULES, Kind
from ksched.objects.machinery.meta import KubeObject, ObjectReference
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check
from ksched.objects.wellknown import DEFAULT_NAMESPACE


class EventSource(KubeModel):
    """The reporting component and its node."""

    component: Str | None = None
    host: Str | None = None


class EventSeries(KubeModel):
    """The repetitions of an event since ``event_time``."""

    count: Int | None = None
    last_observed_time: Str | None = None


class Event(KubeObject):
    """Something that happened to ``involved_object``."""

    API_VERSION = "v1"
    SHORT_NAMES = ("ev",)

    involved_object: Struct[ObjectReference] = Field(default_factory=ObjectReference)
    reason: Str | None = None
    message: Str | None = None
    source: Struct[EventSource] = Field(default_factory=EventSource)
    first_timestamp: Str | None = None
    last_timestamp: Str | None = None
    count: Int | None = None
    type: Str | None = None
    event_time: Str | None = None
    series: EventSeries | None = None
    action: Str | None = None
    related: ObjectReference | None = None
    reporting_component: Str | None = None
    reporting_instance: Str | None = None


_MISMATCH: Final = "does not match event.namespace"


def _event_rules(errors: FieldErrors, event: Event) -> None:
    """Validate an event. Those with ``event_time`` follow the stricter rules of the newer API."""
    involved = event.involved_object.namespace or ""
    own = event.namespace
    if not event.event_time:
        if involved != own and (involved or own != DEFAULT_NAMESPACE):
            errors.invalid("involvedObject.namespace", involved, _MISMATCH)
    else:
        if not involved and own not in (DEFAULT_NAMESPACE, "kube-system"):
            errors.invalid("involvedObject.namespace", involved, _MISMATCH)
        _check_report(errors, event)
    check(errors, "namespace", own, names.dns_subdomain)


def _check_report(errors: FieldErrors, event: Event) -> None:
    controller = event.reporting_component or ""
    errors.present("reportingComponent", controller)
    check(errors, "reportingComponent", controller, names.qualified_name)
    for path, value, longest in (
        ("reportingInstance", event.reporting_instance or "", 128),
        ("action", event.action or "", 128),
        ("reason", event.reason or "", 128),
        ("message", event.message or "-", 1024),
    ):
        if not value:
            errors.required(path)
        elif len(value.encode()) > longest:
            errors.invalid(path, "", f"can have at most {longest} characters")


EVENT = Kind(
    Event,
    name_rule=names.path_segment,
    rules=_event_rules,
    update_order=(RULES,),
    fields={
        "involvedObject.kind": attrgetter("involved_object.kind"),
        "involvedObject.namespace": attrgetter("involved_object.namespace"),
        "involvedObject.name": attrgetter("involved_object.name"),
        "involvedObject.uid": attrgetter("involved_object.uid"),
        "involvedObject.apiVersion": attrgetter("involved_object.api_version"),
        "involvedObject.resourceVersion": attrgetter("involved_object.resource_version"),
        "involvedObject.fieldPath": attrgetter("involved_object.field_path"),
        "reason": attrgetter("reason"),
        "reportingComponent": attrgetter("reporting_component"),
        "source": lambda event: event.source.component or event.reporting_component,
        "type": attrgetter("type"),
    },
)
