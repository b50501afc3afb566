"""Skip tests whose external programs are not on PATH, or fail them if KSCHED_REQUIRE_PROGRAMS is set."""

import os
import shutil

import pytest

CONDA_PACKAGES = {"kubectl": "kubernetes-client", "etcd": "etcd"}


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    for program in (program for mark in item.iter_markers("needs") for program in mark.args):
        if shutil.which(program) is None:
            reason = f"{program} is not on PATH; conda-forge has it as {CONDA_PACKAGES[program]}"
            if os.environ.get("KSCHED_REQUIRE_PROGRAMS"):
                pytest.fail(reason, pytrace=False)
            pytest.skip(reason)
