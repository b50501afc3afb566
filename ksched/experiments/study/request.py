"""What a study is resolved from: the user's keys, and the traces and policies that they name."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Mapping
from copy import copy
from functools import cached_property, partial
from typing import Any, TypeVar

from ksched.common.documents import validated
from ksched.errors import InputError
from ksched.experiments.expand import Cell, Fragment, expand_first_seed
from ksched.experiments.file import SEED, Experiment
from ksched.experiments.study.facts import Purpose
from ksched.experiments.study.given_trace import GivenTrace, stated_values
from ksched.experiments.study.metrics import experiment_metrics
from ksched.experiments.study.policy_traits import PolicyTraits, policy_traits, preference_weights
from ksched.experiments.workloads import Workloads
from ksched.question import BY_DEADLINES, BY_RUN_TIMES, BY_WATTS, Workload, shared_traits, workload_of
from ksched.report.metrics.registry import Function, Metric
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.policies.recorded_queues import KUEUE
from ksched.traces.analysis.traits import has_power_data
from ksched.traces.times import first_submission, recorded_stays, services, usage_span
from ksched.traces.trace import Trace, valid, workload_rows
from ksched.traces.usage_windows import has_pod_usage
from ksched.units import US_PER_HOUR

ONE_REPLAY = {"draws": 0}
"""The ``replicates`` that ask for no verdict."""
MIN_HOURS_TO_SPLIT = 24
"""Shorter usage may lack the daily peak in both of its halves."""
_AGENTS = (Purpose.NODE_AGENT, Purpose.JOB_AGENT)
T = TypeVar("T")
_MIN_WARM_UP_H = 6
"""An autoscaler needs some hours to remove the spare nodes of a recorded cluster."""


class StudyRequest:
    """An experiment whose defaults are to be chosen, and what its keys name. All of it is read once.

    Attributes:
        adds_runs: Whether rivals and replicates are chosen too.
        metrics: The known metrics, and the primary ones that the user named.
        traits: Those that all traces share.
        policies: The policies that the user listed, by label.
        cells: The cells of the first seed.
        baseline: The label of the baseline among them; "" if it is still to be chosen.
    """

    def __init__(
        self, given: Experiment, workloads: Workloads, purpose: Purpose, more_metrics: Iterable[Metric | Function] = ()
    ) -> None:
        self.given = given
        self.purpose = purpose
        self.adds_runs = given.defaults == "auto"
        self.metrics = experiment_metrics(given, more_metrics)
        if given.tune is not None and not self.metrics.names:
            self.metrics = experiment_metrics(
                given, named=given.tune.goal, where=given.document.where(("tune", "goal"))
            )
        self.cells = expand_first_seed(given)
        self._clusters = _distinct(cell.cluster for cell in self.cells)
        versions = [validated(ClusterOptions, fragment).kubernetes for fragment in self._clusters]
        self.traces = list(_readable(given.axis_values["trace"], partial(self._trace_of, workloads)).values())
        self.traits = shared_traits([one.traits for one in self.traces])
        self._kubernetes = versions[0] if self.cluster_values("kubernetes") else self.traits.kubernetes or None
        listed = [value.name for value in given.axes["policy"].values if value.at]
        self.policies = _readable(listed, self._traits_of)
        self.is_search = purpose in (Purpose.SEARCH, *_AGENTS)
        self.is_timed = all(one.is_timed for one in self.traces)
        self.has_quotas = any(one.cluster.enforces_quotas for one in self.traces)
        self.studies_quotas = "quotas" in self.keys.get("studies", ())
        self.compares_policies = given.baseline.keys() == {"policy"}
        self.baseline = ""
        self._subjects = list(self.policies)

    def with_roles(self, baseline: str, subjects: Iterable[str] | None = None) -> StudyRequest:
        """Return a copy with a baseline, and with the policies that may be under study."""
        chosen = copy(self)
        chosen.baseline = baseline
        if subjects is not None:
            chosen._subjects = [label for label in subjects if label in self.policies]
        return chosen

    @property
    def studied(self) -> dict[str, PolicyTraits]:
        """The policies under study. The other listed ones are the baseline and rivals."""
        if len(self.policies) == 1 and not (self.adds_runs or self.is_search):  # it is compared with nothing
            return self.policies
        return {label: self.policies[label] for label in self._subjects if label != self.baseline}

    @property
    def schedulers(self) -> list[PolicyTraits]:
        """The policies under study, without those that only change quotas."""
        studied = self.studied.values()
        return [policy for policy in studied if not (self.studies_quotas and policy.keys.get("plugins") == [KUEUE])]

    @property
    def orders_jobs(self) -> bool:
        """Whether a policy under study, or an agent, decides when jobs start."""
        return self.purpose is Purpose.JOB_AGENT or any(policy.orders_jobs for policy in self.schedulers)

    @property
    def is_survey(self) -> bool:
        """Whether no policy is under study, so that shipped ones are compared."""
        return not (self.is_search or self.given.focus or self.studied)

    @cached_property
    def workload(self) -> Workload:
        """What its traces can be asked, before any replay."""
        replays = {one.name: {"mode": one.mode, "resource": one.filled_resource} for one in self.traces}
        implied: dict[str, Any] = {"images": {}} if self.traits.has_image_sizes else {}  # unless the user says null
        cells = [cell for cell in self.cells if cell.axes["trace"] in replays]
        configs = [{"replay": replays[cell.axes["trace"]], "cluster": implied | cell.cluster.data} for cell in cells]
        return workload_of(self.traits, configs, self.keys)

    @cached_property
    def inputs(self) -> frozenset[str]:
        """The inputs of :data:`~ksched.question.GOALS` that all traces have, and by which a policy can be judged."""
        inputs = set()
        if "energy" in self.workload.keys or all(has_power_data(given.trace) for given in self.traces):
            inputs.add(BY_WATTS.input)
        if not (self.is_timed and self.workload.takes_time):
            return frozenset(inputs)
        inputs.update(f"signal {name}" for name in self.traits.signals)
        if isinstance(energy := self.keys.get("energy"), dict):  # a policy reads the hours of a day as a signal
            inputs.update(f"signal {name}" for name in ("carbon", "price") if isinstance(energy.get(name), list))
        if all(valid(given.trace.workloads, "deadline").any() for given in self.traces):
            inputs.add(BY_DEADLINES.input)
        if self.traits.has_speeds or self.cluster_values("run_time.factors") or self.cluster_values("run_time.model"):
            inputs.add(BY_RUN_TIMES.input)
        return frozenset(inputs)

    @cached_property
    def preference_weights(self) -> dict[str, int]:
        """The weights of the default scores for which its traces have preferences or soft taints."""
        return preference_weights(given.trace for given in self.traces)

    @cached_property
    def replays_usage(self) -> bool:
        """Whether its pods have a usage besides their requests."""
        has_usage = any(has_pod_usage(given.trace) for given in self.traces) or self.cluster_values("usage")
        return self.is_timed and bool(has_usage)

    @property
    def studies_requests(self) -> bool:
        """Whether the first policy under study sets requests, or gets them from the baseline. No other one counts."""
        deciding = (self.baseline, *list(self.studied)[:1])
        return any(self.policies[label].sizing for label in deciding if label in self.policies)

    @cached_property
    def usage_hours(self) -> tuple[float, float]:
        """When the usage that all traces have begins and ends."""
        spans = [usage_span(given.trace) for given in self.traces]
        return max(first for first, _ in spans) / US_PER_HOUR, min(last for _, last in spans) / US_PER_HOUR

    @cached_property
    def suits_rollout(self) -> bool:
        """Whether the defaults would roll out the requests of a policy."""
        if not (self.is_timed and self.traits.has_lasting_usage):
            return False
        if any(given.has_tables for given in self.traces):
            return False
        if any("right_sizing" in cell.cluster.data for cell in self.cells):
            return False
        traces = [given for given in self.traces if not given.order_draws]
        return all(value in (None, ONE_REPLAY) for given in traces for value in given.values("replicates"))

    @property
    def usual_rollout(self) -> dict[str, str] | None:
        """The keys of a rollout in the middle of the usage; None unless that suits the study, and is long enough."""
        if not self.suits_rollout:
            return None
        first_h, last_h = self.usage_hours
        if round(last_h - first_h) < MIN_HOURS_TO_SPLIT:
            return None
        after_h = round((first_h + last_h) / 2)
        if after_h <= MIN_HOURS_TO_SPLIT or self._needs_whole_replay():
            return {"after": f"{after_h}h"}
        # A job that the rollout evicts loses all its work, so the replay has to include its start.
        warm_up_h = max(_MIN_WARM_UP_H, *(_oldest_job_h(given.trace, after_h) for given in self.traces))
        if warm_up_h >= after_h:
            return {"after": f"{after_h}h"}
        return {"after": f"{after_h}h", "warm_up": f"{warm_up_h}h"}

    def _needs_whole_replay(self) -> bool:
        """Return whether something counts its times from the start, or is learned from the replay itself."""
        if any(map(self.cluster_values, ("faults", "traffic", "usage"))) or "energy" in self.workload.keys:
            return True
        if any(given.values("replay.horizon") for given in self.traces):
            return True
        return any(valid(given.trace.workloads, "deps").any() for given in self.traces)

    @property
    def rolls_out_requests(self) -> bool:
        """Whether new requests are rolled out once."""
        return bool(self.cluster_values("right_sizing") or (self.studies_requests and self.usual_rollout))

    @property
    def keys(self) -> Mapping[str, Any]:
        """The top-level keys that the user set."""
        return dict(self.given.document.data)

    @property
    def has_seeds(self) -> bool:
        """Whether the user chose the seeds."""
        if self.given.tune is not None and SEED in self.given.tune.train:
            return True
        return bool(self.given.axes[SEED].values[0].at)

    @property
    def has_own_replicates(self) -> bool:
        """Whether the user chose the seeds, or what they select."""
        return self.has_seeds or self.has_stated_replicates

    @property
    def has_stated_replicates(self) -> bool:
        """Whether the user gave the key ``replicates``, or several job tables."""
        return any(given.values("replicates") or given.has_tables for given in self.traces)

    @property
    def is_one_replay(self) -> bool:
        """Whether the user asked for a single replay of each policy."""
        if len(self.given.axis_values[SEED]) > 1:
            return False
        if self.has_seeds or any(given.values("replicates") for given in self.traces):
            return True
        return not self.adds_runs and self.purpose not in _AGENTS

    def cluster_values(self, key: str) -> list[Any]:
        """List the distinct values that the user gave to a dotted key of the cluster."""
        return [value for value in stated_values(self._clusters, key) if value is not None]

    def _cells_with(self, axis: str, value: str) -> list[Cell]:
        return [cell for cell in self.cells if cell.axes[axis] == value]

    def _trace_of(self, workloads: Workloads, name: str) -> GivenTrace:
        return GivenTrace(
            name, _distinct(cell.trace for cell in self._cells_with("trace", name)), workloads, self.given
        )

    def _traits_of(self, label: str) -> PolicyTraits:
        """Join the traits of the variants that other axes make of a policy."""
        fragments = _distinct(cell.policy for cell in self._cells_with("policy", label))
        cluster = self.traces[0].cluster
        variants = [policy_traits(one, self.given.folder, cluster, self._kubernetes) for one in fragments]
        return variants[0]._replace(
            points=frozenset().union(*(variant.points for variant in variants)),
            scores=variants[0].scores if all(one.scores == variants[0].scores for one in variants) else {},
            lacks_scores=all(variant.lacks_scores for variant in variants),
        )


def _readable(names: Iterable[str], read: Callable[[str], T]) -> dict[str, T]:
    """Read the values of an axis that can be read. The plan reports another one, unless ``--only`` leaves it out."""
    values = {}
    errors = []
    for name in names:
        try:
            values[name] = read(name)
        except InputError as error:
            errors.append(error)
    if errors and not values:
        raise errors[0]
    return values


def _distinct(fragments: Iterable[Fragment]) -> list[Fragment]:
    return list({repr(fragment.data): fragment for fragment in fragments}.values())


def _oldest_job_h(trace: Trace, hour: int) -> int:
    """Return the age of the oldest batch job that runs at some hour of a trace, rounded up to hours."""
    time_us = first_submission(trace) + hour * US_PER_HOUR
    starts_us, ends_us = recorded_stays(trace.pods)
    is_job = ~services(trace)[workload_rows(trace)]
    first_us = starts_us[is_job & (ends_us > time_us)].min(initial=time_us)
    return math.ceil((time_us - int(first_us)) / US_PER_HOUR)
