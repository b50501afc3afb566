"""Declarations are read in one place, by their values. Each field of the record joins these tests by itself."""

import ast
import dataclasses
import inspect
import re
from functools import cache, cached_property
from itertools import pairwise
from pathlib import Path

import pytest

import ksched
from ksched.framework import Status, plugin_record
from ksched.framework.configure import registry
from ksched.framework.diagnostics.mistakes import hooks
from ksched.framework.plugin_record import DECLARATIONS, PluginRecord, read_plugin
from ksched.runs.policies.completion import keeping_gangs_whole
from ksched.runs.run_spec import SchedulerSource

DEFAULTS = {field.name: field.default for field in dataclasses.fields(PluginRecord)}
FLAGS = [name for name in DECLARATIONS if isinstance(DEFAULTS[name], bool)]


def declaring(attribute, value):
    """Create a class with a declaration, and with the hook that this concerns."""
    hook = DECLARATIONS[attribute].hook or "score"
    method = eval(f"lambda {', '.join(['self', *hooks().get(hook, ())])}: None")
    return type("Mine", (), {"name": "Mine", hook: method, attribute: value})


@cache
def other_sources():
    files = set(Path(ksched.__file__).parent.rglob("*.py")) - {Path(plugin_record.__file__)}
    return "\n".join(file.read_text(encoding="utf-8") for file in sorted(files))


class NotBefore:
    name = "NotBefore"
    only_gangs = False

    def permit(self, cycle, pod, node_name):
        return Status.unschedulable("too early") if cycle.now < 50e9 else None


@pytest.mark.parametrize("flag", FLAGS)
def test_a_flag_is_read_by_its_value(flag):
    for value in (True, False):
        for written in (value, int(value), property(lambda self, value=value: value)):
            assert getattr(read_plugin(declaring(flag, written)()), flag) is value


@pytest.mark.parametrize("flag", FLAGS)
def test_a_flag_that_would_always_count_as_true_is_ignored_with_a_warning(flag):
    for written in ("False", lambda self: False):
        record = read_plugin(declaring(flag, written))
        (warning,) = record.ignored
        assert warning.startswith(f"{flag} is")
        assert getattr(record, flag) == getattr(read_plugin(declaring(flag, None)), flag)


@pytest.mark.parametrize(
    ("attribute", "value"), [("required_node_labels", "rack"), ("normalizer", "minmax"), ("job_stage", "first")]
)
def test_an_invalid_setting_is_ignored_with_a_warning(attribute, value):
    (warning,) = registry.of_class(declaring(attribute, value)).record.ignored
    assert warning.startswith(f"{attribute} is '{value}'")


def test_a_subclass_inherits_settings_but_no_promises():
    base = registry.find("Coscheduling").record
    heir = read_plugin(type("Heir", (base.cls,), {}))
    assert base.only_gangs and base.passes_whole_gangs and "retry_signature" in base.hooks
    assert not (heir.only_gangs or heir.passes_whole_gangs or "retry_signature" in heir.hooks)
    assert heir.keeps_gangs


@pytest.mark.parametrize("descriptor", [property, cached_property])
def test_a_property_of_a_class_declares_nothing(descriptor):
    assert not read_plugin(declaring("node_local", descriptor(lambda self: True))).node_local


def test_a_property_that_fails_is_named():
    (warning,) = read_plugin(declaring("node_local", property(lambda self: 1 / 0))()).ignored
    assert warning.startswith("node_local raised ZeroDivisionError")


@pytest.mark.parametrize("descriptor", [property, cached_property])
def test_a_property_with_the_name_of_a_hook_is_not_read(descriptor):
    plugin = type("Mine", (NotBefore,), {"balance": descriptor(lambda self: 1 / 0)})()
    assert read_plugin(plugin).hooks == {"permit"}


def test_a_profile_is_prepared_for_a_flag_that_only_the_instance_knows():
    assert read_plugin(declaring("restricts_nodes", property(lambda self: True))).restricts_nodes


class OwnGangs(NotBefore):
    keeps_gangs = property(lambda self: True)


def test_an_instance_may_declare_that_it_keeps_gangs():
    profile = {"plugins": {"multiPoint": {"enabled": [{"name": f"{__name__}:OwnGangs"}]}}}
    source = SchedulerSource({"profiles": [profile]}, Path(), "policy", None)
    assert keeping_gangs_whole(source).data == source.data


def test_a_plugin_may_use_the_names_that_concern_other_hooks():
    record = read_plugin(type("Mine", (NotBefore,), {"normalizer": "l2", "job_stage": 3})())
    assert (record.normalizer, record.job_stage) == (None, "allocate")


def test_each_optional_field_is_a_documented_declaration():
    body = ast.parse(inspect.getsource(PluginRecord)).body[0].body
    documented = {a.target.id for a, b in pairwise(body) if isinstance(a, ast.AnnAssign) and isinstance(b, ast.Expr)}
    optional = {name for name, default in DEFAULTS.items() if default is not dataclasses.MISSING}
    assert optional - {"ignored", "overridden", "scale"} == set(DECLARATIONS) <= documented


def test_each_declaration_is_used():
    assert [name for name in DECLARATIONS if not re.search(rf"\.{name}\b", other_sources())] == []


def test_nothing_else_probes_a_plugin():
    probed = re.findall(r'attr\([^,\n]+, "(\w+)"', other_sources())
    assert not {*DECLARATIONS, *hooks()}.intersection(probed)


@pytest.mark.slow
def test_the_direct_path_calls_the_hooks_of_a_plugin_that_declines_the_promise():
    jobs = [{"submit": 0, "run": 10, "cpu": 1, "mem_gb": 1}]
    nodes = [{"name": "a", "cpu": 4, "mem_gb": 8}]
    result = ksched.evaluate({"mine": NotBefore}, jobs, nodes=nodes, jobs=1, progress=False)
    assert result.summary(["job_wait_mean"]).iloc[0, 0] >= 50
