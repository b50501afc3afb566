"""Translate the options of ``ksched compare TRACE`` into the keys of an experiment with ``defaults: auto``."""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Sequence
from dataclasses import KW_ONLY, dataclass, field
from itertools import chain, count
from pathlib import Path
from typing import Any

from ksched.common.documents import Document, KeyPath
from ksched.common.import_options import IMPORT_OPTIONS
from ksched.common.result_directory.layout import RUN_COLUMNS
from ksched.errors import InputError
from ksched.experiments.file import FILE, SEED, TARGETS, Experiment, read_experiment
from ksched.experiments.study.overrides import Overridden, Override, with_absolute_paths
from ksched.experiments.table_replicates import shared_name
from ksched.framework.configure import registry
from ksched.runs.policies import names_of
from ksched.runs.policies.arguments import parse_arguments, parse_values, targets_of
from ksched.runs.policies.names import WITH_PREFERENCES, absolute_reference, fragment_of_names
from ksched.runs.policies.recorded_queues import KUEUE, quota_policy
from ksched.traces import Trace, load_trace
from ksched.traces.known_files import is_cluster_dump
from ksched.traces.kubernetes.recorded import is_cluster, recorded_queues
from ksched.traces.sources import is_known_trace, provide_trace
from ksched.traces.trace import MANIFEST

FIRST_LINE = "# To change this comparison, copy the file, edit it and give it to `ksched compare`."
"""Marks a stored experiment that no user wrote."""
_RESERVED_AXES = {*TARGETS, *RUN_COLUMNS, SEED, "load", "experiment", "run"}


@dataclass(frozen=True)
class TraceStudy:
    """The options that say what to compare on a trace. ksched chooses what they leave open.

    Attributes:
        policies: The policies under study, as for ``--policy``. Without any, shipped ones are compared.
        loads: Multiples of the trace's arrival rate.
        draws: The number of draws; 0 asks for one replay.
        quotas: Changes to the recorded quotas that are under study, as for ``--quota``.
        autoscales: Whether the pools become node groups under an autoscaler.
        rivals: The policies to beat.
        metrics: The primary metrics.
        prices: The hourly price of a node, by pool or instance type, or the path of a price table.
        baseline: The policy to compare with.
        arguments: Arguments of the policies under study, as for ``--arg``.
        calls: The table of calls between services.
        round_trips: The table of round trips between zones or regions.
        energy: Options of the power model, as for ``--energy``.
        overrides: Further keys of the experiment, as for ``--set``.
        replicates: The folders of further traces, which are replicates together with the first.
        by_size: Whether their numbers of jobs are an axis.
        cluster: The keys ``nodes`` and ``signals`` of the trace, and those for reading them.
    """

    policies: tuple[str, ...] = ()
    loads: tuple[float, ...] = ()
    draws: int | None = None
    _: KW_ONLY
    quotas: tuple[str, ...] = ()
    autoscales: bool = False
    rivals: tuple[str, ...] = ()
    metrics: tuple[str, ...] = ()
    prices: dict[str, float] | str = ""
    baseline: str = ""
    arguments: tuple[str, ...] = ()
    calls: Path | None = None
    round_trips: Path | None = None
    energy: tuple[str, ...] = ()
    overrides: tuple[Override, ...] = ()
    replicates: tuple[Path, ...] = ()
    by_size: bool = False
    cluster: dict[str, Any] = field(default_factory=dict, hash=False)

    @property
    def buys_nodes(self) -> bool:
        """Whether an autoscaler may add nodes."""
        return self.autoscales or any("autoscaling" in override.path for override in self.overrides)

    def as_keys(self) -> dict[str, str]:
        """Return the options that are set, and how an experiment file says the same."""
        hints: dict[str, str] = {}
        if self.draws is not None:
            hints["--draws"] = f"write 'replicates: {{draws: {self.draws}}}' under 'trace'"
        if self.policies:
            hints["--policy"] = "add it under 'axes: policy', or select one of those with --only policy=NAME"
        if self.rivals:
            hints["--rival"] = "add it under 'axes: policy', and name your own policy under 'focus'"
        if self.metrics:
            hints["--metric"] = f"write 'primary: [{', '.join(self.metrics)}]'"
        if self.loads:
            hints["--load"] = f"write 'edit: {{load: {self.loads[0]:g}}}' under 'trace'"
        if self.quotas:
            hints["--quota"] = "add a policy with 'args: {Kueue: {nominalQuotas: {QUEUE: {RESOURCE: AMOUNT}}}}'"
        if self.prices:
            hints["--price"] = "write 'prices: FILE' or 'prices: {NAME: PRICE}'"
        if self.baseline:
            hints["--baseline"] = "add it under 'axes: policy', and write 'baseline: {policy: NAME}'"
        if self.autoscales:
            hints["--autoscale"] = "write 'autoscaling: {recorded: true}'"
        if self.arguments:
            hints["--arg"] = "write 'args: {PLUGIN: {NAME: VALUE}}' in the policy, or 'score' or 'decision_time'"
        if self.calls:
            hints["--calls"] = "write 'traffic: {calls: FILE}'"
        if self.round_trips:
            hints["--round-trips"] = "write 'traffic: {round_trips: FILE}'"
        if self.energy:
            hints["--energy"] = "write 'energy: {KEY: VALUE}'"
        if self.by_size:
            hints["--by-size"] = "write 'by_size: true' under 'trace'"
        return hints


