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
    assert {file.name for file in made.iterdir()} == {file.name for file in shipped.iterdir()}
    for table in shipped.glob("*.parquet"):
        pd.testing.assert_frame_equal(pd.read_parquet(made / table.name), pd.read_parquet(table))
