"""Warnings about the validity of a comparison."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from itertools import chain

import pandas as pd

from ksched.common.foreign_code import CONSENT_HINT
from ksched.common.result_directory.layout import TABLE
from ksched.common.significance import fewest_replicates
from ksched.common.stored_notes import import_records, run_warnings
from ksched.common.warning_record import LIKELY_SELECTOR, Rank, WarningRecord, of_kind, unseen
from ksched.errors import NoReplay, PluginError
from ksched.question import MEAN_JCT, OF_SNAPSHOT, WORKFLOW_COMPLETION
from ksched.report.analysis.advantages import foresight, unscored_placements
from ksched.report.analysis.comparison import PRIMARY, Comparison, has_reason
from ksched.report.analysis.conflicts import rule_warnings
from ksched.report.analysis.plugin_effects import effect_warnings
from ksched.report.analysis.preferences import preference_warnings
from ksched.report.analysis.primary import chosen_metrics, keys_of, skipped_code
from ksched.report.analysis.reasons import Reason
from ksched.report.answer import sentences
from ksched.report.answer.record import Answer
from ksched.report.data.results import Results, Run
from ksched.report.data.windows import method_warnings
from ksched.report.metrics.outcomes import is_since_release
from ksched.report.metrics.registry import Metric
from ksched.report.page.numbers import capitalised, listed, scale
from ksched.report.statistics.trace_bootstrap import MIN_DRAWS

NEEDS_DRAWS = "a single replay gives no verdict; for one, use `replicates: {periods: 12}`, `{draws: 12}` or --draws 12"
NEEDS_DAYS = (
    "a single replay gives no verdict; for one, give several job tables, or a week of jobs and signals that outlast "
    "them by a day and the longest job, which --draws 12 resamples"
)
"""Replaces :data:`NEEDS_DRAWS` for a trace with signals, whose draws keep the time of day."""
_USE_DRAWS = "for one, resample the trace with `replicates: {draws: 12}` or --draws 12"
USUAL_TESTS = 5
"""The default primary metrics, less the two counts of pods that usually tie."""
_MAX_SIZE_RATIO = 1.25
"""Job tables whose numbers of jobs differ by more than this factor are hardly samples of one workload."""
Selection = Callable[[Iterable[WarningRecord]], Iterable[WarningRecord]]


def warnings(comparison: Comparison) -> list[str]:
    """Return a paragraph for each warning about a comparison."""
    return [warning.text for warning in ranked_warnings(comparison)]


def ranked_warnings(comparison: Comparison, select: Selection = list) -> list[WarningRecord]:
    """Return the warnings about a comparison, the most important first. ``select`` drops or shortens a run's own."""
    if select is list:
        return list(comparison.answer.warnings)
    return collect_warnings(comparison, comparison.answer, select)


def collect_warnings(comparison: Comparison, answer: Answer, select: Selection = list) -> list[WarningRecord]:
    """Run every check on a comparison, and sort the warnings by rank."""
    results = comparison.results
    found = of_kind("incomplete", _incomplete(comparison), Rank.DECISIVE)
    found += of_kind("no-values", _without_values(comparison))
    found += [*effect_warnings(results, _chosen_variants(comparison, answer)), *preference_warnings(results)]
    if comparison.metrics[answer.column.metric].topic in ("placement", "preferences"):
        found += of_kind("unscored-placement", unscored_placements(results, comparison.baseline), Rank.DECISIVE)
    found += _of_imports(comparison, select)
    found += of_kind("unequal-rules", rule_warnings(comparison), Rank.DECISIVE)
    found += of_runs(comparison, select)
    found += of_kind("unused-option", _unused_options(results), Rank.DECISIVE)
    found += of_kind("missed-fault", _missed_faults(comparison), Rank.DECISIVE)
    found += of_kind("different-sizes", _different_sizes(comparison), Rank.DECISIVE)
    found += of_kind("different-periods", _different_periods(comparison, answer), Rank.DECISIVE)
    found += of_kind("since-release", _counted_since_release(comparison, answer), Rank.DECISIVE)
    found += of_kind("no-difference", _no_difference(comparison))
    found += of_kind("lost-jobs", _lost(comparison), Rank.DECISIVE)
    found += of_kind("separate-windows", method_warnings(results), Rank.DECISIVE)
    # The answer itself says that a policy did less work, or that there is no verdict.
    found += of_kind("never-ran", _never_ran(comparison))
    found += of_kind("no-verdict", [*_replication(comparison), *_windows(comparison)])
    return sorted(found, key=lambda warning: -warning.rank)


