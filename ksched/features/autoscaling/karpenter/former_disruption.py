"""Karpenter's disruption as ksched 0.12 modelled it, so that stored runs can be simulated again."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import numpy as np

from ksched.features.autoscaling.drain import needs_a_node
from ksched.features.autoscaling.karpenter.consolidation import Command, Consolidation, DisruptionCandidate
from ksched.features.autoscaling.karpenter.karpenter import Karpenter
from ksched.features.autoscaling.karpenter.ties import TrialKey
from ksched.tables.arrays import BoolArray


class _FormerConsolidation(Consolidation):
    """A replacement's zone is drawn once, and the validation insists on it."""

    def _trial_key(self, candidates: Sequence[DisruptionCandidate], *, is_validation: bool) -> TrialKey:
        return ()

    def _valid_replacements(self, proposed: Command) -> BoolArray:
        return np.isin(self._offerings.groups, proposed.replacements)


class FormerKarpenter(Karpenter):
    """Pending pods are placed before the trials, and the polling period never restarts."""

    _consolidation_class = _FormerConsolidation

    @contextmanager
    def _disruption_state(self) -> Iterator[list[str]]:
        self._consolidation.settling = list(filter(self._is_settling, self._nodes()))
        unreplaced = self._termination.unreplaced()
        with self._expected_state() as (places, leaving):
            self._nominate(places, leaving, unreplaced)
            returning = [*unreplaced, *filter(needs_a_node, leaving)]
            node_of = self._snapshot.table.node_of
            self._consolidation.in_flight = [pod for pod in returning if node_of(pod.uid) in places]
            for pod in self._consolidation.in_flight:
                self._snapshot.take_off(pod)
            yield places

    def _pause(self) -> None:
        self._rounds.changed()
