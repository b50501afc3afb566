"""Sum the requests of containers into those of their pods, and read the forms in which exports write requests."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import replace

import numpy as np
import pandas as pd
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import nouns
from ksched.common.csv_files import column_key
from ksched.traces.build import US_PER_S
from ksched.traces.jobs.consistency import without_placeholders
from ksched.traces.jobs.job_rows import REQUESTS
from ksched.traces.jobs.joined_rows import JoinedRows, times_of
from ksched.traces.jobs.slurm import InputTable
from ksched.traces.jobs.usage_amounts import read_measures
from ksched.traces.jobs.usage_windows import container_parts
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.table_reader.cells import Clock, amounts, resource_columns
from ksched.traces.table_reader.factors import base_unit, unit_size
from ksched.traces.table_reader.header_words import words_of
from ksched.traces.table_reader.usual_columns import Taken, assign
from ksched.traces.table_reader.vocabulary import LIMITS, MEANINGS, SHARES, UNITS, USED, has_word_for

_PLAIN_UNITS = {"cpu": "cores", "memory": "bytes", "gpu": "gpus"}
_RESOURCES = {"cpu": "cpu", "memory": "memory", "disk": "ephemeral.storage", "gpu": "(nvidia.com.)?gpu"}
"""The values of a column ``resource``. Prometheus replaces punctuation by underscores."""
_VALUE_HEADER = re.compile(r"_?value(_#\w+)?|.*resource_requests?|requests?|quantity|amount")
_TIME_PRODUCT = re.compile(r"(?=.*(?P<role>request|usage|limit)).*_(?P<unit>core|byte)_(?P<time>seconds|hours)")
_ROLES = {"request": "", "usage": "_used", "limit": "_limit"}
_CONTAINER_TYPE = re.compile(r"(is_?)?init(_?container)?|(container_?)?(type|kind)")


class PodRequests:
    """The requests and usage of each row. ``series`` numbers the containers of all pods; ``begin`` is a row's time."""

    def __init__(
        self, rows: TableRows, taken: dict[str, Taken], series: Array, begin: Array, has_containers: bool
    ) -> None:
        self._rows = rows
        self._taken = taken
        self._series = series
        self._begin = begin
        self._has_containers = has_containers
        self._units: dict[str, Taken] = {}
        values: dict[str, Array] = {}
        for name in filter(taken.__contains__, REQUESTS):
            values[name], self._units[name] = self._read(name, values)
        measured = taken | self._units
        for name, amount in read_measures(rows, measured, values).items():
            rows.refuse(amount < 0, taken[name].column, "is negative")
            values[name] = amount
            self._units[name] = measured[name]
        for name in taken.keys() - measured.keys():
            del taken[name]
        values |= {column: rows.numbers(column) for column in resource_columns(rows)}
        self._values = pd.DataFrame(values, index=range(len(rows)))

    def _read(self, name: str, others: Mapping[str, Array]) -> tuple[Array, Taken]:
        column = self._taken[name]
        rows = without_placeholders(self._rows, {name: column})
        cpu = others.get("cpu") if name == "memory" else None
        values, column = amounts(rows, column, cpu, others.get("memory"))
        rows.refuse(values < 0, column.column, "is negative")
        return values, column

    def _requests(self) -> pd.DataFrame:
        return self._values.drop(columns=[*USED, *LIMITS], errors="ignore")

    def check_repeats(self, subject: str, each_a_job: str) -> None:
        """Raise InputError if two rows of one time may be containers, or give a container different requests."""
        requests = self._requests()
        at_once = requests.groupby([self._series, self._begin])
        if not self._has_containers:
            is_repeated = (at_once.transform("count") > 1).any(axis="columns") & (at_once.cumcount() > 0)
            problem = "has another row at the same time, which may be a container or a duplicate"
            hint = f"give --column container=COLUMN if one names them, or remove duplicates; {each_a_job}"
            self._rows.refuse(is_repeated.to_numpy(), subject, problem, hint)
            return
        container = self._taken["container"].column
        is_different = (at_once.transform("first") != requests) & requests.notna()
        problem = "occurs twice in its pod at one time, with different requests"
        hint = f"keep the rows of one cluster and of requests alone; {each_a_job}"
        self._rows.refuse(is_different.any(axis="columns").to_numpy(), container, problem, hint)

    def put_sums(
        self, table: InputTable, joined: JoinedRows, begin: Array, end: Array, ignored: Collection[str]
    ) -> None:
        """Give each pod the sum of its containers' requests, or that of an init container if it is larger.

        A container counts with its largest request and its mean usage. Updates ``table`` too.
        """
        is_total = self._settle_totals(joined.job) if self._has_containers else False
        is_joined = joined.job >= 0
        is_init = self._are_init(ignored, table.counted)
        frame = self._values.assign(begin=begin, end=end, is_total=is_total, is_init=is_init)[is_joined]
        by_container = frame.groupby([joined.job[is_joined], self._series[is_joined]])
        spans = by_container.agg({"begin": "min", "end": "max", "is_init": "max", "is_total": "max"})
        runs_alone = spans["is_init"] | _overlap_none(spans)
        if self._has_containers and "service" in self._taken:
            table.containers = self._containers(joined, by_container.max().assign(runs_alone=runs_alone))
        for name in map(str, self._values):
            values = by_container[name].mean() if name in ("cpu_used", "memory_used") else by_container[name].max()
            together = values.mask(runs_alone).groupby(level=0).sum(min_count=1)
            alone = values.where(runs_alone).groupby(level=0).max()
            amount = np.fmax(together.to_numpy(), alone.to_numpy())
            if (column := self._units.get(name)) is None:
                joined.put_column(name, amount)
                continue
            if name in LIMITS:  # one container without a limit may use any amount
                is_limited = (values > 0) | spans["is_init"] | spans["is_total"]
                amount[~is_limited.groupby(level=0).all().to_numpy()] = np.nan
            kind = column.meaning.kind
            unit = column.unit if base_unit(column.unit) in UNITS[kind] else _PLAIN_UNITS[kind]
            joined.put(name, amount / unit_size(kind, unit), column.column, unit)
            self._taken[name] = replace(self._taken[name], has_assumed_unit=column.has_assumed_unit)
            if name in REQUESTS:
                self._note_changes(column, (values > by_container[name].min()).groupby(level=0).any().to_numpy())

    def _containers(self, joined: JoinedRows, largest: pd.DataFrame) -> pd.DataFrame:
        """Name the containers, which are indexed by pod and series."""
        largest = largest[~largest["is_total"]].sort_values(
            ["runs_alone", "is_init", "end"], ascending=[True, True, False]
        )
        pod = largest.index.get_level_values(0)
        first_rows = np.unique(self._series, return_index=True)[1][largest.index.get_level_values(1)]
        return largest.reset_index(drop=True).assign(
            origin=self._rows.origins()[joined.first][pod],
            container=self._rows.text(self._taken["container"].column).take(first_rows).to_pandas(),
            # If all ran one after the other, the last is the pod's ordinary container.
            is_init=largest["runs_alone"].to_numpy() & pod.duplicated(),
        )

    def keep_samples(self, table: InputTable, joined: JoinedRows, begin: Array, end: Array, is_live: Array) -> None:
        """Store in ``table`` the usage of each row in which its pod ran."""
        names = [name for name in USED if name in self._values]
        if names:
            origin = self._rows.origins()[joined.first][joined.job]
            part = container_parts(self._rows.text(self._taken["container"].column)) if self._has_containers else 0
            samples = self._values[names].assign(origin=origin, part=part, t0=begin, t1=end)
            table.samples = samples[is_live & (joined.job >= 0)]

    def shares(self) -> dict[str, str]:
        """Describe the columns that held shares, which the joined rows have as amounts."""
        return {name: str(column) for name, column in self._units.items() if base_unit(column.unit) in SHARES}

    def _note_changes(self, column: Taken, has_changed: Array) -> None:
        if not has_changed.any():
            return
        text = f"changes over time in {has_changed.sum():,} of {len(has_changed):,} pods, which request their largest"
        is_mean = re.search("request.*(seconds|hours|av(era)?g)", column.column.casefold())  # lower in a partial window
        if has_changed.mean() > 0.5 and not is_mean:
            self._rows.warn(
                column.column,
                "usage-as-request",
                f"{text}; it may be their usage, which --usage with the same file would keep",
            )
        else:
            self._rows.note(column.column, text)

    def _settle_totals(self, pod: Array) -> Array:
        """Mark the rows without a container beside those with one. Refuse their requests, and drop their sums."""
        column = self._taken["container"].column
        is_unnamed = np.asarray(self._rows.text(column).is_null())
        is_total = is_unnamed & np.isin(pod, pod[~is_unnamed]) & (pod >= 0)
        has_request = (self._requests() > 0).any(axis="columns").to_numpy()
        problem = "names no container, unlike other rows of its pod, and may be their sum"
        self._rows.refuse(is_total & has_request, column, problem, "keep either the containers or the sums")
        # cAdvisor has a series for the whole pod beside those of its containers.
        for name in filter(self._values.__contains__, (*USED, *LIMITS)):
            is_measured = ~is_unnamed & self._values[name].notna().to_numpy()
            self._values.loc[is_unnamed & np.isin(pod, pod[is_measured]), name] = np.nan
        return np.asarray(is_total)

    def _are_init(self, ignored: Collection[str], read: set[str]) -> Array:
        """Mark the rows of init containers, other than sidecars, if a column tells them."""
        rows = self._rows
        is_init = np.zeros(len(rows), dtype=bool)
        type_columns = filter(_CONTAINER_TYPE.fullmatch, ignored) if self._has_containers else ()
        for key in type_columns:
            marked = matches(rows.text(key), "(?i)^(true|yes|1|init.*)$" if "init" in key else "(?i)^init")
            if marked.any():
                rows.note(key, "a pod requests the larger of an init container and the sum of the others")
                read.add(key)
                is_init |= marked
        for key in ("restart_policy", "restartpolicy"):
            is_init &= ~matches(rows.text(key), "^Always$")
        return is_init


