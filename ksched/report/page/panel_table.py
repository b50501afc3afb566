"""The table of the built-in policies among which the rival was chosen."""

from __future__ import annotations

from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.panel import Ranking, stored_ranking
from ksched.report.page.numbers import shared_scale
from ksched.report.page.tables import Cell, Matrix
from ksched.report.page.values import Amount


def panel_table(comparison: Comparison) -> Matrix | None:
    """Tabulate each member's value, the best first; None if no panel was replayed."""
    ranking = stored_ranking(comparison.results)
    if ranking is None or ranking.metric not in comparison.metrics:
        return None
    metric = comparison.metrics[ranking.metric]
    parts = list(dict.fromkeys(standing.part for standing in ranking.standings))
    cells: dict[str, list[Cell]] = {policy: [] for policy in ranking.policies}
    for part in parts:
        standings = [standing for standing in ranking.standings if standing.part == part]
        unit = metric.unit_of(part)
        shown = shared_scale(unit, [one.value for one in standings if one.value is not None])
        for standing in standings:
            value = "" if standing.value is None else Amount(standing.value, unit, shown.value)
            cells[standing.policy].append(Cell(value, standing.fault))
    title = f"The panel of {len(cells)} built-in policies"
    return Matrix(title, [metric.heading(part) for part in parts], list(cells.items()), "policy", _method(ranking))


def _method(ranking: Ranking) -> str:
    places = [f"{axis} {value}" for axis, value in ranking.axes.items()]
    if ranking.replicate:
        places.append(ranking.replicate)
    scope = f"only on {', '.join(places)}" if places else "on the whole workload"
    return f"Each was replayed {scope}. The best one that keeps the limits is in the comparison."
