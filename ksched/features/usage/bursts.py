"""What a trace knows about the CPU within some samples. It is looked up only if a plugin reads it."""

from __future__ import annotations

from typing import NamedTuple

import numpy as np

from ksched.features.usage.recorded import Bursts
from ksched.features.usage.sampling import Cells, Sampler
from ksched.tables.arrays import FloatArray
from ksched.tables.usage_history import STEP, UsageSamples


class SubjectBursts(NamedTuple):
    """The :class:`~ksched.tables.usage_history.BurstSource` of one subject in some steps."""

    bursts: Bursts
    sampler: Sampler
    subject: int
    steps: range

    def _cells(self, samples: UsageSamples) -> Cells:
        cells = self.sampler.cells(self.subject, self.steps)
        # A drawn series has no bursts, and a replica may have brought its past since the samples were taken.
        is_kept = (cells.window < len(self.bursts.peaks)) & np.isin(cells.label, samples.pod)
        return Cells(*(column[is_kept] for column in cells))

    def peaks(self, samples: UsageSamples) -> FloatArray:
        cells = self._cells(samples)
        width = len(self.steps)
        places = np.searchsorted(samples.pod * width + samples.time // STEP, cells.label * width + cells.step)
        peaks = samples.value.copy()
        np.maximum.at(peaks, places, self.bursts.peaks[cells.window].astype(np.float64))
        return peaks

    def rates(self, samples: UsageSamples) -> dict[int, FloatArray]:
        cells = self._cells(samples)
        # A window may reach into two steps, and counts once.
        count = len(self.bursts.peaks)
        pods, windows = np.divmod(np.unique(cells.label * count + cells.window), count)
        lists = self.bursts.rates.take(windows)
        numbers, firsts = np.unique(pods[lists.value_parent_indices().to_numpy()], return_index=True)
        rates = np.rint(lists.flatten().to_numpy(zero_copy_only=False).astype(np.float64))
        return dict(zip(numbers.tolist(), np.split(rates, firsts)[1:], strict=True))
