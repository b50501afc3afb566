"""A scheduler configuration is found among the other documents of an install manifest."""

from __future__ import annotations

import pytest
import yaml

from ksched.errors import InputError
from ksched.framework import load_configuration
from ksched.framework.configure.configuration import API_VERSION, KIND

ACCOUNT = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "packer"}}
SCRIPT = f"cat > config.yaml <<END\nkind: {KIND}\nEND"


def configuration(name, **keys):
    return {"apiVersion": API_VERSION, "kind": KIND, "profiles": [{"schedulerName": name}], **keys}


def config_map(**entries):
    data = {name: text if isinstance(text, str) else yaml.safe_dump(text) for name, text in entries.items()}
    return {"apiVersion": "v1", "kind": "ConfigMap", "data": data}


def load(folder, *documents):
    (folder / "install.yaml").write_text(yaml.safe_dump_all(documents))
    return load_configuration(folder / "install.yaml")


@pytest.mark.parametrize(
    "documents",
    [
        [ACCOUNT, configuration("packer")],
        [ACCOUNT, config_map(config=configuration("packer")), ACCOUNT],
        [config_map(note=f"# kind: {KIND}", script=SCRIPT, config=configuration("packer"))],
        [{"kind": "List", "items": [ACCOUNT, config_map(config=configuration("packer"))]}],
        [{"kind": "List", "items": [ACCOUNT, configuration("packer")]}],
    ],
)
def test_the_only_configuration_is_taken(documents, tmp_path):
    assert [profile.scheduler_name for profile in load(tmp_path, *documents).profiles] == ["packer"]


@pytest.mark.parametrize(
    ("documents", "message"),
    [
        ([configuration("a"), config_map(x=configuration("b"))], r"found 2: .*yaml:1 \(a\); .*yaml:\d+: x \(b\)"),
        ([config_map(x=configuration("a"), y=configuration("b"))], r"found 2: .*x \(a\); .*y \(b\)"),
        ([ACCOUNT, ACCOUNT], f"2 documents and none of kind {KIND}"),
        ([ACCOUNT, config_map(x=f"kind: {KIND}\nprofiles: [")], "malformed YAML"),
        ([ACCOUNT, config_map(x=configuration("a", parallelism=0))], r"yaml: x:3.*parallelism"),
    ],
)
def test_several_none_or_an_invalid_one_are_errors(documents, message, tmp_path):
    with pytest.raises(InputError, match=message):
        load(tmp_path, *documents)
