"""List the test functions of which CI runs no case: ``python -m tests.ci.release_only [PYTEST ARGUMENTS]``.

Each must name a test of its kind that CI does run, with ``@pytest.mark.release(sampled_by="test_...")``,
or be listed in ``deferred.txt``.
"""

import contextlib
import io
import sys

import pytest


class Collected:
    """A pytest plugin that sorts test functions by where their cases run."""

    def __init__(self):
        self.in_ci = set()
        self.deferred = set()
        self.sampled_by = {}

    def pytest_collection_finish(self, session):
        for item in session.items:
            function = item.nodeid.partition("[")[0]
            mark = item.get_closest_marker("release")
            if item.get_closest_marker("deferred"):
                self.deferred.add(function)
            elif mark is None:
                self.in_ci.add(function)
            else:
                self.sampled_by[function] = mark.kwargs.get("sampled_by")


def collect(arguments=()):
    tests = Collected()
    with contextlib.redirect_stdout(io.StringIO()) as output:
        status = pytest.main(["--collect-only", "-qq", "-m", "", *arguments], plugins=[tests])
    if status != pytest.ExitCode.OK:
        sys.exit(f"pytest could not collect the tests:\n{output.getvalue()}")
    return tests


def main(arguments):
    tests = collect(arguments)
    names_in_ci = {function.rpartition("::")[2] for function in tests.in_ci}
    unsampled = []
    for function, sample in tests.sampled_by.items():
        if function in tests.in_ci:
            continue
        if function in tests.deferred:
            print(f"{function}: deferred")
        elif sample in names_in_ci:
            print(f"{function}: sampled by {sample}")
        else:
            unsampled.append(function)
    if unsampled:
        advice = 'Mark each slow, with sample(N) if it has many cases, or release(sampled_by="a test that CI runs").'
        sys.exit("\n".join(["CI runs no test of the kind of:", *unsampled, advice]))


if __name__ == "__main__":
    main(sys.argv[1:])
