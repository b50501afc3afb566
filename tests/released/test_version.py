"""The version has one home."""

import re
import tomllib

import ksched
from tests.released.last_release import ROOT


def test_the_version_is_defined_once_and_cited():
    assert "version" not in tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    version, date = re.search(r"^## \[([\d.]+)\] - ([\d-]+)", (ROOT / "CHANGELOG.md").read_text("utf-8"), re.M).groups()
    assert f"version: {version}\ndate-released: {date}\n" in (ROOT / "CITATION.cff").read_text()
    assert ksched.__version__ == version or ".dev" in ksched.__version__
