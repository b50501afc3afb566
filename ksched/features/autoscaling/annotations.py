"""Warnings about pod annotations that an autoscaler does not act on."""

from __future__ import annotations

from collections.abc import Iterator

from ksched.common.times import parse_go_duration
from ksched.features.autoscaling.cluster_autoscaler.autoscaler import SCALE_UP_DELAY
from ksched.features.autoscaling.cluster_autoscaler.scale_down import SAFE_TO_EVICT, SAFE_VOLUMES
from ksched.features.autoscaling.karpenter.protection import DO_NOT_DISRUPT
from ksched.objects.core.pod import Pod
from ksched.objects.kueue_labels import POD_SET

_DOMAINS = {
    "cluster-autoscaler": ("cluster-autoscaler.kubernetes.io/", "autoscaling.x-k8s.io/"),
    "karpenter": ("karpenter.sh/",),
}
_WORDS = {SAFE_TO_EVICT: ("true", "false", "on-completion"), DO_NOT_DISRUPT: ("true", "false"), SCALE_UP_DELAY: ()}
_DURATIONS = (DO_NOT_DISRUPT, SCALE_UP_DELAY)
_REQUIRED_LEVELS = tuple(
    POD_SET + key for key in ("required-topology", "slice-required-topology", "slice-required-topology-constraints")
)


def ignored_annotations(pod: Pod, scaler: str) -> Iterator[str]:
    """Yield a warning for each annotation of the ``scaler`` that is not modelled or has an invalid value."""
    for key, value in pod.metadata.annotations.items():
        if not key.startswith(_DOMAINS[scaler]) or key == SAFE_VOLUMES:
            continue
        if key not in _WORDS:
            yield f"the pod annotation {key} is not modelled and has no effect"
        elif value not in _WORDS[key] and not (key in _DURATIONS and _is_duration(value)):
            valid = [*map(repr, _WORDS[key]), *(["a duration such as 30m"] if key in _DURATIONS else [])]
            yield f"a pod annotation {key} has no effect, as in a real cluster: its value must be {' or '.join(valid)}"


def unplanned_levels(pod: Pod) -> Iterator[str]:
    """Yield a warning for each annotation, or label of a trace's pod, that requires a topology level."""
    for key in _REQUIRED_LEVELS:
        if key in pod.metadata.annotations or key in pod.metadata.labels:
            yield (
                f"{key} keeps pods in one domain, but autoscalers add nodes for single pods, so a gang might never "
                f"start although its node group could grow: give the group a larger 'min', or use {POD_SET}"
                "preferred-topology"
            )


def _is_duration(text: str) -> bool:
    try:
        parse_go_duration(text)
    except ValueError:
        return False
    return True
