"""The sections on what a schedule spends: work lost to interruptions, and energy with its price and carbon."""

from __future__ import annotations

from collections.abc import Iterable
from fnmatch import fnmatchcase

import pandas as pd

from ksched.common.power import EnergyOptions, NodePower
from ksched.common.power.draw import DEFAULT_ARCHITECTURE
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.risks import Harm
from ksched.report.analysis.work import harmed_services
from ksched.report.answer.service_sentences import harm_text
from ksched.report.data.occupancy import has_served_usage
from ksched.report.metrics.energy import energy_options
from ksched.report.metrics.registry import RESOURCE_NAMES
from ksched.report.page.numbers import listed, scale
from ksched.report.page.tables import Cell, Matrix, Section, metric_table

_MAX_HARMS = 10


def interruptions_section(comparison: Comparison, workload: str) -> Section:
    """Compare interruptions, whatever their cause."""
    tables = metric_table(comparison, workload, ("lost_pods", "wasted_work"))
    return Section("Interruptions", _sentences(comparison, workload), tables)


def _sentences(comparison: Comparison, workload: str) -> list[str]:
    texts = []
    for policy in comparison.policies:
        pods = comparison.mean(policy, workload, "lost_pods")
        hours = {part: comparison.mean(policy, workload, "wasted_work", part) for part in ("cpu", "gpu")}
        if pods > 0:
            work = [f"{value:,.1f} {RESOURCE_NAMES[part]}-hours" for part, value in hours.items() if value > 0]
            wasted = f" ({listed(work)} wasted)" if work else ""
            texts.append(f"{scale('pods', pods).plain(pods)} under {policy}{wasted}")
    return [f"Interrupted pods per run: {listed(texts)}."] if texts else []


_ENERGY = ("energy", "energy_price", "carbon", "power_final")


def energy_section(comparison: Comparison, workload: str) -> Section | None:
    """Compare energy use and list the assumptions."""
    runs = [comparison.tables(of_policy[0]) for of_policy in comparison.runs[workload].values() if of_policy]
    options = energy_options(runs[0]) if runs else None
    if options is None:
        return None
    nodes = pd.concat([run.nodes[["node", "gpu_model"]] for run in runs])
    sentences = assumed(options, nodes["node"].unique(), nodes["gpu_model"].dropna().unique())
    if any("usage" in run.run.counts and not has_served_usage(run) for run in runs):
        sentences.append("Power is computed from requests: these runs had no kubelets, or are older than ksched 0.13.")
    return Section(
        "Energy",
        sentences=sentences,
        tables=metric_table(comparison, workload, _ENERGY),
    )


def assumed(options: EnergyOptions, nodes: Iterable[str], gpu_models: Iterable[str]) -> list[str]:
    """Describe the assumptions about machines and GPUs, one sentence each."""
    power, names, texts = NodePower(options), list(nodes), []
    unused = [repr(pattern) for pattern in options.machines if not any(fnmatchcase(name, pattern) for name in names)]
    if unused:
        texts.append(f"No node name matches {listed(unused)}; unmatched nodes count as {DEFAULT_ARCHITECTURE}.")
    models = sorted({str(model) for model in gpu_models if model and not power.knows_gpu(model)})
    if models:
        idle, *_, busy = power.gpu("").curve
        texts.append(f"No power figure is known for GPU model {listed(models)}: {idle:g} W idle, {busy:g} W busy.")
    return texts


def harms_section(comparison: Comparison, workload: str) -> Section | None:
    """List the services that are worse off than under the baseline."""
    tables = []
    records = []
    for policy in comparison.policies[1:]:
        harms = [harm for harm in harmed_services(comparison.work.get((policy, workload), {})) if harm.is_notable]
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
    return Cell(harm_text(harm._replace(service="")).strip(), "above its limit" if harm.exceeds_limit else "")
