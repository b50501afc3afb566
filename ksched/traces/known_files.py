"""Recognize kinds of files by their beginning, and name the right command for one that was given to another."""

from __future__ import annotations

import glob
import json
import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from ksched.common.files import opened
from ksched.common.shell import quoted
from ksched.errors import InputError
from ksched.objects.kinds import KINDS
from ksched.traces.trace import MANIFEST

STANDARD_INPUT = Path("-")
SINFO_HINT = "export with: sinfo -a -N -o '%N|%R|%c|%m|%G|%f'"
_TO_CSV = "ksched does not read it; convert it to CSV with the columns job, submit, start, end, nodes, cpu, memory, gpu"
_NUMBER = r"-?[\d.]+"
_IMPORT = "run: ksched traces import FILE"
_FROM_CLUSTER = (
    "it lacks what the scheduler reads; for the cluster as it is, run: ksched snapshot -o cluster.json; "
    "for its pods over time: ksched record"
)
FROM_PROMETHEUS = (
    "read the history from the server: ksched traces convert prometheus --data URL --initial cluster.json -o history; "
    "ksched snapshot writes cluster.json"
)
_PBS_RECORD = r"\d\d/\d\d/\d{4} [\d:.]{8,};[A-Za-z];[^;\n]*;"

PBS_LOG = "a PBS or Torque accounting log"
GRID_ENGINE_LOG = "a Grid Engine accounting file"
QACCT = "the output of Grid Engine's qacct -j"
CONDOR_LONG = "an HTCondor job history"
CONDOR_JSON = "an HTCondor job history in JSON"
SACCT_JSON = "the output of sacct --json"


class _Kind(NamedTuple):
    """A kind of file: a pattern for its beginning, what to do with it, and the inputs that accept it."""

    title: str
    pattern: str
    hint: str
    read_as: tuple[str, ...] = ()


def _convert(name: str) -> str:
    return f"run: ksched traces convert {name} --data FILE -o DIR"


