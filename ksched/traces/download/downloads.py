"""Download the pinned files of a public data set into the user's cache, with Pooch."""

from __future__ import annotations

import logging
import os
import re
import shutil
import sys
import tempfile
import threading
import time
import zipfile
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path

from ksched.common.cache_files import cache_directory, read_cached, write_cached
from ksched.common.files import file_sha256, replacing
from ksched.errors import InputError
from ksched.traces.download.data_sets import DataSet, PinnedFile
from ksched.traces.schema import Manifest

MIRROR_VARIABLE = "KSCHED_TRACE_MIRROR"
DEFAULT_MIRROR = "https://raw.githubusercontent.com"
_PARTIAL = "partial"
"""The subfolder with the files of an archive that is not yet complete."""
_OTHER_CACHE = "name another cache in $KSCHED_CACHE"
_MAX_LISTED = 5
_PROGRESS_EVERY = 50
"""After how many files a log gets a line in place of the bar."""
_SETTLED_S = 2
"""The coarsest resolution of a file's times."""
_one_thread = threading.Lock()
"""Processes need no lock: each renames its own verified copy into place. Threads would share its temporary name."""


def cache_folder(data_set: DataSet) -> Path:
    """Return the folder of a data set in the user's cache."""
    return cache_directory() / "traces" / data_set.name


def missing_files(data_set: DataSet) -> list[PinnedFile]:
    """List the files that the cache lacks, or has with other contents."""
    if data_set.archive:
        return [] if _is_packed(data_set) else list(data_set.files)
    return _lacking(data_set, cache_folder(data_set))


def remembered_sha256(path: Path) -> str:
    """Hash a file once per process, unless it changes. Every draw of a workload asks for its files."""
    status = path.stat()
    if time.time() - status.st_ctime < _SETTLED_S:
        return file_sha256(path)
    return _sha256_of_version(path, (status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns))


@lru_cache(maxsize=1 << 12)
def _sha256_of_version(path: Path, version: tuple[int, ...]) -> str:
    return file_sha256(path)


def terms_of_use(manifest: Manifest) -> str:
    """State a trace's licence and citation, a line each."""
    return f"licence: {manifest.licence}\ncite: {manifest.citation}"


def fetch(data_set: DataSet) -> Path:
    """Download the missing files of a data set, reporting on standard error, and return its folder.

    No file enters the cache until all have their checksums, so a failure or an interruption leaves it as it was.
    Only the many files of an archive are kept one by one, and the next call resumes after them.

    Raises:
        InputError: A download fails or has other contents, or the cache cannot be written.
    """
    folder = cache_folder(data_set)
    with _one_thread:
        files = missing_files(data_set)
        if files and data_set.archive:
            _fetch_archive(data_set)
        elif files:
            with tempfile.TemporaryDirectory(prefix="ksched-download-") as staging:
                _download_all(data_set, files, Path(staging), folder)
                _store(files, Path(staging), folder)
    return folder


def _fetch_archive(data_set: DataSet) -> None:
    staging = cache_folder(data_set) / _PARTIAL
    try:
        staging.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise InputError(f"cannot be written: {error.strerror}", where=str(staging), hint=_OTHER_CACHE) from None
    try:
        if files := _lacking(data_set, staging):
            _download_all(data_set, files, staging, staging)
        _pack(data_set, staging)
    except InputError:
        # Another process may have finished first, and removed the files.
        if not _is_packed(data_set):
            raise
    shutil.rmtree(staging, ignore_errors=True)


def _pack(data_set: DataSet, staging: Path) -> None:
    """Write the archive, and its checksum beside it. That cannot be pinned, since compressors differ."""
    archive = cache_folder(data_set) / data_set.archive
    sys.stderr.write(f"packing {len(data_set.files)} files into {archive}\n")
    with replacing(archive, "cannot be written") as temporary:
        with zipfile.ZipFile(temporary, "w") as packed:
            for file in data_set.files:
                # Entries without a date give every process the same bytes.
                packed.writestr(zipfile.ZipInfo(file.name), (staging / file.name).read_bytes(), zipfile.ZIP_DEFLATED)
        write_cached(archive.with_suffix(".sha256"), repr(data_set), file_sha256(temporary).encode())


def _is_packed(data_set: DataSet) -> bool:
    archive = cache_folder(data_set) / data_set.archive
    sha256 = read_cached(archive.with_suffix(".sha256"), repr(data_set))
    return sha256 is not None and _is_intact(archive, sha256.decode())


def _lacking(data_set: DataSet, folder: Path) -> list[PinnedFile]:
    return [file for file in data_set.files if not _is_intact(folder / file.name, file.sha256)]


