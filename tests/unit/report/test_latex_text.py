"""Any text can be put into a LaTeX table."""

import re
import subprocess

import pytest

from ksched.report.export.latex import UNICODE_MACRO, escape, page_table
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
    text = page_table(comparison, Matrix("", policies, rows), "Waits", [])
    assert sorted(re.findall(r"v\d+x\d+", text)) == sorted(cell.text for _, cells in rows for cell in cells)
    assert text.count("Continued.") == text.count(r"\begin{table*}") - 1 > 1
