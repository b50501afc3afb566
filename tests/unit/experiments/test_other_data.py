"""A YAML file that was not meant as an experiment is told from one with mistakes."""

from contextlib import nullcontext

import pytest

from ksched.errors import InputError
from ksched.experiments.file import refuse_other_data


@pytest.mark.parametrize(
    ("text", "is_refused"),
    [
        ("trcae: a", False),
        ("axs: a", False),
        ("{name: a, baseline: b, jobs: c}", False),
        ("{name: a, jobs: c}", True),
        ("jobs: c\n---\ntrace: a", False),
    ],
)
def test_a_file_is_an_experiment_by_most_of_its_keys_or_by_one_that_only_experiments_have(tmp_path, text, is_refused):
    (tmp_path / "file.yaml").write_text(text)
    with pytest.raises(InputError, match="no experiment") if is_refused else nullcontext():
        refuse_other_data(tmp_path / "file.yaml")
