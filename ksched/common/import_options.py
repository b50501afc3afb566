"""The options for importing a job table, declared once for commands, experiment files and ``ksched.evaluate``.

Each is a keyword of :func:`ksched.traces.from_jobs`. This module imports no library, since ``ksched --help`` reads it.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.shell import quoted
from ksched.errors import InputError, PluginError

EVERY_COLUMN = "*"
"""Among the ``drop_columns``, it stands for all own columns."""


class ImportOption(NamedTuple):
    """A keyword of ``from_jobs``, which is also a key of a trace in an experiment file.

    Attributes:
        key: The keyword.
        type: ``Path``, ``str``, a list of either, ``dict[str, str]``, ``bool``, or ``bool | None`` if it is inferred.
        description: What it sets, as a phrase.
        metavar: The example of a value in a command's help.
        flag: The name of its flag without dashes, if that is not the key.
        prefix: What precedes its names in a flag that it shares, as in ``--column nodes.cpu=COLUMN``.
    """

    key: str
    type: Any
    description: str
    metavar: str | None = None
    flag: str = ""
    prefix: str = ""

    @property
    def parameter(self) -> str:
        """The name of its flag as a parameter of a command."""
        return (self.flag or self.key).replace("-", "_")

    @property
    def names_files(self) -> bool:
        """Whether its value is a path or a list of paths. In Python, these may be tables in memory."""
        return self.type in (Path, list[Path])


_BY_NAME = dict[str, str]
IMPORT_OPTIONS = {
    option.key: option
    for option in (
        ImportOption(
            "nodes", Path, "node table or sinfo output; default: the workload's own, or proposed nodes", "FILE"
        ),
        ImportOption("usage", list[Path], "table of the pods' measured usage", "FILE"),
        ImportOption(
            "run_times", Path, "matrix of seconds, with a row for each job and a column for each node", "FILE"
        ),
        ImportOption("edges", Path, "table of dependencies: source, target, and transfer_s or bytes", "FILE"),
        ImportOption("bandwidth", str, "speed at which the bytes of the edges are sent", "10MB/s"),
        ImportOption("signals", list[Path], "table of carbon intensity, prices or other values over time", "FILE"),
        ImportOption("move_jobs", bool, "move the jobs by whole days to the start of signals that have other dates"),
        ImportOption("columns", _BY_NAME, "select a column that is not recognized by name", "cpu=COLUMN", "column"),
        ImportOption("node_columns", _BY_NAME, "like `columns`, for the nodes", flag="column", prefix="nodes."),
        ImportOption("usage_columns", _BY_NAME, "like `columns`, for the usage", flag="column", prefix="usage."),
        ImportOption("units", _BY_NAME, "unit of a column, such as 5min, or time for an own one", "memory=GiB", "unit"),
        ImportOption("node_units", _BY_NAME, "like `units`, for the nodes", flag="unit", prefix="nodes."),
        ImportOption("usage_units", _BY_NAME, "like `units`, for the usage", flag="unit", prefix="usage."),
        ImportOption(
            "record_start", str, "date from which the table has all jobs; default: inferred for sacct", "DATE|first"
        ),
        ImportOption("time_format", str, "date format, such as '%d.%m.%Y %H:%M'", "FORMAT"),
        ImportOption("timezone", str, "zone of times without an offset, such as Asia/Shanghai", "ZONE"),
        ImportOption("decimal", str, "decimal mark; default: inferred per column", "point|comma"),
        ImportOption("gangs", bool, "gang-schedule the pods of each job"),
        ImportOption(
            "totals", list[str], "a request that is the total over the pods of a row, or none", "gpu", "total"
        ),
        ImportOption("preempt", bool | None, "whether higher priorities preempt; default: inferred"),
        ImportOption("drop_faulty", bool, "drop invalid rows, and dependencies on missing jobs"),
        ImportOption(
            "drop_columns",
            list[str],
            "a column that is not kept for plugins, nor named as unused; * for all",
            "NAME",
            "drop-column",
        ),
    )
}
CLUSTER_OPTIONS = (
    *("nodes", "node_columns", "node_units", "signals", "move_jobs"),
    *("time_format", "timezone", "decimal", "drop_faulty", "drop_columns"),
)
"""Those that describe the cluster, or how its tables are read. They apply to any workload, and not only to a table."""


TABLE_FLAGS = {option.parameter: option for option in IMPORT_OPTIONS.values() if not option.prefix}
"""By the name of its parameter, the option that each flag sets if its value has no prefix."""


def prefixes(option: ImportOption) -> dict[str, str]:
    """Map the prefixes in an option's flag to the keys that they select."""
    sharing = (other for other in IMPORT_OPTIONS.values() if other.parameter == option.parameter)
    return {other.prefix: other.key for other in sharing if other.prefix}


def with_flag(options: Mapping[str, Any], flag: str, text: str) -> dict[str, Any]:
    """Return the keywords of ``from_jobs`` after one more flag with a value, such as ``--unit nodes.memory=GiB``."""
    option = TABLE_FLAGS[flag.removeprefix("--").replace("-", "_")]
    if option.type == list[str]:
        earlier = options.get(option.key, ())
        return {**options, option.key: [earlier, text] if isinstance(earlier, str) else [*earlier, text]}
    if option.type != _BY_NAME:
        return {**options, option.key: text}
    meaning, equals, value = text.partition("=")
    if not equals:
        raise InputError(f"{flag} {text}: expected MEANING=VALUE", hint=f"for example {option.metavar}")
    keys = prefixes(option) | {"": option.key}
    prefix = next(filter(meaning.startswith, keys))
    pair = {meaning.removeprefix(prefix).strip(): value.strip()}
    return {**options, keys[prefix]: {**(options.get(keys[prefix]) or {}), **pair}}


def undeclared_time(header: str) -> PluginError:
    """Make the error for code that reads a column of which nobody has said whether it has times."""
    text = f'the column "{header}" follows the submission times, which this run has on another clock than the table'
    as_time, as_number = (quoted(f"{header}={kind}") for kind in ("time", "number"))
    return PluginError(text, hint=f"give --unit {as_time} to move it with its job, or --unit {as_number} to keep it")
