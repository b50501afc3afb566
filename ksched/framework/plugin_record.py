"""The record of a plugin: its hooks and declarations, read in one place. Nothing else probes a plugin.

To add a declaration, add a field to :class:`PluginRecord`. It is either a *setting*, which says how ksched is to treat
the plugin, or a *promise*, which lets a shortcut leave out calls. A subclass may break a promise, so it inherits none.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, fields
from functools import cached_property
from numbers import Real
from typing import Any, NamedTuple

from ksched.common.entry_points import is_shipped_module
from ksched.errors import KschedError
from ksched.framework.diagnostics.mistakes import checked_hooks, plugin_error
from ksched.framework.normalizers import Normalizer
from ksched.framework.protocols import JOB_STAGES, POINTS, has_method, is_shipped
from ksched.framework.score_scale import INTEGER_SCALE, ScoreScale
from ksched.tables import PodView

_PROMISED_METHODS = ("required_resources", "concerns")
"""These are called only for a plugin that makes the promise which names them."""
_HOOKS = frozenset({*checked_hooks(), *_PROMISED_METHODS})
_PROMISING_HOOKS = frozenset({"is_dormant", "retry_signature"})
_SCORING_HOOKS = {
    "score": ("score", "normalize_score"),
    "placementScore": ("score_placement", "normalize_placement_score"),
}
_DEFAULT_BATCH_SIZE = 100


class Declaration(NamedTuple):
    """How an attribute of a plugin is read."""

    parse: Callable[[Any], Any]
    """Returns the value for the record, or raises ValueError with what was expected."""
    hook: str | None
    """The hook that it concerns. A plugin without that hook may use the name for anything."""
    is_inherited: bool
    shapes_profile: bool = False
    """It is needed before the plugin has an instance. A flag that is a property counts as true until then."""


def _flag(value: Any) -> bool:
    is_array = getattr(value, "ndim", 0) > 0
    if isinstance(value, str) or callable(value) or is_array:  # their truth value is not what they say
        raise ValueError("True or False")
    return bool(value)


def _sequence(value: Any) -> tuple[Any, ...]:
    if isinstance(value, str) or not hasattr(value, "__iter__"):
        raise ValueError("a list or tuple")
    return tuple(value)


def _pairs(value: Any) -> tuple[Any, ...]:
    return tuple(value.items()) if isinstance(value, Mapping) else ()  # the name is also natural for a wrapper's list


def _stage(value: Any) -> str:
    if value not in JOB_STAGES:
        raise ValueError(f"one of {', '.join(JOB_STAGES)}")
    return str(value)


def _interval(value: Any) -> float:
    if not isinstance(value, Real) or not (value == 0 or 1 <= float(value) < math.inf):
        raise ValueError("0, or a number of seconds from 1")
    return float(value)


def _normalizer(value: Any) -> Any:
    if not (hasattr(value, "apply") and hasattr(value, "inputs")):
        raise ValueError("a normalizer, such as MinMaxNormalizer()")
    return value


def _setting(
    default: Any = False,
    parse: Callable[[Any], Any] = _flag,
    *,
    hook: str | None = None,
    shapes_profile: bool = False,
    is_inherited: bool = True,
) -> Any:
    declaration = Declaration(parse, hook, is_inherited, shapes_profile)
    return field(default=default, metadata={"declaration": declaration})


def _promise(*, hook: str | None = None) -> Any:
    return field(default=False, metadata={"declaration": Declaration(_flag, hook, is_inherited=False)})


@dataclass(frozen=True, slots=True, eq=False)
class PluginRecord:
    """A plugin as the framework sees it. The fields from ``node_local`` on are its attributes of the same names."""

    name: str
    instance: Any
    """The plugin, or its class while a profile is being resolved."""
    cls: type
    hooks: frozenset[str]
    """The names of the methods that ksched may call."""
    is_shipped: bool
    """Whether ksched's own tests cover it, so that a run need not watch it for mistakes."""
    ignored: tuple[str, ...] = ()
    """A warning for each attribute that has a declaration's name, but no valid value for it."""
    overridden: tuple[str, ...] = ()
    """The declarations whose values here are ksched's, since the plugin's have proved wrong."""
    masking_methods: set[str] = field(default_factory=set)
    """The methods that have returned a masked array for normalisation. Other plugins are spared the search for one."""
    scale: ScoreScale = INTEGER_SCALE
    """How its scores of nodes become points, which depends on the other scores of its profile."""

    node_local: bool = _setting()
    """A node's result depends only on that node and the pod's signature. It is inherited, since runs check it."""
    normalizer: Normalizer | None = _setting(None, _normalizer, hook="score")  # noqa: RUF009  # it returns a field
    """Turns raw scores into 0..100, in place of ``normalize_score``."""
    follows_node_order: bool = _setting()
    """It depends on the order of the node table on purpose, so the contract does not permute the nodes."""
    order_changes: bool = _setting(hook="queue_sort_key")
    """Sort keys may change while pods wait."""
    skips_hopeless_groups: bool = _setting(hook="post_filter")
    """PostFilter finds no victims unless a pod of lower priority runs."""
    keeps_gangs: bool = _setting(hook="permit")
    """It schedules gangs, so an experiment does not add Coscheduling."""
    delegates: tuple[tuple[str, str], ...] = _setting((), _pairs)
    """Extension points, each with the plugin that acts for this one if a profile names it there."""
    cluster_wide_state: bool | None = _setting(None)
    """Its state must cover all pods, so several schedulers are refused. By default that holds for job policies."""
    required_node_labels: tuple[str, ...] = _setting((), _sequence)
    """Label keys that some node must have."""
    needs_plugins: tuple[str, ...] = _setting((), _sequence)
    """The plugins that a policy also gets, without their scores, if it is given by this plugin's name."""
    tie_breaker_plugin: str | None = _setting(None, str, hook="score", is_inherited=False)
    """The score that breaks its ties if it is named as a policy's only score. A subclass may tie differently."""
    named_containers: tuple[Any, ...] = _setting((), _sequence, hook="set_requests")
    """The rows of RequestTable. A run warns of those that match no container."""
    replace_every_s: float = _setting(300, _interval, hook="replace_pods")
    """The time between its rounds; 0 for none."""

    job_stage: str = _setting("allocate", _stage, hook="plan_jobs", shapes_profile=True)
    """When it runs among the job policies."""
    restricts_nodes: bool = _setting(hook="plan_jobs", shapes_profile=True)
    """It calls ``plan.require_labels``."""
    has_quotas: bool = _setting(hook="plan_jobs", shapes_profile=True)
    """It admits jobs by quotas, which count only submitted pods."""
    reads_completed_jobs: bool = _setting(hook="plan_jobs")
    """It reads ``jobs.completed``, which is not kept otherwise."""
    saves_work: bool = _setting(True, hook="plan_jobs")
    """The jobs that it stops keep their progress, unless the experiment has a rule for that."""
    named_owners: tuple[tuple[str, str], ...] = _setting((), _sequence, hook="plan_jobs")
    """Columns and values from its arguments. A run warns of those that no job has."""
    topology_levels: tuple[str, ...] = _setting((), _sequence, hook="plan_jobs")
    """The levels of a topology policy, widest first."""
    required_level: str | None = _setting(None, str, hook="plan_jobs")
    """A level within one domain of which it keeps gangs."""

    only_gangs: bool = _promise()
    """Its hooks do nothing for a pod that is in no gang."""
    ignores_amounts: bool = _promise()
    """It reads no pod labels, and no positive amount of a resource other than GPUs."""
    passes_whole_gangs: bool = _promise(hook="permit")
    """It needs no call for a complete gang whose pods all find nodes."""
    pre_filter_never_rejects: bool = _promise(hook="pre_filter")
    """PreFilter only prepares or skips Filter."""
    filters_only_by_resources: bool = _promise(hook="required_resources")
    """Filter rejects exactly the nodes that lack the amounts in ``required_resources(pod)``."""
    skips_unconcerned_pods: bool = _promise(hook="concerns")
    """PreFilter skips the pods for which ``concerns(pod)`` is false."""
    dormant_at_all_points: bool = _promise(hook="is_dormant")
    """For a pod that ``is_dormant`` holds for, PreEnqueue, Reserve and PreBind do nothing either."""
    score_is_pure: bool = _promise(hook="score")
    """Leaving out a call of Score changes no later result, and it reads nothing about other pending pods."""
    prefers_first_name: bool = _promise(hook="score")
    """Its only best node is the first feasible one: by name, or in the table if it ``follows_node_order``."""
    only_posts_binding: bool = _promise(hook="bind")
    """Bind does nothing but call ``handle.bind``."""

    @property
    def batch_size(self) -> int:
        """The most pods that Place is given. A plugin may change it during a run."""
        return getattr(self.instance, "batch_size", _DEFAULT_BATCH_SIZE)

    @property
    def holds_reservations(self) -> bool:
        """Whether a backfilling policy has promised nodes to jobs at the moment."""
        return getattr(self.instance, "holds_reservations", False)

    @property
    def may_skip_by_amounts(self) -> bool:
        """Whether ``skips`` or ``is_dormant`` may differ between the pods of a template. No built-in plugin's do."""
        return not self.is_shipped and not self.hooks.isdisjoint(("skips", "is_dormant"))

    def implements(self, point: str) -> bool:
        """Return whether the plugin has the hook of an extension point."""
        return POINTS[point] in self.hooks

    def scale_at(self, point: str, weights: Sequence[int]) -> ScoreScale:
        """Return the scale of its scores at a scoring point. ``weights`` are those of all scores that add up there."""
        hooks = self.hooks.intersection(_SCORING_HOOKS[point])
        # A subclass that only inherits a built-in score has to decide as its base does.
        modules = (getattr(getattr(self.instance, hook), "__module__", None) or "" for hook in hooks)
        if all(map(is_shipped_module, modules)):
            return INTEGER_SCALE
        if len(weights) > 1:
            return ScoreScale.among_others(sum(weights))
        if point == "score" and self.normalizer is not None:
            return ScoreScale()
        return ScoreScale.of_any_range(weights[0])

    def call(self, hook: str, *args: Any) -> Any:
        """Call a hook. An exception becomes a PluginError with the original as its cause."""
        try:
            return getattr(self.instance, hook)(*args)
        except KschedError:
            raise
        except (Exception, SystemExit) as error:
            raise plugin_error(self, hook, args, error) from error

    def always_skips(self, point: str, pod: PodView) -> bool:
        """Return whether the plugin declares that it does nothing at a point for pods of this signature."""
        return "skips" in self.hooks and bool(self.call("skips", point, pod))


