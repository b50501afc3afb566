"""The help of every command is readable in 80 columns."""

import re

import pytest
import typer
from typer.testing import CliRunner

from ksched.cli.app import app


def commands(command, path=()):
    yield path, command
    for name, inner in getattr(command, "commands", {}).items():
        yield from commands(inner, (*path, name))


@pytest.mark.slow
def test_no_description_or_default_is_cut_off():
    for path, command in commands(typer.main.get_command(app)):
        output = CliRunner().invoke(app, [*path, "--help"], env={"COLUMNS": "80"}).output
        assert max(map(len, output.splitlines())) <= 80, path
        texts = [inner.help.splitlines()[0] for inner in getattr(command, "commands", {}).values()]
        for parameter in command.params:
            if not parameter.hidden:
                texts += [text for text in (parameter.help, parameter.show_default) if isinstance(text, str)]
        for text in texts:
            assert "".join(text.split()) in "".join(output.split()), path


def test_every_command_is_listed_once_and_research_comes_first():
    output = CliRunner().invoke(app, ["--help"], env={"COLUMNS": "80"}).output
    sections = [re.findall(r"^  (\w+) ", section, re.MULTILINE) for section in output.split("\n\n")[3:]]
    assert sorted(name for section in sections for name in section) == sorted(typer.main.get_command(app).commands)
    assert {"compare", "benchmark", "report"} <= set(sections[0])
    assert "serve" not in sections[0]


def test_every_option_of_compare_is_in_a_section():
    output = CliRunner().invoke(app, ["compare", "--help"], env={"COLUMNS": "80"}).output
    sections = dict(part.split(":\n", 1) for part in output.split("\n\n")[2:])
    assert sections["Policies"].split()[0] == "--policy"
    assert [word for word in sections["Other options"].split() if word.startswith("--")] == ["--help"]


def test_help_names_no_python_type():
    for path, _ in commands(typer.main.get_command(app)):
        output = CliRunner().invoke(app, [*path, "--help"], env={"COLUMNS": "80"}).output
        assert not re.search(r"<(list|path|int|float|str)\b|^Usage.*[{}]", output, re.MULTILINE), path


@pytest.mark.parametrize("path", [[], ["compare"]])
def test_help_begins_with_an_example(path):
    assert CliRunner().invoke(app, [*path, "--help"]).output.startswith("Example: ksched compare jobs.csv")
