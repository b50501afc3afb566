"""Turn the JSON that Jaeger and Prometheus export into rows of calls."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from ksched.common.files import opened
from ksched.errors import InputError
from ksched.traces.rows import TableRows
from ksched.traces.table_reader.table_files import rows_of

_JSON = re.compile(r'[\s\[]*\{\s*"')
_HINT = "expected a list of calls, Jaeger's /api/dependencies, or the response to a Prometheus query"


def read_json_rows(path: Path) -> TableRows | None:
    """Read a JSON file of calls; None if the file is not JSON."""
    if not path.is_file():
        return None
    with opened(path) as file:
        start = file.read(256)
        if not _JSON.match(start.decode(json.detect_encoding(start), "ignore")):
            return None
        content = start + file.read()
    try:
        document = json.loads(content)
    except ValueError as error:
        raise InputError(f"is not valid JSON: {error}", where=str(path), hint=_HINT) from None
    try:
        records = list(_records(document))
    except (KeyError, TypeError, ValueError):
        records = []
    if not records or "spans" in records[0]:
        raise InputError("is JSON without a list of calls", where=str(path), hint=_HINT)
    return replace(rows_of(records, (), called=str(path), has_options=False), decimal="point")


def _records(document: Any) -> Iterator[dict[str, Any]]:
    data = document["data"] if isinstance(document, dict) else document
    if isinstance(data, list):
        yield from map(dict, data)
        return
    for series in data["result"]:
        samples = series["values"] if "values" in series else [series["value"]]
        for time, value in samples:
            if value != "NaN":
                yield {**series["metric"], "timestamp": time, "value": value}
