"""``make quick`` selects the tests of a changed file."""

import runpy
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SCRIPT = runpy.run_path(str(ROOT / ".ci" / "touched_tests.py"))
FOR_ANY_CHANGE = {"tests/docs/test_reference.py::test_the_pages_are_up_to_date"}


def selected(*paths):
    return set(SCRIPT["select"](paths)) - FOR_ANY_CHANGE


@pytest.mark.parametrize(
    ("source", "tests"),
    [
        ("ksched/features/faults/injector.py", "tests/unit/features/faults"),
        ("ksched/features/autoscaling/karpenter/packing.py", "tests/unit/features/autoscaling"),
        ("ksched/common/accounting/derive.py", "tests/unit/runs/jobs"),
        ("ksched/runs/direct/store.py", "tests/combinations/test_combinations.py::test_both_paths_give_equal_tables"),
        ("ksched/runs/direct/store.py", "tests/unit/runs/direct"),
        ("ksched/testing/contract/probe.py", "tests/unit/testing/contract"),
        ("ksched/cluster/scheduler/binding.py", "tests/unit/cluster/scheduler"),
        ("ksched/cli/explain.py", "tests/e2e/explain"),
        ("ksched/cli/traces.py", "tests/unit/traces/test_traces_cli.py"),
        ("plugins/ksched_plugins/shares/drf.py", "tests/plugins/shares"),
        ("plugins/ksched_plugins/gpu/gpu_share.py", "tests/plugins/test_remedies.py"),
        ("tests/unit/experiments/small.py", "tests/unit/features/faults/test_faults.py"),
    ],
)
def test_a_change_selects_its_tests_and_not_the_whole_suite(source, tests):
    assert (ROOT / source).exists()
    assert tests in selected(source)
    assert not {"tests", "tests/unit", "tests/plugins"} & selected(source)


@pytest.mark.slow
def test_every_package_selects_tests_of_its_own():
    for source in SCRIPT["MIRRORS"]:
        for package in (ROOT / source).glob("*/**/__init__.py"):
            found = selected(package.relative_to(ROOT).as_posix())
            assert found - {"tests/plugins/test_contract.py"}, package


def test_the_listed_paths_exist():
    for source, tests in SCRIPT["ALSO_TESTED_IN"].items():
        assert [path for path in (source, *tests) if not (ROOT / path.partition("::")[0]).exists()] == []


def test_a_file_is_not_selected_beside_its_folder():
    found = selected("tests/unit/sim/test_disk.py", "ksched/sim/disk.py")
    assert "tests/unit/sim" in found
    assert "tests/unit/sim/test_disk.py" not in found
