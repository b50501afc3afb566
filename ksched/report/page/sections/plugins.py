"""The section on what each filter and score did."""

from __future__ import annotations

from ksched.common.accounting.names import TIE_BREAK
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.plugin_effects import HEADINGS, effect_shares, share_text, telling
from ksched.report.page.tables import Cell, Matrix, Section
from ksched.report.page.values import Amount

_MAX_POLICIES = 12


def plugins_section(comparison: Comparison, workload: str) -> Section | None:
    """Tabulate the shares of the sampled decisions in which each plugin had an effect."""
    runs = comparison.runs[workload]
    shares = effect_shares(runs)
    if not len(shares):
        return None
    own = {name for of_policy in runs.values() for name in of_policy[0].facts.get("own_plugins", ())}
    headings = {effect: heading for effect, heading in HEADINGS.items() if shares[effect].notna().any()}
    tables = []
    for policy in list(runs)[:_MAX_POLICIES]:
        rows = []
        for row in telling(shares[shares["policy"] == policy], own).to_dict("records"):
            amounts = [Amount(row["decisions"], "", "{:,}".format)]
            amounts += [Amount(100 * row[effect], "%", share_text) for effect in headings]
            head = row["plugin"] if row["point"] == TIE_BREAK else f"{row['plugin']}, {row['point']}"
            rows.append((head, list(map(Cell, amounts))))
        if rows:
            tables.append(Matrix("", ["decisions", *headings.values()], rows, policy))
    meaning = (
        "Shares of a sample of decisions. Decided: without this score, another node could have won. "
        "Outvoted: it preferred a node that lost."
    )
    return Section("What each plugin did", [meaning], tables, data={"plugin_shares": shares})
