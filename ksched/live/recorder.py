"""List and watch a cluster into a recording, with one thread and one ``kubectl get --raw`` for each kind."""

from __future__ import annotations

import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlencode

from ksched.common.warning_record import warning_line
from ksched.errors import InputError
from ksched.live.kubectl import UNREADABLE, Kubectl, answers, error_lines, other_kinds, remedy
from ksched.live.recording_file import Key, RecordingFile, key_of, name_of
from ksched.traces.kubernetes.queueing_kinds import CONFIGURATION, JOB, KUEUE_WORKLOAD, SUBMISSIONS, GroupKind
from ksched.traces.kubernetes.reduction import KINDS, Json, at

MARK_S = 30.0
RETRY_S = (0.5, 1.0, 2.0, 4.0, 8.0)
"""The pauses after consecutive failures. The last one repeats."""
_PAGE = 500
_WATCH_S = 300
"""The api-server ends a watch after this time, which also ends the kubectl of a recorder that was killed."""
_PATIENCE_S = _WATCH_S + 60
DISCOVERED_KINDS = tuple(kind for kind in (*SUBMISSIONS, *CONFIGURATION) if kind != JOB)
"""The kinds that a cluster may lack, or serve in any version."""
_IN_EVERY_KUEUE = ("Workload", "ClusterQueue", "LocalQueue", "ResourceFlavor")


class ServedKind(NamedTuple):
    """A kind in the version that is recorded."""

    api_version: str
    kind: str
    plural: str

    @property
    def group_kind(self) -> GroupKind:
        """The kind without its version."""
        return GroupKind(self.api_version.rpartition("/")[0], self.kind)

    @property
    def name(self) -> str:
        """Its name in a recording."""
        return name_of(self.group_kind)

    def path(self, **query: object) -> str:
        """Return the path of its objects in all namespaces."""
        return f"/{'apis' if '/' in self.api_version else 'api'}/{self.api_version}/{self.plural}?{urlencode(query)}"


_PODS = ServedKind("v1", "Pod", "pods")
_REQUIRED = (ServedKind("v1", "Node", "nodes"), _PODS)


class _Failure(InputError):
    """A request failed."""

    @property
    def has_expired(self) -> bool:
        """Whether the api-server does not have the resource version of a watch or of a continue token."""
        return any(text in self.message for text in ("(Expired)", "(Gone)", "Too large resource version"))


class _Expired(Exception):
    """The api-server no longer has the changes since a resource version."""


def recorded_kinds() -> list[ServedKind]:
    """List the recorded kinds that every cluster has."""
    others = [ServedKind(kind.API_VERSION, kind.KIND, kind.PLURAL) for kind in other_kinds() if kind.KIND in KINDS]
    return [*_REQUIRED, *others]


def _left_out(kind: ServedKind, message: str) -> str:
    warning = warning_line(f"{kind.plural} are left out: {message}")
    if "(Forbidden)" not in message:
        return warning
    rule = f'{{apiGroups: ["{kind.group_kind.group}"], resources: [{kind.plural}], verbs: [get, list, watch]}}'
    return f"{warning}\n  add this rule to your ClusterRole, and run the command again: {rule}"


class _Requests:
    """Runs kubectl, and ends all that still run when it is stopped."""

    def __init__(self, kubectl: Kubectl) -> None:
        self.stopped = threading.Event()
        self._command = kubectl.get
        self._prefix = kubectl.raw_prefix()
        self._running: set[subprocess.Popen[bytes]] = set()
        self._lock = threading.Lock()

    def lines(self, path: str) -> Generator[bytes]:
        """Yield the lines of a response as they arrive. Raise _Failure if kubectl fails or hangs."""
        where = f"kubectl get --raw {path.partition('?')[0]}"
        with tempfile.TemporaryFile() as errors:  # a second pipe could fill up unread
            with self._lock:
                if self.stopped.is_set():
                    raise _Failure("stopped", where=where)
                try:
                    asked = [*self._command, "--raw", self._prefix + path]
                    process = subprocess.Popen(asked, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors)
                except OSError as error:
                    raise _Failure(f"{self._command[0]} cannot be run: {error.strerror}", where=where) from None
                self._running.add(process)
            watchdog = threading.Timer(_PATIENCE_S, process.kill)
            watchdog.daemon = True
            with process:
                try:
                    watchdog.start()
                    yield from process.stdout or ()
                    process.wait()
                finally:
                    watchdog.cancel()
                    process.kill()
                    with self._lock:
                        self._running.discard(process)
            if process.returncode:
                errors.seek(0)
                message = "\n".join(error_lines(errors.read())) or f"ended with exit code {process.returncode}"
                raise _Failure(message, where=where, hint=remedy(message, "get, list and watch"))

    def get(self, path: str) -> Json:
        """Fetch one document."""
        return _document(b"".join(self.lines(path)), path)

    def stop(self) -> None:
        with self._lock:
            self.stopped.set()
            for process in self._running:
                process.kill()


