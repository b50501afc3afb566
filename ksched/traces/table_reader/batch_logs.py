"""Read the accounting logs of PBS, Torque, Grid Engine and HTCondor, and ``sacct --json``, as tables of text.

Columns have the system's own field names. This module knows the syntax of records, not the meaning of their fields.
"""

from __future__ import annotations

import hashlib
import re
from array import array
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import nouns
from ksched.common.csv_files import BATCH, column_key, text_lines
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.traces import known_files
from ksched.traces.rows import TableRows, cell_text, matches
from ksched.traces.schema import SourceFile
from ksched.traces.table_reader.json_logs import SACCT_KEYS, json_jobs, sacct_fields

Record = tuple[int, dict[str, str]]
"""The line on which a record begins, and its fields."""

PBS_ID = "job_id"
"""The column for the third part of a PBS record, which the log does not name."""
_PBS_RECORD = re.compile(r"\d\d/\d\d/\d{4} [\d:.]{8,};([A-Za-z]);([^;]*);(.*)")
_PBS_NAME = re.compile(r"(?<![^\s;])([\w.-]+)=")
_PBS_FIELD = re.compile(r"""(?<!\S)([\w.-]+)=(?:"([^"]*)"(?!\S)|'([^']*)'(?!\S)|(\S*(?: +(?![\w.-]+=)\S+)*))""")
_GRID_ENGINE_FIELDS = (
    "qname", "hostname", "group", "owner", "job_name", "job_number", "account", "priority", "submission_time",
    "start_time", "end_time", "failed", "exit_status", "ru_wallclock", "ru_utime", "ru_stime", "ru_maxrss", "ru_ixrss",
    "ru_ismrss", "ru_idrss", "ru_isrss", "ru_minflt", "ru_majflt", "ru_nswap", "ru_inblock", "ru_oublock", "ru_msgsnd",
    "ru_msgrcv", "ru_nsignals", "ru_nvcsw", "ru_nivcsw", "project", "department", "granted_pe", "slots", "task_number",
    "cpu", "mem", "io", "category", "iow", "pe_taskid", "maxvmem", "arid", "ar_submission_time",
)  # fmt: skip
"""The fields of accounting(5). Univa and Altair Grid Engine append others, which differ between versions."""
_CATEGORY = _GRID_ENGINE_FIELDS.index("category")
_SLOTS = _GRID_ENGINE_FIELDS.index("slots")
_DECIMAL = re.compile(r"\d+\.\d+")
_QACCT_FIELD = re.compile(r"([a-z]\w*)(?:\s+(.*))?")
_ATTRIBUTE = re.compile(r"([A-Za-z_][\w.]*) = (.*)")


@dataclass
class _Log:
    """One or more files, whose lines are numbered consecutively."""

    paths: Sequence[Path]
    parts: list[tuple[int, str]] = field(default_factory=list)
    left_out: Counter[str] = field(default_factory=Counter)
    damaged: list[str] = field(default_factory=list)
    unread: set[str] = field(default_factory=set)
    """The fields that become no column."""
    count: int = 0

    def files(self) -> Iterator[Iterator[tuple[int, str]]]:
        """Yield the numbered lines of each file."""
        for path in self.paths:
            self.parts.append((self.count, str(path)))
            yield self._lines(path)

    def _lines(self, path: Path) -> Iterator[tuple[int, str]]:
        for line in text_lines(path):
            self.count += 1
            yield self.count, line.strip()

    def place(self, line: int) -> str:
        """Return ``file:line`` of a line of the current file."""
        above, path = self.parts[-1]
        return f"{path}:{line - above}"


_Parser = Callable[[Iterable[tuple[int, str]], _Log], Iterator[Record]]