def _overlap_none(spans: pd.DataFrame) -> pd.Series[bool]:
    """Mark the containers that never ran together with another of their pod, which is the first level of the index."""
    ordered = spans.sort_values("begin", kind="stable")
    by_pod = ordered.groupby(level=0)
    meets_earlier = ordered["begin"] < by_pod["end"].cummax().groupby(level=0).shift()
    meets_later = ordered["end"] > by_pod["begin"].shift(-1)
    return (~meets_earlier & ~meets_later & (ordered["end"] > ordered["begin"])).reindex(spans.index)


def spread_resources(table: InputTable, taken: dict[str, Taken], ignored: Collection[str]) -> None:
    """Give each request its own column, if the table has a row per ``resource`` with its value."""
    rows = table.rows
    value = next(filter(_VALUE_HEADER.fullmatch, ignored), None)
    if "resource" not in ignored or value is None or not taken.keys().isdisjoint(REQUESTS):
        return
    resources = rows.text("resource")
    is_read = np.zeros(len(rows), dtype=bool)
    for name, pattern in _RESOURCES.items():
        is_own = matches(resources, f"(?i)^{pattern}$")
        if is_own.any() and name not in table.columns:
            column = f"{rows.names[value]} ({name})"
            table.rows = table.rows.with_columns({column: pc.if_else(is_own, rows.columns[value], None)})
            is_in_bytes = matches(rows.text("unit"), "^byte$")[is_own].all()
            units = {name: table.units[name]} if name in table.units else {name: "bytes"} if is_in_bytes else {}
            taken |= assign(table.rows, [MEANINGS[name]], {name: column}, units)
            table.counted |= {"resource", "unit", value}
        is_read |= is_own
    others = resources.filter(pa.array(~is_read)).drop_null().unique().to_pylist()
    if others and is_read.any():
        rows.warn("resource", "unread-requests", f"requests of {nouns.first_of(others, 5)} are not read")


