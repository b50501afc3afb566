"""The sections on what a schedule costs: energy with its price and carbon, and the services that are worse off."""

from __future__ import annotations

import pandas as pd

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.risks import Harm, risk_metrics
from ksched.report.answer.building import harms_of
from ksched.report.answer.service_sentences import harm_text
from ksched.report.charts.intensity import power_over_time
from ksched.report.data.occupancy import has_served_usage
from ksched.report.data.power import energy_options
from ksched.report.metrics.energy import ENERGY
from ksched.report.page.tables import Cell, Matrix, Section, metric_table
from ksched.report.page.values import Amount, Phrase, Value

_MAX_HARMS = 10


def energy_section(comparison: Comparison, workload: str) -> Section | None:
    """Compare energy use, and show when it is drawn. The summary names what the power model assumed."""
    runs = [comparison.tables(of_policy[0]) for of_policy in comparison.runs[workload].values() if of_policy]
    options = energy_options(runs[0]) if runs else None
    if options is None:
        return None
    sentences = []
    if any("usage" in run.run.counts and not has_served_usage(run) for run in runs):
        sentences.append("Power is computed from requests: these runs had no kubelets, or are older than ksched 0.13.")
    names = [metric.name for metric in ENERGY]
    figures = power_over_time(comparison, workload, options)
    tables = metric_table(comparison, workload, names)
    has_signal = any(figure.name == "intensity" for figure in figures)
    return Section("Energy", sentences, tables, figures=figures, is_open=has_signal)


def harms_section(comparison: Comparison, workload: str) -> Section | None:
    """List the services that are worse off than under the baseline."""
    tables = []
    records = []
    for policy in comparison.policies[1:]:
        harms = [harm for harm in harms_of(comparison, policy, workload) if harm.is_notable]
        records += [{"policy": policy, **harm._asdict()} for harm in harms]
        if harms and policy in comparison.answer.policies:
            rows = [(harm.service, [_harm_cell(harm)]) for harm in harms[:_MAX_HARMS]]
            tables.append(Matrix("service", ["loss"], rows, policy))
    if not records:
        return None
    sentence = f"Each service is compared with itself under {comparison.baseline}. tables/harms.csv lists all."
    return Section(
        "Services that are worse off", [sentence], tables, is_open=bool(tables), data={"harms": pd.DataFrame(records)}
    )


def _harm_cell(harm: Harm) -> Cell:
    metric = risk_metrics()[harm.metric]
    text = harm_text(harm._replace(service="")).strip()
    value = Amount(harm.value, metric.unit, lambda _: text)
    parts: dict[str, Value] = {"": value, "baseline": Amount(harm.baseline, metric.unit, str), "metric": metric.title}
    return Cell(Phrase("{}", parts), "above its limit" if harm.exceeds_limit else "")
