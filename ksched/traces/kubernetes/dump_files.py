"""Read the documents of a dump: files, folders and pipes, from kubectl get, cluster-info dump or a support bundle."""

from __future__ import annotations

import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import IO, Any

from ksched.common import limits
from ksched.common.documents import Document, decoded, each_document, load_documents
from ksched.common.documents.document import check_expansion
from ksched.common.files import opened
from ksched.errors import InputError
from ksched.objects import KubeObject
from ksched.objects.kinds import KINDS
from ksched.objects.manifests import WITHOUT_EFFECT
from ksched.objects.unmodelled import group_of
from ksched.traces.known_files import STANDARD_INPUT, dump_files_in, implied_kind, refuse_known_file
from ksched.traces.kubernetes.inventory import EXPORT
from ksched.traces.kubernetes.log_lines import numbered_lines
from ksched.traces.kubernetes.queueing_kinds import CONFIGURATION
from ksched.traces.kubernetes.reduction import at, namespace_of
from ksched.traces.kubernetes.request_uses import READ_FIELDS, summarize_programs
from ksched.traces.schema import SourceFile

_BLOCK = 1 << 20
_LOG_START = b"==== START logs for "
_TRAILER = b"Cluster info dumped to "
"""Older versions of ``kubectl cluster-info dump`` end their output with this line."""
_COMPLETE = {"ksched.dev/complete": "true"}


def completeness_mark(kind: type[KubeObject]) -> dict[str, Any]:
    """Build an item that says that a dump has all objects of a kind. To other programs it is an empty list."""
    return {"apiVersion": kind.API_VERSION, "kind": f"{kind.KIND}List", "metadata": _COMPLETE, "items": []}


class DumpFiles:
    """The files of one dump. The attributes other than ``where`` are complete once :meth:`documents` has ended.

    Attributes:
        where: The name of the whole dump in messages.
        sources: The files that were read.
        files: By kind, namespace and name, the file of each node and pod.
        bound_pods: By namespace and name, the node of each pod that has one, even if the pod cannot be parsed.
        repeated_nodes: A file with Nodes that another has too, as the dumps of two moments would.
        dumped_namespaces: How many namespaces ``kubectl cluster-info dump`` has listed; 0 for other dumps.
        budgets: The namespace and name of each PodDisruptionBudget, even if it cannot be parsed.
        complete_kinds: The kinds that a :func:`completeness_mark` vouches for.
        configuration: The manifests of Kueue's configuration and of NodePools, which have no models.
    """

    def __init__(self, paths: Sequence[Path], *, reads_programs: bool = False) -> None:
        self._reads_programs = reads_programs
        """Whether workloads get a summary of their environments and commands, which are slow to parse."""
        self._paths = list(dict.fromkeys(paths))
        self.where = ", ".join(map(_title, self._paths[:3]))
        if len(self._paths) > 3:
            self.where += f" and {len(self._paths) - 3:,} more"
        self.sources: list[SourceFile] = []
        self.files: dict[tuple[str, str, str], str] = {}
        self.bound_pods: dict[tuple[str, str], str] = {}
        self.repeated_nodes: str | None = None
        self.dumped_namespaces = 0
        self.budgets: set[tuple[str, str]] = set()
        self.complete_kinds: set[str] = set()
        self.configuration: list[dict[str, Any]] = []

    def documents(self) -> Iterator[Document]:
        """Yield the documents of all files. Raise InputError for a file that cannot be read."""
        for path in self._paths:
            if path.is_dir():
                files = list(dump_files_in(path))
                if not files:
                    raise InputError("has no JSON or YAML files with Kubernetes objects", where=str(path), hint=EXPORT)
                for file in files:
                    yield from self._read(file, str(file), is_named=False)
            elif path.is_file():
                refuse_known_file(path, "kubectl")
                yield from self._read(path, str(path), is_named=True)
            else:
                with _spooled(path) as file:
                    yield from self._read(file, _title(path), is_named=True)

    def _read(self, file: Path, title: str, *, is_named: bool) -> Iterator[Document]:
        """Read a file. One that the user has not named may hold other data, which is skipped."""
        kind = implied_kind(file)
        without = WITHOUT_EFFECT - READ_FIELDS if self._reads_programs else WITHOUT_EFFECT
        for document in _documents(file, title, without):
            _add_kind(document.data, kind)
            members = _members(document.data)
            if is_named or any("kind" in member for member in members):
                for member in members:
                    self._note(member, title)
                if document.data != []:
                    yield document
        self.sources.append(SourceFile.of(file))

    def _note(self, data: dict[str, Any], file: str, listed_kind: str = "") -> None:
        kind = str(data.get("kind", listed_kind))
        if self._reads_programs:
            summarize_programs(data, kind)
        if kind == "ReplicationControllerList":  # cluster-info dump prints one for each namespace, even if it is empty
            self.dumped_namespaces += 1
        if kind.endswith("List"):
            if at(data, "metadata") == _COMPLETE:
                self.complete_kinds.add(kind.removesuffix("List"))
            for item in _members(data.get("items")):
                self._note(item, file, kind.removesuffix("List"))
        elif (group_of(data.get("apiVersion")), str(data.get("kind"))) in CONFIGURATION:
            self.configuration.append(data)
        elif kind == "PodDisruptionBudget":
            self.budgets.add((namespace_of(data), str(at(data, "metadata.name") or "")))
        elif kind in ("Node", "Pod"):
            key = namespace_of(data), str(at(data, "metadata.name") or "")
            if kind == "Node" and self.files.get((kind, *key), file) != file:
                self.repeated_nodes = file
            self.files[kind, *key] = file
            if node := at(data, "spec.nodeName"):
                self.bound_pods[key] = str(node)


