"""A scenario for ``ksched play`` is one or more YAML files or folders: a cluster, then manifests.

::

    nodes:
      a: {}
      b: {labels: {disk: ssd}}
    for: 10m
    ---
    apiVersion: v1
    kind: Pod
    metadata: {name: database}
    spec:
      nodeSelector: {disk: ssd}
      containers: [{name: postgres, image: "postgres:18"}]
    ---
    at: 5m
    delete: [Pod database]

Documents with a ``kind`` are manifests, applied as by ``kubectl apply``. An optional first document without one
describes the cluster. Later ones set the time of the manifests that follow (``at: 5m``), and may delete objects. Keys
shared with experiment files mean the same here; each combination of ``axes`` is run and drawn separately. A file of
plain manifests is also a scenario.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field

from ksched.common import limits
from ksched.common.documents import Document, described, read_documents, validated
from ksched.common.options import Options
from ksched.errors import InputError, nearest
from ksched.experiments.expand import Cell, expand
from ksched.experiments.file import Experiment, ExperimentKeys, check_place, read_axes, with_feature_keys
from ksched.experiments.inspection.manifests.model import assumed_class
from ksched.features.autoscaling.descheduler.options import DeschedulerOptions
from ksched.features.autoscaling.descheduler.policy import is_policy, read_policy
from ksched.objects import KubeObject, Node, StatefulSet
from ksched.objects.core.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from ksched.objects.kinds import CUSTOM_KINDS, KINDS
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.manifests import check_replicas, objects_in
from ksched.objects.node_labels import registered
from ksched.objects.unsimulated import UNSIMULATED
from ksched.play.addons import READ_BY_KUEUE, kueue_plugins
from ksched.sim import Duration
from ksched.tables.factories import make_node
from ksched.traces.known_files import dump_files_in, expand_wildcards
from ksched.units import MINUTE

USUAL_NODES = 3
_OTHERS = [kind.model for kind in UNSIMULATED]
"""Kinds that scenarios support beyond those of traces: Services, autoscalers and quotas."""
_KINDS = KINDS | {model.KIND: model for model in _OTHERS}


def _checked(value: int | float | str) -> int | float | str:
    Quantity.parse(value)
    return value


Amount = Annotated[int | float | str, AfterValidator(_checked)]


class NodeKeys(Options):
    """A node of the cluster."""

    cpu: Amount = Field(4, description="cores, `4` or `500m`")
    memory: Amount = Field("16Gi", description="node memory, such as `16Gi`")
    resources: dict[str, Amount] = Field({}, description="other resources: `{nvidia.com/gpu: 2}`")
    labels: dict[str, str] = Field({}, description="node labels")
    taints: list[str] = Field([], description="as kubectl writes them: `key=value:NoSchedule`, `key:NoExecute`")


def _named(nodes: Any) -> Any:
    """Expand a node count to named nodes, and null to a node with default keys."""
    if type(nodes) is int and nodes >= 0:
        limits.NODES.check(nodes, "nodes")
        return {f"n{i}": {} for i in range(nodes)}
    return {name: keys or {} for name, keys in nodes.items()} if isinstance(nodes, dict) else nodes


Nodes = Annotated[dict[str, NodeKeys], BeforeValidator(_named)]


def _as_in_experiments(key: str) -> Any:
    return Field(None, description=ExperimentKeys.model_fields[key].description)


@with_feature_keys
class PlayKeys(Options):
    """The keys of the first document of a ``ksched play`` scenario."""

    nodes: Nodes | None = Field(
        None, description="a number of nodes with 4 cpu and 16Gi each (3), or name -> node settings"
    )
    span: Duration = Field(10 * MINUTE, alias="for", gt=0, description="duration of the scenario in virtual time")
    axes: dict[str, Any] = Field({}, description="axis -> its values, as in an experiment file")
    policy: Any = _as_in_experiments("policy")
    cluster: Any = _as_in_experiments("cluster")
    seed: Any = _as_in_experiments("seed")
    kubernetes: Any = _as_in_experiments("kubernetes")


class StepKeys(Options):
    """The keys of a document between manifests."""

    at: Duration = Field(description="time from the start at which the following manifests are applied")
    delete: list[str] = Field([], description="objects to delete, as `KIND NAME` or `KIND NAMESPACE/NAME`")
    nodes: Nodes = Field({}, description="nodes to add")


@dataclass(frozen=True)
class Step:
    """The objects applied and deleted at one time."""

    at_ns: int
    delete: tuple[tuple[type[KubeObject], str], ...] = ()
    """Kinds and keys."""
    apply: tuple[KubeObject, ...] = ()

    def applying(self, manifests: list[Document]) -> Step:
        """Return the step with these manifests added."""
        place = manifests[0].file if manifests else None
        objects = objects_in(manifests, place, _OTHERS, ignored=READ_BY_KUEUE)
        check_replicas(objects, place)
        return replace(self, apply=(*self.apply, *map(registered, objects)))

    def title(self) -> str:
        """Summarize the step."""
        deleted = (f"delete {cls.KIND} {key.rpartition('/')[2]}" for cls, key in self.delete)
        applied = (
            f"{obj.name} joins" if isinstance(obj, Node) else f"apply {obj.KIND} {obj.name}" for obj in self.apply
        )
        return ", ".join([*deleted, *applied])


@dataclass(frozen=True)
class Play:
    """A parsed and validated scenario."""

    path: Path
    span_ns: int
    steps: tuple[Step, ...]
    """In time order. The first creates the initial nodes."""
    cells: tuple[Cell, ...]
    """One for each combination of the axes."""
    descheduler: DeschedulerOptions | None = None
    """From a DeschedulerPolicy among the manifests."""

    readers: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """The plugins that read the Kueue objects among the manifests, with the arguments that supply them."""
    files: tuple[Path, ...] = ()
    assumes_nodes: bool = False
    """Whether the files describe no nodes, so that it has the usual ones."""
    assumed_classes: tuple[str, ...] = ()
    """The StorageClasses that it was given, since the files have claims but nothing to bind them."""

    @property
    def where(self) -> str:
        """The name of the scenario in messages."""
        return ", ".join(map(str, self.files or (self.path,)))

    def title(self, cell: Cell) -> str:
        """Label a cell with its values of the axes that vary."""
        varied = {axis for axis in cell.axes if len({other.axes[axis] for other in self.cells}) > 1}
        return ", ".join(f"{axis} {name}" for axis, name in cell.axes.items() if axis in varied)


def read_play(path: Path, *others: Path) -> Play:
    """Read a scenario.

    Args:
        path: The file, or a folder of such files.
        *others: Further files, each with its own times. At most one file describes the cluster.

    Returns:
        Its steps, and in ``cells`` each combination of its axes.

    Raises:
        InputError: The file is invalid. The message has the line.

    Examples:
        >>> from pathlib import Path
        >>> from ksched.play.file import read_play
        >>> _ = Path("empty.yaml").write_text("nodes: {a: {}, b: {}}")
        >>> len(read_play(Path("empty.yaml")).cells)
        1
    """
    given = tuple(dict.fromkeys(expand_wildcards((path, *others))))
    paths = tuple(dict.fromkeys(file for one in given for file in _files_of(one)))
    files = {file: read_documents(file, "scenario file") for file in paths}
    path, first = _take_settings(files)
    check_place(first, PlayKeys)
    keys = validated(PlayKeys, first)
    descheduler = None
    timelines = []
    for file, documents in files.items():
        descheduler = _descheduler(documents, descheduler)
        own = _steps([document for document in documents if not is_policy(document.data)])
        if own[-1].at_ns > keys.span:
            raise InputError("a step comes after the end", where=str(file), hint="write a longer 'for' at the top")
        timelines.append(own)
    steps = _merged(timelines)
    nodes = _nodes(keys.nodes or {})
    assumes_nodes = keys.nodes is None and not any(isinstance(obj, Node) for step in steps for obj in step.apply)
    if assumes_nodes:
        nodes = tuple(make_node(f"n{i}") for i in range(USUAL_NODES))
    cells = tuple(expand(_experiment(path, first, keys)))
    classes = _missing_classes([obj for step in steps for obj in step.apply])
    if classes:
        steps = (Step(0, apply=tuple(classes.values())), *steps)
    steps = (Step(0, apply=nodes), *steps)
    return Play(path, keys.span, steps, cells, descheduler, kueue_plugins(paths), given, assumes_nodes, tuple(classes))


def _files_of(path: Path) -> list[Path]:
    """List a file, or the manifests under a folder and the settings and steps directly in it."""
    if not path.is_dir():
        return [path]
    files = set(dump_files_in(path))
    files.update(file for file in path.glob("[!.]*.y*ml") if file not in files and _has_settings(file))
    if not files:
        raise InputError("has no JSON or YAML files with Kubernetes objects", where=str(path))
    return sorted(files)


def _has_settings(file: Path) -> bool:
    """Tell the settings or steps of a scenario from other YAML, such as the values of a chart."""
    known = {key.alias or name for model in (PlayKeys, StepKeys) for name, key in model.model_fields.items()}
    documents = read_documents(file, "scenario file")
    return bool(documents) and not _is_manifest(documents[0]) and known.issuperset(documents[0].data)


def _missing_classes(objects: list[KubeObject]) -> dict[str, StorageClass]:
    """Assume the classes of all claims, by name, if the scenario has neither classes nor volumes."""
    claims: list[PersistentVolumeClaim] = []
    for obj in objects:
        if isinstance(obj, StorageClass | PersistentVolume):
            return {}
        if isinstance(obj, PersistentVolumeClaim):
            claims.append(obj)
        elif isinstance(obj, StatefulSet):
            claims += obj.spec.volume_claim_templates
    return {assumed.name: assumed for assumed in map(assumed_class, claims)}


def _take_settings(files: dict[Path, list[Document]]) -> tuple[Path, Document]:
    """Remove the document that describes the cluster, and return it with its file; by default the first file."""
    found = None
    for path, documents in files.items():
        if not documents or _is_manifest(documents[0]) or "at" in documents[0].data:
            continue
        if found is not None:
            problem = f"the cluster is described already in {found[0]}"
            raise InputError(problem, where=documents[0].place(), hint="keep these keys in one file")
        found = path, documents.pop(0)
    first_path = next(iter(files))
    return found or (first_path, Document({}, str(first_path)))


def _merged(timelines: list[tuple[Step, ...]]) -> tuple[Step, ...]:
    """Merge the steps of several files by time. The manifests before their first 'at' become one step."""
    start = Step(0, apply=tuple(obj for steps in timelines for obj in steps[0].apply))
    later = [step for steps in timelines for step in steps[1:]]
    return (start, *sorted(later, key=lambda step: step.at_ns))


def _is_manifest(document: Document) -> bool:
    return not isinstance(document.data, Mapping) or "kind" in document.data or "apiVersion" in document.data


def _descheduler(documents: list[Document], found: DeschedulerOptions | None) -> DeschedulerOptions | None:
    """Read the DeschedulerPolicy, if there is one. ``found`` is that of an earlier file."""
    is_late = False
    for document in documents:
        if is_policy(document.data):
            if found is not None or is_late:
                hint = "keep one policy, with several profiles if needed, before the first 'at'"
                raise InputError("a DeschedulerPolicy applies to the whole scenario", where=document.place(), hint=hint)
            found = read_policy(document)
        is_late = is_late or not _is_manifest(document)
    return found


def _experiment(path: Path, document: Document, keys: PlayKeys) -> Experiment:
    axes = read_axes(document, keys)
    if "trace" in axes:
        raise InputError(
            "a scenario runs manifests, not a trace",
            where=document.where(("axes", "trace")),
            hint="`ksched compare` replays traces",
        )
    return Experiment(path.stem, "", {}, axes, (), (), path, document)


def _nodes(nodes: Mapping[str, NodeKeys]) -> tuple[Node, ...]:
    return tuple(make_node(name, **keys.model_dump()) for name, keys in nodes.items())


def _steps(documents: list[Document]) -> tuple[Step, ...]:
    """Split the documents after the first into steps, at each document that gives a time."""
    steps = [Step(0)]
    manifests: list[Document] = []
    for document in documents:
        if _is_manifest(document):
            manifests.append(document)
            continue
        keys = validated(StepKeys, document)
        if keys.at < steps[-1].at_ns:
            raise InputError("steps must be in chronological order", where=document.where(("at",)))
        steps[-1] = steps[-1].applying(manifests)
        manifests = []
        deletions = tuple(_object(text, document.where(("delete", i)), steps) for i, text in enumerate(keys.delete))
        steps.append(Step(keys.at, deletions, _nodes(keys.nodes)))
    return (*steps[:-1], steps[-1].applying(manifests))


def _object(text: str, where: str, steps: list[Step]) -> tuple[type[KubeObject], str]:
    """Resolve ``KIND NAME`` to a kind and a key. It means a custom resource if ``steps`` have applied one."""
    kind, _, name = text.partition(" ")
    if kind not in _KINDS or not name.strip():
        guess = nearest(kind, _KINDS) or "Pod"
        raise InputError(
            f"{described(text)} names no object", where=where, hint=f"write for example '{guess} {name or 'web'}'"
        )
    applied = (type(obj) for step in steps for obj in step.apply if obj.name == name.rpartition("/")[2])
    cls = next((cls for cls in applied if CUSTOM_KINDS.get((cls.API_VERSION, kind)) is cls), _KINDS[kind])
    return cls, name if "/" in name or not cls.NAMESPACED else f"default/{name}"
