"""Keep all result directories of a release in one archive, and unpack them for the tests."""

import functools
import shutil
import tarfile
from pathlib import Path

from ksched.common.files import scratch_folder

ARCHIVE = "results.tar.xz"
_HERE = Path(__file__).parent
VERSIONS = sorted(path.parent.name for path in _HERE.glob(f"*/{ARCHIVE}"))


def pack_results(folder):
    """Move the result directories of a release's folder into its archive. Equal files give an equal archive."""
    directories = [*folder.glob("results"), *folder.glob("*/results")]
    files = [path for directory in directories for path in directory.rglob("*") if path.is_file()]
    with tarfile.open(folder / ARCHIVE, "w:xz") as archive:
        for name in sorted(path.relative_to(folder).as_posix() for path in files):
            _add(archive, name, folder / name)
    for directory in directories:
        shutil.rmtree(directory)


def _add(archive, name, path):
    """Add a file or a link, without its time, owner and permissions."""
    member = tarfile.TarInfo(name)
    if path.is_symlink():
        member.type = tarfile.SYMTYPE
        member.linkname = path.readlink().as_posix()
        archive.addfile(member)
        return
    member.size = path.stat().st_size
    with path.open("rb") as file:
        archive.addfile(member, file)


@functools.cache
def unpacked(version, root=_HERE):
    """Return a copy of a release's folder, with the results beside their inputs. Tests share it, and only read it."""
    folder = shutil.copytree(root / version, scratch_folder() / version, ignore=shutil.ignore_patterns(ARCHIVE))
    for path in (root / version).rglob(ARCHIVE):  # a sample that was added after the release has its own
        with tarfile.open(path) as archive:
            extract(archive, folder / path.parent.relative_to(root / version))
    return folder


def extract(archive, folder, members=None):
    """Extract with the filter for data, which Python has from 3.11.4 on."""
    archive.extraction_filter = getattr(tarfile, "data_filter", None)
    archive.extractall(folder, members)
