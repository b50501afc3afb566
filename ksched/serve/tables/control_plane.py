"""Table printers for the API groups that configure the control plane."""

from __future__ import annotations

from ksched.serve.tables.printers import (
    AGE,
    NAME,
    NONE,
    UNSET,
    Ages,
    Cells,
    Column,
    Object,
    Printed,
    Printers,
    at,
    condition,
    count,
    human_duration,
    name_of,
)

ADMISSIONREGISTRATION = Printers("admissionregistration.k8s.io/v1")
_WEBHOOKS = Column("Webhooks", "integer")
_PARAM_KIND = Column("ParamKind")


@ADMISSIONREGISTRATION.prints("MutatingWebhookConfiguration", NAME, _WEBHOOKS, AGE)
@ADMISSIONREGISTRATION.prints("ValidatingWebhookConfiguration", NAME, _WEBHOOKS, AGE)
def _webhooks(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), len(obj.get("webhooks") or ()), ages.of(obj)]


@ADMISSIONREGISTRATION.prints("ValidatingAdmissionPolicy", NAME, Column("Validations", "integer"), _PARAM_KIND, AGE)
def _validating_policy(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), len(at(obj, "spec.validations") or ()), _param_kind(obj), ages.of(obj)]


@ADMISSIONREGISTRATION.prints("MutatingAdmissionPolicy", NAME, Column("Mutations", "integer"), _PARAM_KIND, AGE)
def _mutating_policy(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), len(at(obj, "spec.mutations") or ()), _param_kind(obj), ages.of(obj)]


def _param_kind(policy: Object) -> str:
    kind = at(policy, "spec.paramKind")
    return UNSET if kind is None else f"{kind.get('apiVersion') or ''}/{kind.get('kind') or ''}"


_BINDING = (
    NAME,
    Column("PolicyName"),
    Column("ParamRef"),
    AGE,
)


@ADMISSIONREGISTRATION.prints("ValidatingAdmissionPolicyBinding", *_BINDING)
@ADMISSIONREGISTRATION.prints("MutatingAdmissionPolicyBinding", *_BINDING)
def _binding(obj: Object, ages: Ages) -> Cells:
    reference = at(obj, "spec.paramRef") or {}
    name = reference.get("name")
    parameters = f"{reference.get('namespace') or '*'}/{name}" if name else UNSET
    return [name_of(obj), at(obj, "spec.policyName") or "", parameters, ages.of(obj)]


APIREGISTRATION = Printers("apiregistration.k8s.io/v1")


@APIREGISTRATION.prints("APIService", NAME, Column("Service"), Column("Available"), AGE)
def _api_service(obj: Object, ages: Ages) -> Cells:
    service, available = at(obj, "spec.service"), condition(obj, "Available") or {"status": "Unknown"}
    status, reason = available["status"], available.get("reason")
    return [
        name_of(obj),
        "Local" if service is None else f"{service['namespace']}/{service['name']}",
        f"{status} ({reason})" if reason and status != "True" else status,
        ages.of(obj),
    ]


CERTIFICATES = Printers("certificates.k8s.io/v1")


@CERTIFICATES.prints(
    "CertificateSigningRequest",
    NAME,
    AGE,
    Column("SignerName"),
    Column("Requestor"),
    Column("RequestedDuration"),
    Column("Condition"),
)
def _certificate_signing_request(obj: Object, ages: Ages) -> Cells:
    seconds = at(obj, "spec.expirationSeconds")
    return [
        name_of(obj),
        ages.of(obj),
        at(obj, "spec.signerName") or NONE,
        at(obj, "spec.username") or "",
        NONE if seconds is None else human_duration(seconds),
        _state(obj),
    ]


def _state(request: Object) -> str:
    decided = next((kind for kind in ("Denied", "Approved") if condition(request, kind) is not None), "Pending")
    failed = ",Failed" if condition(request, "Failed") is not None else ""
    return decided + failed + (",Issued" if at(request, "status.certificate") else "")


COORDINATION = Printers("coordination.k8s.io/v1")


@COORDINATION.prints("Lease", NAME, Column("Holder"), AGE)
def _lease(obj: Object, ages: Ages) -> Cells:
    return [name_of(obj), at(obj, "spec.holderIdentity") or "", ages.of(obj)]


FLOWCONTROL = Printers("flowcontrol.apiserver.k8s.io/v1")


@FLOWCONTROL.prints(
    "FlowSchema",
    NAME,
    Column("PriorityLevel"),
    Column("MatchingPrecedence"),
    Column("DistinguisherMethod"),
    AGE,
    Column("MissingPL"),
)
def _flow_schema(obj: Object, ages: Ages) -> Cells:
    return [
        name_of(obj),
        at(obj, "spec.priorityLevelConfiguration.name") or "",
        count(obj, "spec.matchingPrecedence"),
        at(obj, "spec.distinguisherMethod.type") or NONE,
        ages.of(obj),
        (condition(obj, "Dangling") or {"status": "?"})["status"],
    ]


def by_precedence(printed: Printed) -> Printed:
    """Sort flow schemas by matching precedence."""
    return sorted(printed, key=lambda row: (count(row[0], "spec.matchingPrecedence"), name_of(row[0])))


@FLOWCONTROL.prints(
    "PriorityLevelConfiguration",
    NAME,
    Column("Type"),
    Column("NominalConcurrencyShares"),
    Column("Queues"),
    Column("HandSize"),
    Column("QueueLengthLimit"),
    AGE,
)
def _priority_level(obj: Object, ages: Ages) -> Cells:
    limited = at(obj, "spec.limited")
    queuing = at(limited, "limitResponse.queuing") or {}
    return [
        name_of(obj),
        obj["spec"]["type"],
        NONE if limited is None else limited.get("nominalConcurrencyShares"),
        *(queuing.get(limit, NONE) for limit in ("queues", "handSize", "queueLengthLimit")),
        ages.of(obj),
    ]


RBAC = Printers("rbac.authorization.k8s.io/v1")


@RBAC.prints(
    "RoleBinding",
    NAME,
    Column("Role"),
    AGE,
    Column("Users", priority=1),
    Column("Groups", priority=1),
    Column("ServiceAccounts", priority=1),
)
@RBAC.prints(
    "ClusterRoleBinding",
    NAME,
    Column("Role"),
    AGE,
    Column("Users", priority=1),
    Column("Groups", priority=1),
    Column("ServiceAccounts", priority=1),
)
def _rbac_binding(obj: Object, ages: Ages) -> Cells:
    role = obj["roleRef"]
    subjects: dict[str, list[str]] = {"User": [], "Group": [], "ServiceAccount": []}
    for subject in obj.get("subjects") or ():
        is_account = subject["kind"] == "ServiceAccount"
        name = f"{subject.get('namespace') or ''}/{subject['name']}" if is_account else subject["name"]
        subjects.setdefault(subject["kind"], []).append(name)
    named = [", ".join(subjects[kind]) for kind in ("User", "Group", "ServiceAccount")]
    return [name_of(obj), f"{role['kind']}/{role['name']}", ages.of(obj), *named]
