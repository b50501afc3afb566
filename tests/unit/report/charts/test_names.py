"""A name is drawn as it is, whatever it means in JavaScript."""

import html
import re

import pandas as pd
import pytest

from ksched.report.charts.figure import Figure
from ksched.report.charts.markers import marked_line_styles
from ksched.report.charts.names import with_safe_names
from ksched.report.charts.spec import Quantity, category, chart, mark, tooltip
from ksched.report.charts.styles import assign_styles

pytestmark = pytest.mark.slow

NAMES = ["toString", "if", "b", "constructor", "__proto__", "hasOwnProperty", 'a,"if"']


def figure_of(names, title="Wait"):
    """Use the names as rows, panels and legend entries, and to look up markers."""
    frame = pd.DataFrame({"policy": names, "wait": range(len(names))})
    wait = Quantity("wait", title)
    styles = marked_line_styles("policy", assign_styles(names, baseline=names[0]))
    channels = {"x": wait.channel(), "y": category("policy", names), "tooltip": tooltip("policy", wait)}
    points = mark("point", color=styles["color"], shape=styles["shape"], **channels)
    return Figure("names", "", "", chart(frame, [points], 160, panels="policy"))


def texts(svg):
    return list(map(html.unescape, re.findall(r">([^<]+)</(?:text|tspan)>", svg)))


@pytest.mark.parametrize("width", [None, 7])
def test_reserved_names_give_the_figure_of_ordinary_ones(width):
    ordinary = [f"name{position}" for position in range(len(NAMES))]
    renamed = dict(zip(ordinary, NAMES, strict=True))
    svg = figure_of(NAMES).svg(width)
    expected = figure_of(ordinary).svg(width)
    assert texts(svg) == [renamed.get(text, text) for text in texts(expected)]
    assert re.findall(r' d="M[^"]*Z" (?:stroke|fill)="#\w+"', svg) == re.findall(
        r' d="M[^"]*Z" (?:stroke|fill)="#\w+"', expected
    )


def test_a_pdf_has_them_too(tmp_path):
    assert figure_of(NAMES).save(tmp_path / "names.pdf").read_bytes().startswith(b"%PDF")


def test_names_stay_different_and_other_text_stays_as_it_is():
    assert len(set(with_safe_names(["if", "if ", "if  "]))) == 3
    spec = {"title": "what if", "filter": "if(datum.a, 1, 0)", "values": "a,b\nconstructors,\n"}
    assert with_safe_names(spec) == spec


@pytest.mark.parametrize("title", [r"$\xi$ wait", "wait\\", r"a\"b"])
def test_a_title_may_have_backslashes(title):
    import vl_convert

    # The page's charts have tooltips and descriptions, which a printed one lacks.
    assert title in texts(vl_convert.vegalite_to_svg(with_safe_names(figure_of(["a"], title).spec)))
