"""Every table that these tests import also tests the advice that it gets."""

import pytest

from ksched.traces import from_jobs
from tests.unit.traces import job_tables
from tests.unit.traces.advice import checked_import


@pytest.fixture(autouse=True)
def _follow_advice(request, monkeypatch):
    for module in (request.module, job_tables):
        if getattr(module, "from_jobs", None) is from_jobs:
            monkeypatch.setattr(module, "from_jobs", checked_import)
