"""Replay bytedance under several scores, print the table of README.md, and draw its figures.

python experiments/traffic/study.py [--published DIR] [--draws N] [-o DIR] [-j PROCESSES]
"""

from __future__ import annotations

import argparse
import json
import tempfile
from pathlib import Path

import pandas as pd

import ksched
from ksched.report.charts.trade_off import Axis, Point, trade_off_figure

POLICIES = {
    "default": {},
    "NetworkOverhead": "NetworkOverhead",
    "TrafficLocality": "TrafficLocality",
    "TrafficLocality-0.25": {"profile": "TrafficLocality", "args": {"TrafficLocality": {"maxNodeShare": 0.25}}},
}
PLACEMENTS = {
    "POP": "POP_output_testing.json",
    "ApplSci19": "applied_sci19_output_testing.json",
    "probably RASA": "shell_M3_test.json",
}
ROUTINGS = {"colocated_traffic": "Co-located traffic (%)", "local_traffic": "Local under random routing (%)"}
METRICS = [*ROUTINGS, "service_node_share", "services_on_one_node", "unplaced_traffic"]


def published(folder: Path) -> pd.DataFrame:
    """Measure the real placement and the published ones, each as the start of a replay without rollouts."""
    rows = [_measure_start("production", folder)]
    cluster = json.loads((folder / "M3.json").read_bytes())
    for name, file in PLACEMENTS.items():
        placement = json.loads((folder / file).read_bytes())
        for machine in cluster["MachineList"]:
            machine["InitialDeployingContainers"] = placement.get(machine["MachineIP"], [])
        with tempfile.TemporaryDirectory() as scratch:
            Path(scratch, "M3.json").write_text(json.dumps(cluster), encoding="utf-8")
            rows.append(_measure_start(name, Path(scratch)))
    return pd.concat(rows)


def _measure_start(name: str, folder: Path) -> pd.DataFrame:
    trace = ksched.load_trace("bytedance-m3", data=folder)
    # The published placements know no limit on the pods of a node.
    replay = {"horizon": "1h", "max_pods": 1000}
    result = ksched.evaluate({"start": {}}, trace, replay=replay, defaults="fixed", jobs=1)
    return result.summary(METRICS).rename({"start": name})


def main() -> None:
    """Run the study."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--published", type=Path, help="a folder with M3.json and the published placements")
    parser.add_argument("--draws", type=int, default=2)
    parser.add_argument("-o", "--output", type=Path, default=Path("results/traffic"))
    parser.add_argument("-j", "--jobs", type=int)
    options = parser.parse_args()
    keys = {"defaults": "auto", "rivals": [], "replicates": {"draws": options.draws}}
    table = ksched.evaluate(POLICIES, "bytedance", output=options.output, jobs=options.jobs, **keys).summary(METRICS)
    if options.published:
        table = pd.concat([table, published(options.published)])
    print(table.round(2).to_string())
    for metric, title in ROUTINGS.items():
        points = [Point(str(name), "", row["service_node_share"], row[metric]) for name, row in table.iterrows()]
        axes = Axis("Share of a service on its fullest node (%)"), Axis(title, "higher")
        trade_off_figure("Locality against redundancy", points, *axes).save(options.output / f"{metric}.svg", width=5)


if __name__ == "__main__":
    main()