DECLARATIONS: Mapping[str, Declaration] = {
    member.name: member.metadata["declaration"] for member in fields(PluginRecord) if member.metadata
}


def read_plugin(plugin: Any) -> PluginRecord:
    """Read a plugin or its class. The record of a class lacks what properties and the constructor declare.

    An attribute with an invalid value declares nothing: the plugin may use the name for something else.
    """
    cls = plugin if isinstance(plugin, type) else type(plugin)
    name = getattr(plugin, "name", cls.__name__)
    own_hooks = _hooks_of(plugin, cls)
    declared = {}
    ignored = []
    for attribute, declaration in DECLARATIONS.items():
        if declaration.hook is not None and declaration.hook not in own_hooks:
            continue
        if not declaration.is_inherited and attribute not in vars(cls):
            continue
        try:
            value = getattr(plugin, attribute, None)
        except Exception as error:
            ignored.append(f"{attribute} raised {error!r}, so it declares nothing; it is read after the constructor")
            continue
        needs_instance = hasattr(type(value), "__get__") and not callable(value)  # a property or slot of a class
        if value is None or (needs_instance and not declaration.shapes_profile):
            continue
        try:
            declared[attribute] = declaration.parse(value)
        except ValueError as expected:
            shown = f"a {type(value).__name__}" if callable(value) or needs_instance else repr(value)
            remedy = f"set it to {expected}, or rename it if it is not meant for ksched"
            ignored.append(f"{attribute} is {shown}, so it declares nothing; {remedy}")
    return PluginRecord(name, plugin, cls, own_hooks, is_shipped(cls), tuple(ignored), **declared)