def _title(path: Path) -> str:
    return "standard input" if path == STANDARD_INPUT else str(path)


def _members(data: Any) -> list[dict[str, Any]]:
    """List the maps that a value is or holds."""
    values = data if isinstance(data, list) else [data]
    return [value for value in values if isinstance(value, dict)]


def _add_kind(data: Any, kind: str | None) -> None:
    """Complete the lists and objects that older tools print without a kind, by their link or their file's name."""
    for member in _members(data):
        if "kind" in member or "metadata" not in member:
            continue
        if "items" not in member:
            if kind:
                member.update(kind=kind, apiVersion=KINDS[kind].API_VERSION)
        elif link := at(member, "metadata.selfLink"):
            resource = str(link).rpartition("/")[2]
            member["kind"] = f"{implied_kind(Path(resource)) or resource}List"
        elif kind:
            member["kind"] = f"{kind}List"


def _documents(file: Path, title: str, without: frozenset[str]) -> Iterator[Document]:
    check_expansion(file)
    if _has_logs(file):
        text = decoded(b"".join(_without_logs(file)), "dump", title)
        yield from load_documents(text, title, without=without)
    else:
        yield from each_document(file, "dump", title, without=without)


def _has_logs(path: Path) -> bool:
    """Return whether a line starts the log of a container, in any encoding of Unicode."""
    marker = b"\n" + _LOG_START
    text = b""
    with opened(path) as file:
        for block in iter(partial(file.read, _BLOCK), b""):
            text = text[-len(marker) :] + block.replace(b"\0", b"")
            if marker in text:
                return True
    return False


def _without_logs(path: Path) -> Iterator[bytes]:
    """Blank the logs that ``kubectl cluster-info dump`` prints between its lists, so that lines keep their numbers."""
    end = None
    previous = 0
    for number, line in numbered_lines(path):
        if end is not None:
            if line.rstrip().endswith(end):  # a log need not end with a line break
                end = None
        elif line.startswith(_LOG_START):
            end = line.rstrip().replace(b"START", b"END", 1)
        elif not line.startswith(_TRAILER):
            yield b"\n" * (number - previous - 1) + line
            previous = number
    if end is not None:
        problem = "is cut off in the log of a container, so pods may be missing"
        raise InputError(problem, where=f"{path}:{number}", hint="dump the cluster again")


@contextmanager
def _spooled(pipe: Path) -> Iterator[Path]:
    """Copy a pipe to a private temporary file, since a dump is read more than once. Errors name the pipe."""
    title = _title(pipe)
    with ExitStack() as stack:
        file = Path(stack.enter_context(tempfile.TemporaryDirectory()), Path(title).name)
        try:
            if pipe != STANDARD_INPUT:
                _copy(stack.enter_context(pipe.open("rb")), file, title)
            elif sys.stdin is None or sys.stdin.isatty():
                raise InputError("is not a pipe or a file", where=title, hint="pipe kubectl's output into this command")
            else:
                _copy(sys.stdin.buffer, file, title)
        except OSError as error:
            raise InputError(f"cannot be read: {error.strerror}", where=title) from None
        try:
            yield file
        except InputError as error:
            where = (error.where or title).replace(str(file), title)
            raise InputError(error.message, where=where, hint=error.hint) from None


def _copy(stream: IO[bytes], path: Path, title: str) -> None:
    with path.open("wb") as file:
        file.writelines(limits.bounded_blocks(stream, title))