_KINDS = (
    _Kind(PBS_LOG, rf"\A\s*{_PBS_RECORD}|^{_PBS_RECORD}(user|queue)=", _IMPORT, ("jobs",)),
    _Kind(GRID_ENGINE_LOG, r"^[\w.-]+(:[^:\n]*){4}:\d+:[^:\n]*:-?\d+:\d{10,16}(:\d+){4}:", _IMPORT, ("jobs",)),
    _Kind(QACCT, r"^qname\s.*\n(.*\n){0,20}jobnumber\s+\d", _IMPORT, ("jobs",)),
    _Kind(CONDOR_LONG, r"^(ClusterId|QDate|CompletionDate) = \d", _IMPORT, ("jobs",)),
    _Kind(
        SACCT_JSON,
        r'\A[\s\[]*\{(?s:.*)("allocation_nodes"\s*:|"command"\s*:\s*\[\s*"[^"]*\bsacct")',
        _IMPORT,
        ("jobs",),
    ),
    _Kind(CONDOR_JSON, r'\A[\s\[]*\{(?s:.*)"(ClusterId|QDate|CompletionDate)"\s*:', _IMPORT, ("jobs",)),
    _Kind(
        "an HTCondor job event log",
        r"\A\s*0\d\d \(\d+\.\d+\.\d+\) \d",
        "export the jobs with condor_history -long, and import that",
    ),
    _Kind("the output of PBS qstat", r"^Job Id: \d|^Job [iI][dD] +(Name +User +Time Use|Username +Queue)", _TO_CSV),
    _Kind("an LSF log (lsb.acct or lsb.events)", r'^"(JOB_[A-Z_2]+|MBD_START)" +"\d', _TO_CSV),
    _Kind("LSF's report on a job", r"^Sender: LSF System <", _TO_CSV),
    _Kind("the output of LSF bjobs or bacct", r"^JOBID +USER +STAT +QUEUE|^Job <\d[^>]*>,", _TO_CSV),
    _Kind(
        "a log in the Standard Workload Format (SWF)",
        rf"\A(;.*\n|\s*\n)*[ \t]*\d+([ \t]+{_NUMBER}){{17}}|^; *Max(Jobs|Nodes|Procs):",
        _convert("swf"),
        ("swf",),
    ),
    _Kind("a slurm.conf or the output of scontrol show nodes", r"^NodeName=\S", f"for the nodes, {SINFO_HINT}"),
    _Kind("the output of scontrol show jobs", r"^JobId=\d", "export the jobs with sacct -P, and import that"),
    _Kind(
        "Slurm sacct output",
        r"(?i)\A(?=.*\bJobID(Raw)?\b)(?=.*\b(AllocTRES|ReqTRES|AllocCPUS|NNodes|Elapsed)\b)",
        _IMPORT,
        ("jobs",),
    ),
    _Kind(
        "Slurm sinfo output",
        r"\A(?!.*(?i:job|submit|start))(?=.*\b(NODELIST|HOSTNAMES)\b)",
        "run: ksched traces import JOBS --nodes FILE",
        ("nodes",),
    ),
    _Kind("a recording of a cluster", r'\A\s*\{.*"ksched\.dev/recording/', _convert("recording"), ("recording",)),
    _Kind("a Kubernetes audit log", r'\A\s*\{.*"audit\.k8s\.io/', _convert("audit-log"), ("audit-log",)),
    _Kind(
        "Kubernetes objects, as kubectl prints them",
        r'\A(\s*+((```|//|#).*|---))*+\s*[{[](?s:.*)"apiVersion"\s*:(?!\s*"kubescheduler)'
        r"|^(- )?apiVersion: +(?!kubescheduler)"
        r'|\A\s*\{\s*("kind"\s*:\s*"\w*List"|"items"\s*:)|\A\s*(kind: +\w*List$|items:)'
        r'|\A\s*\{\s*"metadata"\s*:\s*\{\s*"selfLink"'
        r"""|\A(\s*+(#.*|---))*+[\s[-]*+\{[^{}]*?\bapiVersion: ++(?!["']?kubescheduler)""",  # YAML in flow style
        f"for nodes and pods, {_convert('kubectl')}",
        ("kubectl", "audit-log", "simkube"),
    ),
    _Kind(
        "the output of kubectl get or top",
        r"\A(.*\n){0,3}(NAMESPACE +)?NAME +"
        r"((READY|STATUS|COMPLETIONS|DESIRED) (?!.*(?i:cpu|mem)).*\bAGE\b|CPU\(cores\) +(CPU\(?%|MEMORY\(bytes\)))",
        _FROM_CLUSTER,
    ),
    _Kind("the output of kubectl describe", r"^Name: +\S+\n(.*\n){0,8}(Labels|Roles|Namespace): +\S", _FROM_CLUSTER),
    _Kind(
        "a scrape of Prometheus metrics",
        r"^# (HELP|TYPE) [a-z]\w*_\w+ |^kube_\w+\{\w+=.*\} \S+( \d+)?$",
        FROM_PROMETHEUS,
    ),
    _Kind("the response to a Prometheus query", r'\A\s*\{(?s:.{0,200})"resultType"\s*:', FROM_PROMETHEUS),
    _Kind("a Batsim workload", r'\A\s*\{(?s:.*)"(nb_res|subtime)"\s*:', _convert("batsim"), ("batsim",)),
    _Kind("an experiment file", r"^(axes|trace): *($|\{)", "run: ksched compare FILE", ("experiment",)),
)
_KIND_OF_FILE = {model.PLURAL: kind for kind, model in KINDS.items()} | {
    "pvs": "PersistentVolume",
    "pvcs": "PersistentVolumeClaim",
}
"""By the name of a file or its folder, without hyphens."""
_DUMP_SUFFIXES = (".json", ".yaml", ".yml")
_TABLE_SUFFIXES = (".csv", ".tsv", ".parquet", ".xlsx")
_EXPERIMENT_KEY = re.compile(r"""(^|[{,])[ \t]*["']?(name|axes|trace)["']?[ \t]*:""", re.MULTILINE)
_BUNDLE = "cluster-resources"
"""The folder of a Troubleshoot support bundle that has the cluster's objects."""
_IRRELEVANT = (
    "configmaps",
    "custom-resource-definitions",
    "custom-resources",
    "events",
    "image-pull-secrets",
    "secrets",
)
_OWN_FILES = (MANIFEST, "experiment.yaml")
"""A folder with one of these is a trace, an experiment or its results."""
_DUMP_DEPTH = 4
"""How deep a folder is searched to decide whether it is a dump. It may be a whole home directory."""


def refuse_known_file(path: Path, expected: str) -> None:
    """Raise InputError if a file is of a known kind other than the expected one.

    Args:
        path: A file or folder that exists.
        expected: "jobs", "nodes", "trace", "experiment" or the name of a trace format.
    """
    if path.is_dir():
        if expected in ("jobs", "nodes") and (path / MANIFEST).is_file():
            hint = f"run: ksched compare {quoted(path)}; for its nodes, ksched traces edit TRACE --nodes {quoted(path)}"
            raise InputError("is a trace already, not a table", where=str(path), hint=hint)
        return
    if expected in ("jobs", "trace", "experiment", "kubectl") and _is_tar(path):
        raise InputError("is a tar archive", where=str(path), hint=f"unpack it first: tar xf {quoted(path)}")
    kind = _kind_of(path)
    if kind is not None and expected not in kind.read_as:
        raise InputError(f"is {kind.title}", where=str(path), hint=kind.hint.replace("FILE", quoted(path)))


