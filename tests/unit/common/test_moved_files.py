"""A file that moved with a result directory is found, also where an earlier release did not store its place."""

import json

import pytest
import yaml

from ksched.common.result_directory.layout import INPUTS
from ksched.common.result_directory.moved_files import _former_root


@pytest.mark.parametrize("source", ["origin.json", "experiment.yaml"])
@pytest.mark.parametrize(("folder", "is_known"), [(INPUTS, True), ("elsewhere", False)])
def test_a_path_among_the_stored_inputs_shows_the_former_place(tmp_path, source, folder, is_known):
    (tmp_path / INPUTS / "v1").mkdir(parents=True)
    former = tmp_path / "former"
    stored = {"origin.json": {}, "experiment.yaml": {"name": f"relative/{INPUTS}/v1"}}
    stored[source]["experiment"] = str(former / folder / "v1" / "study.yaml")
    (tmp_path / "origin.json").write_text(json.dumps(stored["origin.json"]))
    (tmp_path / "experiment.yaml").write_text(yaml.safe_dump(stored["experiment.yaml"]))
    assert _former_root(tmp_path) == (former if is_known else None)
