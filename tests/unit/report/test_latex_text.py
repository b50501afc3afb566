"""Any text can be put into a LaTeX table."""

import re
import subprocess

import pytest

from ksched.report.export.latex import UNICODE_MACRO, escape, main_table, page_table
from ksched.report.page.tables import Cell, Matrix
from tests.unit.report.invented import invented


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("a_b & 5%", r"a\_b \& 5\%"),
        ("--flag", "-{}-flag"),
        ("naïve façade", r"na\"{\i}ve fa\c{c}ade"),
        ("e\N{COMBINING ACUTE ACCENT}", r"\'{e}"),
        ("Łß", r"{\L}{\ss}"),
        ("λ≤Ω, ά", r"$\lambda$$\leq$$\Omega$, $\acute{\alpha}$"),
        ("€/h, £ or ¥", r"\texteuro{}/h, \pounds{} or \textyen{}"),
        ("最", r"\kschedchar{6700}{最}"),
        ("two\n\nparagraphs", "two  paragraphs"),
    ],
)
def test_text_is_escaped(text, expected):
    assert escape(text) == expected


@pytest.mark.slow
@pytest.mark.needs("pdflatex")
@pytest.mark.release(sampled_by="test_the_paper_gets_one_table_with_a_neutral_caption_and_intervals")
def test_every_character_compiles_without_packages(tmp_path):
    characters = map(chr, [*range(0x530), *range(0x1E00, 0x2300), 0x6700, 0x1F680])
    body = "\n\n".join(f"x{escape(character)}" for character in characters)
    (tmp_path / "a.tex").write_text(
        f"\\documentclass{{article}}{UNICODE_MACRO}\\begin{{document}}{body}\\end{{document}}", encoding="utf-8"
    )
    done = subprocess.run(["pdflatex", "-halt-on-error", "-draftmode", "a.tex"], cwd=tmp_path, capture_output=True)
    assert done.returncode == 0, done.stdout[-1000:]


def test_columns_that_do_not_fit_a_page_continue_in_a_further_table():
    policies = [f"policy{number}" for number in range(30)]
    rows = [(f"row{row}", [Cell(f"v{row}x{column}") for column in range(30)]) for row in range(50)]
    comparison = invented({"default": {"job_wait_mean": [1.0]}, "mine": {"job_wait_mean": [2.0]}})
    text = page_table(comparison, Matrix("", policies, rows), "Waits", "waits", [])
    assert sorted(re.findall(r"v\d+x\d+", text)) == sorted(cell.text for _, cells in rows for cell in cells)
    assert text.count("Continued.") == text.count(r"\begin{table*}") - 1 > 1
    assert re.findall(r"\\label\{.*:(.*)\}\}", text) == ["waits"]


@pytest.fixture
def without_setting(monkeypatch):
    """Invented comparisons have no runs for a caption to describe."""
    monkeypatch.setattr("ksched.report.export.latex._setting", lambda comparison: "")


def blocks_of(text):
    return [block.partition(r"\bottomrule")[0] for block in re.split(r"\\begin\{tabular\*?\}(?!\[)", text)[1:]]


def study(policies, workloads=("demo",)):
    """Compare some policies in six metrics. The last but one is under study."""
    names = ["default", *(f"other{number}" for number in range(policies - 3)), "mine", "last"]
    metrics = [
        "preferences_met",
        "job_wait_mean",
        "job_wait_p99",
        "job_completion_mean",
        "makespan",
        "node_hours_in_use",
    ]
    values = {name: {metric: [40.0 + at, 41 + 1.1 * at] for metric in metrics} for at, name in enumerate(names)}
    return invented(dict.fromkeys(workloads, values), primary=[metrics[0], metrics[-1]], focus=["mine"]), names


@pytest.mark.parametrize("is_transposed", [False, True])
def test_every_block_has_the_baseline_and_the_policy_under_study(is_transposed):
    comparison, _ = study(3)
    policies = ["default", *(f"other{number}" for number in range(60)), "mine", "last"]
    metrics = [f"metric{number}" for number in range(20)]
    rows, columns = (policies, metrics) if is_transposed else (metrics, policies)
    table = Matrix("", columns, [(row, [Cell("12345") for _ in columns]) for row in rows])
    blocks = blocks_of(page_table(comparison, table, "Waits", "waits", []))
    assert len(blocks) > 3 and all("{default}" in block and "{mine}" in block for block in blocks)
    for policy in policies:
        assert {m for block in blocks if f"{{{policy}}}" in block for m in re.findall(r"metric\d+", block)} == {
            *metrics
        }


@pytest.mark.slow
@pytest.mark.parametrize(("policies", "workloads"), [(50, "a"), (7, "abcdefg")])
def test_a_page_break_keeps_each_workloads_baseline_with_the_policy_under_study(policies, workloads, without_setting):
    comparison, names = study(policies, workloads)
    blocks = blocks_of(main_table(comparison))
    assert len(blocks) > 1 and all(block.count("{default}") == block.count("{mine}") > 0 for block in blocks)
    assert all(f"{{{name}}}" in "".join(blocks) for name in names)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policies", "workloads"),
    [(6, ["demo"]), (5, [f"load {load}, nodes {nodes}" for load in (0.9, 1.3, 1.7) for nodes in (5, 10, 20)])],
)
def test_six_policies_and_a_grid_of_nine_settings_fit_one_block(policies, workloads, without_setting):
    comparison, _ = study(policies, workloads)
    assert len(comparison.answer.columns) == 6
    assert len(blocks_of(main_table(comparison))) == 1


def test_no_column_is_left_over_alone():
    columns = [f"column{number}" for number in range(9)]
    table = Matrix("", columns, [("row", [Cell("12345678") for _ in columns])])
    blocks = blocks_of(page_table(study(3)[0], table, "Waits", "waits", []))
    assert [block.count("12345678") for block in blocks] == [5, 4]


def test_a_heading_breaks_between_the_parameters_of_a_variant():
    table = Matrix("", ["ssd, weight 0, mem 1"], [("row", [Cell("6.52 min")])])
    text = page_table(study(3)[0], table, "Waits", "waits", [])
    assert r"{0,}\\{mem 1}" in text
