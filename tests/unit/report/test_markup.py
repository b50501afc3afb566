"""The pages show code spans as code, and never a user's text as HTML."""

import re

import pytest

import ksched
from ksched.framework.configure import registry
from ksched.framework.configure.about import about
from ksched.report.metrics.registry import all_metrics
from ksched.report.page import html
from ksched.report.page.html import plain, with_code
from tests.clusters.dumps import Dump

MARKS = r"`|\*\*|\]\(|:[a-z]+:<code>"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("use `ksched snapshot`, or `a: {b: 1}`.", "use <code>ksched snapshot</code>, or <code>a: {b: 1}</code>."),
        ("``weight`` of :class:`Fifo`", "<code>weight</code> of <code>Fifo</code>"),
        ("<b> & `</code><i>`", "&lt;b&gt; &amp; <code>&lt;/code&gt;&lt;i&gt;</code>"),
        ("bob`s is slower than ann`s", "bob`s is slower than ann`s"),
    ],
)
def test_code_spans_become_elements_and_the_rest_is_escaped(text, shown):
    assert with_code(text) == with_code(with_code(text)) == shown


def test_an_attribute_gets_neither_marks_nor_elements():
    assert plain('Requires `usage` "<x>"') == "Requires usage &#34;&lt;x&gt;&#34;"


@pytest.mark.slow
def test_no_shipped_description_keeps_a_mark():
    texts = [metric.meaning for metric in all_metrics().values()]
    texts += [about(registry.find(name).cls).idea for name in registry.registered()]
    assert sum("`" in text for text in texts) > 5
    assert [text for text in texts if re.search(MARKS, with_code(text))] == []


@pytest.mark.slow
def test_the_pages_of_a_dump_have_no_marks_and_escape_names(tmp_path):
    dump = Dump()
    dump.deployment("web", dump.pool("apps", 3))
    dump.pod("lost", "gone")
    policies = {"default": {}, "<img src=x> `<b>`": "MostAllocated"}
    comparison = ksched.evaluate(policies, dump.write(tmp_path), jobs=1, progress=False).comparison
    page = html.render(comparison, {}).partition("<script")[0]
    assert "<code>ksched capacity</code> finds" in page and "use <code>ksched snapshot</code>" in page
    assert "&lt;img src=x&gt; <code>&lt;b&gt;</code>" in page and "<img" not in page
    assert not re.search(r'="[^"]*<code>', page)
    for text in (page, html.render_statistics(comparison)):
        assert re.findall(f".{{0,30}}(?:{MARKS}).{{0,30}}", text.partition("<body>")[2]) == []
