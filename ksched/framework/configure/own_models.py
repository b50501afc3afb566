"""Load a user's model of the cluster, such as that of run times or of power."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from ksched.errors import InputError, KschedError
from ksched.framework.configure.model_kinds import ModelKind
from ksched.framework.configure.registry import load_class, source_hash
from ksched.tables.unknown_names import ReadingForTheModel


class OwnModel:
    """A user's model. What it reads describes the cluster, and is not something that the policy knows.

    Args:
        reference: ``path/to/file.py:Class`` or ``module:Class``.
        args: The arguments of the class.
        kind: The methods that it may have.
        where: Its key, for errors.

    Attributes:
        instance: The user's object.

    Raises:
        InputError: The class cannot be loaded or created, or its methods are not those of its kind.
    """

    def __init__(self, reference: str, args: Mapping[str, Any], kind: ModelKind, where: str) -> None:
        cls = _model_class(reference, where)
        kind.check(cls, reference, where)
        try:
            instance = cls(**args)
        except KschedError:
            raise
        except Exception as error:
            raise InputError(f"{reference}: making it raised {type(error).__name__}: {error}", where=where) from error
        self.instance = instance
        self.class_name = cls.__name__
        for name in kind.methods:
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