def _chosen_variants(comparison: Comparison, answer: Answer) -> dict[str, list[Run]]:
    """Return the runs of each variant of a sweep that the answer is about."""
    runs: dict[str, list[Run]] = {}
    for finding in answer.findings:
        policy = finding.result.policy
        workload = finding.result.workload
        if comparison.cells[policy, workload].keys() & comparison.variants:
            runs.setdefault(policy, []).extend(comparison.runs[workload][policy])
    return runs


def _different_sizes(comparison: Comparison) -> Iterator[str]:
    for workload, profiles in comparison.profiles.items():
        sizes = [profile.jobs for profile in profiles]
        if comparison.replicate_kinds.get(workload) == TABLE and max(sizes) > _MAX_SIZE_RATIO * min(sizes):
            yield (
                f"The job tables differ in size, from {min(sizes):,} to {max(sizes):,} jobs, but are averaged as "
                "replicates. To plot against the number of jobs, use --by-size, or `by_size: true` in the trace."
            )
            return


def _missed_faults(comparison: Comparison) -> Iterator[str]:
    """Say why the metrics of faults have no value, unless the runs have named the faults that they missed."""
    for workload, by_policy in comparison.runs.items():
        run = next(chain.from_iterable(by_policy.values()), None)
        if run is None or not run._missed_faults:
            continue
        if not any(record.kind == "missed-fault" for record in run_warnings(run.facts)):
            place = f" on {workload}" if len(comparison.workloads) > 1 else ""
            yield f"No fault occurred in any run{place}, so outages have no value. Lower `mtbf`, or replay for longer."


def _different_periods(comparison: Comparison, answer: Answer) -> Iterator[str]:
    """Warn if the compared axis changes the input, and with it the stated time."""
    averages = [row.title for row in answer.columns if comparison.metrics[row.metric].covers != "jobs"]
    if averages and comparison._unequal_periods:
        scope = f" on {listed(comparison._unequal_periods)}" if len(comparison.workloads) > 1 else ""
        yield (
            f"The compared runs have different inputs{scope}, so these rows cover different periods: "
            f"{listed(averages)}."
        )


def _counted_since_release(comparison: Comparison, answer: Answer) -> Iterator[str]:
    metric = comparison.metrics[answer.column.metric]
    if is_since_release(metric) and comparison.declared and not chosen_metrics(comparison.results):
        yield (
            f"A job is released when its predecessors have ended, so ending these early can raise {metric.noun()}. "
            f"To count from a workflow's submission, use --metric {WORKFLOW_COMPLETION}."
        )


def _has_signals(comparison: Comparison) -> bool:
    return bool(comparison.results.plan.get("traits", {}).get("signals"))


def cannot_separate(comparison: Comparison, workload: str | None = None) -> bool:
    """Test whether every compared figure (of a workload) is equal under all policies in every pair."""
    rows = comparison.frame if workload is None else comparison.frame[comparison.frame["workload"] == workload]
    return bool(len(rows)) and bool((rows["verdict"] == "equal").all())


def _no_difference(comparison: Comparison) -> Iterator[str]:
    if comparison.refusals.keys() == comparison.cells.keys():  # the answer says why no pod was placed
        return
    if all(run._missed_faults for run in comparison.results.finished):  # a busier workload would not help
        return
    if cannot_separate(comparison):
        yield f"This workload cannot distinguish the policies: {_busier_workload(comparison)}"
        return
    if tied := [workload for workload in comparison.workloads if cannot_separate(comparison, workload)]:
        yield f"No difference on {listed(tied)}: these workloads cannot distinguish the policies."
    yield from _same_outcome(comparison)


