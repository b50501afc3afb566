"""Load a user's model of the cluster, such as that of run times or of power."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from ksched.errors import InputError, KschedError
from ksched.framework.configure.registry import load_class, source_hash
from ksched.tables.unknown_names import ReadingForTheModel


class OwnModel:
    """A user's model. What it reads describes the cluster, and is not something that the policy knows.

    Args:
        reference: ``path/to/file.py:Class`` or ``module:Class``.
        args: The arguments of the class.
        methods: The parameters of each method that it may have. It needs at least one.
        where: Its key, for errors.
        optional: The names of further methods.

    Attributes:
        instance: The user's object.

    Raises:
        InputError: The class cannot be loaded or created, or has none of the methods.
    """

    def __init__(
        self,
        reference: str,
        args: Mapping[str, Any],
        methods: Mapping[str, str],
        where: str,
        optional: Sequence[str] = (),
    ) -> None:
        cls = _model_class(reference, where)
        if not any(callable(getattr(cls, name, None)) for name in methods):
            forms = " or ".join(f"def {name}(self, {parameters})" for name, parameters in methods.items())
            raise InputError(f"{reference} has no method {next(iter(methods))}", where=where, hint=f"write {forms}")
        try:
            instance = cls(**args)
        except KschedError:
            raise
        except Exception as error:
            raise InputError(f"{reference}: making it raised {type(error).__name__}: {error}", where=where) from error
        self.instance = instance
        self.class_name = cls.__name__
        for name in (*methods, *optional):
            if callable(method := getattr(instance, name, None)):
                setattr(self, name, partial(_call_for_the_model, method))


def _call_for_the_model(method: Callable[..., object], *args: object) -> object:
    with ReadingForTheModel():
        return method(*args)


def model_hash(reference: str, where: str) -> str:
    """Hash the source of a model, for the identity of its runs."""
    return source_hash(_model_class(reference, where), reference, where=where)


def _model_class(reference: str, where: str) -> type:
    if ":" not in reference:
        raise InputError(f"{reference!r} names no class", where=where, hint="write path/to/file.py:Class")
    return load_class(reference, where=where)
