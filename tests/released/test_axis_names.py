"""An axis may have the name of a column of the result tables."""

from pathlib import Path

import pyarrow.parquet as pq
import pytest

import ksched


@pytest.fixture(scope="module")
def results_by_job(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("axes")
    (folder / "e.yaml").write_text(
        f"name: e\ntrace: {{path: {Path(__file__).parent / '4043fc3' / 'trace'}}}\n"
        "policy: {score: {'${job}': '${replica}'}}\naxes: {job: [BestFit, NodeResourcesFit], replica: [1]}\n"
    )
    ksched.run_experiment(folder / "e.yaml", folder / "results", jobs=1)
    return folder / "results"


def test_axes_keep_the_names_of_newer_columns(results_by_job: Path) -> None:
    pods = ksched.open_results(results_by_job).table("pods")
    assert set(pods["job"]) == {"BestFit", "NodeResourcesFit"} and set(pods["replica"]) == {"1"}
    assert pods["pods_job"].nunique() > 2
    assert {"job", "replica"} <= set(pq.read_schema(results_by_job / "tables" / "runs.parquet").names)
