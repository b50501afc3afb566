"""What a policy decides, and what it gets from the baseline."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.documents import merge, validated
from ksched.experiments.expand import Fragment
from ksched.framework import default_configuration
from ksched.framework.configure import registry
from ksched.framework.configure.private_copy import own_copy
from ksched.framework.configure.profile import Profile
from ksched.framework.protocols import REQUESTS, SCALING_POINTS, has_method
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.runs.policies import ClusterTraits, Policy, PolicyFragment, complete, policy_of
from ksched.runs.policies.names import DEFAULT, absolute_reference, expand_profile_name, plugins_of
from ksched.runs.recording.preferences import Preferences, soft_taints
from ksched.runs.run_spec import SchedulerSource
from ksched.traces.replaying.nodes import cluster_nodes, later_nodes
from ksched.traces.replaying.specs import shapes_of
from ksched.traces.trace import Trace, per_trace

_SETTINGS = "autoscaler"
_SCALING = {_SETTINGS, *SCALING_POINTS}
_ORDERING_POINTS = {"jobs", "preEnqueue", "queueSort"}
_CHOOSING_POINTS = {"place", "score", "placementGenerate", "placementScore"}


class PolicyTraits(NamedTuple):
    """What the defaults of a study have to know of a policy.

    Attributes:
        points: The extension points at which it differs from the default profile; also ``autoscaler`` if it has
            settings for one.
        names: The names by which it was given, if any.
        keys: Its keys, with those names expanded.
        scores: The keys that give its scores to another policy; none for the default scores.
        lacks_scores: Whether it adds plugins, and has the default scores without having asked for them.
        is_deployed: Whether pods of the trace name one of its profiles as their second scheduler.
        sizing: The keys that give its requests to another policy.
        replaces_pods: Whether it has running pods replaced, so that it can size them more than once.
    """

    points: frozenset[str]
    names: tuple[str, ...]
    keys: dict[str, Any]
    scores: dict[str, Any]
    lacks_scores: bool
    is_deployed: bool = False
    sizing: Mapping[str, Any] = {}
    replaces_pods: bool = False

    @property
    def own_keys(self) -> set[str]:
        """The keys that it sets, or that its plugins stand for."""
        return {*self.keys, *self.sizing}

    @property
    def orders_jobs(self) -> bool:
        """Whether it decides when jobs start."""
        return bool(self.points & _ORDERING_POINTS)

    @property
    def only_scales(self) -> bool:
        """Whether it changes the autoscaler and nothing else."""
        return bool(self.points) and self.points <= _SCALING

    @property
    def autoscaler(self) -> dict[str, Any]:
        """Its settings for the autoscaler."""
        return self.keys.get(_SETTINGS) or {}

    @property
    def chooses_nodes(self) -> bool:
        """Whether it decides where pods run."""
        return bool(self.points & {"filter", *_CHOOSING_POINTS})


@own_copy(is_one_policy=False)
def policy_traits(fragment: Fragment, folder: Path, cluster: ClusterTraits, kubernetes: str | None) -> PolicyTraits:
    """Read a policy as a run would get it. Raise InputError if it is invalid."""
    policy = policy_of(validated(PolicyFragment, fragment), folder, fragment.where(), kubernetes)
    keys = expand_profile_name(policy.fragment.model_dump(exclude_unset=True), policy.folder, policy.where)
    if policy.fragment.command is not None:
        return PolicyTraits(frozenset({"score"}), (), keys, {}, lacks_scores=False)

    completed = complete(policy, cluster)
    loaded = completed.load()
    usual = {"GpuShare", *(entry["name"] for entry in loaded.kubernetes.plugins)}
    usual.update(addition.plugin for addition in completed.additions)
    points = set()
    for profile in loaded.profiles:
        for point, entries in profile.listed.items():
            if any(entry.plugin.name not in usual for entry in entries):
                points.add(point)
    if _sets_scores(keys):
        points.add("score")
    if loaded.autoscaler:
        points.add(_SETTINGS)
    second_schedulers = {profile.scheduler_name for profile in loaded.profiles} - {DEFAULT_SCHEDULER}
    return PolicyTraits(
        frozenset(points),
        tuple(policy.names),
        keys,
        _score_keys(loaded.profiles[0], completed.source),
        _lacks_scores(policy, points),
        is_deployed=not second_schedulers.isdisjoint(cluster.scheduler_names or ()),
        sizing=_sizing_keys(loaded.profiles[0], completed.source.base),
        replaces_pods=any(
            has_method(entry.plugin.cls, "replace_pods") for entry in loaded.profiles[0].listed[REQUESTS]
        ),
    )


def _sets_scores(keys: dict[str, Any]) -> bool:
    if keys.get("score") is not None:
        return True
    if registry.FIT in keys.get("args", {}):
        return True
    return any(name in registry.SCORING_STRATEGIES for name in keys.get("plugins") or ())


def _lacks_scores(policy: Policy, points: set[str]) -> bool:
    if policy.is_explicit:  # a profile in upstream's form means what it means to kube-scheduler
        return False
    if DEFAULT in policy.names:
        return False
    return bool(points) and not points & _CHOOSING_POINTS


def _score_keys(profile: Profile, source: SchedulerSource) -> dict[str, Any]:
    """Express the scores of a profile as the keys ``score`` and ``args``."""
    entries = profile.listed["score"]
    weights = {absolute_reference(entry.plugin.reference, source.base): entry.weight for entry in entries}
    defaults = default_configuration(source.kubernetes).profiles[0].listed["score"]
    keys: dict[str, Any] = {}
    if weights != {entry.plugin.reference: entry.weight for entry in defaults}:
        keys["score"] = weights
    for entry in entries:
        if args := profile.args.get(entry.plugin.name):
            keys.setdefault("args", {})[entry.plugin.name] = dict(args)
    return keys


def _sizing_keys(profile: Profile, folder: Path | None) -> dict[str, Any]:
    keys: dict[str, Any] = {}
    for entry in profile.listed[REQUESTS]:
        keys.setdefault(REQUESTS, []).append(absolute_reference(entry.plugin.reference, folder))
        if args := profile.args.get(entry.plugin.name):
            keys.setdefault("args", {})[entry.plugin.name] = dict(args)
    return keys


class Baseline(NamedTuple):
    """A study's baseline: its label, and some of its :class:`PolicyTraits`."""

    label: str
    keys: dict[str, Any]
    scores: dict[str, Any]
    autoscaler: dict[str, Any]
    sizing: Mapping[str, Any]

    def complete(
        self, fragment: dict[str, Any], keys: Collection[str], lacks_scores: bool
    ) -> tuple[dict[str, Any], dict[str, str]]:
        """Give a policy what it leaves open, so that it differs from the baseline only in what it sets itself.

        Every policy of a study, rival and candidate of a search passes through here.

        Args:
            fragment: The policy as it was written.
            keys: As ``PolicyTraits.own_keys``.
            lacks_scores: As in :class:`PolicyTraits`.

        Returns:
            The completed fragment, and the reason for each key that it got.
        """
        reasons = {}
        # With the default scores, a policy would lose to a baseline that packs, whatever else it does.
        if self.scores and lacks_scores:
            fragment = fragment | dict(merge(self.scores, fragment))
            reasons["score"] = "it has no score, so it gets the baseline's"
        # These settings describe today's cluster, and a score must not be credited with changing them.
        if self.autoscaler and {_SETTINGS, "command"}.isdisjoint(keys):
            fragment = fragment | {_SETTINGS: self.autoscaler}
            reasons[_SETTINGS] = "it has no settings for the autoscaler, so it gets the baseline's"
        # Requests move the result far more than any score does.
        if self.sizing and {REQUESTS, "command"}.isdisjoint(keys):
            fragment = fragment | dict(merge(self.sizing, fragment))
            reasons[REQUESTS] = "it sets no requests, so it gets the baseline's"
        return fragment, reasons


