"""Long lists are read an object at a time, and give what the whole text gives."""

import json

import pytest

from ksched.common.documents import dump, each_document, load_documents, pieces
from ksched.errors import InputError

ITEMS = [
    {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": f"p{n}", "annotations": {"note": "- apiVersion: v1\n\nitems:\n- x\n"}},
        "spec": {"containers": [{"env": [{"name": "A", "value": "x\n\ny"}], "image": "i"}, {"image": "j", "env": []}]},
    }
    for n in range(5)
]
LIST = {"apiVersion": "v1", "items": ITEMS, "kind": "List", "metadata": {"resourceVersion": ""}}
SNAPSHOT = '{"apiVersion": "v1", "kind": "List", "items": [\n'
SNAPSHOT += ",\n".join(json.dumps(item, separators=(",", ":")) for item in ITEMS) + "\n]}\n"
TEXTS = {"kubectl -o yaml": dump([LIST]), "kubectl -o json": json.dumps(LIST, indent=4) + "\n", "snapshot": SNAPSHOT}


@pytest.fixture(autouse=True)
def _short(monkeypatch):
    monkeypatch.setattr(pieces, "LONG", 0)
    monkeypatch.setattr(pieces, "_BLOCK", 700)


def read(source, without=frozenset()):
    """(place, data) of every document, a list of one object as that object."""
    found = []
    for document in each_document(source, "manifest", "f", without=without):
        data = document.data
        found.append((document.place(), data[0] if isinstance(data, list) else data))
    return found


@pytest.mark.parametrize("form", TEXTS)
def test_every_object_is_a_document_on_its_line_however_often_the_list_is_there(form, tmp_path):
    text = TEXTS[form]
    joined = text + ("---\n" if "yaml" in form else "") + text
    (tmp_path / "f").write_text(joined, encoding="utf-16")
    found = read(tmp_path / "f")
    assert [data for _, data in found] == ITEMS * 2
    assert found == read(joined)
    lines = joined.splitlines()
    for place, data in found:
        begin = int(place.removeprefix("f:")) - 1
        assert data["metadata"]["name"] in "".join(lines[begin : begin + 6])


@pytest.mark.parametrize("form", TEXTS)
def test_what_is_not_wanted_is_left_out_or_empty(form):
    (_, pod), *_ = read(TEXTS[form], frozenset({"env"}))
    assert not any(container.get("env") for container in pod["spec"]["containers"])
    assert [container["image"] for container in pod["spec"]["containers"]] == ["i", "j"]


def test_what_follows_a_list_is_read_too_and_in_its_place():
    text = TEXTS["kubectl -o yaml"]
    assert read(f"{text}---\nkind: Node\n")[-1] == (f"f:{text.count(chr(10)) + 2}", {"kind": "Node"})


@pytest.mark.parametrize("form", TEXTS)
def test_a_mistake_is_told_as_in_a_short_file(form):
    text, file = TEXTS[form], "f" if "yaml" in form else "f.json"
    others = [text.replace("kind:", "kind: {", 1)] if "yaml" in form else [text[: len(text) // 2], text[:-3]]
    for broken in (text.replace("p3", 'p3": "', 1), *others):
        with pytest.raises(InputError) as expected:
            load_documents(broken, file)
        with pytest.raises(InputError) as caught:
            list(each_document(broken, "manifest", file, without=frozenset()))
        assert caught.value.where == expected.value.where
