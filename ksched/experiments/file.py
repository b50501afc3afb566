"""Experiment files: which policies, traces, clusters and seeds are compared.

::

    name: weights
    question: Does more weight on free memory spread the load better?
    baseline: {policy: default}
    axes:
      policy:
        default: {}
        free-memory: {score: {FreeMemory: "${weight}", NodeResourcesFit: 1}}
      weight: [1, 5, 25]
      seed: {range: [42, 51]}
    trace: {path: ../../traces/quickstart, replay: {mode: timestamp}}

``policy``, ``trace``, ``cluster``, ``seed``, ``kubernetes`` and the keys from ``faults`` on are either axes, or have
one value at the top level. Any other axis is either used by a placeholder ``${axis}`` inside a fragment or carries
``target:`` and ``values:``, fragments that are merged into every policy, trace, cluster or replay, or versions of
Kubernetes.
"""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple, TypeVar

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, create_model

from ksched.common import limits
from ksched.common.accounting.names import RULES
from ksched.common.documents import (
    Document,
    KeyPath,
    described,
    load_documents,
    read_document,
    read_documents,
    validated,
)
from ksched.common.documents.yaml_dialect import dump
from ksched.common.nouns import did_you_mean
from ksched.common.options import Options
from ksched.common.power import EnergyOptions
from ksched.common.result_directory.axes import check_axis, check_value, first_as_baseline
from ksched.common.result_directory.layout import EXPORTS, RUN_COLUMNS, ResultDirectory
from ksched.common.slowdown_bound import parse_bound_s
from ksched.errors import InputError, nearest
from ksched.experiments.limit_keys import Bounds, Tolerances
from ksched.experiments.placeholders import scalar_text
from ksched.experiments.table_replicates import listed_tables, shared_name
from ksched.experiments.tune_keys import TuneKeys
from ksched.runs.cluster_options import FEATURE_KEYS, ClusterOptions
from ksched.runs.policies.names import WITH_PREFERENCES
from ksched.runs.recording.probes import PROBES
from ksched.runs.replay_options import ReplayOptions
from ksched.traces.edit.edits import Prices
from ksched.traces.edit.own_cluster import is_node_count
from ksched.traces.known_files import refuse_known_file
from ksched.traces.replicates import own_replicates
from ksched.traces.sources import workload_named

LATER_TARGETS = tuple(FEATURE_KEYS)
"""An axis with one of these names is user-defined if it has plain values or a target."""
TARGETS = ("policy", "trace", "cluster", "replay", "kubernetes", *LATER_TARGETS)
_WORD_TARGETS = ("on_preemption",)
"""Targets whose value is a word instead of a mapping."""
SEED = "seed"
DEFAULT_SEED = 42
_Model = TypeVar("_Model", bound=BaseModel)
_AXIS_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_.-]*")
_EXPERIMENT_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")


@dataclass(frozen=True)
class AxisValue:
    """One value of an axis: its name in tables and ``--only``, what it stands for, and where it was written."""

    name: str
    value: Any
    at: KeyPath


@dataclass(frozen=True)
class Axis:
    """A named list of values. They are fragments of ``target``, or placeholder values or seeds if that is None."""

    name: str
    target: str | None
    values: tuple[AxisValue, ...]

    @property
    def names(self) -> list[str]:
        """The values' names, in the order of the file."""
        return [value.name for value in self.values]


class Choice(NamedTuple):
    """Something that ksched chose: the key that changes it, its value as YAML, and why."""

    key: str
    value: str
    reason: str

    def __str__(self) -> str:
        return f"{self.key}: {self.value} ({self.reason})"


