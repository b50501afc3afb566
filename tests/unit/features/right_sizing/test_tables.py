"""Tables of requests as policies. KRR's forms follow robusta_krr/formatters."""

import json

import pytest
import yaml

from ksched.errors import InputError, PluginWarning
from ksched.runs.policies.request_tables import read_request_table

HEADER = "namespace,kind,name,container,cpu_request,memory_request\n"
WEB = {"namespace": "shop", "kind": "Deployment", "name": "web"}


def scan(container, cpu, memory):
    requests = {"cpu": {"value": cpu, "severity": "OK"}, "memory": {"value": memory, "severity": "OK"}}
    return {"object": WEB | {"container": container}, "recommended": {"requests": requests}}


def vpa(**targets):
    listed = [
        {"containerName": name, "target": target, "upperBound": {"cpu": "99"}} for name, target in targets.items()
    ]
    return {
        "kind": "VerticalPodAutoscaler",
        "metadata": {"name": "advice", "namespace": "shop"},
        "spec": {"targetRef": {"kind": "Deployment", "name": "web"}},
        "status": {"recommendation": {"containerRecommendations": listed} if listed else {}},
    }


def read(path, text):
    path.write_text(text)
    return [(row.get("cpu"), row.get("memory")) for row in read_request_table(path)["args"]["RequestTable"]["rows"]]


VPA = vpa(app={"cpu": "1250m", "memory": "536870912"}, proxy={"cpu": "10m"})
FILES = {
    "vpa.yaml": yaml.safe_dump(VPA),
    "vpa.json": json.dumps({"kind": "List", "items": [VPA]}),
    "units.csv": "ns,kind,deployment,containerName,CPU Request (m),mem_gb\n"
    "shop,Deployment,web,app,1250,0.5\nshop,Deployment,web,proxy,10m,\n",
    "advice.csv": "namespace,kind,service,container,Recommended CPU (cores),mem_recommendation_mib\n"
    "shop,Deployment,web,app,1.25,512\nshop,Deployment,web,proxy,0.01,\n",
    "own.csv": f"{HEADER}shop,Deployment,web,app,1250m,512Mi\nshop,Deployment,web,proxy,10m,\n",
    "saved.csv": "My requests\nNamespace;Kind;Name;Container;CPU Request;Memory Request\n"
    "shop;Deployment;web;app;1,25;0,5 GiB\nshop;Deployment;web;proxy;0,01;\n",
    "krr.csv": "Namespace,Name,Pods,Old Pods,Type,Container,CPU Diff,CPU Requests,Memory Requests,Memory Limits\n"
    "shop,web,2,0,Deployment,app,-1.5,(-750m) 2.0 -> 1.25,(+512Mi) unset -> 512Mi,unset -> 512Mi\n"
    ",,,,,proxy,-180m,(-90m) 100m -> 10m,128Mi -> ?,unset\n",
    "raw.csv": "Namespace,Name,Type,Container,CPU Requests Current,CPU Requests Recommended,"
    "Memory Requests Recommended\nshop,web,Deployment,app,2,1.25,536870912\n,,,proxy,0.1,0.01,?\n",
    "krr.json": json.dumps({"scans": [scan("app", 1.25, 536870912.0), scan("proxy", 0.01, "?")]}),
}


@pytest.mark.filterwarnings("error")
@pytest.mark.parametrize("name", FILES)
def test_all_forms_read_alike(tmp_path, name):
    (tmp_path / name).write_text(FILES[name])
    assert read_request_table(tmp_path / name)["args"]["RequestTable"]["rows"] == [
        WEB | {"container": "app", "cpu": 1250, "memory": 512 << 20},
        WEB | {"container": "proxy", "cpu": 10, "memory": None},
    ]


@pytest.mark.parametrize(
    ("cells", "cause"),
    [
        ("web,app,250,1Gi", "cores or millicores"),
        ("web,app,250M,1Gi", "request of cpu"),
        ("web,app,1,512", "less than one MiB"),
        ('web,app,1,"1,024Mi"', "decimals or thousands"),
        ("web,,1,1Gi", "names of"),
        ("db,app,2,1Gi", "earlier row"),
    ],
)
def test_an_ambiguous_cell_names_its_line(tmp_path, cells, cause):
    (tmp_path / "r.csv").write_text(f"{HEADER}shop,,db,app,1,1Gi\nshop,,{cells}\n")
    with pytest.raises(InputError, match=rf"r\.csv:3: .*{cause}"):
        read_request_table(tmp_path / "r.csv")


@pytest.mark.parametrize(
    ("headers", "cells", "ignored", "requests"),
    [
        ("cpu_request,speicher", "1,1Gi", "speicher.*memory_request", (1000, None)),
        ("cpu_request,cpu_recommendation", "1,2", "cpu_request", (2000, None)),
        ("cpu,cpu_request,mem_request,gpu", "1,2,1Mi,1", "cpu, gpu$", (2000, 1 << 20)),
        ("cpu_today,cpu_request,memory_request,cpu_peak,cpu_limit", "1,2,1Mi,1,4", "cpu_limit$", (2000, 1 << 20)),
    ],
)
def test_a_column_that_is_not_read_is_named(tmp_path, headers, cells, ignored, requests):
    with pytest.warns(PluginWarning, match=f"ignored: {ignored}"):
        assert read(tmp_path / "r.csv", f"name,container,{headers}\nweb,app,{cells}\n") == [requests]


def test_autoscalers_without_a_recommendation_are_named(tmp_path):
    path = tmp_path / "vpa.yaml"
    with pytest.warns(PluginWarning, match="without a recommendation"):
        assert read(path, yaml.safe_dump_all([vpa(), vpa(app={"cpu": "64"})])) == [(64000, None)]
    with pytest.raises(InputError, match="has a recommendation"):
        read(path, yaml.safe_dump(vpa()))
    path.write_text(yaml.safe_dump_all([vpa(), {"kind": "Deployment"}]))
    assert read_request_table(path) is None


def test_numbers_under_a_unit_as_spreadsheets_write_them(tmp_path):
    start = "name;container;cpu (m)\nweb;app;"
    assert read(tmp_path / "r.csv", f"{start}1.1E+03") == [(1100, None)]
    with pytest.raises(InputError, match=r"r\.csv:2: .*decimals or thousands"):
        read(tmp_path / "r.csv", f"{start}1.100")
