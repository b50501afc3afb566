"""Choose the slow tests that CI leaves to the release check: ``python -m tests.ci.defer FOLDER MINUTES``.

It reads the records of ``tests.ci.executed_lines``, and writes ``deferred.txt``. The longest tests go first, until the
others take MINUTES on two cores. A test stays if it is the last one of its file, or the last to execute some line.
"""

import argparse
from collections import Counter
from pathlib import Path

import numpy as np

from tests.ci.executed_lines import read_records
from tests.ci.release_only import collect

TESTS = Path(__file__).resolve().parents[1]
DEFERRED = TESTS / "ci/deferred.txt"
CORES = 2
ALWAYS_IN_CI = (
    # Routes and shortcuts can diverge on lines that other tests execute too.
    "tests/combinations/",
    # Stored data of every release must open.
    "tests/released/",
    # Decisions must equal those of Kubernetes.
    "tests/conformance/",
    # Users' files, consent and credentials must be safe.
    "tests/e2e/run/test_own_files.py",
    "tests/e2e/report/test_moved_results.py",
    "tests/e2e/scheduler/test_credentials.py",
    # These check files whose lines are not recorded: the page's scripts, styles and CSV, the manual and CI itself.
    "tests/e2e/report/test_browser.py",
    "tests/e2e/report/test_spreadsheets.py",
    "tests/docs/",
    "tests/ci/",
)


class Suite:
    """The tests that are still in CI, with the shared fixtures that they need."""

    def __init__(self, records):
        self.tests = {record.name: record for record in records if not record.is_fixture}
        self._fixtures = {record.name: record for record in records if record.is_fixture}
        self._users = Counter(name for test in self.tests.values() for name in test.fixtures)
        self._file_sizes = Counter(_file(name) for name in self.tests)
        parts = [*self.tests.values(), *self._fixtures.values()]
        self._lines = {part.name: np.unique(np.array(part.lines, int)) for part in parts}
        self._executions = np.bincount(np.concatenate(list(self._lines.values())))
        self.slow_seconds = sum(part.seconds for part in parts if part.is_slow)

    def cost(self, test):
        """Return the seconds of a test, with its share of each fixture."""
        return test.seconds + sum(self._fixtures[name].seconds / self._users[name] for name in test.fixtures)

    def can_spare(self, test):
        """Return whether other tests remain in the file, and execute all lines that this one does."""
        if self._file_sizes[_file(test.name)] == 1:
            return False
        lines = np.concatenate([self._lines[part.name] for part in self._leaving_with(test)])
        lines, lost = np.unique(lines, return_counts=True)
        return bool((self._executions[lines] > lost).all())

    def remove(self, test):
        for part in self._leaving_with(test):
            self._executions[self._lines[part.name]] -= 1
            self.slow_seconds -= part.seconds
        self._users.subtract(test.fixtures)
        self._file_sizes[_file(test.name)] -= 1
        del self.tests[test.name]

    def _leaving_with(self, test):
        """List a test, and the fixtures that only it uses."""
        return [test, *(self._fixtures[name] for name in test.fixtures if self._users[name] == 1)]


def _file(test):
    return test.partition("::")[0]


def defer(suite, seconds, samples=frozenset()):
    """Remove tests until the slow ones take ``seconds``, and return their names. Functions in ``samples`` stay."""
    candidates = [test for test in suite.tests.values() if test.is_slow and not test.name.startswith(ALWAYS_IN_CI)]
    deferred = []
    for test in sorted(candidates, key=suite.cost, reverse=True):
        if suite.slow_seconds <= seconds:
            break
        function = test.name.partition("[")[0].rpartition("::")[2]
        if function not in samples and suite.can_spare(test):
            suite.remove(test)
            deferred.append(test.name)
    return sorted(deferred)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("minutes", type=float)
    options = parser.parse_args()
    suite = Suite(read_records(options.folder))
    before = suite.slow_seconds / CORES / 60
    samples = set(collect().sampled_by.values())
    deferred = defer(suite, options.minutes * 60 * CORES, samples)
    DEFERRED.write_text("".join(f"{name}\n" for name in deferred), encoding="utf-8")
    after = suite.slow_seconds / CORES / 60
    print(f"{len(deferred)} tests are deferred; the slow tests take {after:.0f} minutes instead of {before:.0f}")


if __name__ == "__main__":
    main()
