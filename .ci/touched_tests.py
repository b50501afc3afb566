"""Print the tests of the files that changed since this branch left main, or since the commit given as argument.

tests/unit mirrors ksched and tests/plugins mirrors ksched_plugins. A changed module selects the deepest folder that
mirrors its package, the test files that import it by name, and its entries in ``ALSO_TESTED_IN``.
"""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
MIRRORS = {"ksched": "tests/unit", "plugins/ksched_plugins": "tests/plugins"}
JOB_ROUTES = ["tests/combinations/test_job_loop.py", "tests/combinations/queues"]
INSPECTION_ROUTES = ["tests/combinations/test_inspection_routes.py"]
OWN_FILES = ["tests/e2e/run/test_own_files.py"]
METRIC_CHOICE = ["tests/e2e/compare/defaults/test_metric_and_knowledge.py"]
PREFERENCES_AND_LUCK = ["tests/e2e/compare/verdicts/test_preferences_and_luck.py"]
TRUE_SENTENCES = ["tests/e2e/compare/summary/test_true_sentences.py"]
POWER_MODELS = ["tests/unit/features/energy", "tests/plugins/energy"]
SPEEDS = ["tests/unit/features/run_time/test_speed_signal.py", "tests/plugins/backfilling/test_backfill_with_speeds.py"]
DUMPS = ["tests/clusters/test_incomplete_dumps.py", "tests/unit/traces/test_unapplied_manifests.py"]
# Source paths, and the tests outside their mirror that exercise them.
ALSO_TESTED_IN = {
    "ksched/__init__.py": ["tests/unit/test_public.py"],
    "ksched/__main__.py": ["tests/e2e/plugins/test_plugins.py"],
    "ksched/common/accounting": ["tests/unit/runs/jobs", "tests/unit/report/test_job_metrics.py"],
    "ksched/cluster/kubelet/execution": ["tests/unit/features/run_time", "tests/unit/features/usage"],
    "ksched/common/csv_files.py": [
        "tests/unit/traces/test_batch_fields.py",
        "tests/unit/traces/test_csv_text.py",
        "tests/unit/traces/test_stated_values.py",
    ],
    "ksched/traces/schema.py": ["tests/unit/common/test_stored_notes.py"],
    "ksched/report/export/latex.py": ["tests/e2e/report/test_first_page.py"],
    "ksched/report/export/spreadsheet.py": ["tests/e2e/report/test_spreadsheets.py"],
    "ksched/features/traffic/report.py": ["tests/e2e/report/test_first_page.py"],
    "ksched/testing/contract": ["tests/plugins/test_contract.py"],
    "ksched/tables/known_names.py": ["tests/e2e/plugins/test_missing_input.py", *TRUE_SENTENCES],
    "ksched/cluster/scheduler/signal_feed.py": ["tests/e2e/compare/studies/test_signals.py", *SPEEDS],
    "ksched/runs/direct/loop": ["tests/combinations/test_table_loop.py", "tests/combinations/test_job_loop.py"],
    "ksched/runs/input_names.py": ["tests/unit/features/columns/test_report.py"],
    "ksched/cli/compare_input.py": ["tests/e2e/compare/inputs/test_tables_in_experiments.py"],
    "ksched/experiments/study/request.py": [
        "tests/e2e/compare/defaults/test_metric_from_policy.py",
        "tests/e2e/entry_points/test_same_defaults.py",
    ],
    "ksched/framework/extra_observations.py": ["tests/unit/gym/test_job_nodes.py", "tests/unit/gym/test_balance.py"],
    "ksched/framework/decide/masked_scores.py": ["tests/e2e/plugins/test_unusual_scores.py"],
    "ksched/experiments/study/panel_replays.py": ["tests/e2e/compare/defaults/test_best_rival.py"],
    "ksched/framework/jobs/node_observer.py": ["tests/unit/gym/test_job_nodes.py"],
    "ksched/framework/jobs/owners.py": ["tests/unit/live/test_disruptions.py"],
    "ksched/objects/objections.py": ["tests/unit/live/test_disruptions.py", "tests/clusters/test_objections.py"],
    "ksched/common/slowdown_bound.py": ["tests/e2e/compare/defaults/test_slowdown_bound.py"],
    "ksched/framework/decide/effects.py": ["tests/e2e/plugins/test_effects.py"],
    "ksched/framework/jobs/staged_moves.py": ["tests/unit/live/test_disruptions.py"],
    "plugins/ksched_plugins/job_policies/consolidate.py": ["tests/unit/live/test_disruptions.py"],
    "ksched/features": ["tests/unit/features/test_features.py"],
    "ksched/features/autoscaling/descheduler": ["tests/plugins/descheduler"],
    "ksched/features/freed_nodes": ["tests/clusters"],
    "ksched/features/control_plane": ["tests/unit/report/test_costs.py"],
    "ksched/features/faults": ["tests/unit/report/test_costs.py"],
    "ksched/features/gangs": ["tests/unit/report/test_groups.py"],
    "ksched/features/job_policy": ["tests/plugins/job_policies"],
    "ksched/features/run_time": ["tests/unit/report/test_effects.py", *SPEEDS],
    "ksched/features/topology": ["tests/plugins/topology"],
    "ksched/features/traffic": ["tests/unit/report/test_costs.py"],
    "ksched/features/usage": ["tests/unit/report/test_effects.py"],
    "ksched/framework/jobs": ["tests/plugins/job_policies", "tests/plugins/backfilling", *JOB_ROUTES],
    "ksched/common/result_directory": ["tests/unit/experiments/test_store.py", "tests/unit/report/test_results.py"],
    "ksched/runs/direct": [
        "tests/combinations/test_combinations.py::test_both_paths_give_equal_tables",
        "tests/combinations/test_table_loop.py",
        "tests/combinations/test_suspension.py",
    ],
    "ksched/sizing": ["tests/clusters"],
    "ksched/experiments/study": [
        "tests/e2e/entry_points/test_same_study.py",
        "tests/e2e/compare/inputs/test_traces.py",
        *METRIC_CHOICE,
    ],
    "ksched/experiments/study/overrides.py": ["tests/e2e/compare/inputs/test_tables_in_experiments.py"],
    "ksched/traces/kubernetes": ["tests/clusters"],
    "plugins/ksched_plugins": ["tests/plugins/test_contract.py"],
    "plugins/ksched_plugins/examples": ["tests/plugins/packing"],
    "ksched/cluster/controllers/apps/scaling.py": ["tests/unit/features/usage/test_declared_loads.py"],
    "ksched/cluster/controllers/common": ["tests/unit/cluster/controllers"],
    "ksched/cluster/scheduler/job_level.py": ["tests/unit/framework/jobs", "tests/plugins/backfilling", *JOB_ROUTES],
    "ksched/cluster/scheduler/job_starts.py": ["tests/unit/framework/jobs", "tests/unit/live/test_disruptions.py"],
    "ksched/common/ownership.py": OWN_FILES,
    "ksched/common/pool.py": ["tests/e2e/run/test_exit_status.py"],
    "ksched/common/user_frames.py": ["tests/e2e/run/test_exit_status.py"],
    "ksched/common/worker_loop.py": ["tests/e2e/run/test_exit_status.py"],
    "ksched/common/power": POWER_MODELS,
    "ksched/common/result_directory/consent.py": ["tests/e2e/report/test_moved_results.py"],
    "ksched/common/result_directory/moved_files.py": ["tests/e2e/report/test_moved_results.py"],
    "ksched/common/signals.py": SPEEDS,
    "ksched/experiments/evaluation": [
        "tests/e2e/entry_points/test_same_defaults.py",
        "tests/e2e/compare/inputs/test_unusual_forms.py",
    ],
    "ksched/experiments/file.py": ["tests/e2e/compare/inputs/test_unusual_forms.py"],
    "ksched/experiments/inspection": INSPECTION_ROUTES,
    "ksched/experiments/inspection/chosen_policy.py": ["tests/e2e/plugins/test_profile.py"],
    "ksched/experiments/inspection/manifests": DUMPS,
    "ksched/experiments/plan.py": ["tests/unit/traces/test_refused_guesses.py", *METRIC_CHOICE],
    "ksched/experiments/reuse.py": ["tests/determinism/test_used_files.py"],
    "ksched/experiments/store.py": OWN_FILES,
    "ksched/experiments/workloads.py": ["tests/e2e/compare/inputs/test_tables_in_experiments.py", *METRIC_CHOICE],
    "ksched/framework/configure/profile.py": ["tests/unit/framework/test_score_scale.py"],
    "ksched/framework/jobs/confinement.py": ["tests/unit/live/test_disruptions.py"],
    "ksched/framework/queue_view.py": SPEEDS,
    "ksched/gym/rewards.py": ["tests/e2e/entry_points/test_same_defaults.py"],
    "ksched/live/credentials.py": ["tests/e2e/scheduler/test_credentials.py"],
    "ksched/live/kubeconfig.py": ["tests/e2e/scheduler/test_credentials.py"],
    "ksched/live/kubectl.py": ["tests/e2e/record/test_record.py", "tests/e2e/record/test_snapshot.py"],
    "ksched/live/recorder.py": ["tests/e2e/record/test_record.py"],
    "ksched/question.py": ["tests/e2e/compare/defaults/test_metric_from_workload.py", *METRIC_CHOICE],
    "ksched/report/analysis/judge.py": PREFERENCES_AND_LUCK,
    "ksched/report/analysis/estimates.py": PREFERENCES_AND_LUCK,
    "ksched/report/analysis/preferences.py": ["tests/unit/traces/test_preferences.py", *PREFERENCES_AND_LUCK],
    "ksched/report/analysis/limits.py": ["tests/e2e/compare/verdicts/test_limits.py", *METRIC_CHOICE],
    "ksched/report/answer": TRUE_SENTENCES,
    "ksched/report/charts": [
        *(f"tests/unit/report/test_{name}.py" for name in ("costs", "page", "sections", "sweeps", "variants")),
        "tests/e2e/report/test_first_page.py",
    ],
    "ksched/report/charts/answers.py": ["tests/e2e/compare/studies/test_savings.py"],
    "ksched/report/data/power.py": POWER_MODELS,
    "ksched/report/metrics/energy.py": POWER_MODELS,
    "ksched/report/own_report.py": OWN_FILES,
    "ksched/runs/estimates.py": METRIC_CHOICE,
    "ksched/runs/jobs": ["tests/unit/runs/direct"],
    "ksched/runs/jobs/run_end.py": SPEEDS,
    "ksched/runs/recording": ["tests/unit/experiments/inspection/test_counted_decisions.py"],
    "ksched/tables/input_use.py": ["tests/unit/report/test_input_notes.py"],
    "ksched/tables/loaded_nodes.py": POWER_MODELS,
    "ksched/tables/power.py": POWER_MODELS,
    "ksched/traces/edit/own_cluster.py": ["tests/e2e/compare/inputs/test_own_cluster.py"],
    "ksched/traces/formats/kubectl.py": DUMPS,
    "ksched/traces/jobs/first_rows.py": ["tests/e2e/compare/inputs/test_first_rows.py"],
    "ksched/traces/jobs/idle_columns.py": ["tests/e2e/compare/inputs/test_first_rows.py"],
    "ksched/traces/jobs/image_columns.py": ["tests/unit/runs/test_given_images.py"],
    "ksched/traces/replaying/replay.py": ["tests/unit/runs/jobs/test_rejection.py"],
    "ksched/traces/signals": ["tests/unit/features/run_time/test_speed_signal.py"],
    "plugins/ksched_plugins/backfilling": JOB_ROUTES,
    "plugins/ksched_plugins/job_policies/carbon_delay.py": ["tests/e2e/compare/studies/test_signals.py", *SPEEDS],
    "deploy": ["tests/e2e/scheduler/test_deployment.py"],
    ".ci": ["tests/ci"],
    "constraints.txt": ["tests/ci/test_lock.py"],
    "pyproject.toml": ["tests/ci/test_lock.py"],
}


