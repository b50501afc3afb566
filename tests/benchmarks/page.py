"""docs/performance.md and README.md here, filled in between their markers from the stored figures; and the plots."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
FIGURES, REPLAYS = HERE / "figures.json", HERE / "replays.json"
FEATURES = HERE / "feature_costs.json"
KUBE_SCHEDULER = HERE / "beside_kube_scheduler.json"
PAGE = HERE.parents[1] / "docs" / "performance.md"
PAGES = {
    PAGE: ("machine", "features", "real", "scaled", "peer"),
    HERE / "README.md": ("replays", "idle", "scenarios", "growth"),
}
PLOT, BACKLOG_PLOT = HERE / "decision-cost.svg", HERE / "backlog-cost.svg"
SIZES = ("500", "1000", "5000")

REAL_ROWS = {
    "philly-own": "Philly, 82,247 jobs on 46 nodes, under a job policy of three lines",
    "philly-shortest": "the same under `ShortestJobFirst`",
    "philly-preemptive": "under `ShortestRemainingTime`",
    "philly-contended": "under the default profile",
    "kth-own": "KTH, 170 days on ten nodes with gangs, under the policy of three lines",
    "kth-preemptive": "the same under `ShortestRemainingTime`",
    "kth": "under the default profile",
}
CONTENDED_ROWS = {
    "busy": "jobs of 288 shapes on 40 full nodes, under the policy of three lines",
    "busy-more-jobs": "ten times the jobs",
    "busy-more-nodes": "ten times the nodes, and arrivals ten times as fast",
    "busy-more-shapes": "ten times the shapes",
    "burst-1000-none": "burst of 1,000 jobs",
    "burst-10000-none": "ten times the jobs",
    "burst-1000-queue": "the burst of 1,000 under a score that reads `cycle.queue`",
    "burst-10000-queue": "ten times the jobs",
    "history-tenfold": "a week's history of 600 nodes",
    "quickstart": "the quickstart, runs and report",
}
SCALED_ROWS = {
    "azure": "a cell of `azure` on 90 nodes, under `MostAllocated`",
    "azure-consolidate": "with `Consolidate`",
    "azure-descheduler": "with the descheduler, once an hour",
    "azure-cluster-autoscaler": "under cluster-autoscaler",
    "azure-karpenter": "under Karpenter",
    "history": "a week's history of 60 nodes, with Deployments, Jobs and DaemonSets",
    "cloud-small": "a day of 26 nodes that come and go, with DaemonSets and disruption budgets",
    "cloud-large": "such a day of 202 nodes",
    "cloud-small-karpenter": "the day of 26 nodes under Karpenter, with 384 offerings",
    "cloud-small-balanced": "the same with `BalancedConsolidation`",
    "cloud-small-karpenter-2h": "the first two hours of the day of 26 nodes, under Karpenter",
    "cloud-large-karpenter-2h": "two hours of such a day with 202 nodes",
}
IDLE_ROWS = {
    "philly": "Philly on its 552 nodes",
    "philly-all": "the same with every decision stored",
    "million": "Alibaba 2018 on 4,034 nodes",
    "huawei-first-fit": "`huawei` on 70 nodes, as Jobs under `FirstFit`",
    "huawei-own": "the same under a score of your own, without declarations",
    "huawei-aligned": "under `AlignedEndTimes`",
    "huawei-ages": "under a score on the ages of the running pods",
    "openb": "a comparison on openb: 18 fills of 1,213 nodes, and the report",
}


def write() -> None:
    """Rewrite the pages' tables and draw the plots."""
    figures = read(FIGURES)
    PLOT.write_text(plot(figures), encoding="utf-8")
    BACKLOG_PLOT.write_text(backlog_plot(read(REPLAYS)), encoding="utf-8")
    for page, names in PAGES.items():
        page.write_text(filled(page.read_text(encoding="utf-8"), figures, names), encoding="utf-8")


def read(path: Path) -> dict[str, Any]:
    """Figures as measure.py wrote them."""
    found = json.loads(path.read_text(encoding="utf-8"))
    assert isinstance(found, dict)
    return found


def filled(text: str, figures: dict[str, Any], names: Iterable[str]) -> str:
    """``text`` with what stands between ``<!-- NAME -->`` and ``<!-- end of NAME -->`` replaced by the table NAME."""
    generated = tables(figures)
    for name in names:
        begin, end = f"<!-- {name} -->\n", f"<!-- end of {name} -->"
        head, _, rest = text.partition(begin)
        _, found, tail = rest.partition(end)
        if not found:
            raise ValueError(f"no place for {name!r} in the page")
        text = f"{head}{begin}{generated[name]}{end}{tail}"
    return text


