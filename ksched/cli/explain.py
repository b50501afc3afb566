"""``ksched explain`` and ``ksched life``: explain a pod's placement, and show its timeline in a stored run."""

from __future__ import annotations

import json
import math
import sys
from dataclasses import asdict, replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from ksched.cli.options import (
    DataFolder,
    ExperimentFile,
    KubernetesOption,
    RunAxes,
    RunCode,
    RunId,
    TableOrJson,
)
from ksched.cli.policy_options import ArgOption, PolicyOption, SchedulerNameOption, given_policy
from ksched.common.garbage import lasting_objects
from ksched.errors import InputError

if TYPE_CHECKING:
    from ksched.framework.explain.explanation import Explanation
    from ksched.objects import KubeObject
    from ksched.runs.policies import Policy

_NODES_LISTED = 10
_MUCH_YAML = 20_000_000
"""Input size in bytes at which parsing takes several seconds."""


def explain(
    results: Annotated[
        Path | None, typer.Argument(help="A result directory, or the folder of one run in it.", show_default=False)
    ] = None,
    manifests: Annotated[
        list[Path] | None,
        typer.Option(
            "-f",
            "--filename",
            help="Read a cluster from manifests instead of results; - is standard input. Repeatable.",
            show_default=False,
        ),
    ] = None,
    pod: Annotated[
        str,
        typer.Option(
            metavar="NS/NAME",
            help="The pod, as [NAMESPACE/]NAME, or a job. With -f, a workload such as deployment/web selects its "
            "next pod.",
        ),
    ] = "",
    profile: PolicyOption = None,
    arg: ArgOption = None,
    scheduler_name: SchedulerNameOption = None,
    kubernetes: KubernetesOption = None,
    seed: Annotated[int, typer.Option(help="With -f: seed of the tie-break.")] = 0,
    run: RunId = None,
    only: RunAxes = None,
    attempt: Annotated[
        int | None, typer.Option(min=1, help="The scheduling attempt to explain.", show_default="the last")
    ] = None,
    experiment: ExperimentFile = None,
    data: DataFolder = None,
    node: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME", help="Show only this node and why it rejects the pod; repeatable.", show_default=False
        ),
    ] = None,
    limit: Annotated[int, typer.Option(min=1, help="Maximum number of nodes per list.")] = _NODES_LISTED,
    output: TableOrJson = "table",
    run_code: RunCode = None,
) -> None:
    """Explain a pod's placement: the filter that rejected each node, and every plugin's scores.

    Works on a recorded run (ksched explain RESULTS --pod ...) or on manifests (ksched explain -f FILE --pod ...).
    --policy, --arg, --scheduler-name and --kubernetes apply to manifests.
    With --node and no pod, it says why Karpenter kept that node.
    """
    if (results is None) == (not manifests):
        raise InputError("give either a result directory or manifests with -f", where="ksched explain")
    if results is not None and node and not pod:
        typer.echo(_of_kept_nodes(results, node, run, only or [], output))
        return
    if not pod:
        raise InputError("which pod?", where="--pod", hint="for example --pod default/web-0")
    if results is not None:
        from ksched.experiments.inspection.explain import explain_run

        of_policy = {"--policy": profile, "--arg": arg, "--scheduler-name": scheduler_name, "--kubernetes": kubernetes}
        for option, given in of_policy.items():
            if given is not None:
                problem = "a recorded run has its own profile and version of Kubernetes"
                raise InputError(problem, where=option, hint="this option requires -f")
        explanation = explain_run(
            results,
            pod,
            run,
            attempt=attempt,
            only=only or (),
            experiment=experiment,
            data=data,
            run_code=run_code,
            fit_on=node or (),
        )
    else:
        policy = given_policy(profile, arg)
        # Names and plugin files have no schedulerName of their own, whereas no policy at all means kube-scheduler.
        is_unnamed = profile is not None and scheduler_name is None and not policy.is_explicit
        explanation = _of_manifests(
            manifests or [], pod, policy, scheduler_name, is_unnamed, kubernetes, seed, node or []
        )
    wanted = frozenset(node or explanation.nodes)
    if output == "json":
        typer.echo(json.dumps(as_json(explanation, wanted), indent=2))
        return
    from ksched.cli.explain_text import print_explanation

    print_explanation(explanation, wanted, limit=limit, seed=seed if results is None else None)


def _of_kept_nodes(results: Path, nodes: list[str], run: str | None, only: list[str], output: str) -> str:
    from ksched.experiments.inspection.kept_nodes import described, reasons_for_keeping
    from ksched.experiments.inspection.reopen import find_run

    reasons = reasons_for_keeping(find_run(results, run, only=only), nodes)
    if output == "json":
        return json.dumps(reasons, indent=2)
    return "\n".join(described(name, rows) for name, rows in reasons.items())


