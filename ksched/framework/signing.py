"""Pod signatures: pods with equal signatures get the same results from every plugin.

Upstream: SignPod in k8s.io/kube-scheduler/framework (KEP-5598). There every plugin that filters or scores has to sign.
Here node-local ones need not, since they see the spec and the labels alone, nor do those that skip the pod.
"""

from __future__ import annotations

from collections.abc import Hashable

from ksched.framework.decide.evaluation import DecidingPlugins
from ksched.framework.decide.invoke import always_skips, call_plugin
from ksched.framework.protocols import has_method
from ksched.tables import PodView


def sign_pod(plugins: DecidingPlugins, pod: PodView) -> Hashable | None:
    """Return the pod's signature, or None if a plugin cannot sign it."""
    filtering = {plugin.name: plugin for plugin in (*plugins.pre_filters, *(one for _, one in plugins.filters))}
    scoring = {plugin.name: plugin for plugin, _ in plugins.scores}
    fragments: list[Hashable] = []
    for name, plugin in (filtering | scoring).items():
        if name in plugins.node_local:
            continue
        if has_method(plugin, "sign_pod"):
            fragment = call_plugin(plugin, "sign_pod", pod)
            if fragment is None:
                return None
            fragments.append(fragment)
        elif not (
            (name not in filtering or always_skips(plugin, "preFilter", pod))
            and (name not in scoring or always_skips(plugin, "preScore", pod))
        ):
            return None
    return (pod.info, pod.namespace, pod.label_key, *fragments)
