"""Split jobs that exceed a node into several pods."""

from __future__ import annotations

from typing import Any

import numpy as np
import pandas as pd

from ksched.errors import InputError

MOST = 10_000_000
"""The most pods of a trace, to bound the memory of reading it."""


def spread(jobs: pd.DataFrame, amounts: pd.Series[Any], resource: str, per_node: int) -> pd.DataFrame:
    """Split each job into a row of full ``pods`` with ``per_node`` of a resource, and a row for the remainder."""
    full, rest = np.divmod(amounts.to_numpy().astype(np.int64), per_node)
    if full.sum() > MOST:
        hint = "read a part of the log, or put more on a node where the format allows it, as swf does with LOG@64"
        raise InputError(f"{int(full.sum()):,} pods are more than ksched can read ({MOST:,})", hint=hint)
    filling, leaving = np.flatnonzero(full), np.flatnonzero(rest)
    rows = np.concatenate([filling, leaving])
    pods = np.concatenate([full[filling], np.ones_like(leaving)])
    each = np.concatenate([np.full(len(filling), per_node), rest[leaving]])
    order = np.argsort(rows, kind="stable")
    return jobs.iloc[rows[order]].assign(**{"pods": pods[order], resource: each[order]})
