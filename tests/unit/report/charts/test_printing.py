"""The layout of charts for a paper. Sizes are in points."""

import json
import re

import pytest

from ksched.errors import InputError
from ksched.report.charts.printing import check_width, for_print, sized

PAGE_HEIGHT = 540
NUMBER_LABELS = 22
"""Five characters of 4.4 points."""


def chart(panels, height=200, y=None, **view):
    names = [f"p{number}" for number in range(panels)] if isinstance(panels, int) else panels
    layers = [{"mark": {}}, {"encoding": {"y": y or {}}}]
    return {"facet": {"sort": names}, "columns": 9, "spec": {"width": 300, "height": height, "layer": layers, **view}}


class Printed:
    def __init__(self, spec, inches=4):
        self.spec = for_print(spec, inches)
        view = self.spec.get("spec") or self.spec["concat"][0]
        self.width = self.spec["usermeta"]["width"]
        self.columns = self.spec["columns"]
        self.panel_width = view["width"]
        self.panel_height = view["height"]


def test_the_limits_of_the_width_are_allowed():
    for inches in (2.5, 20):
        check_width(inches)
    for inches in (2.49, 20.01):
        with pytest.raises(InputError, match="inches wide"):
            check_width(inches)


@pytest.mark.parametrize(("inches", "panels", "columns"), [(4, 2, 1), (7, 2, 2), (7, 4, 3)])
@pytest.mark.parametrize("has_own_axes", [False, True])
def test_panels_share_the_width_beside_the_labels(inches, panels, columns, has_own_axes):
    spec = {"columns": 9, "concat": [chart(1)["spec"]] * panels} if has_own_axes else chart(panels)
    printed = Printed(spec, inches)
    assert (printed.width, printed.columns, printed.panel_height) == (72 * inches, columns, 110)
    labels = NUMBER_LABELS * (columns if has_own_axes else 1)
    assert printed.panel_width == round((72 * inches - labels) / columns - 20)


def test_a_plot_is_as_wide_as_the_texts_in_it():
    assert Printed(chart(1) | {"usermeta": {"characters": 100}}).panel_width == 440


@pytest.mark.parametrize(("label", "points"), [("x" * 15, 66), ("x" * 90, 144)])
def test_the_longest_row_label_gets_at_most_half_the_width(label, points):
    printed = Printed(chart(1, y={"sort": ["a", label]}))
    assert printed.panel_width == 288 - points - 20
    assert printed.spec["config"]["padding"]["left"] == 3 + points / 6


@pytest.mark.parametrize(
    ("drawn", "printed"),
    [
        ((200, 100), (288, 100, 288)),
        ((320, 100), (288, 90, 320)),  # text of 7.2 pt
        ((400, 100), (360, 90, 400)),
        ((288, 1080), (144, PAGE_HEIGHT, 288)),
    ],
)
def test_a_large_chart_is_scaled_and_then_exceeds_the_width_but_never_the_page(drawn, printed):
    svg = '<svg width="{0}" height="{1}" viewBox="0 0 1 1"><rect width="{0}"/></svg>'.format(*drawn)
    svg = sized(svg, **for_print(chart(1), 4)["usermeta"])
    width, height, _, _, box_width, _, background = map(float, re.findall(r"[\d.]+", svg))
    assert (width, height, box_width) == pytest.approx(printed)
    assert background == box_width


@pytest.mark.parametrize(
    ("panels", "rows", "width", "columns", "panel_height"),
    [
        (7, 0, 288, 1, 54),
        (8, 0, 288, 2, 108),
        (7, 7, 288, 2, 108),  # seven labels need 63 points
        (20, 0, 504, 3, 54),
        (28, 0, 504, 4, 54),
        (40, 0, 504, 4, 45),  # it fits no page
    ],
)
def test_a_tall_chart_gets_lower_panels_then_columns_and_then_the_page(panels, rows, width, columns, panel_height):
    """Of 540 points, the axis and the margins take 30, and each row's title and gap 19."""
    printed = Printed(chart(panels, y={"sort": ["label"] * rows}))
    assert (printed.width, printed.columns, printed.panel_height) == (width, columns, panel_height)


def test_axes_notes_and_legends_take_from_the_height_of_the_panels():
    colour = {"legend": {"columns": 9}, "scale": {"domain": ["x" * 50, "y"]}}
    with_legend = chart(5, layer=[{"encoding": {"color": colour}}])
    with_note = chart(5) | {"title": {"text": ["word " * 20]}}
    with_axes = chart(5) | {"resolve": {"scale": {"x": "independent"}}}
    heights = [Printed(spec).panel_height for spec in (chart(5), with_legend, with_note, with_axes)]
    assert heights == [83, 79, 79, 72]


def test_panels_grow_no_higher_than_usual_and_long_labels_allow_fewer_columns():
    assert Printed(chart(2, height=100)).panel_height == 55
    assert Printed(chart(28, y={"sort": ["x" * 20]})).columns == 504 // (88 + 60)


@pytest.mark.parametrize(
    ("title", "lengths"),
    [
        ("x" * 10 + " " + "y" * 9, [20]),
        ("x" * 11 + " " + "y" * 9, [11, 9]),
        ("a " + "x" * 26, [1, 26]),
        ("x" * 30, [26, 4]),
    ],
)
def test_a_title_wraps_at_its_panel_and_keeps_words_of_usual_length(title, lengths):
    """A plot of 72 points holds 16 characters, and its margins four more."""
    printed = Printed(chart([title], y={"sort": ["x" * 20]}), inches=2.5)
    (lines,) = json.loads(printed.spec["facet"]["header"]["labelExpr"].partition("[indexof")[0])
    assert list(map(len, lines)) == lengths


@pytest.mark.parametrize(("characters", "area", "columns"), [(5, 0, 5), (10, 0, 4), (10, 1600, 3), (90, 0, 1)])
def test_a_legend_has_as_many_columns_as_fit(characters, area, columns):
    """An entry takes its symbol, of at least 21 points, a gap of 7, and the longest label."""
    colour = {"legend": {"columns": 9, "symbolSize": area}, "scale": {"domain": ["a", "x" * characters]}}
    spec = Printed(chart(1, encoding={"color": colour, "shape": {"legend": None}})).spec
    assert spec["spec"]["encoding"]["color"]["legend"]["columns"] == columns
    assert spec["config"]["legend"]["labelLimit"] < 288


@pytest.mark.parametrize(("text", "wrapped"), [(["x" * 40, "y" * 20, "z" * 9], [61, 9]), ("ab", [1, 1])])
def test_only_a_note_is_wrapped_again(text, wrapped):
    assert list(map(len, Printed(chart(1) | {"title": {"text": text}}).spec["title"]["text"])) == wrapped