def changed(since: str | None) -> list[str]:
    """Return the files that differ from a commit, including untracked ones."""
    if since is None:
        mains = _git("for-each-ref", "--format=%(refname)", "refs/heads/main", "refs/remotes/origin/main")
        since = _git("merge-base", "HEAD", next(iter(mains), "HEAD"))[0]
    return [*_git("diff", "--name-only", "--diff-filter=d", since), *_git("ls-files", "--others", "--exclude-standard")]


def select(paths: Iterable[str]) -> list[str]:
    """Return pytest's arguments for the changed files, without those that another argument includes.

    Unit tests come first, since they are the quickest to fail.
    """
    found = {test for path in paths for test in _tests_of(Path(path))}

    def included(test: str) -> bool:
        file = Path(test.partition("::")[0])
        return bool({above.as_posix() for above in (file, *file.parents)} & (found - {test}))

    tests = sorted(test for test in found if not included(test))
    return sorted(tests, key=lambda test: not test.startswith(tuple(MIRRORS.values())))


def _tests_of(path: Path) -> Iterator[str]:
    for source, tests in ALSO_TESTED_IN.items():
        if path.is_relative_to(source):
            yield from tests
    for source, mirror in MIRRORS.items():
        if path.is_relative_to(source):
            yield "tests/docs/test_reference.py::test_the_pages_are_up_to_date"
            yield from _mirrored(Path(mirror), path.relative_to(source))
            yield from _importers(path.relative_to(Path(source).parent))
    if path.is_relative_to("ksched/cli"):
        command = f"tests/e2e/{path.stem}"
        yield command if (ROOT / command).exists() else "tests/e2e"
    elif path.is_relative_to("tests") and path.suffix == ".py":
        yield (path if path.name.startswith("test_") else path.parent).as_posix()
        yield from _importers(path)
    elif path.is_relative_to("docs") and path.suffix == ".md" and path.parent.name not in ("api", "reference"):
        yield f"tests/docs/test_documents.py::test_what_a_document_shows_happens[{path.as_posix()}]"


def _mirrored(mirror: Path, module: Path) -> Iterator[str]:
    """Yield the deepest folder below ``mirror`` that corresponds to a package of the module, if there is one."""
    folders = (mirror / package for package in module.parents[:-1])
    yield from [folder.as_posix() for folder in folders if any((ROOT / folder).rglob("test_*.py"))][:1]


def _importers(module: Path) -> Iterator[str]:
    package, name = ".".join(module.parent.parts), module.stem
    pattern = re.compile(rf"^\s*(?:(?:from|import) {package}\.{name}\b|from {package} import .*\b{name}\b)", re.M)
    return (path for path, text in _test_files().items() if name in text and pattern.search(text))


@cache
def _test_files() -> dict[str, str]:
    files = (file for mirror in MIRRORS.values() for file in (ROOT / mirror).rglob("test_*.py"))
    return {file.relative_to(ROOT).as_posix(): file.read_text(encoding="utf-8") for file in files}


def _git(*arguments: str) -> list[str]:
    return subprocess.run(["git", *arguments], cwd=ROOT, check=True, capture_output=True, text=True).stdout.splitlines()


if __name__ == "__main__":
    sys.stdout.writelines(f"{test}\n" for test in select(changed(next(iter(sys.argv[1:]), None))))
