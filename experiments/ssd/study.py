"""Sweep the weight of free memory in ssd.py, print the table of README.md, and draw its figure.

python experiments/ssd/study.py [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
from pathlib import Path

import altair as alt
import pandas as pd

import ksched

HERE = Path(__file__).parent.resolve()
PLUGIN = f"{HERE / 'ssd.py'}:Ssd"
WEIGHTS = (-10, -4, -1, 0, 0.3, 1, 4, 10)
SHIPPED = ("MostAllocated", "FirstFit")
COLUMNS = {
    "nodes_in_use_mean": "Nodes in use, mean",
    "nodes_in_use_max": "Nodes in use, peak",
    "preferences_met": "Preferences met (%)",
    "untolerated_taints": "Pods on untolerated taints (%)",
}


def measure(output: Path, jobs: int | None) -> pd.DataFrame:
    """Replay the whole workload once under each policy, and return a row for each."""
    policies: dict[str, object] = {name: name for name in SHIPPED}
    for weight in WEIGHTS:
        policies[f"memory{weight:+}"] = {"score": {PLUGIN: 1}, "args": {"Ssd": {"memory": weight}}}
    replay = {"expand": "pods", "decisions": "none"}
    result = ksched.evaluate(policies, "huawei-ssd", output=output, jobs=jobs, seed=[0], replay=replay)
    table = result.summary(list(COLUMNS)).rename(columns=COLUMNS).reset_index()
    table["label"] = [*SHIPPED, *(f"{weight:g}" for weight in WEIGHTS)]
    table["kind"] = ["shipped"] * len(SHIPPED) + ["Ssd, by the weight of memory"] * len(WEIGHTS)
    return table


def figure(table: pd.DataFrame) -> alt.HConcatChart:
    """Plot nodes in use against preferences met: the whole sweep, and beside it the policies that pack."""
    nodes = COLUMNS["nodes_in_use_mean"]
    preferences = COLUMNS["preferences_met"]
    table = table.reset_index()
    packs = table[nodes] < 1.2 * table[nodes].min()
    is_close = packs & (table[preferences] > 80)
    # Each label stands once, and the two weights that spread most share a point.
    whole = table.assign(label=table["label"].where(~is_close & (table["label"] != "-4"), ""))

    def panel(rows: pd.DataFrame, title: str) -> alt.LayerChart:
        base = alt.Chart(rows).encode(
            x=alt.X(f"{nodes}:Q", scale=alt.Scale(zero=False, padding=25)),
            y=alt.Y(f"{preferences}:Q", scale=alt.Scale(zero=False, padding=20, nice=False)),
            color=alt.Color("kind:N", legend=alt.Legend(title=None, orient="bottom", labelLimit=0)),
        )
        line = base.transform_filter(alt.datum.kind != "shipped").mark_line().encode(order="index:Q")
        points = base.mark_point(filled=True, size=60, opacity=1)
        labels = base.mark_text(dy=-11).encode(text="label:N")
        return alt.layer(line, points, labels).properties(title=title, width=300, height=240)

    return alt.hconcat(panel(whole, "From spreading to packing"), panel(table[is_close], "The upper left corner"))


def main() -> None:
    """Run the study."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-o", "--output", type=Path, default=Path("results/ssd"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    table = measure(options.output, options.jobs)
    print(table[["label", *COLUMNS.values()]].round(2).to_string(index=False))
    figure(table).save(options.output / "sweep.svg")


if __name__ == "__main__":
    main()
