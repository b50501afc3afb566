"""CronJobs: when Jobs are made, and what becomes of them."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest

from ksched.cluster.controllers.jobs.cronjob import parse_timetable
from ksched.objects import Job
from ksched.objects.apis.batch import CronJob
from ksched.objects.manifests import parse
from tests.unit.cluster.harness import SECOND, History, cluster, pod_spec
from tests.unit.cluster.workloads import change_spec, listed, moves

MINUTE = 60 * SECOND


@pytest.mark.parametrize(
    ("text", "zone", "since", "expected"),
    [
        ("*/20 * * * *", None, "2025-01-01T00:20:00", ["01-01T00:40", "01-01T01:00"]),
        ("0 9 * * mon-fri", None, "2025-01-03T09:00:00", ["01-06T09:00", "01-07T09:00"]),
        ("0 0 13 * 5", None, "2025-01-04T00:00:00", ["01-10T00:00", "01-13T00:00"]),
        ("0 0 1-31 * 5", None, "2025-01-04T00:00:00", ["01-05T00:00", "01-06T00:00"]),
        ("0 0 */1 * 5", None, "2025-01-04T00:00:00", ["01-10T00:00", "01-17T00:00"]),
        ("0 9 1 */2 *", "America/New_York", "2025-01-02T00:00:00", ["03-01T14:00", "05-01T13:00"]),
        ("TZ=Asia/Tokyo 30 8 * * *", None, "2025-01-01T00:00:00", ["01-01T23:30", "01-02T23:30"]),
        ("@every 90m", None, "2025-01-01T00:00:30", ["01-01T01:30", "01-01T03:00"]),
        # On this day the clocks go from 2:00 to 3:00, and on the other one from 3:00 back to 2:00.
        ("30 2 * * *", "Europe/Berlin", "2025-03-29T03:00:00", ["03-31T00:30", "04-01T00:30"]),
        ("30 2 * * *", "Europe/Berlin", "2025-10-25T03:00:00", ["10-26T00:30", "10-26T01:30"]),
    ],
)
def test_when_a_timetable_comes_due(text: str, zone: str | None, since: str, expected: list[str]) -> None:
    timetable, moment, found = parse_timetable(text, zone), datetime.fromisoformat(since).replace(tzinfo=UTC), []
    for _ in expected:
        moment = timetable.after(moment)
        found.append(moment.strftime("%m-%dT%H:%M"))
    assert found == expected


def test_a_timetable_that_never_comes_due_is_an_error() -> None:
    with pytest.raises(ValueError, match="never"):
        parse_timetable("0 0 31 2 *").after(datetime(2025, 1, 1, tzinfo=UTC))


def cron_job(run: str, **spec: Any) -> Any:
    template = {"metadata": {"annotations": {"ksched.dev/workload": run}}, "spec": pod_spec()}
    body = {"schedule": "* * * * *", "jobTemplate": {"spec": {"template": template}}} | spec
    return parse({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "c"}, "spec": body})


def running(seconds: int, **spec: Any) -> tuple[Any, History]:
    """A cluster in which each Job of a CronJob that is due every minute runs so long."""
    made = cluster()
    made.processes.add("w", [seconds * SECOND])
    history = History(made)
    made.client.create(cron_job("w", **spec))
    return made, history


def test_a_job_a_minute_and_only_the_last_ones_are_kept() -> None:
    made, history = running(5, successfulJobsHistoryLimit=2)
    made.run(5 * MINUTE + 30 * SECOND)
    created = [row[0] for row in history.of("jobs/") if row[2] == "create"]
    assert [int(time) for time in created] == [60, 120, 180, 240, 300]
    assert len(listed(made, Job)) == 2
    (known,) = listed(made, CronJob)
    assert known.status.active == ()
    assert known.status.last_schedule_time == "2025-01-01T00:05:00Z"


@pytest.mark.parametrize(("policy", "created", "left"), [("Allow", 4, 4), ("Forbid", 1, 1), ("Replace", 4, 1)])
def test_what_happens_while_the_last_job_still_runs(policy: str, created: int, left: int) -> None:
    made, history = running(1000, concurrencyPolicy=policy)
    made.run(4 * MINUTE + 45 * SECOND)
    assert len([move for move in moves(history, "jobs/") if move[0] == "create"]) == created
    assert len([job for job in listed(made, Job) if job.metadata.deletion_timestamp is None]) == left
    assert len(listed(made, CronJob)[0].status.active) == left


def test_a_suspended_one_makes_up_for_the_last_time_only_within_the_deadline() -> None:
    made, _ = running(5, suspend=True, startingDeadlineSeconds=20)
    made.run(3 * MINUTE + 30 * SECOND)
    assert listed(made, Job) == []
    change_spec(made, listed(made, CronJob)[0], suspend=False)
    made.run(3 * MINUTE + 50 * SECOND)
    assert listed(made, Job) == []
    made.run(4 * MINUTE + 10 * SECOND)
    assert len(listed(made, Job)) == 1