def _document(output: bytes, path: str) -> Json:
    where = f"kubectl get --raw {path.partition('?')[0]}"
    with suppress(InputError):  # its message would quote the text, which may be sensitive
        if isinstance(found := next(answers(output, where), None), dict):
            return found
    raise _Failure("the response is cut off or is not JSON", where=where)


def _discover(requests: _Requests, kinds: Sequence[GroupKind]) -> dict[GroupKind, ServedKind]:
    """Find the kinds that the cluster serves. It lists the versions of a group in the order of its preference."""
    served: dict[GroupKind, ServedKind] = {}
    for group in requests.get("/apis").get("groups") or ():
        for version in group["versions"]:
            wanted = [kind for kind in kinds if kind.group == group["name"] and kind not in served]
            if not wanted:
                break
            resources = requests.get(f"/apis/{version['groupVersion']}").get("resources") or ()
            plurals = {resource["name"] for resource in resources}
            for kind in wanted:
                if kind.plural in plurals:
                    served[kind] = ServedKind(version["groupVersion"], kind.kind, kind.plural)
    return served


def _optional_kinds(requests: _Requests, report: Callable[[str], None]) -> list[ServedKind]:
    """List the served ones of :data:`DISCOVERED_KINDS`, and warn if only a part of Kueue is there."""
    try:
        served = _discover(requests, DISCOVERED_KINDS)
    except _Failure as failure:
        if not UNREADABLE.match(failure.message):
            raise
        text = (
            f"NodePools, Kueue's objects and PodGroups are left out: {failure.message}\n"
            '  finding them needs this rule in your ClusterRole: {nonResourceURLs: [/apis, "/apis/*"], verbs: [get]}'
        )
        report(warning_line(text))
        return []
    group = KUEUE_WORKLOAD.group
    names = {kind.kind for kind in served if kind.group == group}
    missing = [name for name in _IN_EVERY_KUEUE if name not in names]
    if names and missing:
        text = f"the cluster serves {group} without {', '.join(missing)}: check that Kueue is fully installed"
        report(warning_line(text))
    return list(served.values())


class _Watcher:
    """Keeps one kind up to date. ``is_behind`` holds from a failure until the api-server answers again."""

    def __init__(
        self, kind: ServedKind, requests: _Requests, file: RecordingFile, report: Callable[[str], None]
    ) -> None:
        self.kind, self._requests, self._file, self._report = kind, requests, file, report
        self.is_behind, self.has_tried = True, False
        self._heard = file.interrupted
        """When the file was last known to be up to date; None before the first list."""
        self._has_watched = False
        self.problem: str | None = None
        """The last failure, while it is behind."""

    def run(self) -> None:
        """Watch until stopped. Raise InputError if nodes or pods are forbidden from the start."""
        failures, stopped = 0, self._requests.stopped
        while not stopped.is_set():
            began = time.monotonic()
            try:
                if self.is_behind:
                    self.catch_up()
                    if failures and self.kind == _PODS:
                        self._report("connected again")
                    failures = 0
                self._watch()
            except _Expired:
                self._file.advance(self.kind.name, "")
                self.is_behind = True
            except _Failure as failure:
                # Ctrl-C reaches kubectl too, which is no failure.
                if stopped.wait(RETRY_S[min(failures, len(RETRY_S) - 1)]):
                    return
                if not self._has_watched and UNREADABLE.match(failure.message):
                    if self.kind in _REQUIRED:
                        raise
                    self._report(_left_out(self.kind, failure.message))
                    self.has_tried = True
                    return
                if not failures and self.kind == _PODS:
                    self._report(warning_line(f"disconnected, trying again: {failure.message}"))
                if "(NotFound)" in failure.message:
                    self._follow_upgrade()
                self.problem = failure.message
                self.is_behind, self.has_tried, failures = True, True, failures + 1
            stopped.wait(began + RETRY_S[0] - time.monotonic())

    def _follow_upgrade(self) -> None:
        """Change to a version that is still served."""
        kind = self.kind.group_kind
        if kind in DISCOVERED_KINDS:
            with suppress(_Failure):
                self.kind = _discover(self._requests, [kind]).get(kind, self.kind)

    def catch_up(self) -> None:
        """List the objects unless the watch can continue where it ended, and write the gap."""
        since = self._heard
        if self._file.versions.get(self.kind.name):
            self._requests.get(self.kind.path(limit=1))
        else:
            self._list(since or time.time())
        if since is not None and self.kind == _PODS:
            self._file.gap(since)
        self.is_behind, self.has_tried = False, True
        self.problem = None

    def _list(self, since: float) -> None:
        listed: set[Key] = set()
        query: dict[str, object] = {"limit": _PAGE}
        began = time.time()
        while True:
            try:
                page = self._requests.get(self.kind.path(**query))
            except _Failure as failure:
                if "continue" not in query or not failure.has_expired:
                    raise
                # Like client-go's pager, ask for everything at once: another series of pages might expire too.
                query.clear()
                listed.clear()
                continue
            for item in page.get("items") or ():
                self._file.change("LISTED", self._typed(item), since)
                listed.add(key_of(item))
            if not (token := at(page, "metadata.continue")):
                break
            query["continue"] = token
        self._file.keep_only(self.kind.name, listed, since)
        self._file.advance(self.kind.name, page["metadata"]["resourceVersion"])
        self._heard = began

    def _watch(self) -> None:
        version = self._file.versions[self.kind.name]
        path = self.kind.path(watch=1, resourceVersion=version, allowWatchBookmarks="true", timeoutSeconds=_WATCH_S)
        try:
            with closing(self._requests.lines(path)) as lines:
                for line in lines:
                    self._take(_document(line, path))
        except _Failure as failure:
            self._has_watched |= not UNREADABLE.match(failure.message)
            if failure.has_expired:
                raise _Expired from None
            raise
        self._has_watched = True

    def _take(self, event: Json) -> None:
        self._has_watched, found = True, event["object"]
        if event["type"] == "ERROR":
            # A version is too large after etcd was restored from a backup.
            if found.get("code") == 410 or "Too large resource version" in found.get("message", ""):
                raise _Expired
            raise _Failure(found.get("message", "the watch failed"))
        if event["type"] == "BOOKMARK":
            self._file.advance(self.kind.name, found["metadata"]["resourceVersion"])
        else:
            self._file.change(event["type"], self._typed(found), self._heard or time.time())
        self._heard = time.time()

    def _typed(self, item: Json) -> Json:
        return {**item, "apiVersion": self.kind.api_version, "kind": self.kind.kind}