@dataclass(frozen=True)
class Experiment:
    """A read and checked experiment file. Fragments are still raw: placeholders are filled per run."""

    name: str
    question: str
    baseline: dict[str, str]
    axes: dict[str, Axis]
    probes: tuple[str, ...]
    exports: tuple[str, ...]
    path: Path
    """The file; paths in it are relative to its folder."""
    document: Document = field(repr=False)
    tune: TuneKeys | None = None
    figures: bool = False
    focus: tuple[str, ...] = ()
    prices: dict[str, float] | str = field(default_factory=dict)
    placed_again: bool = False
    defaults: Literal["auto", "fixed"] | None = None
    rivals: tuple[str, ...] | None = None
    choices: tuple[Choice, ...] = ()
    """What its defaults chose."""
    asks: tuple[str, ...] = ()
    """The metrics of its question, if that was chosen before the runs."""
    energy: EnergyOptions | None = None
    only_for: tuple[OnlyFor, ...] = ()

    @property
    def axis_values(self) -> dict[str, list[str]]:
        """Axis -> names of its values, both in the order of the file."""
        return {name: axis.names for name, axis in self.axes.items()}

    @property
    def folder(self) -> Path:
        """The folder that paths in the file are relative to."""
        return self.path.resolve().parent


def with_feature_keys(model: type[_Model]) -> type[_Model]:
    """Add each feature's key to the top-level keys of a file."""
    fields: dict[str, Any] = {
        key: (Any, Field(None, description=feature.description)) for key, feature in FEATURE_KEYS.items()
    }
    return create_model(model.__name__, __base__=model, __doc__=model.__doc__, __module__=model.__module__, **fields)


def _checked_bound(written: object) -> object:
    parse_bound_s(written)
    return written


SlowdownBound = Annotated[str, BeforeValidator(_checked_bound)]


class OnlyFor(Options):
    """Keys for some runs of an experiment. A value that the run's own fragments give comes first."""

    where: dict[str, str] = Field(description="axis -> value; `table file` selects one of several job tables")
    trace: dict[str, Any] = Field({}, description="keys of the trace")
    cluster: dict[str, Any] = Field({}, description="cluster options")
    slowdown_bound: SlowdownBound | None = Field(
        None, description="selected by axes only; the top-level key comes first"
    )


@with_feature_keys
class ExperimentKeys(Options):
    """The keys an experiment file may have; paths in it are relative to the file."""

    model_config = ConfigDict(frozen=False)

    name: str = Field(description="letters, digits, `-`, `_` and `.`; results go to `results/<name>` by default")
    question: str = Field("", description="the research question, shown at the top of the report")
    defaults: Literal["auto", "fixed"] | None = Field(
        None,
        description="ksched [chooses](rules/defaults.md) the model's keys and the primary metric that you leave out; "
        "`auto` also adds rivals and replicates, and `fixed` chooses nothing, so the defaults on this page apply",
    )
    baseline: dict[str, str] = Field(
        {}, description="axis and value the others are compared with; default: the first policy"
    )
    focus: list[str] = Field([], description="up to three policies under study, with which the summary begins")
    rivals: list[str] | None = Field(
        None,
        description="with `defaults: auto`, the policies to beat, by label or name; `[]` for none",
    )
    studies: list[str] = Field(
        [], description="the rules that a policy may break and still win: " + ", ".join(f"`{rule}`" for rule in RULES)
    )
    risk_limits: Tolerances | None = Field(
        None,
        description="metric -> how much worse than the other policy a policy may be, and still win: `20%` of the other "
        "value, or a number in the metric's unit; null lifts a [default limit](rules/eligibility.md#limits)",
    )
    limits: Bounds | None = Field(
        None, description="metric -> the worst value with which a policy may win, or `baseline` for the baseline's"
    )
    slowdown_bound: SlowdownBound | None = Field(
        None,
        description="the least run time by which slowdown divides, such as `100ms`; default: `10s`, or "
        "[less for short jobs](rules/defaults.md#the-choices). Changing it repeats no run",
    )
    prices: Prices = Field(
        {}, description="a price table, or the hourly price of a node by instance type or pool: `{general: 0.38}`"
    )
    placed_again: bool = Field(
        False,
        description="with `replay: {start: recorded}`, also replay the trace from an empty cluster, and report what "
        "each policy would reach once all pods have been placed again",
    )
    axes: dict[str, Any] = Field({}, description="axis -> its values: a list, `{range: [first, last]}` or fragments")
    metrics: list[str] = Field([], description="custom metrics: `file.py:function` or `module:function`")
    probes: list[str] = Field([], description="further measures to record, each a result table: `fragmentation`")
    exports: list[str] = Field([], description="files written beside the results: `load-curves`")
    figures: bool = Field(
        False,
        description="whether `ksched compare` also writes the figures as SVG and PDF files, "
        "and every workload's details",
    )
    primary: list[str] = Field(
        [],
        description="the primary metrics, such as `pending_p99` or `file.py:function`; the report "
        "tests them as one family",
    )
    policy: Any = Field(None, description="a policy fragment; default: the default profile")
    trace: Any = Field(
        None,
        description="`path`, `name`, `generate` or `jobs`, with `edit`, `replicates` and `replay`",
    )
    cluster: Any = Field(None, description="cluster options")
    only_for: list[OnlyFor] = Field(
        [], description="defaults that apply to some workloads only; ksched stores its own choices here if they differ"
    )
    seed: Any = Field(None, description="the random seed; default: 42, or one per replicate")
    kubernetes: Any = Field(None, description="the Kubernetes version to model (`1.36`)")
    energy: EnergyOptions | None = Field(None, description="the power model: `true`, or options")
    tune: TuneKeys | None = Field(None, description="arguments of a policy that `ksched tune` searches")


