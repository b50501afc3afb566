"""check_plugin: the plugin contract as tests, run on a plugin in one line.

    from ksched.testing import check_plugin
    check_plugin(MyPolicy, {"weight": 3})

or, one test per clause:

    @pytest.mark.parametrize("check", plugin_checks(MyPolicy), ids=str)
    def test_contract(check): check()
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ksched.contract.clauses import CLAUSES, Clause, Subject
from ksched.contract.warnings import WARNING_CHECKS
from ksched.errors import InputError
from ksched.framework.configure.registry import PluginClass, find
from ksched.framework.mistakes import check_methods, meant_methods
from ksched.framework.protocols import POINTS, implements


class PluginContractError(InputError):
    """A plugin breaks the contract; the message lists every violated clause."""


@dataclass(frozen=True)
class PluginCheck:
    """One clause of the contract for one plugin; calling it raises PluginContractError if the clause is violated.

    Examples:
        >>> [check.name for check in ksched.testing.plugin_checks("FreeMemory") if check.violation()]
        []
    """

    subject: Subject
    clause: Clause

    @property
    def name(self) -> str:
        """Short name of the clause."""
        return self.clause.__name__

    @property
    def rule(self) -> str:
        """The clause in words."""
        return (self.clause.__doc__ or "").strip()

    def violation(self) -> str | None:
        """Return the first violation found, None if the clause holds."""
        return next(self.clause(self.subject), None)

    def __call__(self) -> None:
        found = self.violation()
        if found is not None:
            raise _error(self.subject, [(self, found)])

    def __str__(self) -> str:
        return self.name


def plugin_warnings(checks: Sequence[PluginCheck], *, names: bool = True) -> list[str]:
    """List likely mistakes that violate no clause; with ``names``, include unknown resources and labels."""
    subject = checks[0].subject
    unknown = subject.unknown_names.values() if names and not subject.endless else ()
    return [
        *(f"in the clusters of this check {sentence}" for sentence in unknown),
        *(found for detect in WARNING_CHECKS if not subject.endless for found in detect(subject)),
    ]


def plugin_checks(plugin: type | str, args: Mapping[str, Any] | None = None) -> list[PluginCheck]:
    """List the checks of :func:`check_plugin`, for example to parametrize a test with them.

    Args:
        plugin: A class, an entry-point name, ``module:Class`` or ``file.py:Class``.
        args: The plugin's arguments.

    Returns:
        One check per clause of the contract. Calling it runs it.

    Raises:
        InputError: The plugin cannot be loaded.

    Examples:
        >>> check = ksched.testing.plugin_checks("FreeMemory")[0]
        >>> check.name
        'answers'
        >>> check()
    """
    if isinstance(plugin, str):
        found = find(plugin)
    else:
        found = PluginClass(_name(plugin), plugin, plugin.__qualname__)
    subject = Subject(found, dict(args) if args else None)
    return [PluginCheck(subject, clause) for clause in CLAUSES]


def _name(plugin: type) -> str:
    name = getattr(plugin, "name", None)
    if not isinstance(name, str) or not name:
        raise PluginContractError(f"plugin class {plugin.__qualname__} has no name", hint='write name = "MyPolicy"')
    if not any(implements(plugin, point) for point in POINTS):
        hint = meant_methods(plugin) or f"write one of: {', '.join(POINTS.values())}"
        raise PluginContractError(f"plugin {name} implements no extension point", hint=hint)
    check_methods(plugin, name)
    return name


def check_plugin(plugin: type | str, args: Mapping[str, Any] | None = None) -> None:
    """Check a plugin against the plugin contract, on small random clusters.

    Behaviour that a short test cannot see, such as reading the date once a day, remains the author's responsibility.

    Args:
        plugin: A class, an entry-point name, ``module:Class`` or ``file.py:Class``.
        args: The plugin's arguments.

    Raises:
        PluginContractError: The plugin violates the contract. The message lists every violated clause.
        InputError: The plugin cannot be loaded.

    Examples:
        >>> ksched.check_plugin("FreeMemory")
    """
    raise_violations(plugin_checks(plugin, args))


def raise_violations(checks: Sequence[PluginCheck]) -> None:
    """Run one plugin's ``checks`` and raise PluginContractError for all failures; stop early if it hangs."""
    violations = []
    for check in checks:
        found = check.violation()
        if found is not None:
            violations.append((check, found))
        if check.subject.endless:
            break
    if violations:
        raise _error(checks[0].subject, violations)


def _error(subject: Subject, violations: list[tuple[PluginCheck, str]]) -> PluginContractError:
    lines = [f"{check.name}: {found}\n    rule: {check.rule}" for check, found in violations]
    return PluginContractError(f"plugin {subject.found.name} breaks the plugin contract:\n  " + "\n  ".join(lines))