class Recorder:
    """Records a cluster, read-only.

    Args:
        kubectl: The program and its cluster.
        path: A new file, or a recording to continue.
        report: Receives messages about the connection and about kinds that cannot be read.
        annotations: The annotations to keep in addition to the allow-list.

    Raises:
        InputError: Nodes or pods cannot be read, or the file cannot be continued.
    """

    def __init__(
        self, kubectl: Kubectl, path: Path, report: Callable[[str], None], annotations: Sequence[str] = ()
    ) -> None:
        self._requests = _Requests(kubectl)
        for kind in _REQUIRED:
            self._requests.get(kind.path(limit=1))
        cluster = None
        with suppress(_Failure):
            cluster = at(self._requests.get("/api/v1/namespaces/kube-system"), "metadata.uid")
        kinds = [*recorded_kinds(), *_optional_kinds(self._requests, report)]
        self.file = RecordingFile(path, cluster, annotations)
        self._watchers = [_Watcher(kind, self._requests, self.file, report) for kind in kinds]
        self._report = report
        self._failing: set[str] = set()
        self._errors: list[Exception] = []

    def run(self, duration_s: float) -> None:
        """Record until the duration is over or KeyboardInterrupt is raised, and close the file."""
        threads = [threading.Thread(target=self._follow, args=[one], daemon=True) for one in self._watchers]
        required = self._watchers[: len(_REQUIRED)]
        deadline, next_mark = time.time() + duration_s, 0.0
        try:
            for watcher in required:
                watcher.catch_up()
            for thread in threads:
                thread.start()
            while not self._errors and (time.time() < deadline or not next_mark):
                # The first mark waits for all lists, so that even the shortest recording has every kind.
                is_listed = all(one.has_tried for one in self._watchers)
                if is_listed and time.time() >= next_mark:
                    next_mark = time.time() + MARK_S
                    if not any(one.is_behind for one in required):
                        self.file.mark()
                        self._report_failing()
                time.sleep(0.1)  # Ctrl-C cannot interrupt the wait for a lock on Windows
        finally:
            self._requests.stop()
            try:
                if not any(one.is_behind for one in required):
                    self.file.mark()
            finally:
                self.file.close()
            give_up = time.monotonic() + 2
            for thread in filter(threading.Thread.is_alive, threads):
                thread.join(max(give_up - time.monotonic(), 0))
        if self._errors:
            raise self._errors[0]

    def _report_failing(self) -> None:
        """Warn once of each kind that fails although nodes and pods do not, as when a conversion webhook is down."""
        for watcher in self._watchers:
            if (problem := watcher.problem) and watcher.kind.name not in self._failing:
                self._failing.add(watcher.kind.name)
                self._report(warning_line(f"{watcher.kind.plural} cannot be read, trying again: {problem}"))

    def _follow(self, watcher: _Watcher) -> None:
        try:
            watcher.run()
        except Exception as error:  # raised again in the main thread
            self._errors.append(error)
