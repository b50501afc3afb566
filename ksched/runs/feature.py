"""The protocol between the core and the optional features in :mod:`ksched.features`."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Generic, TypeVar

from ksched.cluster.apiserver.cacher import WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.common.documents import KeyPath
from ksched.common.features import modules
from ksched.common.power import EnergyOptions
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.framework.configure.private_copy import PrivateCopy
from ksched.objects import Node

if TYPE_CHECKING:
    import pyarrow as pa

    from ksched.cluster.apiserver.errors import ApiError
    from ksched.cluster.cluster import Cluster
    from ksched.framework import SchedulerConfiguration
    from ksched.objects import KubeObject, Node
    from ksched.question import TraceTraits
    from ksched.runs.cluster_options import ClusterOptions
    from ksched.runs.recording.pod_log import FinalPods
    from ksched.runs.recording.recorder import Recorder
    from ksched.runs.source import Source
    from ksched.tables import SpecInfo
    from ksched.tables.unknown_names import UnknownNames
    from ksched.traces import Trace

OptionsT = TypeVar("OptionsT")


def feature_classes() -> list[type[Feature[Any]]]:
    """Import all registered features."""
    return [module.FEATURE for module in modules("feature")]


def _dotted(path: KeyPath) -> str:
    return ".".join(map(str, path))


def _no_trace() -> Trace:
    raise LookupError("this cluster replays no trace")


@dataclass(frozen=True)
class Setup:
    """Everything that a cluster is built from.

    Attributes:
        options: The cluster options, with the files they name resolved (``ClusterOptions.located``).
        scheduler: The scheduler's configuration; None for a cluster without one.
        folder: Where references to plugin files start.
        references: Plugin references by name, from :meth:`Feature.references`.
        where: Names the place of an option in the user's file, for errors.
        nodes: Returns all nodes that the trace or the manifests provide.
        replay: The resolved replay options; None unless a trace is replayed.
        trace: Loads that trace. Planning avoids this where it can.
        on_request: Set in a scenario (``ksched play``). Receives each request to a Service: its time in ns, its
            label, and the pod that answered or None.
        on_refusal: Receives each submitted object that the api-server refuses, in place of an InputError.
        copy: The copy of the user's code that ``scheduler`` was loaded from.
        input_records: Collects the notes and warnings of :meth:`Feature.check` on how its inputs were read. A plan
            shows them with those of the trace's import.
        traits: Those of the trace, if they are known without loading it.
        is_served: Whether other programs read the cluster through its HTTP interface.
        followed_job: A job whose pods pass the api-server and the kubelets even on the direct path.
        energy: The experiment's power model, as far as the policy can read it.
    """

    options: ClusterOptions
    scheduler: SchedulerConfiguration | None = None
    seed: int = 0
    folder: Path = Path()
    references: Mapping[str, str] = field(default_factory=dict)
    where: Callable[[KeyPath], str] = _dotted
    nodes: Callable[[], Sequence[Node]] = tuple
    replay: Mapping[str, Any] | None = None
    trace: Callable[[], Trace] = _no_trace
    on_request: Callable[[int, str, str | None], object] | None = None
    on_refusal: Callable[[Cluster, KubeObject, ApiError], None] | None = None
    copy: PrivateCopy = field(default_factory=PrivateCopy)
    input_records: list[WarningRecord] = field(default_factory=list)
    traits: TraceTraits | None = None
    is_served: bool = False
    followed_job: str | None = None
    energy: EnergyOptions = field(default_factory=EnergyOptions)

    @property
    def is_timed(self) -> bool:
        """Whether a trace is replayed by its own clock."""
        return self.replay is not None and self.replay["mode"] == "timestamp"

    def features(self) -> list[Feature[Any]]:
        """Instantiate the features that are enabled."""
        return [feature for cls in feature_classes() if (feature := cls(self)).is_enabled]

    def possible_nodes(self) -> Sequence[Node]:
        """Return examples of all nodes that the cluster may have."""
        nodes = self.nodes()
        for feature in self.features():
            nodes = feature.possible_nodes(nodes)
        return nodes


class Feature(Generic[OptionsT]):
    """One optional part of a cluster. Every hook has a default; the core calls them in the order listed here.

    If its options model has ``located(folder)``, that resolves the files it names.
    If it has ``measured_from``, metrics begin at that time (ns),
    and with ``replayed_from`` the replay does.
    """

    key: ClassVar[str] = ""
    """Its key among the cluster options, in experiment files and as an axis; empty if it has no options."""
    options_type: ClassVar[Any] = None
    default: ClassVar[Any] = None
    description: ClassVar[str] = ""
    changes_nodes: ClassVar[bool] = False
    """Whether nodes may change between a decision and its binding, so that a kubelet can reject a well-placed pod."""

    def __init__(self, setup: Setup) -> None:
        self.setup = setup
        self.options: OptionsT = getattr(setup.options, self.key) if self.key else self.default

    @property
    def name(self) -> str:
        """The name of its package."""
        return type(self).__module__.split(".")[-2]

    @property
    def is_enabled(self) -> bool:
        """Whether the feature takes part. Otherwise only :meth:`run_facts` is called."""
        return bool(self.options != self.default)

    @property
    def counts_load(self) -> bool:
        """Whether the api-server has to count its requests."""
        return False

    # -- planning an experiment -----------------------------------------------------------------------------

    def check(self, replay: Mapping[str, Any]) -> None:
        """Raise InputError if the options cannot work with this trace, replay and policy."""

    def needs_modelled_scheduler(self) -> str | None:
        """Name what among the options would not reach an external scheduler; else None."""
        return None

    def possible_nodes(self, nodes: Sequence[Node]) -> Sequence[Node]:
        """Return examples of all nodes that a run may have, given those it would have without this feature."""
        return nodes

    def stored_options(self, resolved: Any, written: Any) -> Any:
        """Select the JSON options that identify a run. They must not contain paths of this machine."""
        return resolved

    def references(self) -> dict[str, str]:
        """Return where the plugins are that the stored options name."""
        return {}

    def source_hashes(self) -> dict[str, str]:
        """Hash the user's files that the options name: a run with other files is another run."""
        return {}

    # -- building a cluster ---------------------------------------------------------------------------------

    def needs_full_model(self) -> str | None:
        """Return why a run cannot take the direct path, where pods bypass the api-server and kubelets; else None."""
        return f"{self.key} is set"

    def leaves_table_loop(self) -> str | None:
        """Return why a run cannot take the table loop, where no pod passes the ledger or the pod log; else None."""
        return f"the run has {self.name.replace('_', ' ')}"

    def needs_proxies(self) -> bool:
        """Return whether the cluster has to keep endpoints and run kube-proxies."""
        return False

    def attach(self, cluster: Cluster) -> None:
        """Connect to a cluster that has no objects yet; raise InputError if it cannot honour the options."""

    def transform(self, source: Source) -> Source:
        """Change the initial objects and the replay."""
        return source

    def nodes_on_offer(self) -> Sequence[tuple[Node, int]]:
        """List the machines that it may add, each with their greatest number. A job that needs them waits."""
        return ()

    def start(self, cluster: Cluster) -> None:
        """Begin to act, now that the initial objects are stored."""

    def scenario_warnings(self) -> Sequence[WarningRecord]:
        """Return warnings at the end of a scenario, which has no recorder."""
        return ()

    # -- recorded runs --------------------------------------------------------------------------------------

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        """Connect to the recorder and its job ledger, before the first pod arrives."""

    def busy_until(self, now: int, idle_since: int, waiting: Sequence[SpecInfo]) -> int:
        """Return the last time (ns), past or future, at which it may help pods that wait in an idle cluster."""
        return 0

    def observed_until(self, horizon: int | None) -> int:
        """Return the time (ns) up to which services that never end must run, to show its effect on them."""
        return 0

    def fill(self, pods: FinalPods) -> None:
        """Take the columns of a run in the table loop, before :meth:`tables`. No listener has heard of its pods."""

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        """Return warnings about settings that may not do what the author intended."""
        return ()

    def why_unused(self) -> str | None:
        """Return why its options changed nothing in this run, "" if they did, and None if it cannot tell.

        A report warns only if they changed nothing under any policy.
        """
        return None

    def plugin_effects(self) -> list[dict[str, Any]]:
        """Return the rows of the table ``plugin_effects`` for the plugins that it calls."""
        return []

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        """Build its result tables."""
        return {}

    def with_pod_columns(self, pods: pa.Table) -> pa.Table:
        """Add its own columns to the table ``pods``. The cluster may be closed by then."""
        return pods

    def tables_of_pods(self, pods: pa.Table, end_ns: int) -> dict[str, pa.Table]:
        """Build the result tables that follow from the table ``pods``. The cluster may be closed by then."""
        return {}

    @classmethod
    def run_facts(cls, setup: Setup, cluster: Cluster, missing: UnknownNames) -> dict[str, Any]:
        """Return facts for ``run.json``, given what plugins read in vain. A disabled feature is asked too."""
        return {}

    def shown_to_plugins(self) -> AbstractContextManager[None]:
        """Return the context in which plugins can read what it knows."""
        return nullcontext()

    def require_timed_replay(self, replay: Mapping[str, Any]) -> None:
        """Raise InputError unless the trace is replayed by its own clock."""
        if replay["mode"] != "timestamp":
            hint = "replay the trace in mode timestamp"
            if replay["mode"] == "snapshot":
                hint += " up to a horizon, as `--set trace.replay.horizon=1h` does"
            problem = f"this key needs a timed replay, but the mode is {replay['mode']}"
            raise InputError(problem, where=self.setup.where((self.key,)), hint=hint)


class RecordingFeature(Feature[None]):
    """Records facts of the trace's nodes in every replay, on any path, and leaves the cluster as it is."""

    @property
    def is_enabled(self) -> bool:
        return self.setup.replay is not None

    def needs_full_model(self) -> str | None:
        return None

    def leaves_table_loop(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        self._nodes: dict[str, Node] = {}

    def observe_nodes(self, cluster: Cluster) -> None:
        """Keep the latest state of each node from now on."""
        cluster.api.observe(Node, self._node_changed)

    def observed_nodes(self) -> list[Node]:
        """List those nodes by name, including the removed ones."""
        return [self._nodes[name] for name in sorted(self._nodes)]

    def _node_changed(self, event: WatchEvent) -> None:
        self._nodes[event.object.name] = event.object