FILE = "experiment.yaml"


def is_stored_experiment(file: Path) -> bool:
    """Return whether a file is the experiment of a result directory."""
    return file.name == FILE and ResultDirectory(file.parent).holds_results()


def read_experiment_file(file: Path) -> Experiment:
    """Read an experiment as it is written. Raise InputError that names file, line and dotted path of a mistake."""
    return read_experiment(experiment_document(file), file)


def experiment_document(file: Path) -> Document:
    """Read the keys of an experiment file, without checking them."""
    if not file.exists():
        raise InputError("there is no such experiment file", where=str(file), hint=_other_experiments(file))
    refuse_other_data(file)
    return read_document(file, "experiment file")


def refuse_other_data(file: Path) -> None:
    """Raise InputError for a JSON or YAML file that was not meant as an experiment, such as a list of jobs."""
    documents = read_documents(file, "experiment file")
    if not documents or any(_resembles_experiment(document.data) for document in documents):
        return
    refuse_known_file(file, "experiment")
    language = "JSON" if documents[0].text.lstrip().startswith(("{", "[")) else "YAML"
    hint = "if it lists jobs, convert it to CSV or Parquet; an experiment file is a mapping with a name and a trace"
    raise InputError(f"is {language}, but no experiment, table or Kubernetes object", where=str(file), hint=hint)


def _resembles_experiment(data: Any) -> bool:
    """Tell whether a value has the key trace or axes, even if it is mistyped, or mostly keys of an experiment."""
    if not isinstance(data, dict):
        return False
    known = {field.alias or name for name, field in ExperimentKeys.model_fields.items()}
    if 2 * len(known.intersection(data)) > len(data):
        return True
    return any(difflib.get_close_matches(key, list(data), cutoff=0.75) for key in ("trace", "axes"))


def read_experiment(document: Document, file: Path) -> Experiment:
    """Read the experiment in ``document``, which represents ``file``."""
    if not isinstance(document.data, dict):
        raise InputError("an experiment file is a mapping with the keys name, axes, trace, ...", where=str(file))
    check_place(document, ExperimentKeys)
    top = validated(ExperimentKeys, document)
    if not _EXPERIMENT_NAME.fullmatch(top.name):
        raise InputError(
            f"{top.name!r} cannot be the name of an experiment",
            where=document.where(("name",)),
            hint="use letters, digits, '-', '_' and '.', for example 'weight-sweep'",
        )
    _known(document, "studies", "rule", top.studies, RULES)
    axes = read_axes(document, top)
    if top.defaults == "auto":
        axes["policy"] = _with_named_policies(axes["policy"], top)
    if top.tune is not None:
        axes |= _searched(document, top.tune, axes)
    if "trace" not in axes:
        raise InputError(
            "the experiment has no trace",
            where=document.where(),
            hint="add for example 'trace: {path: traces/quickstart, replay: {mode: timestamp}}'",
        )
    return Experiment(
        name=top.name,
        question=" ".join(top.question.split()),
        baseline=_baseline(document, top, axes),
        axes=axes,
        energy=top.energy,
        only_for=tuple(top.only_for),
        probes=_known(document, "probes", "probe", top.probes, PROBES),
        exports=_known(document, "exports", "export", top.exports, EXPORTS),
        path=file,
        document=document,
        tune=top.tune,
        figures=top.figures,
        prices=top.prices,
        placed_again=top.placed_again,
        focus=_known(document, "focus", "policy", top.focus, axes["policy"].names),
        defaults=top.defaults,
        rivals=_rivals(document, top),
    )


