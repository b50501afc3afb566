"""The typical pods of a real cluster, for the plugins' hook ``expect``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable

from ksched.objects import Pod
from ksched.objects.gpu import allowed_models
from ksched.tables import ExpectedPod, NodeTable, PodView, SpecInfo


def expected_pods(pods: Iterable[Pod], table: NodeTable) -> tuple[ExpectedPod, ...]:
    """Group running and pending pods by what they request."""
    examples: dict[Hashable, SpecInfo] = {}
    counts: Counter[Hashable] = Counter()
    for pod in pods:
        view = PodView(pod)
        if pod.spec.resource_claims and table.claims is not None:
            table.claims.show(view, is_placed=True)
        shape = (tuple(sorted(view.requests.items())), view.gpu, allowed_models(pod.spec), view.priority)
        examples.setdefault(shape, view.info)
        counts[shape] += 1
    return tuple(ExpectedPod(examples[shape], count) for shape, count in counts.items())
