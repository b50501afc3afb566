"""The names in calls."""

import pytest

from ksched.errors import InputError
from ksched.features.traffic.members import Members
from ksched.features.traffic.options import Call
from tests.unit.features.traffic.test_matrices import EDGE, cluster


def test_a_misspelt_name_is_reported_with_its_share_of_the_requests():
    calls = [Call(called="camera", rate=10), Call(caller="camera", called="modle", rate=30)]
    (warning,) = Members(cluster(EDGE), calls).warnings()
    assert "75% of the requests" in warning and "nearest name is model" in warning


def test_it_is_an_error_if_no_call_is_left():
    with pytest.raises(InputError, match="'modle'"):
        Members(cluster(EDGE), [Call(caller="camera", called="modle", rate=30)])