class _Options(Document):
    """Keys that come from options. An error names the option, or else the trace."""

    def __init__(self, keys: dict[str, Any], trace: str) -> None:
        super().__init__(keys, trace)
        self.options: dict[KeyPath, str] = {}

    def set(self, option: str, path: tuple[str, ...], value: Any) -> None:
        """Give a key the value of an option."""
        _set_key(self.data, path, value)
        self.options[path] = option

    def place(self, path: Sequence[str | int] = ()) -> str | None:
        parents = (tuple(path[:length]) for length in range(len(path), 0, -1))
        return next((self.options[parent] for parent in parents if parent in self.options), self.file)

    def name(self, path: Sequence[str | int]) -> str:
        return ""


def _set_key(keys: dict[str, Any], path: tuple[str, ...], value: Any) -> None:
    for step in path[:-1]:
        keys = keys.setdefault(step, {})
    keys[path[-1]] = value


def _is_from_options(given: Experiment) -> bool:
    document = given.document
    if isinstance(document, Overridden):
        document = document.base
    return isinstance(document, _Options)


def advice(given: Experiment, option: str, key: str) -> str:
    """Word a setting as the user of an experiment would write it."""
    return option if _is_from_options(given) else f"`{key}`"


def title_of(given: Experiment) -> str:
    """Return the comment with which the resolved form of an experiment begins."""
    return FIRST_LINE if _is_from_options(given) else "# The experiment with the choices of its defaults."


def experiment_of_trace(path: Path, study: TraceStudy, data: Path | None = None) -> Experiment | None:
    """Return the unresolved experiment that some options ask for; None if ``path`` names no trace.

    A trace is a folder, a cluster dump, or a name that :func:`ksched.traces.load_trace` knows. The experiment's paths
    are absolute, so that a copy works from any folder.
    """
    name = trace_name(path, data)
    if not name:
        return None
    fragment: dict[str, Any] = {"path": str(path.resolve())}
    folder = path.parent if path.is_file() else path
    if not ((path / MANIFEST).is_file() or is_cluster_dump(path)):
        path = Path(name)
        fragment = {"name": name}
        folder = Path()
    if study.replicates:
        fragment = {"path": [str(trace.resolve()) for trace in (path, *study.replicates)]}
        name = shared_name(fragment["path"])
    keys = _Options({"name": experiment_name(name), "defaults": "auto", "axes": {}, "trace": fragment}, str(path))
    _set_policies(keys, study)
    _set_traffic(keys, study)
    _set_energy(keys, study)
    for key, value in study.cluster.items():
        keys.set(f"--{IMPORT_OPTIONS[key].parameter.replace('_', '-')}", ("trace", key), value)
    if study.metrics:
        keys.set("--metric", ("primary",), list(study.metrics))
    if study.by_size:
        keys.set("--by-size", ("trace", "by_size"), True)
    if study.draws is not None:
        keys.set("--draws", ("trace", "replicates"), {"draws": study.draws})
    if study.loads or study.autoscales or study.prices or study.quotas:
        _set_timed_options(keys, study, load_trace(path, data=data))
    if not study.overrides:
        return read_experiment(keys, folder / FILE)
    reserved = keys.options | {("trace", key): "the argument" for key in ("path", "name")}
    return read_experiment(Overridden(keys, study.overrides, reserved), folder / FILE)


