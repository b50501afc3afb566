"""The guide for researchers stays short, and the index lists the chapters of the site in their order."""

import re
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
INDEX = (DOCS / "README.md").read_text(encoding="utf-8")
_, *PARTS = yaml.safe_load((ROOT / "mkdocs.yml").read_text(encoding="utf-8"))["nav"]
PAGES = {title: pages for part in PARTS for title, pages in part.items()}
CHAPTERS = PAGES["Guide for researchers"]


def words(page):
    """Count as ``wc -w`` does."""
    return len((DOCS / page).read_text(encoding="utf-8").split())


def test_the_guide_has_at_most_ten_chapters():
    assert len(CHAPTERS) <= 10


def test_the_guide_has_at_most_16000_words():
    assert sum(map(words, CHAPTERS)) <= 16_000


@pytest.mark.parametrize("page", ["first-study.md", "guides/testbed.md"])
def test_a_whole_study_has_at_most_1200_words(page):
    assert words(page) <= 1_200


def test_the_index_has_the_parts_and_chapters_of_the_site():
    assert re.findall(r"^## (.*)", INDEX, re.MULTILINE) == list(PAGES)
    numbered = re.findall(r"^\d+\. \[.*?\]\((.*?)\)", INDEX, re.MULTILINE)
    assert numbered == CHAPTERS + PAGES["Guide for operators"]