def _busier_workload(comparison: Comparison) -> str:
    """Advise only the ways to a busier workload that have an effect on this one."""
    profiles = [profile for own in comparison.profiles.values() for profile in own]
    if profiles and not any(load for profile in profiles for load in profile.load.values()):
        return "it puts no load on the nodes. Give its pods requests and run times."
    if not profiles or not all(profile.span_s for profile in profiles):  # there are no arrivals to speed up
        advice = "try one with more pods or fewer nodes."
    elif _has_signals(comparison):
        advice = "try a longer or busier one."
    else:
        advice = "try a longer or busier one (`--load 2`)."
    if all(run.trace.get("mode") != "inflate" for run in comparison.results.finished):
        advice += " In an experiment, `replay: {mode: inflate}` adds pods until the cluster is full."
    return advice


def _unused_options(results: Results) -> list[str]:
    """Warn of the options that had no effect in any run that has them. A good policy may avoid one."""
    unused: dict[str, list[str]] = {}
    for run in results.finished:
        for key, reason in run.facts.get("unused_options", {}).items():
            unused.setdefault(key, []).append(reason)
    return [f"`{key}` has no effect under any policy: {reasons[0]}." for key, reasons in unused.items() if all(reasons)]


def disclosures(results: Results) -> list[str]:
    """Name policies' advantages and silent mistakes, for a caller that gets values and may never read an answer."""
    mistakes = [*preference_warnings(results), *effect_warnings(results)]
    texts = [warning.text for warning in mistakes]
    return [*sentences.foresight(foresight(results)), *texts, *_unused_options(results)]


def search_warnings(results: Results, by_run: Iterable[Iterable[WarningRecord]]) -> list[str]:
    """Collect the warnings about the input and the runs of a search, which prints no comparison."""
    seen: set[str] = set()
    texts: list[str] = []
    imported = [record for _, record in import_records(results.plan)]
    for records in (imported, *by_run):
        # A search's result must not depend on the wall clock.
        repeatable = (record for record in records if record.kind != "slow-run")
        texts += unseen((record.message for record in repeatable if record.rank > Rank.NOTE), seen)
    return [*texts, *method_warnings(results), *disclosures(results)]


def _incomplete(comparison: Comparison) -> list[str]:
    """Warn of failed metrics, and of runs that failed or have not finished."""
    found = []
    for kind, reason in ((PluginError, "failed on a run"), (NoReplay, "need a replay")):
        if failed := {name: error for name, error in comparison.failed_metrics.items() if isinstance(error, kind)}:
            cause = next(iter(failed.values())).message
            found.append(f"Metrics omitted because they {reason}: {listed(list(failed))}. {capitalised(cause)}.")
    results = comparison.results
    if skipped := skipped_code(results):
        found.append(f"The metrics of {listed(skipped)} did not run, so the verdict leaves them out; {CONSENT_HINT}.")
    done = len({run.run_id for run in results.finished})
    if results.failed:
        found.append(
            f"{len(results.failed)} of {results.planned} runs failed and are left out; the report has the errors."
        )
    if results.stopped:
        found.append(results.stopped)
    elif done + len(results.failed) < results.planned:
        missing = results.planned - done - len(results.failed)
        found.append(f"{missing} of {results.planned} planned runs have not finished; this report covers {done}.")
    return found


def _without_values(comparison: Comparison) -> list[str]:
    """Name the declared metrics that no run has, where others answer the question."""
    if not (comparison.declared and comparison.primary):
        return []
    chosen = map(comparison._differences.tested_key, keys_of(chosen_metrics(comparison.results)))
    if keys_of(comparison.question.metrics) == list(chosen):
        return []
    answered = {name for key in comparison.primary for name in (key[0], ".".join(key))}
    # The experiment file that `compare` stores lists these even without zones or services.
    if set(OF_SNAPSHOT[1:]) <= set(comparison.question.metrics):
        answered |= set(OF_SNAPSHOT)
    missing = [name for name in comparison.question.metrics if name not in (*answered, *comparison.failed_metrics)]
    return [f"No run has a value of {listed(missing)}."] if missing else []