def trace_name(path: Path, data: Path | None) -> str:
    """Name the trace in a folder or a cluster dump, or provide the public one that a path spells; "" if it is none."""
    if (path / MANIFEST).is_file() or (path.is_dir() and is_cluster_dump(path)):
        return path.resolve().name or "trace"
    if is_cluster_dump(path):
        return path.name.split(".")[0] or "trace"
    return provide_trace(str(path), data) if is_known_trace(str(path)) else ""


def experiment_name(name: str) -> str:
    """Turn the name of a trace into a valid name of an experiment."""
    return re.sub(r"[^A-Za-z0-9._-]+", "-", name).strip("-._") or "trace"


def _set_traffic(keys: _Options, study: TraceStudy) -> None:
    if study.calls:
        keys.set("--calls", ("traffic",), {"calls": str(study.calls.resolve())})
    if study.round_trips:
        keys.set("--round-trips", ("traffic", "round_trips"), str(study.round_trips.resolve()))


def _set_energy(keys: _Options, study: TraceStudy) -> None:
    """Set the options of the power model. A metric that needs the model turns it on."""
    options: dict[str, Any] = {}
    for text in study.energy:
        key, values = parse_values(text, "--energy", "write, for example, carbon=300")
        options[key] = values[0] if len(values) == 1 else values
    if options:
        keys.set("--energy", ("energy",), with_absolute_paths(options))
    elif study.metrics:
        from ksched.report.metrics.energy import ENERGY

        if any(metric.name in study.metrics for metric in ENERGY):
            keys.set("--metric", ("energy",), True)


def _set_policies(keys: _Options, study: TraceStudy) -> None:
    if study.rivals and not (study.policies or study.quotas):
        raise InputError("a rival needs a policy under study", where="--rival", hint="add --policy NAME")
    if study.baseline:
        label = _add_policy(keys, *_labelled(study.baseline, "--baseline"), "--baseline")
        keys.set("--baseline", ("baseline",), {"policy": label})
    studied = {text: _labelled(text, "--policy") for text in study.policies}
    _set_arguments(keys, study.arguments, {text: fragment for text, (_, fragment) in studied.items()})
    focus = [_add_policy(keys, label, fragment, "--policy") for label, fragment in studied.values()]
    focus += [_add_policy(keys, text.replace(",", "+"), quota_policy(text), "--quota") for text in study.quotas]
    if focus:
        keys.set("--policy", ("focus",), focus)
    if study.rivals:
        named = [text for text in study.rivals if text.casefold() != "none"]
        if 0 < len(named) < len(study.rivals):
            raise InputError("none asks for no rival, but another is named", where="--rival", hint="leave out one")
        rivals = [_add_rival(keys, text, study.baseline) for text in named]
        keys.set("--rival", ("rivals",), rivals)


def _add_rival(keys: _Options, text: str, baseline: str) -> str:
    if text.endswith(WITH_PREFERENCES):  # it depends on the trace, so the defaults build it
        return text
    if baseline and _meaning(text, "--rival") == _meaning(baseline, "--baseline"):
        text = baseline
    return _add_policy(keys, *_labelled(text, "--rival"), "--rival")


def _meaning(text: str, option: str) -> dict[str, Any]:
    """Return keys that are equal for all spellings of a policy, such as ``best-fit`` and ``BestFit``."""
    if names := names_of(text, option):
        return fragment_of_names(names, where=option)
    return {"profile": text}