def _rivals(document: Document, top: ExperimentKeys) -> tuple[str, ...] | None:
    if top.rivals is None:
        return None
    if top.defaults != "auto":
        hint = "add 'defaults: auto', or name the policies under study with 'focus'"
        raise InputError("this key needs 'defaults: auto'", where=document.where(("rivals",)), hint=hint)
    return tuple(top.rivals)


def _with_named_policies(axis: Axis, top: ExperimentKeys) -> Axis:
    """Add the baseline and the rivals that are only named, and not listed."""
    values = {value.name: value for value in axis.values if value.at}
    baseline = top.baseline.get("policy")
    if baseline and baseline not in values:
        values = {baseline: AxisValue(baseline, {"profile": baseline}, ("baseline", "policy")), **values}
    for number, name in enumerate(top.rivals or ()):
        if not name.endswith(WITH_PREFERENCES):
            values.setdefault(name, AxisValue(name, {"profile": name}, ("rivals", number)))
    return replace(axis, values=tuple(values.values()) or axis.values)


def _searched(document: Document, tune: TuneKeys, axes: dict[str, Axis]) -> dict[str, Axis]:
    """Convert tuned arguments to axes that hold their initial values."""
    found = {}
    for name, argument in tune.arguments.items():
        at: KeyPath = ("tune", "arguments", name)
        if name in axes:
            raise InputError(f"{name!r} is both an axis and a tuned argument", where=document.where(at))
        if not _AXIS_NAME.fullmatch(name):
            raise InputError(f"{name!r} cannot be the name of an argument", where=document.where(at))
        text = scalar_text(typed_argument(document, tune, name, argument.first))
        found[name] = Axis(name, None, (AxisValue(text, argument.first, at),))
    return found


def typed_argument(document: Document, tune: TuneKeys, name: str, value: Any) -> Any:
    """Return a value of a tuned argument for :func:`rewritten`. One of its ``choices`` keeps the user's text."""
    at: KeyPath = ("tune", "arguments", name)
    if document.has((*at, "choices")):
        at = (*at, "choices")
    for index, choice in enumerate(tune.arguments[name].choices or ()):
        if type(choice) is type(value) and choice == value:
            return document.as_typed(value, (*at, index))
    return value


def check_place(document: Document, keys: type[BaseModel]) -> None:
    """Raise InputError for a cluster or replay option at the top level, unless it is one of ``keys``."""
    places = (
        ("cluster", ClusterOptions, "cluster: {{{}: ...}}"),
        ("replay", ReplayOptions, "trace: {{path: ..., replay: {{{}: ...}}}}"),
    )
    if "replicates" in document.data and "trace" in keys.model_fields:
        raise InputError(
            "this is an option of the trace",
            where=document.where(("replicates",)),
            hint="put it there: 'trace: {path: ..., replicates: {windows: 8}}'",
        )
    for name in document.data:
        for what, options, place in places if "trace" in keys.model_fields else places[:1]:
            if name in options.model_fields and name not in keys.model_fields:
                raise InputError(
                    f"this is an option of the {what}",
                    where=document.where((name,)),
                    hint=f"put it there: '{place.format(name)}'; in Python, pass {what}={{{name!r}: ...}}",
                )


def _other_experiments(path: Path) -> str:
    """Suggest alternatives to a missing experiment file."""
    folder = path.parent
    if not folder.is_dir():
        return "there is no such folder either; `ksched init` writes an experiment to start from"
    others = [
        f.name
        for f in sorted(folder.glob("*.y*ml"))
        if re.search(r"^(axes|policy):", f.read_text("utf-8", "replace"), re.M)
    ]
    if not others:
        return "`ksched init` writes an experiment to start from"
    guess = nearest(path.name, others)
    return f"did you mean {guess}?" if guess else f"this folder has {', '.join(others[:5])}"