def _of_imports(comparison: Comparison, select: Selection) -> Iterator[WarningRecord]:
    """Repeat the warnings of each trace's import, except those that its runs repeat. No decisive one is dropped."""
    runs = comparison.results.finished
    read = {header for run in runs for header in run.facts.get("columns_read", {}).get("job", ())}
    repeated = {warning.note for run in runs for warning in run_warnings(run.facts)}
    for name, record in import_records(comparison.results.plan):
        if record.kind == LIKELY_SELECTOR and record.subject not in read:
            record = replace(record, rank=Rank.DECISIVE)
        if record.rank is Rank.NOTE or record.note in repeated:
            continue
        if record.rank is Rank.DECISIVE or select([record]):
            yield WarningRecord(record.kind, f"Trace {name}: {record.message}.", record.subject, record.rank)


def import_notes(comparison: Comparison) -> list[str]:
    """State, in a paragraph for each trace, what its import inferred, changed or left out."""
    paragraphs: dict[str, list[str]] = {}
    for name, record in import_records(comparison.results.plan):
        if record.rank is Rank.NOTE and record.kind != "named-workload":
            paragraphs.setdefault(name, []).append(f"{capitalised(record.text)}.")
    return [f"How the trace {name} was read: {' '.join(notes)}" for name, notes in paragraphs.items()]


def of_runs(comparison: Comparison, select: Selection = list) -> list[WarningRecord]:
    """Collect the runs' own warnings, naming policies and workloads unless all are affected."""
    concerned: dict[WarningRecord, dict[tuple[str, str], None]] = {}
    examples: dict[object, str] = {}
    stopped: set[tuple[str, str]] = set()
    imported = [record for _, record in import_records(comparison.results.plan)]
    cell_of = {frozenset(axes.items()): cell for cell, axes in comparison.cells.items()}
    namings = {frozenset(axes) for axes in comparison.cells.values()}  # a policy names only the axes that it uses
    for run in comparison.results.finished:
        keys = (frozenset(item for item in run.axes.items() if item[0] in names) for names in namings)
        cell = next(cell_of[key] for key in keys if key in cell_of)
        for warning in select(run_warnings(run.facts, imported)):
            if warning.kind == "rate-limit" and not comparison.question.topic.is_about_times:
                continue
            if warning.kind == "shrunk-jobs" and comparison.question.metric == MEAN_JCT:  # it concerns only waits
                continue
            if warning.kind == "stopped-early":  # each replicate names other jobs, so one stands for all
                if cell in stopped:
                    continue
                stopped.add(cell)
            text = warning.message
            # Each replay repeats a warning with its own counts.
            if run.replicate_label and not run.is_window_of_replay:
                text = examples.setdefault(warning.gist, f"{text} (as seen in {run.replicate_label})")
            concerned.setdefault(WarningRecord(warning.kind, text, warning.subject, warning.rank), {})[cell] = None
    messages = []
    for warning, cells in concerned.items():
        policies, workloads = (list(dict.fromkeys(names)) for names in zip(*cells, strict=True))
        who = listed(policies) if len(policies) < len(comparison.policies) else ""
        scope = f"on {listed(workloads)}" if len(workloads) < len(comparison.workloads) else ""
        if len(cells) < len(policies) * len(workloads):
            who, scope = listed([f"{policy} on {workload}" for policy, workload in cells]), ""
        subject = f"{who} {scope}".strip()
        sentence = f"{subject}: {warning.text}." if subject else f"{warning.text}."
        messages.append(replace(warning, text=sentence if who else capitalised(sentence)))
    return messages


def _lost(comparison: Comparison) -> list[str]:
    """Warn that times leave out the jobs that a policy lost."""
    rows = comparison.per_run
    losing = list(rows.loc[(rows["metric"] == "lost_jobs") & (rows["value"] > 0), "policy"].unique())
    if not losing:
        return []
    return [f"Jobs were lost under {listed(losing)}. They have no JCT; the table jobs gives the reasons."]


