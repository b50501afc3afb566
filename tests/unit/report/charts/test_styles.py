"""A policy has one colour, dash and marker in all charts of a report, and nothing else has them."""

import json
import re
from collections import defaultdict
from pathlib import Path

import pandas as pd
import pytest

import ksched
from ksched.report import charts
from ksched.report.charts.figure import CATEGORY_COLOURS, NEUTRAL
from ksched.report.charts.styles import MAX_LINES, PolicyStyles, assign_styles
from ksched.report.page.sections import workload_sections
from tests.unit.report.invented import invented

JOBS = pd.DataFrame(
    {"job": f"j{i}", "user": f"u{i % 3}", "submit": 9 * i, "run": 60 + 37 * (i % 7), "cpu": 1 + i % 3, "mem_gb": 1}
    for i in range(40)
)
NODES = pd.DataFrame({"name": list("abcd"), "cpu": 6, "mem_gb": 16})
PLUGIN = """
class Pack:
    name = "Pack"

    def __init__(self, weight=1.0, offset=0.0):
        self.weight = weight + offset

    def score(self, cycle, pod, nodes):
        return 50 + 20 * self.weight * nodes.free("cpu") / nodes.allocatable("cpu")
"""
PACK = {"plugins": ["pack.py"], "args": {"Pack": {"weight": "${weight}"}}}
SWEPT = {"default": {}, "pack": PACK, "first": "FirstFit"}
TWICE_SWEPT = SWEPT | {"pack": PACK | {"args": {"Pack": {"weight": "${weight}", "offset": "${offset}"}}}}
FIXED = {"default": {}, "most": "MostAllocated", "first": "FirstFit"}
STUDIES = {
    "plain": (FIXED, {"primary": ["imbalance_mean.cpu", "job_wait_mean"]}),
    "sweep": (SWEPT, {"axes": {"weight": [-1, 0, 2]}, "primary": ["node_hours_in_use", "job_wait_mean"]}),
    "grid": (FIXED, {"axes": {"load": [1, 2]}, "edit": {"load": "${load}"}}),
    "swept grid": (SWEPT, {"axes": {"weight": [-1, 2], "load": [1, 2]}, "edit": {"load": "${load}"}}),
    "two sweeps": (TWICE_SWEPT, {"axes": {"weight": [-1, 2], "offset": [0, 0.5]}}),
    "swept baseline": ({"pack": PACK, "first": "FirstFit"}, {"axes": {"weight": [-1, 0, 2]}}),
    "compared values": ({"pack": PACK}, {"axes": {"weight": [-1, 0, 2]}, "baseline": {"weight": 0}}),
    "features": (FIXED, {"cluster": {"preset": "realistic"}, "energy": {}}),
}
LOOKUP = re.compile(r"(\[.*\])\[indexof\((\[.*\]), datum\.(\w+)\)\]")


def all_specs(comparison):
    drawn = [figure for figures in charts.all_figures(comparison).values() for figure in figures]
    drawn += [f for name in comparison.workloads for part in workload_sections(comparison, name) for f in part.figures]
    return [(figure.name, figure.spec) for figure in drawn]


def layers_of(spec):
    if "mark" in spec:
        yield spec
    for part in (*spec.get("layer", ()), *spec.get("concat", ()), *filter(None, [spec.get("spec")])):
        yield from layers_of(part)


def looks(layer):
    """Yield the channel, field, name and look of each series that a layer tells apart."""
    for channel in ("color", "strokeDash", "shape"):
        definition = layer["encoding"].get(channel, {})
        if definition.get("type") == "nominal":
            scale = definition["scale"]
            for name, look in zip(scale["domain"], scale["range"], strict=True):
                yield channel, definition["field"], name, str(look)
        elif channel != "color" and "value" in definition:
            values, names, field = LOOKUP.fullmatch(definition["value"]["expr"]).groups()
            for name, look in zip(json.loads(names), json.loads(values), strict=True):
                yield channel, field, name, str(look)


def check_law(comparison):
    """Check that each series has one look, and no other's colour. Return the figures in which each series is drawn."""
    seen = defaultdict(lambda: defaultdict(set))
    figures = defaultdict(set)
    other_colours = set()
    for figure, spec in all_specs(comparison):
        for layer in layers_of(spec):
            fixed = [layer["mark"], layer["encoding"].get("color", {}).get("condition", {})]
            other_colours |= set(re.findall(r"#\w{6}", json.dumps(fixed)))
            for channel, field, name, look in looks(layer):
                if field in ("policy", "line"):
                    series = name.partition(", by ")[0]
                    seen[channel][series].add(look)
                    figures[series].add(figure)
                elif channel == "color":
                    other_colours.add(look)

    for channel, by_series in seen.items():
        assert {name: styles for name, styles in by_series.items() if len(styles) > 1} == {}, channel
    colours = [colour for (colour,) in seen["color"].values()]
    assert len(set(colours)) == len(colours)
    assert set(colours) & other_colours <= {NEUTRAL}
    assert set(comparison.policies) <= set(figures)
    return figures


@pytest.mark.slow
@pytest.mark.parametrize("study", STUDIES)
def test_all_charts_of_a_report_agree(study, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("pack.py").write_text(PLUGIN)
    policies, keys = STUDIES[study]
    result = ksched.evaluate(policies, JOBS, nodes=NODES, seed=[1], defaults="fixed", jobs=1, progress=False, **keys)
    figures = check_law(result.comparison)
    drawn = set().union(*figures.values())
    assert {f"sweep-{axis}" for axis in keys.get("axes", ())} | {"jct_cdf", "utilisation"} <= drawn
    if study == "sweep":
        assert figures["pack"] == {"sweep-weight", "trade_off"}
    if study == "features":
        assert "power" in figures["first"]


def test_a_subset_keeps_its_styles():
    styles = PolicyStyles(invented({name: {"job_wait_mean": [1]} for name in "abcd"}))
    everyone = styles.of_policies("abcd")
    assert styles.of_policies("db") == {"b": everyone["b"], "d": everyone["d"]}
    assert styles.of_family("c", ["weight"]) == everyone["c"]


def test_more_policies_than_colours_differ_in_their_dashes():
    styles = list(assign_styles(map(str, range(140)), baseline="0").values())
    assert len({(style.colour, style.dash) for style in styles}) == len(styles)
    assert len({style.dash for style in styles[: MAX_LINES + 1]}) == MAX_LINES + 1
    assert not {style.colour for style in styles} & set(CATEGORY_COLOURS)
