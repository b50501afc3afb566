"""Dumps in folders, in several files and in pipes, and the places that their errors name."""

from __future__ import annotations

import gzip
import io
import json
import tarfile
from pathlib import Path

import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.common import limits
from ksched.errors import InputError
from ksched.experiments.inspection.manifests.dump_format import import_dump
from ksched.traces.kubernetes.recorded import unmodelled_constraints
from tests.clusters.test_dump_files import small, zipped

LOG = b"""==== START logs for container main of pod shop/web ====
{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "logged"}}
\xff no line break==== END logs for container main of pod shop/web ====
"""


def typed_list(kind):
    items = [{key: item[key] for key in item if key not in ("apiVersion", "kind")} for item in small().every(kind)]
    return {"kind": f"{kind}List", "apiVersion": "apps/v1" if kind == "ReplicaSet" else "v1", "items": items}


def write(path, data):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(data, indent=4), encoding="utf-8")
    return path


def cluster_info(folder):
    """Write the files of ``kubectl cluster-info dump --output-directory``, for a namespace that is called events."""
    kinds = {"nodes.json": "Node", "events/replicasets.json": "ReplicaSet", "events/pods.json": "Pod"}
    return [write(folder / name, typed_list(kind)) for name, kind in kinds.items()]


def stream(namespaces=4, serialize=json.dumps):
    kinds = ["Node", *["ReplicationController"] * namespaces, "Event", "ReplicaSet", "Pod"]
    return b"".join(serialize(typed_list(kind)).encode() + b"\n" + LOG for kind in kinds)


@pytest.fixture
def piped(monkeypatch):
    def load(data):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(data)))
        return import_dump([Path("-")])

    return load


@pytest.fixture
def tables(tmp_path):
    return ksched.load_trace(small().write(tmp_path)).tables()


@pytest.mark.slow
def test_a_folder_and_its_files_give_the_trace_of_one_file(tmp_path, tables):
    files = cluster_info(tmp_path / "state")
    write(tmp_path / "state" / "version.json", {"major": "1"})
    (tmp_path / "state" / "logs.txt").write_bytes(LOG)
    assert ksched.load_trace(tmp_path / "state").tables() == ksched.load_trace(files).tables() == tables
    assert [warning.kind for warning in import_dump([tmp_path]).manifest.warnings] == ["repeated-nodes"]


@pytest.mark.slow
def test_a_support_bundle_may_have_bare_lists_without_kinds(tmp_path, tables):
    resources = tmp_path / "bundle" / "cluster-resources"
    for name, kind in {"nodes": "Node", "pods/services": "Pod", "replicasets/shop": "ReplicaSet"}.items():
        write(resources / f"{name}.json", typed_list(kind)["items"])
    write(resources / "pods" / "empty.json", [])
    write(resources / "pvs-errors.json", ["forbidden"])
    write(tmp_path / "bundle" / "host" / "etcd.json", {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "etcd"}})
    assert import_dump([tmp_path / "bundle"]).tables() == tables


@pytest.mark.slow
@pytest.mark.parametrize(
    "data",
    [
        stream(),
        stream(serialize=lambda data: yaml.safe_dump(data, explicit_start=True)),
        stream().decode(errors="replace").replace("\n", "\r\n").encode("utf-16"),
        gzip.compress(stream() + b"Cluster info dumped to standard output\n"),
    ],
    ids=["json", "yaml", "powershell", "gzip"],
)
def test_the_logs_in_a_stream_are_skipped(piped, tables, data):
    trace = piped(data)
    assert trace.tables() == tables
    assert not trace.manifest.warnings


