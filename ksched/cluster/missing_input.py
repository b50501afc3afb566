"""Warn of missing input in a scheduler that runs without end, and so has no report."""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.framework import Decision
from ksched.framework.diagnostics.plugin_watch import unknown_names_of
from ksched.objects import Pod
from ksched.tables.known_names import KnownNames
from ksched.tables.remedies import Remedies
from ksched.tables.unknown_names import UnknownNames


def warning_after_decisions(scheduler: Scheduler, warn: Callable[[str], object], remedies: Remedies) -> UnknownNames:
    """Return the context to run a scheduler in. It warns of each name that the cluster lacks at its first read."""
    pods = cast("Informer[Pod]", scheduler.pods)
    profiles = [framework.profile for framework in scheduler.frameworks.values()]
    unknown = unknown_names_of(profiles, lambda: KnownNames(scheduler.cache.table, pods.list()), remedies)

    def report(decision: Decision) -> None:
        for warning in unknown.warnings():
            warn(warning.text)

    scheduler.on_decision.append(report)
    return unknown
