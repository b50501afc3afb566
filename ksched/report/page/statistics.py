"""The documentation's page on statistics as a file beside the report, so that it opens offline too."""

from __future__ import annotations

import re

from ksched.report.analysis.comparison import Comparison
from ksched.report.page.terms import display_name
from ksched.shipped import shipped

DOCUMENT = "docs/background/statistics.md"


def render(comparison: Comparison) -> str:
    """Render the page, followed by the report's metric definitions."""
    import jinja2
    from markdown_it import MarkdownIt

    text = shipped(DOCUMENT).read_text(encoding="utf-8")
    # Other pages of the documentation are not here.
    text = re.sub(r"\[([^\]]+)\]\((?![a-z]+:|#)[^)]*\)", r"\1", text)
    text = re.sub(r"<!--.*?-->\n?", "", text, flags=re.DOTALL)
    names = comparison.per_run.dropna(subset=["value"])["metric"].unique()
    environment = jinja2.Environment(
        loader=jinja2.PackageLoader("ksched.report"), autoescape=True, undefined=jinja2.StrictUndefined
    )
    return environment.get_template("statistics.html.j2").render(
        name=comparison.results.name,
        document=MarkdownIt("commonmark", {"html": False}).enable("table").render(text),
        metrics=[(display_name(comparison.metrics[name]), comparison.metrics[name]) for name in names],
    )
