"""Skip tests whose external programs are not on PATH, or fail them with --require-programs."""

import shutil

import pytest

CONDA_PACKAGES = {"kubectl": "kubernetes-client", "etcd": "etcd"}


def pytest_addoption(parser):
    parser.addoption("--require-programs", action="store_true", help="fail tests that would skip for a missing program")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    for program in (program for mark in item.iter_markers("needs") for program in mark.args):
        if shutil.which(program) is None:
            reason = f"{program} is not on PATH; conda-forge has it as {CONDA_PACKAGES[program]}"
            if item.config.getoption("--require-programs"):
                pytest.fail(reason, pytrace=False)
            pytest.skip(reason)