def divide_time_products(table: InputTable, taken: dict[str, Taken], ignored: Collection[str], clock: Clock) -> None:
    """Read core-seconds and byte-seconds, which cost reports have, as the mean over the row's window."""
    rows = table.rows
    begin = taken.get("start") or taken.get("submit")
    if begin is None or "end" not in taken:
        return
    for key in ignored:
        if (found := _TIME_PRODUCT.fullmatch(words_of(rows.names[key]))) is None:
            continue
        resource = "cpu" if found["unit"] == "core" else "memory"
        name = resource + _ROLES[found["role"]]
        if name in taken or name in table.columns or not has_word_for(resource, rows.names[key]):
            continue
        (start, has_start), (end, has_end) = times_of(rows, begin, clock), times_of(rows, taken["end"], clock)
        seconds = (end - start) / US_PER_S
        lacks_time = ~has_start | ~has_end | (seconds <= 0)
        if name == resource:
            rows.refuse(lacks_time, key, "has no time from a start to an end to divide it by")
        seconds[lacks_time] = np.nan
        seconds += seconds % 60 == 59  # 08:00:00 to 08:59:59 is an hour
        column = f"{rows.names[key]} ({name})"
        means = rows.numbers(key) * UNITS["duration"][found["time"]] / seconds
        table.rows = table.rows.with_columns({column: pa.array(means, from_pandas=True)})
        taken[name] = Taken(MEANINGS[name], column, _PLAIN_UNITS[resource])
        table.counted.add(key)
        table.outcomes.add(key)
        rows.note(key, "divided by the time from the row's start to its end")


def sum_lists(table: InputTable, taken: dict[str, Taken]) -> None:
    """Add up cells such as ``500m,100m``, in which kubectl lists the requests of a pod's containers."""
    rows = table.rows
    listed = [name for name in REQUESTS if name in taken and rows.is_text(taken[name].column)]
    # `1,1` alone may have a decimal comma, but not beside `1Gi,1Gi`.
    if not any(matches(rows.text(taken[name].column), r"^[\d.,]*\d(m|[kMGT]i?|Ki),\d").any() for name in listed):
        return
    for name in listed:
        column = taken[name]
        lists = pc.split_pattern(rows.text(column.column), ",")
        row = pc.list_parent_indices(lists).to_numpy()
        lines = None if rows.lines is None else rows.lines[row]
        items = replace(rows, columns={column_key(column.column): pc.list_flatten(lists)}, lines=lines, separator=",")
        values = pd.Series(amounts(items, column)[0]).groupby(row).sum(min_count=1).reindex(range(len(rows)))
        unit = _PLAIN_UNITS[column.meaning.kind]
        sums = pa.array(values.to_numpy() / UNITS[column.meaning.kind][unit], from_pandas=True)
        table.rows = table.rows.with_columns({rows.names[column_key(column.column)]: sums})
        taken[name] = replace(column, unit=unit)
        rows.note(column.column, "lists are the requests of a pod's containers, and are added up")
