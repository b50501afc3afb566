"""The first decision in which each policy diverges from the baseline, as ``divergence.json`` keeps it.

The file is computed beside the runs by the experiments package and described there; here it is read and arranged.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pandas as pd

from ksched.errors import InputError
from ksched.report.analysis.comparison import Comparison
from ksched.report.page.numbers import scale

FILE = "divergence.json"
VERSION = 1
_DELETE = "delete it; the next ksched run makes it again"
_COLUMNS = [
    "policy", "baseline", "workload", "seed", "decision", "time_s", "pod", "attempt", "node", "baseline_node",
    "tie_decision",
]  # fmt: skip
_SCORE_COLUMNS = [
    "policy", "workload", "node", "judge", "plugin", "raw", "normalized", "weight", "points", "total", "reason",
]  # fmt: skip


@dataclass(frozen=True)
class Divergence:
    """One policy on one workload. ``first`` is the file's entry, about the first decision that differs at all."""

    policy: str
    baseline: str
    workload: str
    first: Mapping[str, Any]

    @property
    def entry(self) -> Mapping[str, Any]:
        """The decision that the report shows: after a tie, the first that a filter or score caused."""
        return {**self.first, **(self.first.get("after_tie") or {})}

    @property
    def diverges(self) -> bool:
        """Whether the two runs differ."""
        return self.first["decision"] is not None or self.first.get("pod") is not None

    @property
    def sentence(self) -> str:
        """Sentences that name the pod and its nodes."""
        first = self.first
        if not self.diverges:
            return f"{self.policy} never diverges from {self.baseline}."
        both = f"{self._placement(first)} and {_target(first['baseline_node'])} under {self.baseline}"
        if first["decision"] is None:
            return f"The schedules first differ at {_time(first)}: {both}. {first['note']}"
        moment = f"Decision {first['decision']:,}, at {_time(first)}"
        if not first["nodes"]:  # the two decisions cannot be compared node by node, and the note says why
            return f"{moment}: {self._placement(first)}; {first['note']}."
        if len(self._tied_under(first)) < 2:
            return f"{moment}: {both}; {self._candidates(first)} {first['note']}".rstrip()
        tie = f"{moment}, is a tie: {both}, but each policy scores the two nodes equally."
        caused = first.get("after_tie")
        if caused is None:
            return f"{tie} Only the tie-break differs."
        return (
            f"{tie} The first difference that a filter or score causes is decision {caused['decision']:,}, at "
            f"{_time(caused)}: {self._placement(caused)}, where {self.baseline} would choose "
            f"{caused['baseline_node'] or 'no node'}; {self._candidates(caused)}"
        )

    def scores_title(self, judge: str) -> str:
        """Title the scores that one of the two policies gives. The decision comes first, since file names are cut."""
        return f"Decision {self.entry['decision']} of {self.policy}: Scores under {judge}; pod {self.entry['pod']}"

    def _placement(self, decision: Mapping[str, Any]) -> str:
        return f"pod {decision['pod']} goes {_target(decision['node'])} under {self.policy}"

    def _candidates(self, decision: Mapping[str, Any]) -> str:
        feasible = " and ".join(map(str, dict.fromkeys(decision["feasible"])))
        ties = "".join(f" Under {policy}, the two nodes tie." for policy in self._tied_under(decision))
        return f"{feasible} of {decision['nodes']:,} nodes were feasible.{ties}"

    def _tied_under(self, decision: Mapping[str, Any]) -> list[str]:
        """List the policies that give both chosen nodes the same total."""
        chosen = [row for row in decision["rows"] if row["node"] in (decision["node"], decision["baseline_node"])]
        if len(chosen) < 2:
            return []
        sides = {"policy": self.policy, "baseline": self.baseline}
        return [name for side, name in sides.items() if chosen[0][side]["total"] == chosen[1][side]["total"]]


def _time(decision: Mapping[str, Any]) -> str:
    seconds = decision["time_us"] / 1e6
    return scale("s", seconds).value(seconds)


