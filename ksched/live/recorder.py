"""List and watch a cluster into a recording, with one thread and one ``kubectl get --raw`` for each kind."""

from __future__ import annotations

import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Generator
from contextlib import closing, suppress
from pathlib import Path
from urllib.parse import urlencode

from ksched.errors import InputError
from ksched.live.kubectl import UNREADABLE, answers, error_lines, other_kinds, remedy
from ksched.live.recording_file import RecordingFile, key_of
from ksched.objects import KubeObject, Node, Pod
from ksched.traces.kubernetes.reduction import KINDS, Json, at

MARK_S = 30.0
RETRY_S = (0.5, 1.0, 2.0, 4.0, 8.0)
"""The pauses after consecutive failures. The last one repeats."""
_PAGE = 500
_WATCH_S = 300
"""The api-server ends a watch after this time, which also ends the kubectl of a recorder that was killed."""
_PATIENCE_S = _WATCH_S + 60
_REQUIRED = (Node, Pod)


class _Failure(InputError):
    """A request failed."""


class _Expired(Exception):
    """The api-server no longer has the changes since a resource version."""


def recorded_kinds() -> list[type[KubeObject]]:
    """List the kinds of a snapshot that a trace reads."""
    return [*_REQUIRED, *(kind for kind in other_kinds() if kind.KIND in KINDS)]


def _path(kind: type[KubeObject], **query: object) -> str:
    return f"/{'apis' if '/' in kind.API_VERSION else 'api'}/{kind.API_VERSION}/{kind.PLURAL}?{urlencode(query)}"


class _Requests:
    """Runs kubectl, and ends all that still run when it is stopped."""

    def __init__(self, command: list[str]) -> None:
        self.stopped = threading.Event()
        self._command = command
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
                    asked = [*self._command, "--raw", path]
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
    raise _Failure("the answer is cut off or is not JSON", where=where)


class _Watcher:
    """Keeps one kind up to date. ``is_behind`` holds from a failure until the api-server answers again."""

    def __init__(
        self, kind: type[KubeObject], requests: _Requests, file: RecordingFile, report: Callable[[str], None]
    ) -> None:
        self.kind, self._requests, self._file, self._report = kind, requests, file, report
        self.is_behind, self.has_tried = True, False
        self._heard = file.interrupted
        """When the file was last known to be up to date; None before the first list."""
        self._has_watched = False

    def run(self) -> None:
        """Watch until stopped. Raise InputError if nodes or pods are forbidden from the start."""
        failures, stopped = 0, self._requests.stopped
        while not stopped.is_set():
            began = time.monotonic()
            try:
                if self.is_behind:
                    self.catch_up()
                    if failures and self.kind is Pod:
                        self._report("connected again")
                    failures = 0
                self._watch()
            except _Expired:
                self._file.advance(self.kind.KIND, "")
                self.is_behind = True
            except _Failure as failure:
                # Ctrl-C reaches kubectl too, which is no failure.
                if stopped.wait(RETRY_S[min(failures, len(RETRY_S) - 1)]):
                    return
                if not self._has_watched and UNREADABLE.match(failure.message):
                    if self.kind in _REQUIRED:
                        raise
                    self._report(f"warning: {self.kind.PLURAL} are left out: {failure.message}")
                    self.has_tried = True
                    return
                if not failures and self.kind is Pod:
                    self._report(f"warning: disconnected, trying again: {failure.message}")
                self.is_behind, self.has_tried, failures = True, True, failures + 1
            stopped.wait(began + RETRY_S[0] - time.monotonic())

    def catch_up(self) -> None:
        """List the objects unless the watch can continue where it ended, and write the gap."""
        since = self._heard
        if self._file.versions.get(self.kind.KIND):
            self._requests.get(_path(self.kind, limit=1))
        else:
            self._list(since or time.time())
        if since is not None and self.kind is Pod:
            self._file.gap(since)
        self.is_behind, self.has_tried = False, True

    def _list(self, since: float) -> None:
        listed, query, began = set(), dict[str, object](limit=_PAGE), time.time()
        while True:
            page = self._requests.get(_path(self.kind, **query))
            for item in page.get("items") or ():
                self._file.change("LISTED", self._typed(item), since)
                listed.add(key_of(item))
            if not (token := at(page, "metadata.continue")):
                break
            query["continue"] = token
        self._file.keep_only(self.kind.KIND, listed, since)
        self._file.advance(self.kind.KIND, page["metadata"]["resourceVersion"])
        self._heard = began

    def _watch(self) -> None:
        version = self._file.versions[self.kind.KIND]
        path = _path(self.kind, watch=1, resourceVersion=version, allowWatchBookmarks="true", timeoutSeconds=_WATCH_S)
        try:
            with closing(self._requests.lines(path)) as lines:
                for line in lines:
                    self._take(_document(line, path))
        except _Failure as failure:
            self._has_watched |= not UNREADABLE.match(failure.message)
            if any(text in failure.message for text in ("(Expired)", "(Gone)", "Too large resource version")):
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
            self._file.advance(self.kind.KIND, found["metadata"]["resourceVersion"])
        else:
            self._file.change(event["type"], self._typed(found), self._heard or time.time())
        self._heard = time.time()

    def _typed(self, item: Json) -> Json:
        return {**item, "apiVersion": self.kind.API_VERSION, "kind": self.kind.KIND}


class Recorder:
    """Records a cluster, read-only.

    Args:
        command: The words of ``kubectl get``.
        path: A new file, or a recording to continue.
        report: Receives messages about the connection and about kinds that cannot be read.

    Raises:
        InputError: Nodes or pods cannot be read, or the file cannot be continued.
    """

    def __init__(self, command: list[str], path: Path, report: Callable[[str], None]) -> None:
        self._requests = _Requests(command)
        for kind in _REQUIRED:
            self._requests.get(_path(kind, limit=1))
        cluster = None
        with suppress(_Failure):
            cluster = at(self._requests.get("/api/v1/namespaces/kube-system"), "metadata.uid")
        self.file = RecordingFile(path, cluster)
        self._watchers = [_Watcher(kind, self._requests, self.file, report) for kind in recorded_kinds()]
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

    def _follow(self, watcher: _Watcher) -> None:
        try:
            watcher.run()
        except Exception as error:  # raised again in the main thread
            self._errors.append(error)
