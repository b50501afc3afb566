"""Keep what a report has measured of each run, so that the next one measures only the runs that changed.

The file is valid for one version of ksched's code and of the experiment's keys, such as ``energy``. It has an entry for
each hash of a run's files, and only what the last report used. It is compressed JSON and no pickle, since result
directories are shared.
"""

from __future__ import annotations

import hashlib
import json
import zlib
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, TypeVar, cast

import numpy as np

from ksched.common.cache_files import code_digest, read_cached, write_cached_among_files
from ksched.common.files import file_sha256
from ksched.report.data.results import Results, Run

FILE = "measurements.cache"
_QUESTION_KEYS = ("name", "question", "axes", "baseline", "focus", "primary", "limits", "risk_limits")
"""The keys of an experiment that choose what is compared, and change no value of a run."""
_COLLECTIONS = {"dict": dict, "tuple": tuple, "frozenset": frozenset}
T = TypeVar("T")


class Measurements:
    """The measurements of a result directory. :func:`kept` uses them for the runs of ``results``."""

    def __init__(self, results: Results) -> None:
        self._path = results.directory / FILE
        settings = {key: value for key, value in results.experiment.items() if key not in _QUESTION_KEYS}
        self._version = code_digest() + ascii(settings)
        content = read_cached(self._path, self._version)
        stored = {} if content is None else json.loads(zlib.decompress(content))
        self._by_folder: dict[Path, RunMeasurements] = {}
        for folder in {run.path for run in results.finished}:
            digest = _files_digest(folder)
            self._by_folder[folder] = RunMeasurements(digest, stored.get(digest, {}))
        runs = tuple(replace(run, _measurements=self._by_folder[run.path]) for run in results.finished)
        self.results = replace(results, finished=runs)

    def save(self) -> None:
        """Replace the file by the measurements that were used, if it can be written."""
        used = {run.digest: run.used for run in self._by_folder.values()}
        write_cached_among_files(self._path, self._version, zlib.compress(json.dumps(used, sort_keys=True).encode()))


class RunMeasurements:
    """The measurements of the run whose files have the hash ``digest``, as JSON by the hashes of their keys."""

    def __init__(self, digest: str, stored: Mapping[str, str]) -> None:
        self.digest = digest
        self.stored = stored
        self.used: dict[str, str] = {}


def kept(run: Run, key: object, measure: Callable[[], T]) -> T:
    """Return the result of ``measure``, from an earlier call if the run has :class:`Measurements`.

    Args:
        run: The run or window that is measured.
        key: The measurement's name, and all else that it depends on, such as bin edges or a second run.
        measure: ksched's own code, since a user's may read anything. It returns numbers, strings, arrays, and
            collections of them. A named tuple may come back as a plain one.
    """
    measurements = run._measurements
    if measurements is None:
        return measure()
    if run._missed_faults:  # a further seed may reach one
        key = (key, "missed faults")
    timeline = run._shared and run._shared.first.run_id
    name = hashlib.sha256(json.dumps([run.replicate, timeline, _encode(key)]).encode()).hexdigest()[:24]
    text = measurements.used.get(name) or measurements.stored.get(name) or json.dumps(_encode(measure()))
    measurements.used[name] = text
    return cast(T, _DECODER.decode(text))


def was_measured(run: Run) -> bool:
    """Return whether an earlier report has left measurements of a run."""
    return run._measurements is not None and bool(run._measurements.stored)


def _files_digest(folder: Path) -> str:
    hashes = []
    for path in sorted(folder.iterdir()):
        with suppress(OSError):  # whatever needs this file reports the error
            hashes.append((path.name, file_sha256(path)))
    return hashlib.sha256(ascii(hashes).encode()).hexdigest()


def _encode(value: Any) -> Any:
    """Turn each value that JSON would not restore into a map from its type to its content."""
    if type(value) in (str, float, int):
        return value
    if isinstance(value, np.ndarray | np.generic):
        return {"numpy": [value.dtype.str, value.shape, value.tolist()]}
    if isinstance(value, Run):  # only in keys
        assert value._measurements is not None
        return {"run": [value._measurements.digest, value.replicate]}
    if isinstance(value, Mapping):
        return {"dict": [[_encode(key), _encode(item)] for key, item in value.items()]}
    if isinstance(value, frozenset):
        return {"frozenset": list(map(_encode, sorted(value)))}
    if isinstance(value, tuple):
        return {"tuple": list(map(_encode, value))}
    if isinstance(value, list):
        return list(map(_encode, value))
    return value


def _decode(tagged: dict[str, Any]) -> Any:
    ((name, content),) = tagged.items()
    if name == "numpy":
        dtype, shape, values = content
        return np.array(values, dtype).reshape(shape)[()]
    return _COLLECTIONS[name](content)


_DECODER = json.JSONDecoder(object_hook=_decode)