def _target(node: str | None) -> str:
    return f"to {node}" if node else "nowhere"


def first_divergences(comparison: Comparison, entries: Sequence[Mapping[str, Any]] | None = None) -> list[Divergence]:
    """Select the entries for this comparison's baseline, by default from divergence.json if it exists.

    In each workload, those of the policies under study come first. Raise InputError when the file is damaged.
    """
    path = comparison.results.directory / FILE
    if entries is None:
        entries = _read(path).get("entries", ())
    # A trace that is replayed whole beside its periods or draws has no row in per_run.
    runs = pd.concat([comparison.per_run, comparison.per_replay])[["policy", "workload", "run_id"]].drop_duplicates()
    workloads = {(policy, run_id): workload for policy, workload, run_id in runs.itertuples(index=False)}
    found = []
    try:
        for entry in entries:
            policy, baseline = (_name(comparison, entry, side) for side in ("policy", "baseline"))
            workload = workloads.pop((policy, entry["run"]), None) if baseline == comparison.baseline else None
            if workload is not None and policy != baseline:
                found.append(Divergence(policy, baseline, workload, entry))
    except (KeyError, TypeError, AttributeError) as error:
        raise InputError(
            f"an entry of this file is not as expected: {error!r}", where=str(path), hint=_DELETE
        ) from error
    order = [*comparison.answer.policies, *comparison.policies]
    return sorted(found, key=lambda one: (comparison.workloads.index(one.workload), order.index(one.policy)))


def _read(path: Path) -> dict[str, Any]:
    try:
        document = json.loads(path.read_text(encoding="utf-8"))
    except FileNotFoundError:
        return {}
    except (OSError, ValueError) as error:
        raise InputError(f"cannot read this file: {error}", where=str(path), hint=_DELETE) from error
    # Treat a file of another version as missing.
    return document if isinstance(document, dict) and document.get("version") == VERSION else {}


def _name(comparison: Comparison, entry: Mapping[str, Any], side: str) -> str:
    return comparison.policy_of({str(k): str(v) for k, v in {**entry.get("workload", {}), **entry[side]}.items()})


def divergence_table(found: Sequence[Divergence]) -> pd.DataFrame:
    """Tabulate the diverging decision, pod and nodes per policy and workload."""
    rows = [
        {
            "policy": one.policy,
            "baseline": one.baseline,
            "workload": one.workload,
            "seed": str(one.entry["seed"]),
            "decision": one.entry["decision"],
            "time_s": one.entry["time_us"] / 1e6 if one.diverges else None,
            **{name: one.entry.get(name) for name in ("pod", "attempt", "node", "baseline_node")},
            "tie_decision": one.first["decision"] if one.first.get("after_tie") else None,
        }
        for one in found
    ]
    frame = pd.DataFrame(rows, columns=_COLUMNS)
    return frame.astype({"decision": "Int64", "time_s": "Float64", "attempt": "Int64", "tie_decision": "Int64"})


def scores_table(found: Sequence[Divergence]) -> pd.DataFrame:
    """Tabulate the scores per policy, workload, node, judge (policy or baseline) and plugin."""
    rows: list[dict[str, Any]] = []
    for one in found:
        for row in one.entry["rows"]:
            for side, judge in (("policy", one.policy), ("baseline", one.baseline)):
                result = row[side]
                shared = {"policy": one.policy, "workload": one.workload, "node": row["node"], "judge": judge}
                shared |= {"total": result["total"], "reason": result["reason"]}
                rows += [{**shared, "plugin": plugin, **score} for plugin, score in result["scores"].items()]
                if not result["scores"]:
                    rows.append(shared)
    frame = pd.DataFrame(rows, columns=_SCORE_COLUMNS)
    scores = dict.fromkeys(("raw", "normalized", "points", "total"), "Float64")
    return frame.astype({"weight": "Int64", **scores})