def _known(document: Document, key: str, noun: str, names: list[str], known: Iterable[str]) -> tuple[str, ...]:
    for i, name in enumerate(names):
        if name not in known:
            raise InputError(
                f"there is no {noun} {name!r}",
                where=document.where((key, i)),
                hint=did_you_mean(name, known) or f"known: {', '.join(known)}",
            )
    return tuple(dict.fromkeys(names))


def read_axes(document: Document, top: Any) -> dict[str, Axis]:
    """Read the axes, including single-valued top-level keys; policy and seed are always present."""
    axes = {name: _axis(document, name, raw, ("axes", name)) for name, raw in top.axes.items()}
    for name in ("policy", "trace", "cluster", SEED, "kubernetes", *LATER_TARGETS):
        raw = getattr(top, name, None)
        if raw is None:
            continue
        if name in axes:
            raise InputError(
                f"{name!r} is both an axis and a top-level key", where=document.where((name,)), hint="keep one of them"
            )
        axes[name] = _single(document, name, raw)
    for name, axis in axes.items():
        if axis.target == "trace":
            values = tuple(replace(one, value=with_own_replicates(one.value)) for one in axis.values)
            axes[name] = replace(axis, values=values)
    if "policy" not in axes:
        axes["policy"] = Axis("policy", "policy", (AxisValue("default", {}, ()),))
    if SEED not in axes:
        seeds = range(1, _replicate_count(axes) + 1) or [DEFAULT_SEED]
        axes[SEED] = Axis(SEED, None, tuple(AxisValue(str(seed), seed, ()) for seed in seeds))
    return axes


def with_own_replicates(trace: dict[str, Any]) -> dict[str, Any]:
    """Give the fragment of a named workload the replicates that it is made for, unless it sets these or nodes."""
    match trace:
        case {"name": str(name)} if "replicates" not in trace and is_node_count(str(trace.get("nodes", 0))):
            own = own_replicates(workload_named(name))
            return trace | {"replicates": own} if own else trace
    return trace


def _replicate_count(axes: dict[str, Axis]) -> int:
    """Return the most replicates that a trace asks for. Invalid options are reported when runs are planned."""
    fragments = [value.value for axis in axes.values() if axis.target == "trace" for value in axis.values]
    counts = [0]
    for fragment in fragments:
        counts.append(len(listed_tables(fragment)))
        match fragment:
            case {"replicates": {"draws": int(count)} | {"windows": int(count)} | {"periods": int(count)}}:
                counts.append(count)
            case {"replicates": {"separate_periods": int(count)} | {"cells": int(count)}}:
                counts.append(count)
            case {"replicates": {"starts": list(starts)}}:
                counts.append(len(starts))
    limits.AXIS_VALUES.check(max(counts), "trace.replicates")
    return max(counts)


def _single(document: Document, name: str, raw: Any) -> Axis:
    """Build an axis with one value, from a top-level key."""
    at: KeyPath = (name,)
    if name == SEED:
        return Axis(SEED, None, (_scalar_value(document, raw, at, seed=True),))
    if name == "kubernetes":
        return Axis(name, "kubernetes", (_version(document, raw, at),))
    fragment = _fragment(document, name, raw, at)
    if name in _WORD_TARGETS:
        word = fragment if isinstance(fragment, str) and "${" not in fragment else name
        return Axis(name, name, (AxisValue(word, fragment, at),))
    written = fragment.get("name") or fragment.get("path") or fragment.get("jobs") or fragment.get("profile")
    if isinstance(written, list):
        written = shared_name(written)
    if "generate" in fragment:
        written = "generated"
    shown = Path(written).stem if isinstance(written, str) and "${" not in written else name
    return Axis(name, _target(name), (AxisValue(shown, fragment, at),))


