"""A policy with a ``command``: a scheduler that runs as a program of its own."""

from __future__ import annotations

import os
import shlex
import shutil
from collections.abc import Mapping
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from ksched.common.files import file_sha256
from ksched.common.foreign_code import require_consent
from ksched.errors import InputError
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.runs.feature import Setup
from ksched.runs.policies import PolicyFragment
from ksched.runs.run_spec import ExternalScheduler
from ksched.units import SECOND

_KUBE_SCHEDULER_FLAGS = {"--config": "{config}", "--secure-port": "0"}
"""Added for a program named kube-scheduler. By default it listens on a fixed port of every interface."""
_DEFAULT_TIMES_NS = {"skip_after": 11 * SECOND, "timeout": 120 * SECOND}


def external_scheduler(
    fragment: PolicyFragment, configuration: Mapping[str, Any], folder: Path, where: str
) -> ExternalScheduler:
    """Resolve a policy with a ``command``, whose other keys gave ``configuration``, for :mod:`ksched.serve.external`.

    Raises:
        InputError: The program is missing, or would not receive the configuration.
    """
    if missing := [name for name in ("uvicorn", "starlette", "cryptography") if find_spec(name) is None]:
        raise InputError(f"{missing[0]} is not installed", where=where, hint="pip install 'ksched[serve]'")
    command = _words(fragment.command or "", where)
    require_consent(f"the program {command[0]}")
    program = shutil.which(folder / command[0] if "/" in command[0] else command[0])
    if program is None:
        raise InputError(
            f"there is no program {command[0]!r}",
            where=where,
            hint="name one on PATH, or an executable file relative to the experiment file, such as ./my-scheduler",
        )
    if Path(program).name == "kube-scheduler":
        given = {word.partition("=")[0] for word in command}
        command += [f"{flag}={value}" for flag, value in _KUBE_SCHEDULER_FLAGS.items() if flag not in given]
    ignored = fragment.model_fields_set - {"command", *_DEFAULT_TIMES_NS}
    if ignored and not any("{config}" in word for word in command):
        raise InputError(
            f"{min(ignored)!r} has no effect: the command does not read the policy's configuration",
            where=where,
            hint="pass it the generated file, for example with --config={config}",
        )
    files = [Path(program), *(folder / word.rpartition("=")[2] for word in command[1:])]
    return ExternalScheduler(
        command=command,
        configuration=_for_default_scheduler(configuration, where),
        sha256=[file_sha256(file) for file in files if os.path.isfile(file)],
        **{f"{key}_ns": getattr(fragment, key) or default for key, default in _DEFAULT_TIMES_NS.items()},
    )


def _words(command: str | list[str], where: str) -> list[str]:
    try:
        words = shlex.split(command) if isinstance(command, str) else list(command)
    except ValueError as error:
        raise InputError(f"the command cannot be split into words: {error}", where=where) from None
    if not words:
        raise InputError("the command is empty", where=where, hint="write for example command: kube-scheduler")
    return words


def _for_default_scheduler(configuration: Mapping[str, Any], where: str) -> dict[str, Any]:
    """Rename a single profile to the scheduler that a trace's pods ask for."""
    profiles = configuration["profiles"]
    if len(profiles) == 1:
        profiles = [{**profiles[0], "schedulerName": DEFAULT_SCHEDULER}]
    elif all(profile.get("schedulerName") != DEFAULT_SCHEDULER for profile in profiles):
        raise InputError(f"no profile is named {DEFAULT_SCHEDULER}, which the pods of a trace ask for", where=where)
    return {**configuration, "profiles": profiles}


def check_cluster(setup: Setup, where: str) -> None:
    """Raise InputError for options that an external scheduler cannot honour."""
    options, decisions = setup.options, (setup.replay or {}).get("decisions")
    reasons = [
        None if setup.is_timed else "a replay mode other than timestamp",
        "several scheduler instances" if options.scheduler.instances > 1 else None,
        "`decisions: none`, which relies on re-simulation" if decisions == "none" else None,
        "etcd options" if options.etcd != type(options.etcd)() else None,
        *(feature.needs_modelled_scheduler() for feature in setup.features()),
    ]
    if reason := next(filter(None, reasons), None):
        raise InputError(
            f"an external scheduler cannot be combined with {reason}",
            where=where,
            hint="run that with the modelled scheduler in another experiment",
        )
