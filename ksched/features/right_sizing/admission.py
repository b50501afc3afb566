"""The mutating webhook that gives new pods the requests of their policy."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from ksched.framework.plugin_record import PluginRecord
from ksched.framework.requests import Sizes, ask_requests, with_requests, within_limits
from ksched.objects import Pod, PodSpec
from ksched.objects.wellknown import OWNER_ANNOTATION
from ksched.tables import Memo, PodView, SpecInfo
from ksched.traces.recorded_sizing import RecordedOwner

if TYPE_CHECKING:
    from ksched.cluster.kubelet.execution.usage import Usage


class Sizer:
    """Calls the ``plugins`` of a pod's profile in turn. Each sees the requests that the one before it has set.

    Attributes:
        counts: What they did, by plugin and column of the table ``plugin_effects``.
        is_active: False while a rollout is still to come.
        templates: From a rollout on, the requests that all pods of each job get.
        examples: The latest pod of each job, as it was submitted; if possible, one that may be resized.
    """

    def __init__(
        self, plugins: Mapping[str, Sequence[PluginRecord]], usage: Usage | None, owners: Mapping[str, RecordedOwner]
    ) -> None:
        self.plugins = plugins
        self.counts: Counter[tuple[str, str]] = Counter()
        self.is_active = True
        self.templates: dict[str, Sizes] | None = None
        self.examples: dict[str, PodView] = {}
        self._usage = usage
        self._owners = owners
        # The scheduler caches its results by the identity of a spec, so equal pods have to share one.
        self._specs: Memo[tuple[SpecInfo, tuple[object, ...]], PodSpec] = Memo()

    def owner(self, pod: PodView) -> RecordedOwner:
        """Return the object that a pod's template is in. Outside a Kubernetes cluster, that is its job."""
        return self._owners.get(pod.job) or RecordedOwner(pod.namespace, "", pod.job, frozenset(), {}, (), ())

    def obstacle(self, pod: PodView) -> str:
        """Say why no policy may set the requests of a pod or of its replacement; "" if one may."""
        if pod.info.spec.resources is not None:
            return "pod-level resources"
        # Nothing could show what other requests would risk.
        if self._usage is not None and self._usage.source.is_unmeasured(pod):
            return "no measured usage"
        return ""

    def admit(self, pod: Pod) -> PodSpec:
        """Return the spec of a new pod."""
        view = PodView(pod)
        if self.obstacle(view):
            self.examples.setdefault(view.job, view)
            return pod.spec
        self.examples[view.job] = view
        # A pod that begins on a node was running before the replay.
        if pod.spec.node_name or not self.is_active:
            return pod.spec
        return self._resized(view.info, self.sizes(view))

    def sizes(self, pod: PodView) -> Sizes:
        """Return the requests in which a pod is to differ from its spec."""
        if self.templates is None:
            return self._ask(pod)
        if pod.job not in self.templates:
            self.templates[pod.job] = self._ask(self.examples[pod.job])
        return within_limits(pod.info.spec, self.templates[pod.job])

    def renew(self, job: str) -> None:
        """Size a job again, if a rollout has fixed its requests."""
        if self.templates is not None:
            self.templates[job] = self._ask(self.examples[job])

    def _ask(self, submitted: PodView) -> Sizes:
        owner = self.owner(submitted)
        pod = submitted
        if pod.job in self._owners:
            annotations = {**pod.plain_annotations, OWNER_ANNOTATION: f"{owner.kind}/{owner.name}"}
            pod = PodView(
                pod.pod.replaced(metadata=pod.pod.metadata.replaced(namespace=owner.namespace, annotations=annotations))
            )
        sizes: Sizes = {}
        for plugin in self.plugins.get(pod.scheduler_name, ()):
            if sizes:
                pod = PodView(pod.pod.replaced(spec=self._resized(submitted.info, sizes)))
            wanted = ask_requests(plugin, pod)
            # A HorizontalPodAutoscaler divides usage by the request, so the recorded replicas would not hold.
            allowed = {key: amount for key, amount in wanted.items() if key[1] not in (owner.autoscaled or ())}
            self._count(plugin, pod, allowed)
            sizes |= allowed
        return sizes

    def _resized(self, info: SpecInfo, sizes: Sizes) -> PodSpec:
        if not sizes:
            return info.spec
        key = (info, tuple(sizes.items()))
        if key not in self._specs:
            self._specs[key] = with_requests(info.spec, sizes)
        return self._specs[key]

    def _count(self, plugin: PluginRecord, pod: PodView, sizes: Sizes) -> None:
        effects = {"decisions"}
        for (container, resource), amount in sizes.items():
            effects.add("lowered" if amount < pod.container_requests[container].get(resource, 0) else "raised")
        for effect in effects:
            self.counts[plugin.name, effect] += 1