def _labelled(text: str, option: str) -> tuple[str, dict[str, Any]]:
    """Return the label and the fragment of a policy as the command line names it."""
    if names := names_of(text, option):
        return label_of_names(names), {"profile": "+".join(map(absolute_reference, names))}
    return Path(text).stem, {"profile": str(Path(text).resolve())}


def _set_arguments(keys: _Options, texts: Sequence[str], fragments: dict[str, dict[str, Any]]) -> None:
    """Put arguments into the fragments of the policies under study. One with several values becomes an axis."""
    if texts and not fragments:
        raise InputError("an argument needs a policy under study", where="--arg", hint="add --policy NAME")
    profiles = {text: fragment["profile"] for text, fragment in fragments.items()}
    for argument in parse_arguments(texts):
        targets = targets_of(argument, profiles)
        value = argument.values[0]
        if len(argument.values) > 1:
            axis = f"{targets[0].plugin}.{argument.name}" if argument.label in _RESERVED_AXES else argument.label
            keys.set("--arg", ("axes", axis), list(argument.values))
            value = f"${{{axis}}}"
        for target in targets:
            target.set(fragments[target.policy], value)


def _add_policy(keys: _Options, label: str, fragment: dict[str, Any], option: str) -> str:
    policies: dict[str, Any] = keys.data["axes"].get("policy", {})
    for other, listed in policies.items():
        if listed == fragment:
            return other
    label = unused_label(re.sub(r"[^\w.+-]+", "-", label), policies)
    keys.set(option, ("axes", "policy", label), fragment)
    return label


def label_of_names(names: Iterable[str]) -> str:
    """Label a policy by its names, files and classes."""
    return "+".join(Path(name.rpartition(":")[2]).stem for name in names)


def unused_label(label: str, taken: Container[str]) -> str:
    """Return a label, with a number if it is taken."""
    numbered = (f"{label}-{number}" for number in count(2))
    return next(candidate for candidate in chain([label], numbered) if candidate not in taken)


def _set_timed_options(keys: _Options, study: TraceStudy, trace: Trace) -> None:
    """Set the options that need a replay by the trace's own clock. Prices also apply to a cluster dump."""
    is_timed = bool(study.loads) or trace.manifest.replay_mode == "timestamp"
    if study.loads:
        _set_loads(keys, study.loads, trace)
    if study.autoscales and not is_timed:
        raise InputError("this trace is not replayed by its times", where="--autoscale", hint="leave it out")
    if study.prices and not (is_timed or is_cluster(trace)):
        raise InputError("this trace is not replayed by its times", where="--price", hint="leave it out")
    if study.autoscales:
        keys.set("--autoscale", ("autoscaling",), {"recorded": True})
    if study.prices:
        keys.set("--price", ("prices",), study.prices)
    if study.quotas:
        _check_quotas(study.quotas, recorded_queues(trace) if is_timed else [])
        keys.set("--quota", ("studies",), ["quotas"])


def _set_loads(keys: _Options, loads: Sequence[float], trace: Trace) -> None:
    mode = trace.manifest.replay_mode
    if mode == "snapshot" or trace.manifest.time_quality == "none":
        raise InputError("this trace has no arrival times to scale", where="--load", hint="leave it out")
    if mode != "timestamp":
        keys.set("--load", ("trace", "replay", "mode"), "timestamp")
    values = [int(load) if load == int(load) else load for load in loads]
    if len(values) == 1:
        keys.set("--load", ("trace", "edit", "load"), values[0])
    else:
        keys.set("--load", ("axes", "load"), values)
        keys.set("--load", ("trace", "edit", "load"), "${load}")


def _check_quotas(texts: Iterable[str], queues: Sequence[Any]) -> None:
    if not queues:
        hint = "record a cluster that runs Kueue, or give the plugin Kueue its queues in an experiment file"
        raise InputError("this trace has no recorded quotas to change", where="--quota", hint=hint)
    for text in texts:
        try:
            registry.find(KUEUE).make({"manifests": queues, **quota_policy(text)["args"][KUEUE]})
        except InputError as error:
            raise InputError(error.message, where="--quota", hint=error.hint) from None
