"""The layout of charts for a paper, with a renderer whose sizes can be computed by hand. Sizes are in points."""

import json
import math
import re

import pytest

from ksched.errors import InputError
from ksched.report.charts.printing import check_width, render_for_print

PAGE_HEIGHT = 540
NUMBER_LABELS = 22
"""Five characters of 4.4 points."""


def chart(panels, height=200, y=None, **view):
    names = [f"p{number}" for number in range(panels)] if isinstance(panels, int) else panels
    layers = [{"mark": {}}, {"encoding": {"y": y or {}}}]
    return {"facet": {"sort": names}, "columns": 9, "spec": {"width": 300, "height": height, "layer": layers, **view}}


class Printed:
    """Renders each panel with a ``gap`` beside it and 30 points below it, and at least ``least`` points wide."""

    def __init__(self, spec, inches=4, gap=20, least=0):
        self.renders = 0

        def render(sent):
            self.renders += 1
            self.spec = sent
            views = sent.get("concat") or [sent["spec"]] * len(sent["facet"]["sort"])
            self.columns = sent["columns"]
            self.panel_width = views[0]["width"]
            self.panel_height = views[0]["height"]
            self.drawn = max(self.columns * (self.panel_width + gap), least)
            height = math.ceil(len(views) / self.columns) * (self.panel_height + 30)
            return f'<svg width="{self.drawn}" height="{height}" viewBox="0 0 1 1"><rect width="{self.drawn}"/></svg>'

        svg = render_for_print(spec, inches, render)
        self.width, self.height, _, _, box_width, _, background = map(float, re.findall(r"[\d.]+", svg))
        self.scale = self.width / box_width
        assert background == box_width >= self.drawn


def test_the_limits_of_the_width_are_allowed():
    for inches in (2.5, 20):
        check_width(inches)
    for inches in (2.49, 20.01):
        with pytest.raises(InputError, match="inches wide"):
            check_width(inches)


@pytest.mark.parametrize(("inches", "panels", "columns"), [(4, 2, 1), (7, 2, 2), (7, 4, 3)])
@pytest.mark.parametrize("is_concatenated", [False, True])
def test_panels_share_the_width_beside_the_labels(inches, panels, columns, is_concatenated):
    spec = {"columns": 9, "concat": [chart(1)["spec"]] * panels} if is_concatenated else chart(panels)
    printed = Printed(spec, inches)
    assert (printed.width, printed.scale, printed.renders) == (72 * inches, 1, 1)
    assert (printed.columns, printed.panel_height) == (columns, 110)
    assert printed.panel_width == round((72 * inches - NUMBER_LABELS) / columns - 20)


@pytest.mark.parametrize(("label", "points"), [("x" * 15, 66), ("x" * 90, 144)])
def test_the_longest_row_label_gets_at_most_half_the_width(label, points):
    printed = Printed(chart(1, y={"sort": ["a", label]}))
    assert printed.panel_width == 288 - points - 20
    assert printed.spec["config"]["padding"]["left"] == 3 + points / 6


@pytest.mark.parametrize(
    ("sizes", "width", "scale", "renders"),
    [
        ({"least": 320}, 288, 0.9, 1),  # text of 7.2 pt
        ({"gap": 120}, 288, 1, 2),
        ({"least": 400}, 360, 0.9, 2),
    ],
)
def test_a_wide_chart_is_scaled_then_narrowed_and_then_exceeds_the_width(sizes, width, scale, renders):
    printed = Printed(chart(1), **sizes)
    assert (printed.width, printed.scale, printed.renders) == pytest.approx((width, scale, renders))


@pytest.mark.parametrize(
    ("panels", "rows", "width", "columns", "panel_height"),
    [
        (7, 0, 288, 1, 47),
        (8, 0, 288, 2, 104),
        (7, 6, 288, 2, 104),  # six labels need 54 points
        (20, 0, 504, 3, 47),
        (28, 0, 504, 4, 47),
    ],
)
def test_a_tall_chart_gets_lower_panels_then_columns_and_then_the_page(panels, rows, width, columns, panel_height):
    printed = Printed(chart(panels, y={"sort": ["label"] * rows}))
    assert (printed.width, printed.columns, printed.scale, printed.renders) == (width, columns, 1, 2)
    assert printed.panel_height == pytest.approx(panel_height, abs=1)
    assert printed.height <= PAGE_HEIGHT


def test_panels_grow_no_higher_than_usual_and_long_labels_allow_fewer_columns():
    assert Printed(chart(8, height=100)).panel_height == 55
    assert Printed(chart(28, y={"sort": ["x" * 20]})).columns == 504 // (88 + 60)


def test_narrower_columns_are_narrowed_again_if_their_labels_are_wide():
    printed = Printed(chart(8), gap=80)
    assert (printed.columns, printed.panel_width, printed.scale) == (2, 144 - 80, 1)


def test_a_chart_that_fits_no_page_is_scaled_to_its_height():
    printed = Printed(chart(40))
    assert (printed.columns, printed.panel_height, printed.height) == (4, 45, PAGE_HEIGHT)
    assert printed.scale == pytest.approx(PAGE_HEIGHT / (10 * 75))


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
