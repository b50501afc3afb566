"""The CronJob controller (pkg/controller/cronjob) and its schedules (github.com/robfig/cron v3)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

from ksched.cluster.apiserver.errors import ApiError
from ksched.cluster.controllers.common.context import Context, Controller
from ksched.cluster.controllers.common.events import WARNING, reference_to
from ksched.cluster.controllers.common.pods import controller_reference, referred
from ksched.cluster.controllers.common.workqueue import Steps, call, checked, if_found
from ksched.cluster.controllers.jobs.tracking import COMPLETE, JOB_FAILED, finished_condition
from ksched.common.times import format_timestamp, parse_go_duration
from ksched.objects.apis.batch import CronJob, Job
from ksched.objects.apis.cron import Schedule, parse_schedule
from ksched.objects.machinery.meta import ObjectMeta, ObjectReference
from ksched.sim.kernel import MILLISECOND

_EVERY = "@every "
_YEARS = 5


def parse_timetable(text: str, zone: str | None = None) -> Timetable:
    """Parse a schedule such as ``*/5 8-17 * * mon-fri``, ``@daily`` or ``@every 90m``, or raise ValueError.

    A ``TZ=`` or ``CRON_TZ=`` prefix overrides ``zone``.
    """
    schedule = parse_schedule(text)
    if text.startswith(("TZ=", "CRON_TZ=")):
        prefix, _, text = text.partition(" ")
        zone = prefix.partition("=")[2]
    if schedule is None:
        return _Interval(abs(parse_go_duration(text.strip().removeprefix(_EVERY), signed=True)) / 1e9)
    return _Calendar(schedule, load_zone(zone))


def load_zone(name: str | None) -> tzinfo:
    """Load a time zone, UTC by default. Raise ValueError if it is unknown."""
    try:
        return ZoneInfo(name) if name else UTC
    except (KeyError, OSError) as error:
        raise ValueError(f"unknown time zone {name}") from error


class _Interval:
    """A fixed-interval schedule."""

    def __init__(self, seconds: float) -> None:
        self._every = timedelta(seconds=max(int(seconds), 1))

    def after(self, moment: datetime) -> datetime:
        return moment.replace(microsecond=0) + self._every


class _Calendar(NamedTuple):
    """A calendar schedule in a time zone."""

    schedule: Schedule
    zone: tzinfo

    def after(self, moment: datetime) -> datetime:
        # Steps of hours and minutes are steps of real time, so that an hour that a clock change repeats counts twice.
        time = self._local(moment.replace(second=0, microsecond=0) + timedelta(minutes=1))
        last_year = time.year + _YEARS
        while time.year <= last_year:
            if time.month not in self.schedule.months:
                year, month = divmod(time.year * 12 + time.month, 12)
                time = self._start_of_day(time.replace(year=year, month=month + 1, day=1))
            elif not self._fits_day(time):
                time = self._start_of_day(time + timedelta(days=1))
            elif time.hour not in self.schedule.hours:
                time = self._local(time.astimezone(UTC) + timedelta(minutes=60 - time.minute))
            elif time.minute not in self.schedule.minutes:
                time = self._local(time.astimezone(UTC) + timedelta(minutes=1))
            else:
                return time.astimezone(UTC)
        raise ValueError("the timetable never comes due")

    def _local(self, moment: datetime) -> datetime:
        return moment.astimezone(self.zone)

    def _start_of_day(self, time: datetime) -> datetime:
        """Return the day's first minute, which is later than 0:00 where the clocks skip that."""
        return self._local(time.replace(hour=0, minute=0, fold=0).astimezone(UTC))

    def _fits_day(self, time: datetime) -> bool:
        fits = time.day in self.schedule.days, time.isoweekday() % 7 in self.schedule.weekdays
        return any(fits) if self.schedule.either else all(fits)


Timetable = _Interval | _Calendar
"""A cron schedule. ``after(moment)`` returns the first time after ``moment``, or raises ValueError."""

SCHEDULED_FOR = "batch.kubernetes.io/cronjob-scheduled-timestamp"
_LATE = 100 * MILLISECOND
"""Requeue delay past the scheduled time, upstream's allowance for clock skew."""


@dataclass(slots=True)
class _Sync:
    """One sync's own copy of the CronJob, which it writes once, at the end."""

    cron_job: CronJob
    is_changed: bool = False

    @property
    def active(self) -> tuple[ObjectReference, ...]:
        return self.cron_job.status.active

    def set(self, **fields: Any) -> None:
        """Change the status."""
        self.cron_job = self.cron_job.replaced(status=self.cron_job.status.replaced(**fields))
        self.is_changed = True

    def forget(self, uid: str | None) -> None:
        """Remove a Job from the active list."""
        self.set(active=tuple(job for job in self.active if job.uid != uid))


