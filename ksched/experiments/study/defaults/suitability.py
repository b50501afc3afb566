"""Roll out the requests of the policy under study, and refuse a policy that needs another model than was chosen."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ksched.errors import InputError
from ksched.experiments.study.defaults.per_workload import Model
from ksched.experiments.study.draft import Setting
from ksched.experiments.study.flags import advice
from ksched.experiments.study.policy_traits import PolicyTraits
from ksched.experiments.study.request import MIN_HOURS_TO_SPLIT, StudyRequest
from ksched.runs.policies.names import names_time_limits

_MIN_SHARE_WITH_LIMITS = 0.1
"""With fewer time limits, nearly all estimates are one and the same value, and tell a policy nothing."""


class Unsuitability(NamedTuple):
    """Why the model does not suit a kind of policy, and the key that makes it suit."""

    problem: str
    hint: str

    def error(self, policy: str) -> InputError:
        """Return the refusal of a policy."""
        return InputError(f"{policy} {self.problem}", hint=self.hint)


class Obstacles(NamedTuple):
    """The obstacles to policies that set requests, that are named after time limits, and that read estimates."""

    sizing: Unsuitability | None = None
    time_limits: Unsuitability | None = None
    estimates: Unsuitability | None = None

    def check(self, label: str, policy: PolicyTraits) -> None:
        """Raise InputError for what a policy shows before it has run."""
        if self.sizing and policy.sizing:
            raise self.sizing.error(label)
        if self.time_limits and names_time_limits(policy.names):
            raise self.time_limits.error(label)


def choose_rollout(request: StudyRequest) -> Iterator[Setting]:
    """Split a history, so that no request is judged on the samples from which it was computed.

    This is the only part of the model that follows a policy. A split of every study would halve its evidence.
    """
    rollout = request.usual_rollout
    if not (request.studies_requests and rollout):
        return
    reason = "the first half teaches the policy, and the second tests it"
    yield Setting("cluster.right_sizing.after", rollout["after"], reason)
    if "warm_up" in rollout:
        reason = "days that only teach the policy need no replay"
        yield Setting("cluster.right_sizing.warm_up", rollout["warm_up"], reason)


def obstacles_of(request: StudyRequest, model: Model) -> Obstacles:
    """Find the kinds of policies that a study could not measure."""
    time_limits = None
    if model.shares_with_limits and not any(model.shares_with_limits):
        hint = (
            "import the jobs' time limits, name plugins such as Fifo+Backfill or an oracle such as shortest-oracle, "
            f"or choose {_option(request, 'trace.replay.estimates', 'history')}"
        )
        time_limits = Unsuitability("needs time limits, but the trace has no requested run times", hint)
    estimates = None
    if few := [share for share in model.shares_with_limits if 0 < share < _MIN_SHARE_WITH_LIMITS]:
        problem = f"reads estimates of run times, but only {100 * min(few):.2g}% of the jobs have a time limit"
        hint = (
            f"choose the estimates: {_option(request, 'trace.replay.estimates', 'history')} learns them from jobs that "
            "have ended, run-time gives the true ones, and requested only the limits that exist"
        )
        estimates = Unsuitability(problem, hint)
    return Obstacles(_obstacle_to_sizing(request, model), time_limits, estimates)


def _obstacle_to_sizing(request: StudyRequest, model: Model) -> Unsuitability | None:
    if request.rolls_out_requests:
        return None
    if rollout := request.usual_rollout:
        problem = "sets requests, which needs a rollout, but only the first policy under study chooses one"
        option = _option(request, "right_sizing.after", rollout["after"])
        return Unsuitability(problem, f"{option} measures all policies after a rollout in the middle of the trace")
    # A cluster's running pods would never be sized. Those of a table can all be created, with the policy's requests.
    if request.suits_rollout and request.traits.is_cluster:
        first_h, last_h = request.usage_hours
        problem = (
            f"sets requests, but the history has {max(last_h - first_h, 0):.3g} h of usage, which is too short to find "
            f"requests and test them: that takes at least {MIN_HOURS_TO_SPLIT} h"
        )
        hint = "import two days or, better, two weeks; the key `right_sizing: {after: 1h}` overrides this"
        return Unsuitability(problem, hint)
    if model.keeps_services:
        problem = "sets the requests of new pods, but the services start on their recorded nodes, and get no rollout"
        return Unsuitability(
            problem, f"{_option(request, 'trace.replay.start', 'empty')} creates all pods, under all policies"
        )
    return None


def _option(request: StudyRequest, key: str, value: str) -> str:
    """Word the setting of a dotted key as the user would write it."""
    *parents, name = key.removeprefix("trace.").split(".")
    return advice(request.given, f"--set {key}={value}", f"{parents[0]}: {{{name}: {value}}}")