def changes_since(record: PluginRecord) -> list[str]:
    """Name the hooks and declarations that a plugin has set or removed since it was read."""
    current = read_plugin(record.instance)
    changed = sorted(current.hooks ^ record.hooks)
    for attribute in DECLARATIONS:
        before = getattr(record, attribute)
        after = getattr(current, attribute)
        if attribute == "normalizer":  # a property may return a new one each time
            before = type(before)
            after = type(after)
        if before != after and attribute not in record.overridden:
            changed.append(attribute)
    return changed


def read_again(record: PluginRecord) -> None:
    """Update a record in place, after a hook in which its plugin may finish setting itself up."""
    current = read_plugin(record.instance)
    for attribute in ("hooks", "ignored", *DECLARATIONS):
        if attribute not in record.overridden:
            object.__setattr__(record, attribute, getattr(current, attribute))


def _hooks_of(plugin: Any, cls: type) -> frozenset[str]:
    attributes: dict[str, Any] = {}
    for base in reversed(cls.__mro__):
        attributes.update(vars(base))
    # Most hooks are absent, and a failed lookup is slow.
    if plugin is cls:
        possible = _HOOKS.intersection(attributes)
    elif "__getattr__" in attributes or attributes["__getattribute__"] is not object.__getattribute__:
        possible = _HOOKS  # it may compute any attribute
    else:
        possible = _HOOKS.intersection([*attributes, *getattr(plugin, "__dict__", ())])
    # A property such as `balance` only shares a hook's name, and reading it now could fail or cache a wrong value.
    properties = (property, cached_property)
    candidates = [hook for hook in possible if not isinstance(attributes.get(hook), properties)]
    names = {hook for hook in candidates if has_method(plugin, hook)}
    names -= _PROMISING_HOOKS.difference(vars(cls))
    return frozenset(names)