def _of_manifests(
    manifests: list[Path],
    pod: str,
    policy: Policy,
    scheduler_name: str | None,
    is_unnamed: bool,
    kubernetes: str | None,
    seed: int,
    nodes: list[str],
) -> Explanation:
    from ksched.experiments.inspection.manifests.explain import explain_manifests
    from ksched.experiments.inspection.manifests.objects import Manifests
    from ksched.framework.kubernetes.version import version_of_nodes
    from ksched.runs.policies import ClusterTraits, complete

    by_file = {}
    queues = {}
    with lasting_objects():
        for path in manifests:
            by_file[path], queues[path] = _read(path)
    objects: list[KubeObject] = [obj for path in manifests for obj in by_file[path]]
    version = kubernetes or version_of_nodes(objects)
    traits = ClusterTraits.of_objects(objects)
    if scheduler_name is not None:  # the name decides which pods get the policy, as in a real cluster
        traits = replace(traits, scheduler_names=None)
    completed = complete(policy, traits, version)
    for route in completed.routes:
        typer.echo(route, err=True)
    configuration = completed.load_scheduler().named(scheduler_name)
    try:
        of_kueue = [manifest for own in queues.values() for manifest in own]
        return explain_manifests(
            objects, of_kueue, pod, configuration, seed=seed, fit_on=nodes, kubernetes=kubernetes, is_unnamed=is_unnamed
        )
    except InputError as error:
        # Objects do not record their file, so find the file whose objects alone give the same error.
        for path, own in by_file.items() if error.where is None else ():
            try:
                Manifests(own)
            except InputError as alone:
                if alone.message == error.message:
                    raise InputError(error.message, where=str(path), hint=error.hint) from None
        raise


def _read(path: Path) -> tuple[list[KubeObject], list[Any]]:
    """Read the objects of a file, and the manifests of Kueue's configuration."""
    from ksched.common.documents import decoded
    from ksched.objects.core.limits import OF_ADMISSION
    from ksched.objects.manifests import read_brief
    from ksched.traces.kubernetes.queueing_kinds import KUEUE_CONFIGURATION

    if str(path) != "-":
        if path.suffix in (".yaml", ".yml") and path.is_file() and path.stat().st_size > _MUCH_YAML:
            typer.echo(f"{path} takes a while: JSON is read several times as fast (kubectl get -o json)", err=True)
        return read_brief(path, None, OF_ADMISSION, KUEUE_CONFIGURATION)
    where = "standard input"
    text = decoded(sys.stdin.buffer.read(), "manifest", where) + "\n"
    return read_brief(text, where, OF_ADMISSION, KUEUE_CONFIGURATION)


def _message(explanation: Explanation) -> str | None:
    """Return the scheduling failure message, as in the pod's events."""
    if explanation.refused is not None:
        return explanation.refused
    if explanation.gated is not None:
        return "; ".join(explanation.gated.reasons)
    return explanation.decision.message() if explanation.decision.node is None else None


def as_json(explanation: Explanation, wanted: frozenset[str]) -> dict[str, Any]:
    """Return an explanation as plain data, with the rejections and scores of the ``wanted`` nodes."""
    from ksched.experiments.inspection.stored_explanation import StoredExplanation

    decision = explanation.decision
    rejections = explanation.rejections().to_dict("records")
    scores: dict[str, dict[str, Any]] = {}
    for row in explanation.score_table().to_dict("records"):
        cell = {key: row[key] for key in ("raw", "normalized", "weight", "points")}
        cell["raw"] = cell["raw"] if math.isfinite(cell["raw"]) else None
        scores.setdefault(row["node"], {})[row["plugin"]] = cell
    ranking = explanation.ranking()
    tried = explanation.gated is None and explanation.refused is None
    return {
        "pod": explanation.pod.key,
        "nodes": len(explanation.nodes),
        "feasible": decision.feasible,
        "node": decision.node if tried else None,
        "total": decision.score if tried else None,
        "tied": decision.tied,
        "message": _message(explanation),
        "rejections": [row for row in rejections if row["node"] is None or row["node"] in wanted],
        "scores": [
            {"node": name, "total": total, "plugins": scores.get(name, {})}
            for name, total in zip(ranking["node"].tolist(), ranking["total"].tolist(), strict=True)
            if name in wanted
        ],
        "obstacles": {name: [asdict(each) for each in found] for name, found in explanation.obstacles.items()},
        "lookedAt": decision.evaluated
        if isinstance(explanation, StoredExplanation)
        else int(explanation.looked_at.sum()),
        "skippedFilters": sorted(explanation.pre_filter.skipped),
        "skippedScores": sorted(explanation.skipped_scores),
        "notes": list(explanation.notes),
        "answer": explanation.answer,
        "state": explanation.state,
        "boundTo": explanation.bound_to,
        "notStarted": explanation.not_started,
        "refused": explanation.refused,
        "nominatedNode": decision.nominated_node,
        "victims": list(decision.victims),
        "nearest": {name: [asdict(each) for each in found] for name, found in explanation.nearest.items()},
        "anotherNode": {name: [asdict(each) for each in found] for name, found in explanation.another_node.items()},
        "remarks": list(explanation.remarks),
        "missing": [asdict(one) for one in explanation.missing],
    }


def life(
    results: Annotated[Path, typer.Argument(help="A result directory, or the folder of one run in it.")],
    pod: Annotated[str, typer.Option(metavar="NS/NAME", help="The pod, as [NAMESPACE/]NAME, or a job.")] = "",
    run: RunId = None,
    only: RunAxes = None,
    experiment: ExperimentFile = None,
    data: DataFolder = None,
    limit: Annotated[int, typer.Option(min=2, help="Maximum number of lines; the middle is omitted.")] = 60,
    output: TableOrJson = "table",
    run_code: RunCode = None,
) -> None:
    """Show a pod's timeline across the api-server, scheduling queue, scheduler and kubelet."""
    from ksched.experiments.inspection.life import life as life_of

    if not pod:
        raise InputError("which pod?", where="--pod", hint="for example --pod default/web-0")
    found = life_of(results, pod, run, only=only or (), experiment=experiment, data=data, run_code=run_code)
    if output == "json":
        events = found.table.to_dict("records")
        typer.echo(json.dumps({"pod": found.pod, "run": found.run, "events": events, "notes": found.notes}, indent=2))
    else:
        typer.echo(found.text(limit))