class CronJobController(Controller):
    """Keys are ``namespace/name`` of CronJobs."""

    COMPONENT = "cronjob-controller"

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._start = datetime.fromisoformat(context.clock.format(0))
        self._cron_jobs = context.informer(CronJob)
        self._jobs = context.dependents(Job)
        self._cron_jobs.add_handler(self._enqueue, self._updated, self._enqueue)
        context.informer(Job).add_handler(self._job_changed, self._job_updated, self._job_changed)

    # -- events -----------------------------------------------------------------------------------------------

    def _updated(self, old: CronJob, new: CronJob) -> None:
        """Requeue the CronJob; after a schedule change, for its next scheduled time."""
        if (old.spec.schedule, old.spec.time_zone) == (new.spec.schedule, new.spec.time_zone):
            self._enqueue(new)
            return
        try:
            timetable = _timetable(new)
        except ValueError:
            return
        self._wait_for_next(new, timetable)

    def _job_updated(self, old: Job, new: Job) -> None:
        if old.metadata.controller != new.metadata.controller:
            self._job_changed(old)
        self._job_changed(new)

    def _job_changed(self, job: Job) -> None:
        owner = job.metadata.controller
        if owner is not None and owner.kind == CronJob.KIND:
            cron_job = referred(self._cron_jobs, job.namespace, owner)
            if cron_job is not None:
                self._enqueue(cron_job)

    # -- sync -------------------------------------------------------------------------------------------------

    def sync(self, key: str) -> Steps:
        """Reconcile a CronJob's Jobs and create the next if it is due."""
        cron_job = self._cron_jobs.find(key)
        if cron_job is None:
            return
        jobs = self._jobs.of(cron_job.metadata.uid or "")
        sync, failure = _Sync(cron_job), None
        yield from self._clean_up(sync, jobs)
        try:
            yield from self._note_jobs(sync, jobs)
            yield from self._start_due(sync)
        except ApiError as error:
            failure = error
        if sync.is_changed:
            _, refusal = yield call(self._client.update_status, sync.cron_job)
            failure = refusal or failure
        if failure is not None:
            raise failure

    def _clean_up(self, sync: _Sync, jobs: Sequence[Job]) -> Any:
        """Delete the oldest Jobs that ended, beyond the history limits."""
        spec = sync.cron_job.spec
        for kind, limit in (
            (COMPLETE, spec.successful_jobs_history_limit),
            (JOB_FAILED, spec.failed_jobs_history_limit),
        ):
            ended = [job for job in jobs if (end := finished_condition(job)) is not None and end.type == kind]
            if limit is not None and len(ended) > limit:
                ended.sort(key=lambda job: (job.status.start_time is None, job.status.start_time or "", job.name))
                for job in ended[: len(ended) - limit]:
                    yield from self._delete(sync, job)

    def _delete(self, sync: _Sync, job: Job) -> Any:
        """Delete a Job and its pods; return the error, if any."""
        _, error = yield call(self._client.delete, Job, job.namespace, job.name, propagation="Background")
        if error is None:
            sync.forget(job.metadata.uid)
            self._record(sync.cron_job, "SuccessfulDelete", f"Deleted job {job.name}")
        else:
            self._record(sync.cron_job, "FailedDelete", f"Deleted job: {error.message}", WARNING)
        return error

    def _note_jobs(self, sync: _Sync, jobs: Sequence[Job]) -> Any:
        """Bring the list of active Jobs, and when the last one succeeded, up to date."""
        for job in jobs:
            is_listed = any(known.uid == job.metadata.uid for known in sync.active)
            end = finished_condition(job)
            if end is None:
                if not is_listed:
                    yield from self._read_again(sync, job)
                continue
            if is_listed:
                sync.forget(job.metadata.uid)
                self._record(sync.cron_job, "SawCompletedJob", f"Saw completed job: {job.name}, condition: {end.type}")
            done = job.status.completion_time
            if end.type == COMPLETE and done and done > (sync.cron_job.status.last_successful_time or ""):
                sync.set(last_successful_time=done)
        existing = {job.metadata.uid for job in jobs}
        for known in sync.active:
            if known.uid not in existing:
                found = yield from if_found(self._client.get, Job, known.namespace, known.name)
                if found is None:
                    self._record(sync.cron_job, "MissingJob", f"Active job went missing: {known.name}")
                    sync.forget(known.uid)

    def _read_again(self, sync: _Sync, job: Job) -> Any:
        """Reread the CronJob, since the informer may not list this Job as active yet."""
        current = yield from checked(self._client.get, CronJob, job.namespace, sync.cron_job.name)
        if any(known.uid == job.metadata.uid for known in current.status.active):
            sync.cron_job = current
        else:
            message = f"Saw a job that the controller did not create or forgot: {job.name}"
            self._record(sync.cron_job, "UnexpectedJob", message, WARNING)

    # -- the next Job -----------------------------------------------------------------------------------------

    def _start_due(self, sync: _Sync) -> Any:
        """Create the most recently due Job, unless it is too late, already created, or forbidden by a running Job."""
        cron_job = sync.cron_job
        if cron_job.metadata.deletion_timestamp is not None or cron_job.spec.suspend:
            return
        try:
            timetable = _timetable(cron_job)
            due = self._last_due(cron_job, timetable)
        except ValueError:
            return  # until the spec changes
        if due is not None and self._may_start(sync, due):
            if cron_job.spec.concurrency_policy == "Replace":
                yield from self._delete_active(sync)
            created = yield from self._create(sync, due)
            if created is None:
                return
            sync.set(active=(*sync.active, reference_to(created)), last_schedule_time=format_timestamp(due))
        self._wait_for_next(sync.cron_job, timetable)

    def _may_start(self, sync: _Sync, due: datetime) -> bool:
        spec, name = sync.cron_job.spec, _job_name(sync.cron_job, due)
        deadline = spec.starting_deadline_seconds
        if deadline is not None and due + timedelta(seconds=deadline) < self._now():
            message = f"Missed scheduled time to start a job: {due.strftime('%a, %d %b %Y %H:%M:%S UTC')}"
            self._record(sync.cron_job, "MissSchedule", message, WARNING)
            return False
        is_active = any(known.name == name for known in sync.active)
        if is_active or sync.cron_job.status.last_schedule_time == format_timestamp(due):
            return False
        if spec.concurrency_policy == "Forbid" and sync.active:
            message = "Not starting job because prior execution is running and concurrency policy is Forbid"
            self._record(sync.cron_job, "JobAlreadyActive", message)
            return False
        return True

    def _delete_active(self, sync: _Sync) -> Any:
        for known in sync.active:
            job, error = yield call(self._client.get, Job, known.namespace, known.name)
            if error is None:
                error = yield from self._delete(sync, job)
            if error is not None:
                raise error

    def _create(self, sync: _Sync, due: datetime) -> Any:
        """Create the Job. Return None if its name is taken by a foreign or already known Job."""
        cron_job = sync.cron_job
        template = cron_job.spec.job_template
        scheduled = format_timestamp(due.astimezone(load_zone(cron_job.spec.time_zone)))
        meta = ObjectMeta(
            name=_job_name(cron_job, due),
            namespace=cron_job.namespace,
            labels=template.metadata.labels,
            annotations=template.metadata.annotations | {SCHEDULED_FOR: scheduled},
            owner_references=(controller_reference(cron_job),),
        )
        created, error = yield call(self._client.create, Job(metadata=meta, spec=template.spec))
        if error is None:
            self._record(sync.cron_job, "SuccessfulCreate", f"Created job {created.name}")
        if error is not None and error.is_already_exists:
            created, error = yield call(self._client.get, Job, cron_job.namespace, meta.name)
            owner = created.metadata.controller if created is not None else None
            is_known = created is not None and any(known.uid == created.metadata.uid for known in sync.active)
            if error is None and (is_known or owner is None or owner.uid != cron_job.metadata.uid):
                return None
        if error is not None:
            self._record(sync.cron_job, "FailedCreate", f"Error creating job: {error.message}", WARNING)
            raise error
        return created

    # -- times ------------------------------------------------------------------------------------------------

    def _now(self) -> datetime:
        return self._start + timedelta(microseconds=self._kernel.now // 1000)

    def _wait_for_next(self, cron_job: CronJob, timetable: Timetable) -> None:
        try:
            since, last, has_missed = self._due_since(_last_start(cron_job), timetable)
        except ValueError:
            since, last, has_missed = self._now(), None, False
        next_due = timetable.after(last or (self._now() if has_missed else since))
        wait = (next_due - self._start) // timedelta(microseconds=1) * 1000 - self._kernel.now
        self.queue.add_after(cron_job.key, wait + _LATE)

    def _last_due(self, cron_job: CronJob, timetable: Timetable) -> datetime | None:
        """Return the latest missed schedule time that can still start, or None."""
        since, deadline = _last_start(cron_job), cron_job.spec.starting_deadline_seconds
        if deadline is not None:
            since = max(since, self._now() - timedelta(seconds=deadline))
        return self._due_since(since, timetable)[1]

    def _due_since(self, since: datetime, timetable: Timetable) -> tuple[datetime, datetime | None, bool]:
        """Return ``since``, the latest schedule time up to now, and whether there were several.

        The interval between the first two times is used to skip ahead.
        """
        now = self._now()
        first = timetable.after(since)
        second = timetable.after(first)
        if now < first:
            return since, None, False
        if now < second:
            return since, first, False
        between = (second - first) // timedelta(seconds=1)
        missed = (now - first) // timedelta(seconds=between) + 1
        last, due = None, timetable.after(first + timedelta(seconds=(missed - 2) * between))
        while due <= now:
            last, due = due, timetable.after(due)
        return since, last, True


def _timetable(cron_job: CronJob) -> Timetable:
    return parse_timetable(cron_job.spec.schedule or "", cron_job.spec.time_zone)


def _last_start(cron_job: CronJob) -> datetime:
    return datetime.fromisoformat(cron_job.status.last_schedule_time or cron_job.metadata.creation_timestamp or "")


def _job_name(cron_job: CronJob, due: datetime) -> str:
    """Derive the name from the scheduled time, so that no Job is created twice."""
    return f"{cron_job.name}-{int(due.timestamp()) // 60}"
