"""Dumps that are gzipped, malformed or incomplete."""

from __future__ import annotations

import gzip
import json
import re

import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.common.documents import pieces
from ksched.errors import InputError
from ksched.traces import from_jobs, write_trace
from tests.clusters.dumps import Dump, container


def small():
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 3))
    return dump


def zipped(path):
    copy = path.with_name(f"{path.name}.gz")
    copy.write_bytes(gzip.compress(path.read_bytes()))
    return copy


def printed(*words):
    result = CliRunner().invoke(app, list(map(str, words)))
    assert result.exit_code == 0, result.exception
    return " ".join(result.stdout.split())


@pytest.mark.parametrize("long", [pieces.LONG, 100])
@pytest.mark.parametrize(("suffix", "encoding"), [("json", "utf-8"), ("json", "utf-16"), ("yaml", "utf-8")])
def test_a_gzipped_dump_has_the_objects_of_the_plain_one(tmp_path, monkeypatch, long, suffix, encoding):
    monkeypatch.setattr(pieces, "LONG", long)
    data, path = {"apiVersion": "v1", "items": small().items, "kind": "List"}, tmp_path / f"cluster.{suffix}"
    text = json.dumps(data, indent=4)
    path.write_text(text if suffix == "json" else yaml.safe_dump(json.loads(text)), encoding=encoding)
    objects = ksched.read_manifests(zipped(path))
    assert len(objects) == 7 and objects == ksched.read_manifests(path)


@pytest.mark.sample(1)
@pytest.mark.slow
@pytest.mark.parametrize("command", [["capacity"], ["compare", "-j", "1", "--no-figures"]])
def test_commands_answer_alike_for_a_gzipped_dump(tmp_path, monkeypatch, command):
    path, answers = small().write(tmp_path), []
    for folder, file in (("plain", path), ("zipped", zipped(path))):
        (tmp_path / folder).mkdir()
        monkeypatch.chdir(tmp_path / folder)
        answers.append(re.split("figures as|report:", printed(*command, file))[0])
    assert "3" in answers[0] and answers[0] == answers[1]


def test_a_truncated_gzipped_dump_is_named_as_such(tmp_path):
    path = zipped(small().write(tmp_path))
    path.write_bytes(path.read_bytes()[:-30])
    for read in (ksched.load_trace, ksched.read_manifests):
        with pytest.raises(InputError, match="damaged or truncated gzip file"):
            read(path)


POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a", "uid": "1"}, "spec": {"containers": 3}}


@pytest.mark.parametrize(
    ("items", "cause"),
    [
        ([1], r"items\[0\]: an object is a map with apiVersion and kind, not the number 1"),
        ([{"name": "a"}], r"items\[0\]: the object has no kind"),
        ({"a": 1}, "items of a List must be a list, not a map"),
        ([POD], "no readable Pods: .*Pod a: spec.containers: must be a list"),
    ],
)
def test_a_list_with_malformed_items_names_the_cause(tmp_path, items, cause):
    path = tmp_path / "cluster.json"
    for data in ({"kind": "List", "items": items}, {"items": items, "kind": "List"}):
        path.write_text(json.dumps(data), encoding="utf-8")
        with pytest.raises(InputError, match=cause):
            ksched.load_trace(path)
        with pytest.raises(InputError, match="is Kubernetes objects"):
            from_jobs(path)


def test_other_json_is_not_taken_for_an_empty_table(tmp_path):
    (tmp_path / "jobs.json").write_text('[{"submit": 0, "run": 1}]', encoding="utf-8")
    with pytest.raises(InputError, match="is JSON, not a table"):
        from_jobs(tmp_path / "jobs.json")


def incomplete():
    dump = small()
    dump.stateful_set("db", ["apps-0"])
    dump.pod("lost", "gone", containers=[container(70)], activeDeadlineSeconds=5, schedulingGates=[{"name": "a"}])
    dump.add("NodeClaim", "spot")["apiVersion"] = "karpenter.sh/v1"
    return dump.without("PersistentVolume")


@pytest.mark.slow
def test_a_stored_trace_has_each_warning_as_a_record_and_as_a_note(tmp_path):
    write_trace(ksched.load_trace(incomplete().write(tmp_path)), tmp_path / "trace")
    manifest = ksched.load_trace(tmp_path / "trace").manifest
    assert {one.kind: (one.count, one.names) for one in manifest.warnings} == {
        "unmodelled-kind": (1, ("NodeClaim.karpenter.sh",)),
        "kubelet-field": (None, ()),
        "dropped-pod-field": (None, ()),
        "missing-nodes": (1, ("gone",)),
        "missing-kind": (None, ("PersistentVolumes",)),
    }
    assert [one.note for one in manifest.warnings] == [note for note in manifest.notes if note.startswith("warning")]


@pytest.mark.slow
@pytest.mark.usefixtures("one_seed")
def test_results_that_have_only_notes_show_them_whole(tmp_path):
    printed("compare", incomplete().write(tmp_path), "--no-figures", "-j", "1", "-o", tmp_path / "out")
    path = tmp_path / "out" / "plan.json"
    plan = json.loads(path.read_text(encoding="utf-8"))
    plan["imports"] = {name: {key: one[key] for key in ("columns", "notes")} for name, one in plan["imports"].items()}
    path.write_text(json.dumps(plan), encoding="utf-8")
    for path in tmp_path.glob("out/runs/*/run.json"):
        facts = json.loads(path.read_text(encoding="utf-8"))
        del facts["records"]
        path.write_text(json.dumps(facts), encoding="utf-8")
    screen = printed("report", tmp_path / "out", "--no-figures")
    assert "In the imported cluster, NodeClaim" in screen and "activeDeadlineSeconds" in screen


@pytest.mark.slow
@pytest.mark.usefixtures("one_seed")
def test_the_screen_has_the_warnings_that_a_packing_depends_on(tmp_path):
    command = ["compare", incomplete().write(tmp_path), "--no-figures", "-j", "1", "-o", tmp_path / "out"]
    screen, whole = printed(*command), printed(*command, "--verbose")
    for once in ("PersistentVolumes are missing, so", "such as gone", "gates are left out", "`ksched snapshot`"):
        assert screen.count(once) == 1, once
    for omitted in ("kubectl get", "activeDeadlineSeconds", "NodeClaim", "survivors"):
        assert omitted in whole and omitted not in screen, omitted
    assert "2 more warnings" in screen
