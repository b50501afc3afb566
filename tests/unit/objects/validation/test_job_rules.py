"""What the api-server refuses in Jobs and CronJobs, and what it makes of Jobs."""

import pytest

from ksched.objects import default, parse
from ksched.objects.apis.batch import JOB, JobStatus
from ksched.objects.kinds import violations
from ksched.objects.machinery.meta import Condition
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.job_updates import check_job_status

POD = {"containers": [{"name": "c", "image": "i"}], "restartPolicy": "Never"}
LABELS = ("batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name", "controller-uid", "job-name")


def job(**spec):
    made = {"kind": "Job", "metadata": {"name": "j", "uid": "u"}, "spec": {"template": {"spec": POD}, **spec}}
    return default(parse(made))


def stored(**spec):
    made = JOB.prepare(job(**spec))
    return made.replaced(metadata=made.metadata.replaced(resource_version="1"))


JOBS = [
    ({"backoffLimitPerIndex": 1}, "spec.backoffLimitPerIndex: Invalid value: 1: requires indexed completion mode"),
    (
        {"completionMode": "Indexed", "completions": 1, "parallelism": 200000},
        "spec.parallelism: Invalid value: 200000: must be less than or equal to 100000 when completion mode is Indexed",
    ),
    (
        {"podFailurePolicy": {"rules": [{"action": "Ignore"}]}},
        "spec.podFailurePolicy.rules[0]: Invalid value: specifying one of OnExitCodes and OnPodConditions is required",
    ),
    (
        {"completionMode": "Indexed", "completions": 3, "successPolicy": {"rules": [{"succeededIndexes": "1,5"}]}},
        'spec.successPolicy.rules[0].succeededIndexes: Invalid value: "1,5": error parsing succeededIndexes: too large '
        'index: "5"',
    ),
    (
        {"managedBy": "me"},
        'spec.managedBy: Invalid value: "me": must be a domain-prefixed path (such as "acme.io/foo")',
    ),
]


@pytest.mark.parametrize(("spec", "message"), JOBS)
def test_jobs(spec, message):
    assert violations(job(**spec)).messages == (message,)


def test_a_job_finds_its_pods_by_its_uid():
    made = stored()
    assert made.spec.selector.match_labels == {"batch.kubernetes.io/controller-uid": "u"}
    assert made.metadata.labels == made.spec.template.metadata.labels == dict(zip(LABELS, "ujuj", strict=True))


def test_a_selector_of_the_users_own_stays():
    template = {"metadata": {"labels": {"a": "b"}}, "spec": POD}
    made = stored(manualSelector=True, selector={"matchLabels": {"a": "b"}}, template=template)
    assert made.spec.selector.match_labels == {"a": "b"}
    assert made.metadata.labels == made.spec.template.metadata.labels == {"a": "b"}


def test_without_being_asked_for_such_a_selector_is_refused():
    found = violations(job(selector={"matchLabels": {"job-name": "other"}})).messages
    selector = '{"matchLabels":{"batch.kubernetes.io/controller-uid":"u","job-name":"other"}}'
    assert found[0] == f"spec.selector: Invalid value: {selector}: `selector` not auto-generated"


UPDATES = [
    ({"parallelism": 3, "completions": 1}, []),
    ({"completions": 3}, ["spec.completions"]),
    ({"template": {"spec": {**POD, "nodeSelector": {"a": "b"}}}}, ["spec.template"]),
]


@pytest.mark.parametrize(("spec", "paths"), UPDATES)
def test_updates(spec, paths):
    assert [error.path for error in violations(stored(**spec), stored()).found] == paths


def test_where_the_pods_of_a_suspended_job_run_can_change():
    new = stored(suspend=True, template={"spec": {**POD, "nodeSelector": {"a": "b"}}})
    assert not violations(new, stored(suspend=True))


def test_a_job_is_complete_when_all_is_said():
    old, errors = stored(), FieldErrors()
    status = JobStatus(active=2, conditions=(Condition(type="Complete", status="True"),))
    check_job_status(errors, old.replaced(status=status), old)
    assert [error.path for error in errors.found] == [
        "status.completionTime",
        "status.conditions",
        "status.active",
        "status.startTime",
    ]


SCHEDULES = [
    ("*/5 0-6 1,15 jan ?", None),
    ("@every 1h30m", None),
    ("often", "expected exactly 5 fields, found 1: [often]"),
    ("61 * * * *", "end of range (61) above maximum (59): 61"),
    ("* * * * x", 'failed to parse int from x: strconv.Atoi: parsing "x": invalid syntax'),
    ("@never", "unrecognized descriptor: @never"),
]


def cron_job(**spec):
    base = {"schedule": "@daily", "jobTemplate": {"spec": {"template": {"spec": POD}}}}
    return default(parse({"kind": "CronJob", "metadata": {"name": "c"}, "spec": {**base, **spec}}))


@pytest.mark.parametrize(("schedule", "problem"), SCHEDULES)
def test_schedules(schedule, problem):
    expected = () if problem is None else (f'spec.schedule: Invalid value: "{schedule}": {problem}',)
    assert violations(cron_job(schedule=schedule)).messages == expected


@pytest.mark.parametrize(("zone", "valid"), [("Europe/Berlin", True), ("Mars/Base", False), ("../etc", False)])
def test_time_zones(zone, valid):
    expected = () if valid else (f'spec.timeZone: Invalid value: "{zone}": unknown time zone {zone}',)
    assert violations(cron_job(timeZone=zone)).messages == expected