def orders_jobs(name: str, where: str) -> bool:
    """Return whether a named plugin decides when jobs start, and not only where."""
    plugins = set(plugins_of(name, where=where)) - {DEFAULT, *registry.SCORING_STRATEGIES}
    classes = (registry.find(plugin, where=where).cls for plugin in sorted(plugins))
    return any(_ORDERING_POINTS.intersection(registry.points_of(cls)) for cls in classes)


@per_trace
def preference_scores(trace: Trace) -> frozenset[str]:
    """Name the default scores for which a trace has preferences or soft taints."""
    preferences = Preferences()
    for spec in shapes_of(trace).templates():
        preferences.code(spec)
    if any(map(soft_taints, [*cluster_nodes(trace), *later_nodes(trace)])):
        preferences.scores.add("TaintToleration")
    return frozenset(preferences.scores)


def preference_weights(traces: Iterable[Trace]) -> dict[str, int]:
    """Return the weights that the default profile gives to the :func:`preference_scores` of some traces."""
    scores = frozenset[str]().union(*map(preference_scores, traces))
    if not scores:
        return {}
    defaults = default_configuration().profiles[0].listed["score"]
    return {entry.plugin.name: entry.weight for entry in defaults if entry.plugin.name in scores}


def with_preferences(fragment: dict[str, Any], weights: Mapping[str, int]) -> dict[str, Any]:
    """Add the default scores with these ``weights`` to a fragment that has replaced them."""
    own = fragment.get("score")
    if not own or own.keys() >= weights.keys():
        return fragment
    added = {name: weight * max(own.values()) for name, weight in weights.items()}
    extended = fragment | {"score": own | added}
    if "FirstFit" in own:
        # Otherwise all other nodes would tie whenever the first one goes against a preference.
        extended["args"] = dict(merge(fragment.get("args", {}), {"FirstFit": {"graded": True}}))
    return extended