def _axis(document: Document, name: str, raw: Any, at: KeyPath) -> Axis:
    if not _AXIS_NAME.fullmatch(name):
        raise InputError(f"{name!r} cannot be the name of an axis", where=document.where(at))
    if name != "kubernetes" and name in (*RUN_COLUMNS, "experiment", "run"):
        raise InputError(
            f"{name!r} cannot be the name of an axis: it is a reserved column name",
            where=document.where(at),
        )
    if name == "replay":
        raise InputError(
            "'replay' cannot be the name of an axis", where=document.where(at), hint="name it and give 'target: replay'"
        )
    target = None if name in LATER_TARGETS and isinstance(raw, list) else _target(name)
    if isinstance(raw, dict) and "target" in raw:
        target = _explicit_target(document, name, raw, at)
        raw, at = raw["values"], (*at, "values")
    if isinstance(raw, dict) and set(raw) == {"range"}:
        values = _range(document, raw["range"], (*at, "range"))
    elif isinstance(raw, list) and target is None:
        values = [_scalar_value(document, item, (*at, i), seed=name == SEED) for i, item in enumerate(raw)]
    elif isinstance(raw, list) and target == "kubernetes":
        values = [_version(document, item, (*at, i)) for i, item in enumerate(raw)]
    elif isinstance(raw, list):
        values = [_short_value(document, name, item, (*at, i)) for i, item in enumerate(raw)]
    elif isinstance(raw, dict) and target == "kubernetes":
        values = [replace(_version(document, raw[key], (*at, key)), name=key) for key in raw]
    elif isinstance(raw, dict) and target is not None:
        values = [AxisValue(key, _fragment(document, target, raw[key], (*at, key)), (*at, key)) for key in raw]
    elif isinstance(raw, dict):
        raise InputError(
            f"the values of axis {name!r} are fragments and need a target",
            where=document.where(at),
            hint=f"write '{name}: {{target: {'|'.join(TARGETS)}, values: {{...}}}}', or a list of plain values",
        )
    else:
        raise InputError(
            f"axis {name!r} needs a list of values or a mapping name -> fragment",
            where=document.where(at),
            hint=f"write {name}: [{raw}]" if isinstance(raw, int) else None,
        )
    return _checked(document, Axis(name, target, tuple(values)), at)


def _target(name: str) -> str | None:
    return name if name in TARGETS and name != "replay" else None


def _explicit_target(document: Document, name: str, raw: dict[str, Any], at: KeyPath) -> str:
    for key in raw:
        if key not in ("target", "values"):
            raise InputError(
                f"unknown key {key!r} beside 'target'",
                where=document.where((*at, key)),
                hint="an axis with a target has the keys 'target' and 'values'",
            )
    target = raw["target"]
    if target not in TARGETS:
        raise InputError(
            f"axis {name!r} cannot target {target!r}",
            where=document.where((*at, "target")),
            hint=did_you_mean(str(target), TARGETS) or f"one of: {', '.join(TARGETS)}",
        )
    if name not in LATER_TARGETS and _target(name) not in (None, target):
        raise InputError(f"axis {name!r} targets {name!r}, nothing else", where=document.where((*at, "target")))
    if "values" not in raw:
        raise InputError(f"axis {name!r} has no 'values'", where=document.where(at))
    return target  # type: ignore[no-any-return]


