"""Rewrite a release's tests so that a name which is gone fails only the tests that use it, and not their whole file."""

import ast
import functools
import warnings

_PACKAGES = ("ksched", "ksched_plugins")
_FAILING_TEST = "def test_{name}(error=_error): raise error"


def isolate_missing_names(tests):
    """Rewrite the files in a folder that import a missing name, or a helper that does."""
    trees = {path: ast.parse(path.read_text("utf-8")) for path in tests.rglob("*.py")}
    affected = [path for path, tree in trees.items() if any(map(_is_missing, _imports(tree)))]
    while affected:
        for path in affected:
            path.write_text(_guarded(trees.pop(path)), "utf-8")
        helpers = {path.stem for path in affected}
        affected = [path for path, tree in trees.items() if _imports_helper(tree, helpers)]


def _statements(tree):
    """Yield the top-level statements, with one import for each imported name."""
    for statement in tree.body:
        if isinstance(statement, ast.ImportFrom):
            yield from (ast.ImportFrom(statement.module, [name], statement.level) for name in statement.names)
        else:
            yield statement


def _imports(tree):
    return [statement for statement in _statements(tree) if isinstance(statement, ast.Import | ast.ImportFrom)]


def _path(statement):
    """Split what a statement imports at its dots."""
    module = getattr(statement, "module", None) or ""
    return f"{module}.{statement.names[0].name}".lstrip(".").split(".")


def _is_missing(statement):
    return _path(statement)[0] in _PACKAGES and _fails(ast.unparse(statement))


@functools.cache
def _fails(source):
    try:
        with warnings.catch_warnings(action="ignore"):
            exec(source, {})
    except ImportError:
        return True
    return False


def _imports_helper(tree, helpers):
    paths = map(_path, _imports(tree))
    return any(path[0] not in _PACKAGES and helpers.intersection(path) for path in paths)


def _guarded(tree):
    """Let each top-level statement fail by itself. A test that cannot be defined becomes one that fails."""
    body = []
    for statement in _statements(tree):
        if getattr(statement, "module", None) == "__future__":
            body.insert(0, statement)
            continue
        name = getattr(statement, "name", "")
        fallback = "pass"
        if name.startswith(("test_", "Test")):
            fallback = _FAILING_TEST.format(name=name.removeprefix("test_"))
        (guard,) = ast.parse(f"try:\n pass\nexcept (ImportError, NameError) as _error:\n {fallback}").body
        guard.body = [statement]
        body.append(guard)
    return ast.unparse(ast.Module(body, []))
