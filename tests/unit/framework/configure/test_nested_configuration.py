"""A scheduler configuration is found inside any other document."""

import json
from textwrap import indent

import pytest

from ksched.errors import InputError
from tests.policies import configuration_of

PLAIN = """apiVersion: kubescheduler.config.k8s.io/v1
kind: KubeSchedulerConfiguration
podMaxBackoffSeconds: 77
"""
NESTED = indent(PLAIN, " " * 8)
FILES = {
    "text": f"kind: Namespace\n---\nkind: SchedulerConfiguration\nspec:\n  rawConfig: |\n{NESTED}",
    "mapping": f"cluster:\n  scheduler:\n    config:\n{NESTED}",
    "list": f"- op: add\n  target: {{kind: KubeSchedulerConfiguration}}\n  value:\n{NESTED}",
    "text in text": f"values: |-\n\n  files:\n  - content: |\n{NESTED}",
    "beside a policy's key": f"args: [-v]\nconfig:\n{NESTED}",
    "beside a mention": f"note: kind:KubeSchedulerConfiguration\nconfig:\n{NESTED}",
    "quoted": f"replicas: 1\nconfig: {json.dumps(PLAIN)}",
}


def loaded(tmp_path, text):
    (tmp_path / "outer.yaml").write_text(text)
    return configuration_of(tmp_path / "outer.yaml").effective()


@pytest.mark.parametrize("form", FILES)
def test_it_is_read_and_its_errors_have_their_line(tmp_path, form):
    text = FILES[form]
    assert loaded(tmp_path, text)["podMaxBackoffSeconds"] == 77
    line = text[: text.index("77")].count("\n") + 1
    place = " config:3" if form == "quoted" else line
    for mistake in ("soon", "a: b"):
        with pytest.raises(InputError, match=rf"outer\.yaml:{place}\b"):
            loaded(tmp_path, text.replace("77", mistake))


def test_kubectls_copy_of_an_object_is_no_second_configuration(tmp_path):
    earlier = json.dumps({"data": {"conf": PLAIN.replace("77", "66")}})
    metadata = {"annotations": {"kubectl.kubernetes.io/last-applied-configuration": earlier}}
    text = json.dumps({"kind": "ConfigMap", "metadata": metadata, "data": {"conf": PLAIN}})
    assert loaded(tmp_path, text)["podMaxBackoffSeconds"] == 77


def test_several_are_listed_with_their_places(tmp_path):
    with pytest.raises(InputError, match=r"found 2: .*:1: staging \(default-scheduler\); .*:5: production"):
        loaded(tmp_path, f"staging:\n{NESTED}production: |\n{NESTED}")


@pytest.mark.parametrize("around", ["{}", "kind: List\nitems:\n-\n{}"])
def test_an_aks_resource_may_list_its_profiles(tmp_path, around):
    resource = "apiVersion: aks.azure.com/v1alpha1\nkind: SchedulerConfiguration\nspec:\n  profiles:\n"
    text = around.format(indent(f"{resource}  - percentageOfNodesToScore: 77", "  "))
    assert loaded(tmp_path, text)["profiles"][0]["percentageOfNodesToScore"] == 77
    with pytest.raises(InputError, match=rf"outer\.yaml:{len(text.splitlines())}\b"):
        loaded(tmp_path, text.replace("77", "most"))
