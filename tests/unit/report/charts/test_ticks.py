"""An axis that passes through zero has a label there, and its labels do not overlap."""

import re
from itertools import pairwise

import pandas as pd
import pytest

from ksched.report.charts.figure import Figure
from ksched.report.charts.spec import chart, mark, number

pytestmark = pytest.mark.slow

RANGES = [(-93, 15), (-100, 0), (-7, 130), (-0.057, 0.026), (-38, 38), (-41_000, 9_000), (0, 15), (-1.3, 0.2)]
LABEL = re.compile(r'<text [^>]*transform="translate\(([-\d.e]+),([-\d.e]+)\)"([^>]*)>([−\d.,]+)</text>')


def labels(svg, axis):
    """List the position and text of each visible label, for each axis."""
    groups = re.findall(r'role-axis-label".*?</g>', svg)
    found = [[label for label in LABEL.findall(group) if 'opacity="0"' not in label[2]] for group in groups]
    return [[(float(label["xy".index(axis)]), label[3]) for label in group] for group in found if group]


def layers(axis):
    return [mark("point", **{axis: number("value", axis={"tickCount": 5}, scale={"padding": 8})})]


@pytest.mark.parametrize(("axis", "inches"), [("x", None), ("x", 2.5), ("x", 3.33), ("x", 7), ("y", 3.33)])
def test_each_panel_labels_zero_and_another_value(axis, inches):
    frame = pd.DataFrame([{"panel": str(ends), "value": value} for ends in RANGES for value in ends])
    figure = Figure("ticks", "", "", chart(frame, layers(axis), 180, panels="panel", independent=axis))
    axes = labels(figure.svg(inches), axis)
    assert len(axes) == len(RANGES)
    for shown in axes:
        assert "0" in [text for _, text in shown] and len(shown) > 1, shown
        for (place, text), (next_place, next_text) in pairwise(shown):
            # A digit of Helvetica is 0.56 times as wide as the font is high.
            needed = 0.56 * (len(text) + len(next_text)) / 2 if axis == "x" else 1
            assert abs(next_place - place) > needed * (8 if inches else 11), shown


def test_joined_charts_have_their_own_ticks():
    frames = [pd.DataFrame({"value": ends}) for ends in ((-93, 15), (-0.93, 0.15))]
    panels = [chart(frame, layers("x"), 50, name=f"panel{i}") | {"width": 100} for i, frame in enumerate(frames)]
    axes = labels(Figure("ticks", "", "", {"concat": panels}).svg(), "x")
    assert [[text for _, text in shown] for shown in axes] == [["−100", "−50", "0"], ["−1", "−0.5", "0"]]