def read_log(path: Path) -> TableRows | None:
    """Read a log, or a folder of logs in the order of their names. Return None if it is neither.

    Raises:
        InputError: A log has no finished job or is unreadable, or a folder mixes kinds of logs.
    """
    files = sorted(one for one in path.iterdir() if one.is_file() and one.stat().st_size) if path.is_dir() else [path]
    kinds = {one: known_files.title_of(one) or "" for one in files}
    logs = [one for one in files if kinds[one] in _PARSERS]
    if not logs:
        return None
    kind = kinds[logs[0]]
    if other := next((one for one in logs if kinds[one] != kind), None):
        text = f"{logs[0].name} is {kind}, but {other.name} is {kinds[other]}"
        raise InputError(text, where=str(path), hint="import one kind at a time")
    log = _Log(logs)
    columns, names, lines = _columns(record for one in log.files() for record in _PARSERS[kind](one, log))
    if not len(lines):
        found = f"; first invalid line: {log.damaged[0]}" if log.damaged else ""
        raise InputError(f"is {kind} without a finished job{found}", where=str(path))
    if kind == known_files.PBS_LOG and log.damaged and "end" not in columns:
        text = "this line is not a PBS record, and the records are incomplete: none has an end time"
        raise InputError(text, where=log.damaged[0], hint="if long lines were broken, put each record on one line")
    reading = f"read as {kind}" + f" in {len(logs):,} files" * (len(logs) > 1)
    notes: dict[str | WarningRecord, list[str]] = {reading: []}
    if skipped := [one.name for one in files if kinds[one] != kind]:
        text = f"files that are not such logs were skipped: {nouns.first_of(skipped, 3)}"
        notes[WarningRecord("skipped-files", text)] = []
    if log.unread:
        notes[f"fields that are left out: {', '.join(sorted(log.unread))}"] = []
    if log.damaged:
        count = nouns.count(len(log.damaged), "line", ",")
        text = f"skipped {count} without a valid record; first: {log.damaged[0]}"
        notes[WarningRecord("damaged-lines", text)] = []
    rows = TableRows(
        str(path),
        columns,
        names,
        np.array(lines),
        source=_source(path, logs),
        left_out=dict(log.left_out),
        notes=notes,
        parts=tuple(log.parts),
    )
    return _last_runs(rows) if kind == known_files.PBS_LOG else rows


def _source(path: Path, logs: Sequence[Path]) -> SourceFile:
    """Describe a file, or a folder by the checksums of its logs."""
    files = [SourceFile.of(one) for one in logs]
    if not path.is_dir():
        return files[0]
    digest = hashlib.sha256("".join(one.sha256 for one in files).encode()).hexdigest()
    return SourceFile(name=path.resolve().name, sha256=digest, bytes=sum(one.bytes for one in files))


def _columns(records: Iterator[Record]) -> tuple[dict[str, pa.Array], dict[str, str], array[int]]:
    """Return the cells and names by column key, and each record's line. A field that a record lacks is empty."""
    chunks: dict[str, dict[int, pa.Array]] = {}
    names: dict[str, str] = {}
    lines, sizes = array("i"), list[int]()
    while batch := list(islice(records, BATCH)):
        lines.extend(line for line, _ in batch)
        for name in dict.fromkeys(name for _, fields in batch for name in fields):
            key, cells = column_key(name), pa.array([fields.get(name) for _, fields in batch], pa.utf8())
            names.setdefault(key, name)
            column = chunks.setdefault(key, {})
            column[len(sizes)] = pc.coalesce(column.get(len(sizes), cells), cells)  # names may differ in case
        sizes.append(len(batch))
    columns = {
        key: pa.concat_arrays([column.get(i, pa.nulls(size, pa.utf8())) for i, size in enumerate(sizes)]).fill_null("")
        for key, column in chunks.items()
    }
    return columns, names, lines


def _unwrapped(lines: Iterable[tuple[int, str]]) -> Iterator[tuple[int, str]]:
    """Rejoin PBS records that were wrapped between two fields, as by a mail program.

    A line that repeats a field is the remainder of another record, and is not joined.
    """
    first, parts, names = 0, list[str](), set[str]()
    for number, line in lines:
        if _PBS_NAME.match(line) and parts and _PBS_RECORD.match(parts[0]) and "=" in parts[-1].rpartition(" ")[2]:
            names = names or set(_PBS_NAME.findall(parts[0]))
            if names.isdisjoint(more := _PBS_NAME.findall(line)):
                names.update(more)
                parts.append(line)
                continue
        if parts:
            yield first, " ".join(parts)
        first, parts, names = number, [line], set()
    if parts:
        yield first, " ".join(parts)


def _pbs(lines: Iterable[tuple[int, str]], log: _Log) -> Iterator[Record]:
    """Parse ``date;type;id;key=value ...``. Only type E, the end of a job, has all of its fields."""
    for number, line in _unwrapped(lines):
        record = _PBS_RECORD.match(line)
        if record is None:
            if line and not line.startswith("#"):
                log.damaged.append(log.place(number))
        elif record[1] == "E":
            fields = {name: double or single or bare for name, double, single, bare in _PBS_FIELD.findall(record[3])}
            yield number, {PBS_ID: record[2], **fields}
        else:
            log.left_out["interrupted runs (type R)" if record[1] == "R" else "records other than a job's end (E)"] += 1


def _last_runs(rows: TableRows) -> TableRows:
    """Keep one record per job or array task. The creation time tells apart jobs whose ID was reused."""
    rows = rows.without(matches(rows.text(PBS_ID), r"\[\]"), "summaries of job arrays")
    jobs = pc.binary_join_element_wise(rows.columns[PBS_ID], rows.text("ctime").fill_null(""), " ")
    return rows.without(jobs.to_pandas().duplicated(keep="last").to_numpy(), "earlier records of jobs that ended again")


