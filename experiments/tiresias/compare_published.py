"""Mean completion times beside the published ones.

python experiments/tiresias/compare_published.py results/tiresias
"""

from __future__ import annotations

import sys

import ksched

PUBLISHED = {
    "trace3": {"srsf": 185_022, "srtf": 193_082, "tiresias": 347_213},
}
"""Mean completion time in s: figures 9a and 10a of Zhao et al. (Muri), SIGCOMM 2022, before they were normalised."""


def completion_times(results: str) -> dict[tuple[str, str], float]:
    """Return the mean job completion time of each run, in seconds."""
    runs = ksched.results(results, status="done", metrics=["job_completion_mean", "submitted_jobs", "completed_jobs"])
    for run in runs[runs["completed_jobs"] < runs["submitted_jobs"]].itertuples():
        print(f"warning: {run.policy} completed only {run.completed_jobs:.0f} of {run.submitted_jobs:.0f} jobs")
    return {(run.jobs, run.policy): run.job_completion_mean for run in runs.itertuples()}


def main(results: str) -> None:
    """Print a row for each run."""
    ours = completion_times(results)
    print(f"{'jobs':8}{'policy':10}{'published':>12}{'ours':>12}{'off by':>9}")
    for jobs, policy in sorted(ours, key=lambda key: (key[0], ours[key])):
        time, published = ours[jobs, policy], PUBLISHED.get(jobs, {}).get(policy)
        beside = (
            f"{published:>12,}{time:>12,.0f}{time / published - 1:>9.0%}" if published else f"{'':12}{time:>12,.0f}"
        )
        print(f"{jobs:8}{policy:10}{beside}")


if __name__ == "__main__":
    main(sys.argv[1])
