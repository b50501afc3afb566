"""Read one-line policy descriptions from ``policies.json``, which a sweep writes when it ends."""

from __future__ import annotations

from ksched.report.analysis.comparison import Comparison
from ksched.result_directory.layout import POLICIES_FILE, read_json


def policy_descriptions(comparison: Comparison) -> dict[str, str]:
    """Map each policy to its description, or to "" if it has none."""
    known = read_json(comparison.results.directory / POLICIES_FILE).get("ideas") or {}
    runs = comparison.per_run[["policy", "run_id"]].drop_duplicates()
    found = dict.fromkeys(comparison.policies, "")
    for policy, run_id in runs.itertuples(index=False):
        found[policy] = found[policy] or str(known.get(run_id, ""))
    return found