def _never_ran(comparison: Comparison) -> list[str]:
    """Warn about pods that were never scheduled although all could have been, with the reasons."""
    if not comparison.timed or not comparison.censoring["never_scheduled"].any():
        return []
    messages: dict[str, list[str]] = {}
    for policy in comparison.policies:
        rows = comparison.per_replay[comparison.per_replay["policy"] == policy]
        means = rows.groupby(["metric", "part"])["value"].sum() / max(
            len(rows[["workload", "seed"]].drop_duplicates()), 1
        )
        missed = float(means.get(("unscheduled_pods", ""), 0.0))
        if missed:
            total = missed + float(means.get(("scheduled_pods", ""), 0.0))
            if not (comparison.resampled or comparison.separate):
                total = _per_replay(comparison, comparison.censoring, policy, "created")
            reasons = means[means.index.get_level_values("metric") == "unscheduled_by_reason"].droplevel("metric")
            shown = scale("pods", total).plain if missed >= 1 else "{:,.2f}".format
            detail = ", ".join(
                f"{name} ({shown(count)})" for name, count in reasons.nlargest(3).items() if count >= missed / 10
            )
            text = f"{shown(missed)} of {shown(total)} pods never ran: {detail}."
            messages.setdefault(text, []).append(policy)
    return [
        text if len(who) == len(comparison.policies) else f"{listed(who)}: {text}" for text, who in messages.items()
    ]


def _per_replay(comparison: Comparison, counts: pd.DataFrame, policy: str, column: str) -> float:
    """Average a policy's count over its runs; the windows of a replay add up to one run."""
    rows = counts[counts["policy"] == policy]
    runs = rows["seed"].mask(rows["workload"].isin(comparison.continuous), "")
    return float(rows.groupby([rows["workload"], runs])[column].sum().mean())


def _same_outcome(comparison: Comparison) -> list[str]:
    """Warn if every replica has the same times under all policies, and the primary metric shows no difference."""
    overlap = comparison.overlap
    if (
        not comparison.question.topic.is_about_times
        or not len(overlap)
        or overlap["retimed"].any()
        or not overlap["moved"].any()
    ):
        return []
    if overlap[["finished_here_only", "finished_there_only"]].to_numpy().any():
        return []
    # A pod that moves keeps its first start and its end.
    if any(comparison.mean(*cell, "lost_pods") > 0 for cell in comparison.cells):
        return []
    frame = comparison.frame
    for name, part in comparison.primary[:1]:
        differences = frame.loc[(frame["metric"] == name) & (frame["part"] == part), "diff"]
        if (differences.abs() > 0).any():  # the nodes alone decide this metric, as they do energy
            return []
    text = "The policies place the same pods at the same times; only the nodes differ."
    peak = comparison.per_run.loc[comparison.per_run["metric"] == "allocation_max", "value"].max()
    return [text if math.isnan(peak) else f"{text} The peak utilisation of any resource is {peak:.0f}%."]


def _replication(comparison: Comparison) -> list[str]:
    differs = comparison.frame["diff"] != 0
    if len(comparison.frame) and (comparison.frame["n"] == 1).all():
        return [f"One {comparison.replicate_name} only: there are no confidence intervals or significance tests."]
    if differs.any() and has_reason(comparison, Reason.NO_REPLICATION)[differs].all():
        if _measured_in_part(comparison, comparison.workloads):
            return [f"Every {comparison.replicate_name} gives the same differences, which have no confidence interval."]
        return ["The seed changes nothing: differences are exact for this workload and have no confidence interval."]
    return []


def unreachable(replicates: int, tests: int, name: str, is_resampled: bool = False) -> str:
    """Say why so many replicates cannot give a verdict on so many metrics; "" if they can."""
    if is_resampled:
        return "" if replicates >= MIN_DRAWS else f"{replicates} draws cannot give a verdict; use at least {MIN_DRAWS}"
    if replicates >= (needed := fewest_replicates(max(tests, 1))):
        return ""
    metrics = f" on {tests} primary metrics" if tests > 1 else ""
    fewer = ", or name fewer under 'primary'" if replicates >= fewest_replicates() else ""
    return f"{replicates} {name}s cannot give a verdict{metrics}; use at least {needed}{fewer}"