def _grid_engine(lines: Iterable[tuple[int, str]], log: _Log) -> Iterator[Record]:
    """Parse the accounting file. Its ``category`` may contain colons, and ends before the decimal fraction ``iow``."""
    for number, line in lines:
        if len(line) <= 1 or line.startswith("#"):
            continue
        cells = line.split(":")
        if len(cells) > _CATEGORY + 3 and _is_shifted(cells):
            text = "has surplus fields before its category, so the others are not where accounting(5) puts them"
            raise InputError(text, where=log.place(number), hint="correct or remove this line")
        if len(cells) <= _GRID_ENGINE_FIELDS.index("maxvmem") or not "".join(cells[8:11]).isdigit():
            log.damaged.append(log.place(number))
            continue
        after = range(_CATEGORY + 1, len(cells) - 2)
        end = next((i for i in after if _DECIMAL.fullmatch(cells[i])), after.start)
        if cells[after.start + 1] == "NONE":  # pe_taskid is in its place, even if iow is a whole number
            end = after.start
        cells[_CATEGORY:end] = [":".join(cells[_CATEGORY:end])]
        if len(cells) > len(_GRID_ENGINE_FIELDS):
            log.unread.add(f"those after {_GRID_ENGINE_FIELDS[-1]}")
        yield number, dict(zip(_GRID_ENGINE_FIELDS, cells, strict=False))


def _is_shifted(cells: Sequence[str]) -> bool:
    """Return whether the slots are no number, or the options of qsub begin after their place."""
    has_late_options = cells[_CATEGORY + 1].startswith(("-", "NONE")) and _DECIMAL.fullmatch(cells[_CATEGORY])
    return bool(has_late_options) or (len(cells) > len(_GRID_ENGINE_FIELDS) and not cells[_SLOTS].isdecimal())


def _qacct(lines: Iterable[tuple[int, str]], log: _Log) -> Iterator[Record]:
    """Parse blocks of ``name value`` that begin with ``qname``. A summary of all jobs may follow them."""
    first, fields = 0, dict[str, str]()
    for number, line in lines:
        found = _QACCT_FIELD.fullmatch(line)
        begins = found is not None and found[1] == "qname"
        if fields and (begins or line.startswith(("====", "Total System Usage"))):
            yield first, fields
            fields = {}
        if found and (begins or fields):
            first = number if begins else first
            fields.setdefault(found[1], found[2] or "")
    if fields:
        yield first, fields


def _class_ads(lines: Iterable[tuple[int, str]], log: _Log) -> Iterator[Record]:
    """Parse blocks of ``Name = value``, which end at a blank line or at the ``***`` of a history file."""
    first, fields = 0, dict[str, str]()
    for number, line in lines:
        if found := _ATTRIBUTE.fullmatch(line):
            name, value = found.groups()
            first = first if fields else number
            is_string = len(value) > 1 and value[0] == value[-1] == '"'
            fields[name] = value[1:-1].replace('\\"', '"') if is_string else "" if value == "undefined" else value
        elif line and not line.startswith(("***", "--", "#")):
            log.damaged.append(log.place(number))
        elif fields:
            yield first, fields
            fields = {}
    if fields:
        yield first, fields


def _json_class_ads(lines: Iterable[tuple[int, str]], log: _Log) -> Iterator[Record]:
    """Parse an array of objects, or an object per line. An expression is the string ``/Expr(...)/``."""
    for number, fields in json_jobs(lines, log.count + 1, log.place):
        yield number, {name: _json_cell(value) for name, value in fields.items()}


def _sacct_json(lines: Iterable[tuple[int, str]], log: _Log) -> Iterator[Record]:
    for number, job in json_jobs(lines, log.count + 1, log.place):
        log.unread.update(job.keys() - SACCT_KEYS)
        try:
            yield number, sacct_fields(job)
        except ValueError as error:
            text = f"job {job.get('job_id', 'without an ID')}: {error}"
            raise InputError(text, where=log.place(number), hint="export it again with sacct --json") from None


def _json_cell(value: object) -> str:
    text = str(value).lower() if isinstance(value, bool) else cell_text(value) or ""
    return text[6:-2] if text.startswith("/Expr(") and text.endswith(")/") else text


_PARSERS: dict[str, _Parser] = {
    known_files.PBS_LOG: _pbs,
    known_files.GRID_ENGINE_LOG: _grid_engine,
    known_files.QACCT: _qacct,
    known_files.CONDOR_LONG: _class_ads,
    known_files.CONDOR_JSON: _json_class_ads,
    known_files.SACCT_JSON: _sacct_json,
}
