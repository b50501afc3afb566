"""The history of the guide for operators is what the import makes of its script's series."""

import subprocess
import sys
from pathlib import Path

import pandas as pd
import pytest

from tests.conftest import require

ROOT = Path(__file__).parents[2]


@pytest.mark.slow
@pytest.mark.release(sampled_by="test_the_table_names_what_needs_a_look")
def test_the_script_makes_the_shipped_history(tmp_path):
    require(["prometheus", "promtool"])
    made = tmp_path / "history"
    shipped = ROOT / "experiments" / "shop" / "history"
    subprocess.run([sys.executable, "-m", "experiments.shop.make_history", made], cwd=ROOT, check=True)
    # The shipped history does without the snapshot's templates and the short rates of CPU.
    further = {"controllers.parquet", "ksched-trace.list"}
    assert {file.name for file in made.iterdir()} == {file.name for file in shipped.iterdir()} | further
    for table in shipped.glob("*.parquet"):
        frames = [pd.read_parquet(path).dropna(axis="columns", how="all") for path in (made / table.name, table)]
        frames[0] = frames[0].drop(columns=["cpu_max", "cpu_rates"], errors="ignore")
        pd.testing.assert_frame_equal(*frames)
