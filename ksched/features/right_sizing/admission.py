"""The mutating webhook that gives new pods the requests of their policy."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from typing import TYPE_CHECKING

from ksched.features.right_sizing.objections import Objection
from ksched.features.right_sizing.safeguards import Safeguards, SizingDecision
from ksched.features.right_sizing.templates import resources_by_container
from ksched.framework.extensions.requests import Sizes, ask_requests, with_requests
from ksched.framework.plugin_record import PluginRecord
from ksched.objects import Pod, PodSpec
from ksched.objects.wellknown import OWNER_ANNOTATION
from ksched.tables import Memo, PodView, SpecInfo
from ksched.traces.recorded.recorded_sizing import RecordedOwner
from ksched.traces.replaying.service_identity import ServiceId

if TYPE_CHECKING:
    from ksched.cluster.kubelet.execution.usage import Usage


class Sizer:
    """Calls the ``plugins`` of a pod's profile in turn. Each sees the requests that the one before it has set.

    Attributes:
        counts: What they did, by plugin and column of the table ``plugin_effects``.
        is_active: False while a rollout is still to come.
        templates: From a rollout on, the requests of each service, by the resources with which it was submitted.
        examples: The latest pod of each job, as it was submitted; if possible, one that may be resized.
        objections: Those to each job's latest requests.
    """

    def __init__(
        self,
        plugins: Mapping[str, Sequence[PluginRecord]],
        usage: Usage | None,
        owners: Mapping[str, RecordedOwner],
        safeguards: Safeguards,
    ) -> None:
        self.plugins = plugins
        self.counts: Counter[tuple[str, str]] = Counter()
        self.is_active = True
        self.templates: dict[ServiceId, dict[Hashable, Sizes]] | None = None
        self.examples: dict[str, PodView] = {}
        self.objections: dict[str, list[Objection]] = {}
        self._usage = usage
        self._owners = owners
        self._safeguards = safeguards
        # The scheduler caches its results by the identity of a spec, so equal pods have to share one.
        self._specs: Memo[tuple[SpecInfo, tuple[object, ...]], PodSpec] = Memo()

    def owner(self, pod: PodView) -> RecordedOwner:
        """Return the object that a pod's template is in. For a batch job of a table, that is the job."""
        return self._owners.get(pod.job) or RecordedOwner(pod.namespace, "", pod.job, frozenset(), {}, (), ())

    def is_unmeasured(self, pod: PodView) -> bool:
        """Return whether a pod is taken to use all of its requests, so that a replay cannot show what others risk."""
        return self._usage is not None and self._usage.source.is_unmeasured(pod)

    def is_free(self, pod: PodView) -> bool:
        """Return whether the replacement of a pod would get what a policy wants, up to its limits."""
        if self.is_unmeasured(pod) or any(self._safeguards.fixed_requests(self.owner(pod), pod.info.spec)):
            return False
        return not any(objection.kind in ("limit-range", "refused") for objection in self.objections.get(pod.job, ()))

    def admit(self, pod: Pod) -> PodSpec:
        """Return the spec of a new pod."""
        view = PodView(pod)
        if self.is_unmeasured(view):
            self.examples.setdefault(view.job, view)
            return pod.spec
        self.examples[view.job] = view
        # A pod that begins on a node was running before the replay.
        if pod.spec.node_name or not self.is_active:
            return pod.spec
        return self._resized(view.info, self.sizes(view))

    def sizes(self, pod: PodView) -> Sizes:
        """Return the requests in which a pod is to differ from its spec. A rollout sizes each template once."""
        if self.templates is None:
            return self._decide(pod)
        by_resources = self.templates.setdefault(self.owner(pod).identity, {})
        resources = frozenset(resources_by_container(pod.info.spec).items())
        if resources not in by_resources:
            by_resources[resources] = self._decide(pod)
        return by_resources[resources]

    def renew(self, pod: PodView) -> None:
        """Have a pod's service sized again, if a rollout has fixed its requests."""
        if self.templates is not None:
            self.templates.pop(self.owner(pod).identity, None)
            self.sizes(self.examples[pod.job])

    def _decide(self, pod: PodView) -> Sizes:
        decision = self.ask(pod, self._safeguards, self.counts)
        self.objections[pod.job] = decision.objections
        return decision.sizes

    def ask(self, submitted: PodView, safeguards: Safeguards, counts: Counter[tuple[str, str]]) -> SizingDecision:
        """Ask the plugins for a pod's requests, and add what they did to the ``counts``."""
        owner = self.owner(submitted)
        spec = submitted.info.spec
        named = _with_owner(submitted, owner)
        wanted: Sizes = {}
        decision = SizingDecision({}, [])
        for plugin in self.plugins.get(named.scheduler_name, ()):
            pod = named
            if decision.sizes:
                pod = PodView(named.pod.replaced(spec=self._resized(submitted.info, decision.sizes)))
            if spec.resources is None:  # otherwise an answer could not be divided among the containers
                wanted |= ask_requests(plugin, pod)
            decision = safeguards.decide(owner, spec, wanted)
            counts.update((plugin.name, effect) for effect in _effects(pod, decision.sizes))
        return decision

    def _resized(self, info: SpecInfo, sizes: Sizes) -> PodSpec:
        if not sizes:
            return info.spec
        key = (info, tuple(sizes.items()))
        if key not in self._specs:
            self._specs[key] = with_requests(info.spec, sizes)
        return self._specs[key]


def _with_owner(pod: PodView, owner: RecordedOwner) -> PodView:
    """Show plugins the identity of a pod's service."""
    if not owner.kind and owner.name == pod.job:
        return pod
    annotations = {**pod.plain_annotations, OWNER_ANNOTATION: f"{owner.kind}/{owner.name}"}
    metadata = pod.pod.metadata.replaced(namespace=owner.namespace, annotations=annotations)
    return PodView(pod.pod.replaced(metadata=metadata))


def _effects(pod: PodView, sizes: Sizes) -> set[str]:
    effects = {"decisions"}
    for (container, resource), amount in sizes.items():
        before = pod.container_requests[container].get(resource, 0)
        if amount != before:
            effects.add("lowered" if amount < before else "raised")
    return effects