def _range(document: Document, raw: Any, at: KeyPath) -> list[AxisValue]:
    good = isinstance(raw, list) and len(raw) in (2, 3) and all(type(item) is int for item in raw)
    if not good or (len(raw) == 3 and raw[2] < 1) or raw[1] < raw[0]:
        raise InputError(
            "a range is [first, last] or [first, last, step] in integers, last included",
            where=document.where(at),
            hint="for example 'seed: {range: [42, 51]}' for ten seeds",
        )
    step = raw[2] if len(raw) == 3 else 1
    limits.AXIS_VALUES.check((raw[1] - raw[0]) // step + 1, document.where(at))
    return [AxisValue(str(v), v, at) for v in range(raw[0], raw[1] + 1, step)]


def _scalar_value(document: Document, item: Any, at: KeyPath, *, seed: bool) -> AxisValue:
    typed = document.written(at)
    if seed and (type(item) is not int or not 0 <= item < 2**63):
        given = described(item, typed)
        raise InputError(f"a seed must be an integer from 0 to 2^63-1, not {given}", where=document.where(at))
    if item is None and typed:
        item = typed  # the name "null"
    if not isinstance(item, (str, int, float)):
        raise InputError("values in this list must be numbers, strings or booleans", where=document.where(at))
    if isinstance(item, str):
        return AxisValue(item, item, at)
    return AxisValue(typed or scalar_text(item), item, at)


def _version(document: Document, item: Any, at: KeyPath) -> AxisValue:
    """Read a version of Kubernetes as it was typed: YAML reads 1.30 as the number 1.3."""
    if isinstance(item, (list, dict)):
        raise InputError(
            "'kubernetes' is one version, such as 1.36",
            where=document.where(at),
            hint='to compare several, make it an axis: \'axes: {kubernetes: ["1.30", "1.36"]}\'',
        )
    name = item if isinstance(item, str) else document.written(at) or str(item)
    return AxisValue(name, name, at)


def _short_value(document: Document, name: str, item: Any, at: KeyPath) -> AxisValue:
    """Read a trace or profile given by its path alone, named by its file name."""
    if not isinstance(item, str):
        raise InputError(
            f"a value in this list is a path; give fragments as a mapping name -> fragment, not {item!r}",
            where=document.where(at),
        )
    return AxisValue(Path(item).stem, _fragment(document, name, item, at), at)


def _fragment(document: Document, target: str, raw: Any, at: KeyPath) -> Any:
    """Read a fragment as a mapping; a bare string is a trace's path or name, or a policy's names or file."""
    if target in _WORD_TARGETS:
        return raw
    if raw is None:
        return {}
    if isinstance(raw, str) and target == "trace":
        return {"name" if is_trace_name(raw) else "path": raw}
    if isinstance(raw, str) and target == "policy":
        return {"profile": raw}
    if not isinstance(raw, dict):
        raise InputError(
            f"a {target} fragment is a mapping, not {described(raw, document.written(at))}", where=document.where(at)
        )
    return raw


def plain_keys(experiment: Experiment) -> dict[str, Any]:
    """Return the top-level keys of an experiment's file, to be edited and passed to :func:`rewritten`."""
    return dict(experiment.document.data)


def rewritten(experiment: Experiment, data: dict[str, Any], change: str) -> Experiment:
    """Read ``data`` in place of an experiment's file. Errors name the file and the ``change``.

    Values keep the text that the user typed. Pass those that move to another key through ``Document.as_typed``.
    """
    (document,) = load_documents(dump([experiment.document.as_typed(data)]), f"{experiment.path} ({change})")
    return replace(read_experiment(document, experiment.path), choices=experiment.choices, asks=experiment.asks)


def is_trace_name(text: str) -> bool:
    """Return whether this is a trace name such as ``openb:default`` rather than a path."""
    return re.fullmatch(r"[a-z][a-z0-9-]*:[\w.@-]+", text) is not None


def _checked(document: Document, axis: Axis, at: KeyPath) -> Axis:
    if not axis.values:
        raise InputError(f"axis {axis.name!r} has no values, so there is nothing to run", where=document.where(at))
    seen: set[str] = set()
    for value in axis.values:
        if value.name in seen:
            raise InputError(f"axis {axis.name!r} has the value {value.name!r} twice", where=document.where(value.at))
        seen.add(value.name)
    return axis


def _baseline(document: Document, top: ExperimentKeys, axes: dict[str, Axis]) -> dict[str, str]:
    """Return the baseline as axis -> value name. A rival does not become the baseline by being listed first."""
    for name, value in top.baseline.items():
        where = document.where(("baseline", name))
        find_value(find_axis(axes, name, where=where), value, where=where)
    policies = sorted(axes["policy"].names, key=lambda name: name in (top.rivals or ()))
    return top.baseline or first_as_baseline(policies)


def find_axis(axes: dict[str, Axis], name: str, *, where: str) -> Axis:
    """Find the axis called ``name``, or raise InputError with the nearest name."""
    check_axis(axes, name, where=where)
    return axes[name]


def find_value(axis: Axis, name: str, *, where: str) -> AxisValue:
    """Find the value called ``name`` of an axis, or raise InputError with the nearest name."""
    check_value(axis.name, axis.names, name, where=where)
    return axis.values[axis.names.index(name)]