@pytest.mark.slow
def test_an_incomplete_stream_is_reported(piped):
    assert [warning.kind for warning in piped(stream(namespaces=2)).manifest.warnings] == ["some-namespaces"]
    assert len(unmodelled_constraints(piped(stream(namespaces=2)))) == 3
    for data, message in (
        (stream()[:-20], ":32: is cut off"),
        (stream() + b"{]", ":33: malformed"),
        (b"", ": holds no"),
    ):
        with pytest.raises(InputError, match=f"^standard input{message}"):
            piped(data)


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        ["capacity"],
        ["traces", "import"],
        ["compare", "--no-figures", "-j", "1", "--only", "seed=1", "--only", "policy=default"],
    ],
)
def test_commands_answer_alike_for_a_folder_its_files_and_a_pipe(tmp_path, monkeypatch, command):
    files = cluster_info(tmp_path / "cluster")
    answers = set()
    for number, sources in enumerate(([tmp_path / "cluster"], files, ["-"])):
        (tmp_path / str(number)).mkdir()
        monkeypatch.chdir(tmp_path / str(number))
        result = CliRunner().invoke(app, [*command, *map(str, sources)], input=stream())
        assert result.exit_code == 0, result.exception
        answers.add(result.stdout.partition("figures as")[0])
    (answer,) = answers
    assert "3" in answer


@pytest.mark.parametrize(
    ("position", "old", "new", "place"),
    [
        (2, "64Mi", "4294967296Gi", "Pod shop/web-7c9-0"),
        (2, "100m", "-1", "Pod shop/web-7c9-0"),
        (2, '"cpu": "100m"', '"nvidia.com/gpu": 1, "amd.com/gpu": 1', "Pod shop/web-7c9-0"),
        (2, "2026-03-01T00:00:05Z", "yesterday", "Pod shop/web-7c9-1"),
        (0, '"name": "apps-0"', '"name": null', "Node"),
        (0, "16777212Ki", "-1", "Node apps-1"),
    ],
)
def test_an_error_names_the_file_and_the_object(tmp_path, position, old, new, place):
    file = cluster_info(tmp_path)[position]
    file.write_text(file.read_text(encoding="utf-8").replace(old, new, 1), encoding="utf-8")
    with pytest.raises(InputError) as caught:
        import_dump([tmp_path])
    assert caught.value.where == f"{file}: {place}"
    assert " --" not in str(caught.value)


def test_a_pod_that_cannot_be_read_marks_its_node(tmp_path):
    dump = small()
    dump.pod("odd", "apps-1", priority="high")
    constraints = unmodelled_constraints(import_dump([dump.write(tmp_path)]))
    assert constraints == {"apps-1": "the requests of pod shop/odd (it cannot be read)"}


def test_a_dump_that_was_copied_from_markdown_is_recognized(tmp_path):
    path = small().write(tmp_path)
    path.write_text(f"```json\n{path.read_text(encoding='utf-8')}\n```\n", encoding="utf-8")
    with pytest.raises(InputError, match="belong to Markdown"):
        ksched.load_trace(path)


def test_a_needed_kind_of_an_unknown_version_is_not_skipped_silently(tmp_path):
    dump = small()
    dump.add("PodDisruptionBudget", "web", "shop")["apiVersion"] = "policy/v9"
    dump.add("ConfigMap", "web", "shop")
    warnings = import_dump([dump.write(tmp_path)]).manifest.warnings
    assert [warning.names for warning in warnings] == [("PodDisruptionBudget",), ("shop/web",)]


def test_an_archive_is_to_be_unpacked(tmp_path):
    with tarfile.open(tmp_path / "bundle.tar.gz", "w:gz") as archive:
        archive.add(small().write(tmp_path))
    with pytest.raises(InputError, match="tar xf"):
        ksched.load_trace(tmp_path / "bundle.tar.gz")


@pytest.mark.slow
def test_decompressed_and_piped_text_is_limited(tmp_path, monkeypatch, piped):
    path = small().write(tmp_path)
    monkeypatch.setattr(limits, "STREAM_BYTES", path.stat().st_size)
    assert import_dump([zipped(path)]).pods.num_rows == 3
    monkeypatch.setattr(limits, "STREAM_BYTES", path.stat().st_size - 1)
    assert import_dump([path]).pods.num_rows == 3
    for read, source in (
        (import_dump, [zipped(path)]),
        (ksched.read_manifests, zipped(path)),
        (piped, path.read_bytes()),
    ):
        with pytest.raises(InputError, match="exceeds the limit"):
            read(source)
