"""Write the invented job table of the first plugin: ``python make_jobs.py SEED > jobs.csv``."""

import sys

import numpy as np
import pandas as pd

SPAN_S = 4 * 3600


def single_jobs(rng: np.random.Generator) -> pd.DataFrame:
    """Draw long jobs without a preference, which arrive one by one."""
    count = 240
    return pd.DataFrame(
        {
            "submit": rng.uniform(0, SPAN_S, count),
            "run": rng.lognormal(np.log(600), 0.5, count),
            "cpu": rng.choice([2, 4], count),
            "prefers": "",
        }
    )


def batch_jobs(rng: np.random.Generator) -> pd.DataFrame:
    """Draw short jobs that prefer an SSD. Every quarter of an hour, ten arrive together."""
    submit = np.repeat(np.arange(450, SPAN_S, 900), 10)
    count = len(submit)
    return pd.DataFrame(
        {
            "submit": submit,
            "run": rng.lognormal(np.log(120), 0.5, count),
            "cpu": rng.choice([2, 4], count),
            "prefers": "disk=ssd",
        }
    )


def main() -> None:
    """Print the table for the seed on the command line."""
    rng = np.random.default_rng(int(sys.argv[1]))
    jobs = pd.concat([single_jobs(rng), batch_jobs(rng)])
    jobs = jobs.astype({"submit": int, "run": int}).sort_values("submit", kind="stable")
    jobs["mem_gb"] = jobs["cpu"] * rng.choice([2, 4], len(jobs))
    jobs["job"] = [f"j{number:03}" for number in range(len(jobs))]
    jobs[["job", "submit", "run", "cpu", "mem_gb", "prefers"]].to_csv(sys.stdout, index=False, lineterminator="\n")


if __name__ == "__main__":
    main()
