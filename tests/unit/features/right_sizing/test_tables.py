"""Tables of requests as policies. KRR's forms follow robusta_krr/formatters."""

import json

import pytest

from ksched.errors import InputError
from ksched.policies.request_tables import read_request_table

HEADER = "namespace,kind,name,container,cpu_request,memory_request\n"
WEB = {"namespace": "shop", "kind": "Deployment", "name": "web"}


def scan(container, cpu, memory):
    requests = {"cpu": {"value": cpu, "severity": "OK"}, "memory": {"value": memory, "severity": "OK"}}
    return {"object": WEB | {"container": container}, "recommended": {"requests": requests}}


FILES = {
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