def tables(figures: dict[str, Any]) -> dict[str, str]:
    """The page's generated parts by name, in Markdown."""
    return {
        "machine": "{cpu}, one core; Python {python}, numpy {numpy}.\n".format(**figures["machine"]),
        "features": _features(read(FEATURES)),
        "real": _replays(read(REPLAYS), REAL_ROWS),
        "replays": _replays(read(REPLAYS), CONTENDED_ROWS),
        "scaled": _replays(read(REPLAYS), SCALED_ROWS),
        "idle": _replays(read(REPLAYS), IDLE_ROWS),
        "scenarios": _scenarios(figures["decisions_per_second"]),
        "peer": _peer(figures["decisions_per_second"], read(KUBE_SCHEDULER)),
        "growth": "From 1,000 to 10,000 nodes a decision goes "
        + ", ".join(
            f"from {by_nodes['1000']:,.0f} to {by_nodes['10000']:,.0f} µs ({case})"
            for case, by_nodes in figures["microseconds"].items()
        )
        + ".\n",
    }


def _features(figures: dict[str, Any]) -> str:
    usual = figures["defaults"]["cpu_s"]
    rows = ([row["title"], f"{row['cpu_s']:.1f} s", f"{row['cpu_s'] / usual:.1f}"] for row in figures.values())
    return _table(["replay", "CPU time", "relative"], rows)


def _replays(figures: dict[str, Any], rows: dict[str, str]) -> str:
    def row(name: str) -> list[str]:
        run = figures[name]
        return [
            rows[name],
            f"{run['pods']:,}",
            f"{run['attempts']:,}",
            f"{run['cpu_s']:,.1f} s",
            f"{run['memory_mib']:,} MiB",
        ]

    measured = [name for name in rows if name in figures]
    return _table(["workload", "pods", "attempts", "CPU time", "peak memory"], map(row, measured))


def _scenarios(rates: dict[str, Any]) -> str:
    rows = ([name, *(f"{by_size[size]:,}" for size in SIZES)] for name, by_size in rates.items())
    return _table(["scenario", "500 nodes", "1,000 nodes", "5,000 nodes"], rows)


def _peer(rates: dict[str, Any], upstream: dict[str, Any]) -> str:
    rows = (
        [name, f"{rates[name][SIZES[-1]]:,}", f"{measured['sampling']:,}", f"{measured['all_nodes']:,}"]
        for name, measured in upstream["pods_per_cpu_second"].items()
    )
    return _table(["scenario", "ksched", f"kube-scheduler {upstream['version']}", "with all nodes scored"], rows)


def _table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A Markdown table with blank lines around it; columns of numbers are right-aligned."""
    listed = list(rows)
    numeric = [all(row[i][:1].isdigit() or not row[i] for row in listed) for i in range(len(head))]
    rule = ["---:" if number else "---" for number in numeric]
    lines = ["| " + " | ".join(cells) + " |" for cells in (head, *listed)]
    return "\n" + "\n".join([lines[0], "|" + "|".join(rule) + "|", *lines[1:]]) + "\n\n"


def plot(figures: dict[str, Any]) -> str:
    """Draw the cost of a decision against the number of nodes."""
    points = [
        (case, int(n), cost) for case, by_nodes in figures["microseconds"].items() for n, cost in by_nodes.items()
    ]
    return _log_log(PLOT.stem, points, "pods", "nodes", "CPU time of a decision, µs")


def backlog_plot(figures: dict[str, Any]) -> str:
    """Draw the cost of a burst against its number of jobs."""
    points = []
    for name, run in figures.items():
        if burst := re.fullmatch(r"burst-(\d+)-(none|counted)", name):
            points.append((burst[2], int(burst[1]), run["cpu_s"]))
    return _log_log(BACKLOG_PLOT.stem, points, "decisions", "jobs in the burst", "CPU time of the command, s")


def _log_log(name: str, points: list[tuple[str, int, float]], legend: str, x: str, y: str) -> str:
    """Draw one line per label as SVG; the same points give the same bytes."""
    from ksched.report.charts import Figure

    labels, xs, ys = zip(*points, strict=True)

    def axis(field: str, title: str, low: float, high: float, **ticks: Any) -> dict[str, Any]:
        scale = {"type": "log", "nice": False, "domain": [low, high]}
        return {
            "field": field,
            "type": "quantitative",
            "title": title,
            "scale": scale,
            "axis": {"format": ",d", **ticks},
        }

    chart = {
        "data": {"values": [dict(zip(("label", "x", "y"), point, strict=True)) for point in points]},
        "width": 460,
        "height": 300,
        "mark": {"type": "line", "point": True},
        "encoding": {
            "x": axis("x", x, min(xs), max(xs), values=sorted(set(xs))),
            "y": axis("y", y, max(min(ys) / 2, 1), 2 * max(ys)),
            "color": {"field": "label", "type": "nominal", "title": legend, "sort": list(dict.fromkeys(labels))},
        },
    }
    caption = f"{y} against {x}, both axes logarithmic"
    return Figure(name, caption, caption, chart).svg()
