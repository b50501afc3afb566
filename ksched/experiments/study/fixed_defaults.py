"""The defaults of an experiment without ``defaults: auto``, and the one warning where they change its answer."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from ksched.experiments.expand import Fragment, expand_first_seed
from ksched.experiments.plan import Plan
from ksched.experiments.study.policy_traits import PolicyTraits, policy_traits
from ksched.question import MEAN_JCT, Question

if TYPE_CHECKING:
    from ksched.report.analysis.primary import NamedMetrics
    from ksched.report.data.results import Results, Run


class _Ran:
    """What ran. The results are opened only on demand, since that imports pandas."""

    def __init__(
        self, plan: Plan, results: Callable[[], Results], metrics: Callable[[], NamedMetrics], has_chosen_metric: bool
    ) -> None:
        self.plan = plan
        self.cells = expand_first_seed(plan.experiment)
        self.has_chosen_metric = has_chosen_metric or plan.experiment.document.has(("primary",))
        self._metrics = metrics
        self._results = results

    @cached_property
    def runs(self) -> list[Run]:
        return list({(run.run_id, run.axes["policy"]): run for run in self._results().finished}.values())

    @cached_property
    def question(self) -> Question:
        from ksched.report.analysis.primary import question_of
        from ksched.report.data.queueing import waiting_share
        from ksched.report.data.results import RunTables

        of_baseline = [run for run in self.runs if self.plan.experiment.baseline.items() <= run.axes.items()]
        share = max((waiting_share(RunTables(run).replay) for run in of_baseline), default=1.0)
        return question_of(self._results(), self._metrics(), share)

    @property
    def is_about_times(self) -> bool:
        return self.question.topic.is_about_times


def _empty_start(ran: _Ran) -> str:
    if not ran.plan.traits.is_cluster or any("start" in cell.trace.data.get("replay", {}) for cell in ran.cells):
        return ""
    if not any(run.facts.get("running_pods") for run in ran.runs) or ran.is_about_times:
        return ""
    return "starts from an empty cluster instead of the recorded placement"


def _newest_kubernetes(ran: _Ran) -> str:
    recorded = ran.plan.traits.kubernetes
    if not recorded or any("kubernetes" in cell.cluster.data for cell in ran.cells):
        return ""
    modelled = ran.plan.selected[0].config["cluster"]["kubernetes"]
    return "" if modelled == recorded else f"models Kubernetes {modelled} instead of the cluster's {recorded}"


def _waits_before_prices(ran: _Ran) -> str:
    if not ran.plan.experiment.prices or ran.has_chosen_metric:
        return ""
    return "asks about times although it has prices" if ran.is_about_times else ""


def _waits_in_workflows(ran: _Ran) -> str:
    if not ran.plan.traits.workflow_metric or ran.has_chosen_metric or not ran.is_about_times:
        return ""
    measure = "mean JCT" if ran.question.metric == MEAN_JCT else "waits"
    return f"judges workflows by the {measure} of their jobs instead of {ran.plan.traits.workflow_metric}"


def _free_suspensions(ran: _Ran) -> str:
    if "job_policy" not in ran.plan.features:
        return ""
    if any(cell.cluster.data.keys() & {"job_overheads", "on_preemption"} for cell in ran.cells):
        return ""
    from ksched.report.analysis.diagnosis import count_suspensions

    return "charges no overhead for a suspension" if any(map(count_suspensions, ran.runs)) else ""


def _ignored_usage(ran: _Ran) -> str:
    if ran.plan.ignores_usage:
        return "ignores the trace's measured usage"
    if "usage" not in ran.plan.features or any("run_time" in cell.cluster.data for cell in ran.cells):
        return ""
    for run in ran.runs:
        if run.counts.get("unserved"):
            starved, services = (set(run.table(name, ["job"])["job"]) for name in ("unserved", "service_demand"))
            if starved - services:
                return "lets jobs run at full speed on an overloaded node"
    return ""


def _ignored_image_sizes(ran: _Ran) -> str:
    if not ran.plan.traits.has_image_sizes or any("images" in cell.cluster.data for cell in ran.cells):
        return ""
    is_timed = ran.plan.selected[0].config["replay"]["mode"] == "timestamp"
    return "pulls no images although the trace has their sizes" if is_timed else ""


def _default_scores(ran: _Ran) -> str:
    label = ran.plan.experiment.baseline.get("policy")
    fragments = {cell.axes["policy"]: cell.policy for cell in ran.cells}
    if label is None or len(fragments) < 2 or not fragments[label].data or ran.plan.unresolved:
        return ""
    if not traits_in(ran.plan, fragments[label]).scores:
        return ""
    return default_scores([other for other in unscored_policies(ran.plan) if other != label])


def unscored_policies(plan: Plan) -> list[str]:
    """List the policies that have the default scores without having asked for them."""
    fragments = {cell.axes["policy"]: cell.policy for cell in expand_first_seed(plan.experiment)}
    labels = [label for label, fragment in fragments.items() if fragment.data and "score" not in fragment.data]
    return [label for label in labels if traits_in(plan, fragments[label]).lacks_scores]


def default_scores(labels: Sequence[str]) -> str:
    """Describe the scores of some policies that have none of their own."""
    return f"gives {' and '.join(labels)} the default scores instead of the baseline's" if labels else ""


def traits_in(plan: Plan, policy: Fragment) -> PolicyTraits:
    """Read a policy as the first run of a plan would get it."""
    kubernetes = plan.runs[0].spec.config["cluster"]["kubernetes"]
    return policy_traits(policy, plan.experiment.folder, plan.cluster, kubernetes)


_DEFAULTS = (
    _empty_start,
    _newest_kubernetes,
    _waits_before_prices,
    _waits_in_workflows,
    _free_suspensions,
    _ignored_usage,
    _ignored_image_sizes,
    _default_scores,
)
"""Each describes one default, or returns "" if the user set that key or it made no difference."""


def fixed_defaults_warning(
    plan: Plan, results: Callable[[], Results], metrics: Callable[[], NamedMetrics], *, has_chosen_metric: bool = False
) -> str:
    """Say how finished runs differ from those of ``ksched compare TRACE``; "" if the experiment has ``defaults``."""
    if plan.experiment.defaults is not None:
        return ""
    ran = _Ran(plan, results, metrics, has_chosen_metric)
    return warning_of([text for default in _DEFAULTS if (text := default(ran))])


def warning_of(differences: Sequence[str]) -> str:
    """Join the descriptions of some defaults; "" if there are none."""
    if not differences:
        return ""
    remedy = "Set `defaults: auto` for the choices of `ksched compare TRACE`, or `defaults: fixed` to keep these"
    return f"this study {'; it '.join(differences)}. {remedy}"
