"""Turn Slurm's ``gres/shard`` and ``gres/mps`` into a share of one GPU, on the nodes that offer them.

Slurm divides a node's count evenly over its GPUs, and does not give a shared GPU to a job that wants a whole one.
"""

from __future__ import annotations

import re
from functools import partial

import numpy as np
import pyarrow as pa

from ksched.errors import InputError
from ksched.traces.jobs.gpu_memory import add_resource
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.read_steps import MatchedNodes
from ksched.traces.jobs.slurm import gpu_count
from ksched.traces.known_files import SINFO_HINT
from ksched.traces.replaying.nodes import partition_label
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.sacct_syntax import REQUEST_FIELDS, SHARED_GRES, parse_numbers, tres_amount

_USUAL_MPS = 100
"""The count for each GPU that makes ``gres/mps`` a percentage."""


def request_shared_gpus(jobs: JobRows, nodes: MatchedNodes | None) -> None:
    """Give the jobs of sacct that share GPUs their requests.

    Raises:
        InputError: Jobs request shards, and the given nodes have none.
    """
    for name in SHARED_GRES:
        asked, column = _requests(jobs, name)
        if not asked.any():
            continue
        offered = np.zeros(1) if nodes is None else _counts(nodes.table.rows, "gres", name)
        resource = f"gpu.ksched.dev/{name}"
        if nodes is not None and offered.any():
            _take_shares(jobs, asked / _per_gpu(jobs, nodes.table.rows, offered))
            add_resource(jobs, asked, nodes.table, offered, resource)
            jobs.rows.note(column, f"gres/{name} is a share of one GPU, on the nodes that have it")
        elif name == "mps":
            _take_shares(jobs, asked / _USUAL_MPS)
            jobs.rows.note(column, f"gres/mps is a share of one GPU, which is assumed to have {_USUAL_MPS}")
        elif nodes is None:
            jobs.rows = jobs.rows.with_columns({resource: pa.array(asked)})
            jobs.rows.note(column, f"gres/shard is the resource {resource}; with --nodes it is a share of one GPU")
        else:
            place = jobs.rows.place(int(asked.argmax()))
            hint = f"for the nodes, {SINFO_HINT}; --column gpu= leaves out all requests for GPUs"
            raise InputError("the job requests gres/shard, which no node has", where=place, hint=hint)


def _requests(jobs: JobRows, name: str) -> tuple[Array, str]:
    """Return what each pod requests, and the first column that says so."""
    asked = np.zeros(len(jobs.rows))
    column = ""
    for key in filter(jobs.rows.__contains__, REQUEST_FIELDS["gpu"][1:]):
        # Only ReqGRES is per node.
        counts = _counts(jobs.rows, key, name) / (1 if key == "reqgres" else jobs.pods)
        asked = np.where(asked > 0, asked, np.ceil(counts))
        if not column and asked.any():
            column = key
    return asked, column


def _counts(rows: TableRows, key: str, name: str) -> Array:
    if not matches(rows.text(key), name).any():
        return np.zeros(len(rows))
    parse = partial(tres_amount, name=f"gres/{name}", bare=1) if key.endswith("tres") else partial(gpu_count, kind=name)
    return np.nan_to_num(parse_numbers(rows, key, parse))


def _per_gpu(jobs: JobRows, nodes: TableRows, offered: Array) -> Array:
    """Return the largest count of one GPU in each job's partition. The nodes' counts limit the jobs on other GPUs."""
    of_nodes = offered / np.maximum(_counts(nodes, "gres", "gpu"), 1)
    labels = next((key for key in nodes.columns if key.endswith("(labels)")), "")
    queues = jobs.texts("queue").dictionary_encode()
    largest = []
    for queue in queues.dictionary.to_pylist():
        is_member = matches(nodes.text(labels), re.escape(f"{partition_label(queue)}="))
        largest.append(of_nodes[is_member].max(initial=0) or of_nodes.max())
    positions = queues.indices.fill_null(len(largest)).to_numpy()
    return np.asarray(np.take([*largest, of_nodes.max()], positions))


def _take_shares(jobs: JobRows, shares: Array) -> None:
    """Request shares, rounded down so that as many fit a GPU as in Slurm. One above a GPU takes whole ones."""
    is_shared = (shares > 0) & (jobs.gpus == 0)
    milli = np.clip(np.floor((1000 * shares).round(6)), 1, 1000)
    jobs.gpu_milli = np.where(is_shared, milli, jobs.gpu_milli).astype(np.int64)
    jobs.gpus = np.where(is_shared, np.ceil(shares), jobs.gpus).astype(np.int64)
    jobs.gpu = np.where(is_shared, jobs.gpus * jobs.gpu_milli / 1000, jobs.gpu)
    if "gpu" in jobs.total:
        jobs.total["gpu"] = np.where(is_shared, jobs.gpus * jobs.pods, jobs.total["gpu"])
