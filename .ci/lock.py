"""Write the tested versions of all dependencies to constraints.txt, and those of the build backend to pyproject.toml.

It needs uv, on PATH or named by $UV, and passes its arguments to it. Versions stay as they are, unless pyproject.toml
excludes them, or ``--upgrade`` or ``--upgrade-package NAME`` is given.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from itertools import product
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
LOCK = ROOT / "constraints.txt"
PROJECT = ROOT / "pyproject.toml"
HEADER = "# The tested versions, for pip install -c constraints.txt. Written by .ci/lock.py; see CONTRIBUTING.md.\n"
BACKEND = "hatchling\neditables\n"
"""Hatchling asks for the second when it builds for ``pip install -e``."""
LAST_WHEELS = """
cryptography<49 ; sys_platform == 'darwin' and platform_machine == 'x86_64'
cryptography>=49 ; sys_platform != 'darwin' or platform_machine != 'x86_64'
"""
"""Bounds for a system on which later versions would have to be compiled. The second line frees the other systems."""
PLATFORMS = (
    "x86_64-manylinux_2_28",
    "aarch64-manylinux_2_28",
    "aarch64-apple-darwin",
    "x86_64-apple-darwin",
    "x86_64-pc-windows-msvc",
)


def resolve(requirements: str, *options: str) -> str:
    """Return the pins that uv chooses; exit if there are none."""
    command = [os.environ.get("UV", "uv"), "pip", "compile", "-", "--no-header", "--no-annotate", *options]
    done = subprocess.run(command, input=requirements, cwd=ROOT, text=True, capture_output=True)
    if done.returncode:
        sys.exit(f"{' '.join(command)}\n{done.stderr}")
    return done.stdout


def main(arguments: list[str]) -> None:
    project = PROJECT.read_text("utf-8")
    pythons = re.findall(r"Python :: (3\.\d+)", project)
    universal = ["--universal", "--python-version", pythons[0]]
    pins = resolve(BACKEND + LAST_WHEELS, PROJECT.name, "--all-extras", *universal, "-o", LOCK.name, *arguments)
    LOCK.write_text(HEADER + pins, "utf-8")

    backend = resolve(BACKEND, *universal, "-c", LOCK.name)
    listed = "".join(f'    "{pin}",\n' for pin in backend.splitlines())
    PROJECT.write_text(re.sub(r"(?m)^requires = \[[^]]*]", f"requires = [\n{listed}]", project), "utf-8")

    # README's commands must need no compiler. The lists of files are in uv's cache by now.
    needed = resolve(BACKEND, PROJECT.name, "--extra", "test", *universal, "-c", LOCK.name)
    for python, platform in product(pythons, PLATFORMS):
        target = ["--python-version", python, "--python-platform", platform]
        resolve(needed, "--offline", "--no-deps", "--only-binary", ":all:", *target)


if __name__ == "__main__":
    main(sys.argv[1:])