def _measured_in_part(comparison: Comparison, workloads: Iterable[str]) -> bool:
    """Test whether the values of some workload are those of windows or draws, and not of a whole replay."""
    return any(runs[0].replicate_label for workload in workloads for runs in comparison.runs[workload].values())


def _windows(comparison: Comparison) -> list[str]:
    """Warn about replicates that give no verdict."""
    found = []
    if has_reason(comparison, Reason.WINDOWS).any():
        found.append(f"{capitalised(NEEDS_DAYS if _has_signals(comparison) else NEEDS_DRAWS)}.")
    found += _periods(comparison)
    for reason in (Reason.FEW_BLOCKS, Reason.FEW_USERS):
        if has_reason(comparison, reason).any():
            found.append(f"There is no verdict, because {reason}.")
    return found


def _periods(comparison: Comparison) -> list[str]:
    """Warn of the primary differences that periods cannot test, and name the remedy."""
    rows = comparison.frame
    is_primary = rows["family"] == PRIMARY
    warnings = []
    if congested := list(rows["policy"][is_primary & has_reason(comparison, Reason.CONGESTED)].unique()):
        warnings.append(f"No verdict on {listed(congested)}: {Reason.CONGESTED}. {capitalised(_USE_DRAWS)}.")
    untested = rows["metric"][is_primary & has_reason(comparison, Reason.UNTESTED_METRIC)]
    if not comparison.declared:
        untested = untested[untested == comparison.question.metric]
    if text := untested_by_periods([comparison.metrics[name] for name in untested], comparison.replicate_name):
        warnings.append(f"{capitalised(text)}.")
    return warnings


def untested_by_periods(metrics: Iterable[Metric], kind: str) -> str:
    """Say which of some metrics get no verdict from periods of a kind, and what gives one; "" if all do."""
    key = f"{kind.replace(' ', '_')}s"
    untested = {metric.name: metric.tested_by for metric in metrics if metric.tested_by != key}
    if not untested:
        return ""
    remedy = _USE_DRAWS
    if next(iter(untested.values())) == "separate_periods":
        remedy = "for one, use `replicates: {separate_periods: 8}`"
    return f"{kind}s give no verdict on {listed(list(untested))}; {remedy}"


def tested_text(comparison: Comparison) -> str:
    """State which metrics were tested together."""
    names = [comparison.metrics[metric].noun(part) for metric, part in comparison.primary]
    if not names:
        return "No primary metric has a value, so no difference was tested."
    text = f"Holm correction covers the primary metrics: {listed(names)}. All others are exploratory."
    if comparison.frame["p_variants"].notna().any():
        text += " A verdict must also pass the correction for the number of variants."
    return text


def describe_seed_variation(comparison: Comparison) -> str:
    """State what the confidence intervals cover."""
    labels = dict.fromkeys(run.replicate_label for run in comparison.results.finished if run.replicate_label)
    if not comparison.replicate_kinds:
        return "Intervals cover variation between seeds, not between workloads."
    labels.pop("the trace itself", None)
    if comparison.is_resampled:
        return (
            "Intervals show how much another recording of this workload might differ, so they can be wider than the "
            "draws. Only a longer trace narrows them. They do not cover periods with other users or another load."
        )
    if comparison.replicate_name == TABLE:
        return f"Intervals cover variation between the job tables ({'; '.join(labels)}), each replayed once."
    return (
        f"Intervals cover variation between {comparison.replicate_name}s ({'; '.join(labels)}). Time averages cover "
        "each measurement interval, and job metrics the jobs submitted in it."
    )


def horizon(comparison: Comparison) -> str:
    """Say which pods and jobs the times cover."""
    if not comparison.timed:
        return "No pod ends in this replay, so there are no times; means weight all arrivals equally."
    return (
        "Waits and JCTs are compared over the pods and jobs that started or completed under both policies. Those of a "
        "class, user or queue count a job that never started until the end of the run. A policy that did less work is "
        "never named the winner."
    )