def _is_intact(path: Path, sha256: str) -> bool:
    try:
        return remembered_sha256(path) == sha256
    except OSError:
        return False


def _mirror() -> str:
    mirror = os.environ.get(MIRROR_VARIABLE) or DEFAULT_MIRROR
    if not re.match(r"https?://[^/]", mirror):
        raise InputError(
            "expected an address that starts with http:// or https://",
            where=f"${MIRROR_VARIABLE}",
            hint="give a folder of raw files with --data DIR or $KSCHED_DATA",
        )
    return mirror.rstrip("/")


def _download_all(data_set: DataSet, files: list[PinnedFile], staging: Path, folder: Path) -> None:
    """Download files into ``staging``. ``folder`` is where they are kept."""
    # Every run imports this module, and few download.
    from rich.progress import BarColumn, DownloadColumn, Progress

    from ksched.common.terminal import Console

    mirror = _mirror()
    printable_mirror = re.sub(r"//[^/]*@", "//", mirror)  # without a password
    size = sum(file.size for file in files)
    console = Console(stderr=True, highlight=False, soft_wrap=True)
    console.print(f"downloading {data_set.name} ({size / 1e6:.1f} MB) from {printable_mirror} to {folder}")
    done = len(data_set.files) - len(files)
    if done and data_set.archive:
        console.print(f"resuming after {done} of {len(data_set.files)} files")
    # A thread that refreshes the bar would keep the pool from forking its workers.
    progress = Progress(
        BarColumn(), DownloadColumn(), console=console, auto_refresh=False, disable=not console.is_terminal
    )
    task = progress.add_task(data_set.name, total=size)
    earlier_bytes = 0

    def report(arrived_bytes: int) -> None:
        progress.update(task, completed=earlier_bytes + arrived_bytes, refresh=True)

    with progress:
        for file in files:
            try:
                _download(f"{mirror}/{file.location}", file, staging, report)
            except (OSError, ValueError) as error:
                hint = _manual_steps(_lacking(data_set, folder), printable_mirror, folder)
                if done and data_set.archive:
                    hint = f"{done} of {len(data_set.files)} files are kept; {hint}"
                raise InputError(f"cannot download {file.name}: {_reason(error)}", hint=hint) from None
            done += 1
            earlier_bytes += file.size
            if progress.disable and done % _PROGRESS_EVERY == 0:
                console.print(f"{done} of {len(data_set.files)} files")


def _download(address: str, file: PinnedFile, staging: Path, report: Callable[[int], None]) -> None:
    """Download one file. Raise OSError if the transfer fails, and ValueError if the contents are wrong."""
    import pooch

    from ksched.traces.download.http_transfer import transfer

    def downloader(url: str, temporary: str, registry: object) -> None:
        transfer(url, temporary, file.size, report)

    logger = pooch.get_logger()
    level = logger.level
    logger.setLevel(logging.WARNING)  # it would announce the temporary folder
    try:
        pooch.retrieve(address, f"sha256:{file.sha256}", fname=file.name, path=staging, downloader=downloader)
    finally:
        logger.setLevel(level)


def _reason(error: BaseException) -> str:
    """Describe a failed download by its first cause, since the HTTP library wraps that several times."""
    if not isinstance(error, OSError):
        return "the server sent other contents than the pinned file (wrong size or SHA-256)"
    response = getattr(error, "response", None)
    if response is not None:
        return f"HTTP {response.status_code} {response.reason}"
    while error.__context__ is not None and not getattr(error, "strerror", None):
        error = error.__context__
    if type(error).__name__ == "IncompleteRead":
        return "the connection closed before the end of the file"
    return str(getattr(error, "strerror", None) or error)


def _manual_steps(files: list[PinnedFile], mirror: str, folder: Path) -> str:
    lines = [f"try again, name a mirror in ${MIRROR_VARIABLE}, or download by hand:"]
    for file in files[:_MAX_LISTED]:
        lines.append(f"{mirror}/{file.location}")
        lines.append(f"  to {folder / file.name}")
    if len(files) > _MAX_LISTED:
        lines.append(f"and likewise {len(files) - _MAX_LISTED} more, up to {files[-1].name}")
    return "\n  ".join(lines)


def _store(files: list[PinnedFile], staging: Path, folder: Path) -> None:
    try:
        for file in files:
            with replacing(folder / file.name, "cannot be written") as temporary:
                folder.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(staging / file.name, temporary)
    except InputError as error:
        raise InputError(error.message, where=error.where, hint=_OTHER_CACHE) from None
