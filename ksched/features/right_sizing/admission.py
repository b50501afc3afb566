"""The mutating webhook that gives new pods the requests of their policy."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from ksched.framework.plugin_record import PluginRecord
from ksched.framework.requests import Sizes, ask_requests, with_requests
from ksched.objects import Pod, PodSpec
from ksched.objects.daemons import belongs_to_node
from ksched.tables import Memo, PodView, SpecInfo

if TYPE_CHECKING:
    from ksched.cluster.kubelet.execution.usage import Usage


class Sizer:
    """Calls the ``plugins`` of a pod's profile in turn. Each sees the requests that the one before it has set.

    Attributes:
        counts: What they did, by plugin and column of the table ``plugin_effects``.
        with_pod_resources: The pods that were left alone because they set ``spec.resources``.
    """

    def __init__(self, plugins: Mapping[str, Sequence[PluginRecord]], usage: Usage | None) -> None:
        self.plugins = plugins
        self.counts: Counter[tuple[str, str]] = Counter()
        self.with_pod_resources = 0
        self._usage = usage
        # The scheduler caches its results by the identity of a spec, so equal pods have to share one.
        self._specs: Memo[tuple[SpecInfo, tuple[object, ...]], PodSpec] = Memo()

    def may_resize(self, pod: PodView) -> bool:
        """Return whether a policy may set the requests of a pod or of its replacement."""
        if pod.info.spec.resources is not None or belongs_to_node(pod.pod):
            return False
        # Nothing could show what other requests would risk.
        return self._usage is None or not self._usage.source.is_unmeasured(pod)

    def admit(self, pod: Pod) -> PodSpec:
        """Return the spec of a new pod."""
        view = PodView(pod)
        self.with_pod_resources += pod.spec.resources is not None
        # A pod that begins on a node was running before the replay.
        if pod.spec.node_name or not self.may_resize(view):
            return pod.spec
        for plugin in self.plugins.get(view.scheduler_name, ()):
            sizes = ask_requests(plugin, view)
            self._count(plugin, view, sizes)
            if sizes:
                view = PodView(pod.replaced(spec=self._resized(view.info, sizes)))
        return view.spec

    def _resized(self, info: SpecInfo, sizes: Sizes) -> PodSpec:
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
