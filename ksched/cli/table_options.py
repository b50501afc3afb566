"""The flags for reading a job table, which ``ksched traces import`` and ``ksched compare`` share."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection, Mapping, Sequence
from functools import wraps
from typing import Annotated, Any, get_origin

import typer

from ksched.common.import_options import CLUSTER_OPTIONS, IMPORT_OPTIONS, ImportOption
from ksched.errors import InputError

TableOptions = dict[str, Any]
"""The import options that are set, by key."""
TABLE_FLAGS = {option.parameter: option for option in IMPORT_OPTIONS.values() if not option.prefix}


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
    if prefixes := _prefixes(option):
        text += f". For the other tables, begin with {' or '.join(prefixes).removesuffix('.')}"
    default: bool | None = False
    if value_type is not bool:
        value_type |= None
        default = None
    annotation = Annotated[value_type, typer.Option(flag, metavar=option.metavar, help=f"{text}.")]  # type: ignore[valid-type]
    return inspect.Parameter(option.parameter, inspect.Parameter.KEYWORD_ONLY, default=default, annotation=annotation)


def _prefixes(option: ImportOption) -> dict[str, str]:
    """Map the prefixes in an option's flag to the keys that they select."""
    sharing = (other for other in IMPORT_OPTIONS.values() if other.parameter == option.parameter)
    return {other.prefix: other.key for other in sharing if other.prefix}


def _options_of(flags: Mapping[str, Any]) -> TableOptions:
    options: TableOptions = {}
    for name, value in flags.items():
        option = TABLE_FLAGS[name]
        if get_origin(option.type) is dict:
            options |= _pairs(option, value or ())
        elif value or (value is False and option.type is not bool):
            options[option.key] = value
    return options


def _pairs(option: ImportOption, texts: Sequence[str]) -> TableOptions:
    """Split ``MEANING=VALUE`` flags into the options for jobs, for nodes and for usage."""
    keys = _prefixes(option) | {"": option.key}
    options: TableOptions = {}
    for text in texts:
        meaning, equals, value = text.partition("=")
        if not equals:
            problem = f"{flag_of(option.key)} {text}: expected MEANING=VALUE"
            raise InputError(problem, hint=f"for example {option.metavar}")
        prefix = next(filter(meaning.startswith, keys))
        options.setdefault(keys[prefix], {})[meaning.removeprefix(prefix).strip()] = value.strip()
    return options