def is_cluster_dump(path: Path) -> bool:
    """Return whether this is a file of Kubernetes objects, as kubectl prints them, or a folder with such files."""
    if path.is_dir():
        return any(map(_has_objects, dump_files_in(path, _DUMP_DEPTH)))
    return path.is_file() and _has_objects(path)


def is_job_table(path: Path) -> bool:
    """Return whether a path is meant as a job table or an accounting log, rather than an experiment, trace or dump."""
    if path.is_dir() or is_pipe(path):
        return False
    name = path.name.lower().removesuffix(".gz")
    if not path.is_file():
        return name.endswith(_TABLE_SUFFIXES) and ":" not in name  # FORMAT:NAME is a public trace
    if kind := _kind_of(path):
        return "jobs" in kind.read_as
    if name.endswith(_TABLE_SUFFIXES):
        return True
    if name.endswith((*_DUMP_SUFFIXES, ".py")):
        return False
    # Both tables and experiment files may have any other suffix, or none.
    return not _EXPERIMENT_KEY.search(_beginning(path))


def expand_wildcards(paths: Iterable[Path]) -> list[Path]:
    """Replace each pattern by its files in the order of their names, since the shells of Windows do not."""
    expanded = []
    for path in paths:
        if os.path.exists(path) or not glob.has_magic(str(path)):
            expanded.append(path)
        elif matches := sorted(glob.glob(str(path))):
            expanded += map(Path, matches)
        else:
            raise InputError("no file matches this pattern", where=str(path))
    return expanded


def dump_paths(source: object) -> list[Path]:
    """List the parts of a dump: a file or folder of objects, a pipe, or several paths. Other sources have none."""
    parts = source if isinstance(source, list | tuple) else [source]
    paths = [Path(part) for part in parts if isinstance(part, str | os.PathLike)]
    if len(paths) < len(parts):
        return []
    if len(paths) == 1 and not (is_pipe(paths[0]) or is_cluster_dump(paths[0])):
        return []
    return paths


def is_pipe(path: Path) -> bool:
    """Return whether this is standard input or another pipe, which can be read only once."""
    return path == STANDARD_INPUT or path.is_fifo()


def dump_files_in(folder: Path, depth: int | None = None) -> Iterator[Path]:
    """Yield the files under a folder whose beginning or name says that they have Kubernetes objects, by name."""
    for parent, folders, names in os.walk(folder):
        if not set(names).isdisjoint(_OWN_FILES):
            folders.clear()
            continue
        if _BUNDLE in folders:
            folders[:] = [_BUNDLE]
            continue
        folders[:] = sorted(name for name in folders if _is_relevant(Path(parent, name)))
        if len(Path(parent).relative_to(folder).parts) == depth:
            folders.clear()
        for name in sorted(names):
            file = Path(parent, name)
            is_data = name.lower().removesuffix(".gz").endswith(_DUMP_SUFFIXES) and file.is_file()
            if is_data and _is_relevant(file) and (implied_kind(file) or _has_objects(file)):
                yield file


def implied_kind(file: Path) -> str | None:
    """Return the kind that a file is named after, as ``shop/pods.json`` and a bundle's ``pods/shop.json`` are."""
    name = file.name.partition(".")[0]
    if file.parent.parent.name == _BUNDLE:
        name = file.parent.name
    return _KIND_OF_FILE.get(name.replace("-", ""))


def _is_relevant(path: Path) -> bool:
    """Skip hidden files and a bundle's other kinds. Elsewhere, a name such as ``events`` may be a namespace's."""
    return not path.name.startswith(".") and not (path.parent.name == _BUNDLE and path.stem in _IRRELEVANT)


def _has_objects(file: Path) -> bool:
    kind = _kind_of(file)
    if kind is None:
        return _BUNDLE in file.parts and implied_kind(file) is not None
    return kind.read_as[:1] == ("kubectl",) and not _is_tar(file)


def _is_tar(path: Path) -> bool:
    with opened(path) as file:
        return file.read(265)[257:] in (b"ustar\x0000", b"ustar  \x00")


def title_of(path: Path) -> str | None:
    """Return the title of a file's kind, such as :data:`PBS_LOG`; None if it is of no known kind."""
    kind = _kind_of(path)
    return kind.title if kind else None


def _kind_of(path: Path) -> _Kind | None:
    text = _beginning(path)
    return next((kind for kind in _KINDS if re.search(kind.pattern, text, re.MULTILINE)), None)


def _beginning(path: Path) -> str:
    with opened(path) as file:
        start = file.read(1 << 14)
    return start.decode(json.detect_encoding(start), "replace").replace("\r", "")
