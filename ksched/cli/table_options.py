"""The flags for reading a job table, which ``ksched traces import`` and ``ksched compare`` share."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from functools import wraps
from typing import Annotated, Any, get_origin

import typer

from ksched.common.import_options import CLUSTER_OPTIONS, IMPORT_OPTIONS, TABLE_FLAGS, ImportOption, prefixes, with_flag
from ksched.common.open_questions import OpenQuestions

TableOptions = dict[str, Any]
"""The import options that are set, by key."""


def with_table_flags(command: Callable[..., None], names: Collection[str] = tuple(TABLE_FLAGS)) -> Callable[..., None]:
    """Give a command some flags in place of its keyword ``reading``, which receives their :data:`TableOptions`."""

    @wraps(command)
    def with_flags(**arguments: Any) -> None:
        flags = {name: arguments.pop(name) for name in names}
        command(**arguments, reading=_options_of(flags))

    signature = inspect.signature(command, eval_str=True)  # noqa: TID251  # ksched's own command
    parameters: list[inspect.Parameter] = []
    for parameter in signature.parameters.values():
        if parameter.name == "reading":
            parameters += (_parameter(TABLE_FLAGS[name]) for name in names)
        else:
            parameters.append(parameter)
    with_flags.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
    with_flags.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    return with_flags


def with_cluster_flags(command: Callable[..., None]) -> Callable[..., None]:
    """Add the flags of the cluster to a command that has its own ``--nodes``, which may be a count."""
    names = dict.fromkeys(IMPORT_OPTIONS[key].parameter for key in CLUSTER_OPTIONS if key != "nodes")
    return with_table_flags(command, names)


@contextmanager
def completing_the_command() -> Iterator[None]:
    """End a refusal of the tables that this command names with the whole command that answers its questions."""
    try:
        yield
    except OpenQuestions as refusal:
        refusal.advise(["ksched", *sys.argv[1:]])
        raise


def flag_of(key: str, value: object = None) -> str:
    """Return the flag that gives an import option its value."""
    name = IMPORT_OPTIONS[key].parameter.replace("_", "-")
    return f"--no-{name}" if value is False else f"--{name}"


def _parameter(option: ImportOption) -> inspect.Parameter:
    flag = flag_of(option.key)
    if option.type == bool | None:
        flag += f"/{flag_of(option.key, False)}"
    value_type = list[str] if get_origin(option.type) is dict else option.type
    text = option.description[0].upper() + option.description[1:]
    if get_origin(value_type) is list:
        text += "; repeatable"
    if others := prefixes(option):
        text += f". For the other tables, begin with {' or '.join(others).removesuffix('.')}"
    default: bool | None = False
    if value_type is not bool:
        value_type |= None
        default = None
    annotation = Annotated[value_type, typer.Option(flag, metavar=option.metavar, help=f"{text}.")]  # type: ignore[valid-type]
    return inspect.Parameter(option.parameter, inspect.Parameter.KEYWORD_ONLY, default=default, annotation=annotation)


def _options_of(flags: Mapping[str, Any]) -> TableOptions:
    options: TableOptions = {}
    for name, value in flags.items():
        option = TABLE_FLAGS[name]
        if get_origin(option.type) is dict:
            for text in value or ():
                options = with_flag(options, flag_of(option.key), text)
        elif value or (value is False and option.type is not bool):
            options[option.key] = value
    return options
