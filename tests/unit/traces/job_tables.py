"""Small job tables, and what their import reports."""

import zipfile

import numpy as np

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.table_reader.table_files import rows_of
from ksched.traces.table_reader.usual_columns import assign
from ksched.traces.table_reader.vocabulary import JOB_COLUMNS, NODE_COLUMNS
from ksched.traces.trace import content_hash
from tests.unit.messages import Mentions

S = 1_000_000
MIB, GIB = 2**20, 2**30
T = 1_772_442_000
"""2 March 2026, 09:00 UTC."""
NODES = {"name": ["n"], "count": [4], "cpu": [64], "mem_gb": [128], "gpu": [8]}
REFUSED = "refused"


def imported(columns, /, nodes=None, **options):
    """Import jobs that, unless ``columns`` say otherwise, are submitted at 0 and run for a minute."""
    n = max((len(cells) for cells in columns.values() if isinstance(cells, list)), default=1)
    runs = {} if any(name.startswith("run") for name in columns) else {"run_s": 60}
    jobs = {"submit": [0] * n, **runs, **columns}
    return from_jobs({name: cells for name, cells in jobs.items() if cells is not None}, nodes, **options)


def matched(columns, *, nodes=False, **units):
    """Return a table's rows, and its columns by meaning."""
    rows = rows_of(columns, (), called="jobs")
    return rows, assign(rows, NODE_COLUMNS if nodes else JOB_COLUMNS, {}, units)


def column(table, name, unit=1):
    return [cell if cell is None or unit == 1 else cell / unit for cell in table[name].to_pylist()]


def meaning_hash(trace):
    """Hash what ksched itself reads of a trace, which leaves out its own columns."""
    tables = {}
    for name, table in trace.tables().items():
        tables[name] = table.select([field for field in table.column_names if not field.startswith("x_")])
    return content_hash(tables)


def noted(source, *facts):
    """Return whether a note of a trace or of rows mentions the facts."""
    return Mentions(*facts) in list(map(str, source.notes))


def outcome(function, /, *arguments, **options):
    """Return a function's result, or REFUSED if it raises InputError."""
    try:
        return function(*arguments, **options)
    except InputError:
        return REFUSED


def array(*values):
    return np.array(values, dtype=float)


def workbook(path, *rows):
    """Write a sheet of numeric and text cells."""
    return workbook_of(path, {"a": rows})


def workbook_of(path, sheets):
    """Write the rows of several sheets, by name."""
    kind = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
    cell = {True: '<c t="inlineStr"><is><t>{}</t></is></c>', False: "<c><v>{}</v></c>"}
    root = f'<Relationship Id="r" Type="{kind}/officeDocument" Target="xl/workbook.xml"/>'
    links = "".join(f'<Relationship Id="{n}" Type="{kind}/worksheet" Target="worksheets/{n}.xml"/>' for n in sheets)
    listed = "".join(f'<sheet name="{name}" r:id="{name}"/>' for name in sheets)
    with zipfile.ZipFile(path, "w") as book:
        book.writestr("_rels/.rels", f"<Relationships>{root}</Relationships>")
        book.writestr("xl/_rels/workbook.xml.rels", f"<Relationships>{links}</Relationships>")
        book.writestr("xl/workbook.xml", f'<workbook xmlns:r="{kind}"><sheets>{listed}</sheets></workbook>')
        for name, rows in sheets.items():
            lines = ("".join(cell[isinstance(one, str)].format(one) for one in row) for row in rows)
            body = "".join(f"<row>{line}</row>" for line in lines)
            book.writestr(f"xl/worksheets/{name}.xml", f"<worksheet><sheetData>{body}</sheetData></worksheet>")
    return path


def series(trace, name="cpu_mean", unit=1):
    """Return the (second, value) of each window of usage, by pod."""
    usage = trace.table("usage")
    by_pod = {}
    for pod, *window in zip(
        column(usage, "subject_id"), column(usage, "t0", S), column(usage, name, unit), strict=True
    ):
        by_pod.setdefault(pod, []).append(tuple(window))
    return by_pod


def own_headers(trace):
    """List the headers that the import recorded without a meaning."""
    return [column.header for reading in trace.manifest.readings for column in reading.columns if not column.meaning]
