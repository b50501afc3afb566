"""Read the image of each job, and its size."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.open_questions import followed_by
from ksched.errors import InputError
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.jobs.row_kinds import ignored_columns
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import amounts, has_units
from ksched.traces.table_reader.usual_columns import Taken, match_header
from ksched.traces.table_reader.vocabulary import IMAGE_MEANINGS, MEANINGS

_WITHOUT_SIZES = "--column image_size="


def with_job_images(workloads: pa.Table, jobs: JobRows, table: InputTable) -> pa.Table:
    """Add the columns ``image`` and ``image_b``, as far as the table has them. Updates ``jobs.taken``.

    Raises:
        InputError: There are sizes, but one is invalid or missing, an image has two, or a job has two images.
    """
    rows = jobs.rows
    image = _find("image", jobs, table)
    size = _find("image_size", jobs, table)
    for name in IMAGE_MEANINGS:
        jobs.taken.pop(name, None)
    if image is None:
        if table.columns.get("image_size"):
            raise InputError("there are sizes, but no images", where=rows.where, hint="give --column image=COLUMN")
        return workloads
    if size is not None and "image_size" not in table.columns and not _has_sizes(rows, size):
        size = None
    if table.containers is not None:  # a joined row has the image of only one of its containers
        if size is not None:
            rows.warn(size.column, "unread-images", "not read, since pods have several containers")
        return workloads

    names = _image_names(rows, image)
    codes = names.dictionary_encode().indices.fill_null(-1).to_numpy()
    differs = codes != codes[jobs.first][jobs.job]
    if size is None and differs.any():
        rows.note(image.column, "not read as the image, since it differs within a job")
        return workloads
    hint = f"give each image a job of its own, or ignore the sizes: {_WITHOUT_SIZES}"
    rows.refuse(differs, image.column, "is not the image in the job's first row", hint)

    jobs.taken["image"] = image
    workloads = workloads.append_column("image", names.take(jobs.first).dictionary_encode())
    if size is None:
        return workloads
    values, jobs.taken["image_size"] = amounts(rows, size)
    sizes = _size_of_each_row(rows, image, size, values)[jobs.first]
    return workloads.append_column("image_b", pa.array(np.rint(sizes), from_pandas=True).cast(pa.int64()))


def _find(name: str, jobs: JobRows, table: InputTable) -> Taken | None:
    """Return the column of a meaning: the one that the user named, or else the one that its header does."""
    if name in table.columns:
        return jobs.taken.get(name)
    rows = jobs.rows
    unread = [key for key in ignored_columns(table, jobs.taken) if key in rows and key not in rows.conflicting]
    if name == "image_size":  # `image_mb` is a size, but `image` is not
        unread = [key for key in unread if key != "image"]
    taken = match_header([rows.names[key] for key in unread], MEANINGS[name])
    if taken is not None and name in table.units:
        return replace(taken, unit=table.units[name].casefold())
    return taken


def _has_sizes(rows: TableRows, size: Taken) -> bool:
    """Tell the sizes of images from cells such as ``64x48``. Refuse bare numbers, which may count pixels."""
    cells = rows.text(size.column).drop_null()
    if matches(cells, r"\d *[x*] *\d").any() or not matches(cells, r"\d").any():
        return False
    if size.unit is None and not has_units(rows, size.column):
        hint = size.unit_hint("MiB", "GiB", "bytes")
        hint = followed_by(hint, f"; if no container image has that size, give {_WITHOUT_SIZES}")
        raise InputError(f"column {size.column} has no unit", where=rows.where, hint=hint)
    rows.note(size.column, f"nodes pull images of this size; {_WITHOUT_SIZES} ignores it")
    return True


def _image_names(rows: TableRows, image: Taken) -> pa.Array:
    """Read the images without surrounding spaces, for which the api-server would refuse a pod."""
    names = pc.utf8_trim_whitespace(rows.text(image.column))
    return pc.if_else(pc.equal(names, ""), None, names)


def _size_of_each_row(rows: TableRows, image: Taken, size: Taken, values: Array) -> Array:
    """Check the sizes, and fill each empty cell from another row of the same image."""
    rows.refuse(values < 0, size.column, "is negative")
    names = pd.Series(_image_names(rows, image).to_pandas()).str.removesuffix(":latest")
    is_named = names.notna().to_numpy()
    rows.refuse(~is_named & (values > 0), size.column, "is the size of no image", f"fill in {image.column}")

    by_image = pd.Series(values).groupby(names)
    first = by_image.transform("first").to_numpy(np.float64) if is_named.any() else np.full(len(rows), np.nan)
    rows.refuse(is_named & np.isnan(first), image.column, "has no size in any row", f"fill in {size.column}")
    differs = np.abs(values - first) >= 1
    if differs.any():
        row = int(differs.argmax())
        earlier = int(((names == names[row]).to_numpy() & (values == first)).argmax())
        problem = (
            f"differs from the size of {rows.written(row, image.column)} at {rows.place(earlier)}, "
            f"{rows.written(earlier, size.column)!r}"
        )
        rows.refuse(differs, size.column, problem, f"give each image one size, or ignore the sizes: {_WITHOUT_SIZES}")
    return first
