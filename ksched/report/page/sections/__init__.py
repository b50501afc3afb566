"""The sections of the report's page below its first screen. Each is one function, listed in :data:`SECTIONS`.

To add one, write such a function in a module of this package, and put it into :data:`SECTIONS`::

    from ksched.report.analysis.comparison import Comparison
    from ksched.report.page.tables import Section, metric_table, part_table

    def users_section(comparison: Comparison, workload: str) -> Section | None:
        waits = by_user(comparison, workload)          # a DataFrame made of result tables
        if not len(waits):
            return None                                # no run has any: the section is not there
        return Section(
            "Users and queues",
            sentences=["Under fair-share the user who waits longest waits 3 min, under default 41 min."],
            tables=[
                *metric_table(comparison, workload, ["jain_index"]),
                *part_table(comparison, workload, "waiting_by_user_mean", "Waiting time"),
            ],
            figures=[Figure("users", "Waiting by user", "A sentence that says what is drawn.", vega_lite_spec)],
            data={"users": waits},                     # also written as tables/users.parquet and .csv
        )

It is called once for each workload (runs that share trace, cluster and all else but the policy and the seed), and its
result appears on the page, or in that workload's part of it where there are several, on request.
``metric_table`` has the policies' means and their differences to the baseline, and is empty where no run has the
metrics; empty sections are omitted.
``comparison.runs[workload]`` gives policy -> its runs, ``comparison.tables(run).optional("groups")`` one of their
tables, or None. The name of a figure is unique in the page and names its anchor and files.

Sections start collapsed, unless they set ``is_open``.
The whole page is limited to 1,500 words: state the result in a sentence or two, and leave
definitions to the metrics' docstrings, to which the page links. Metrics alone need no section, since the page has a
table of them all.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from ksched.common import features
from ksched.report.analysis.comparison import Comparison
from ksched.report.page.sections import costs, explanation, fairness, placement, plugins, times
from ksched.report.page.tables import Section

SECTIONS = (
    costs.harms_section,
    placement.sparse_nodes_section,
    explanation.cause_section,
    plugins.plugins_section,
    times.jct_section,
    explanation.bounds_section,
    times.recorded_section,
    fairness.classes_section,
    times.times_section,
    fairness.owners_section,
    costs.energy_section,
)
"""The core's sections, in page order. Those of the features follow them."""
_ONLY_ON_PAGE = (
    times.jct_section,
    fairness.classes_section,
    times.times_section,
    costs.energy_section,
)
"""The sections that export nothing, and so are built only for the workloads that the page shows in detail."""


def all_sections(comparison: Comparison, detailed: Collection[str] | None = None) -> dict[str, list[Section]]:
    """Build the sections of every workload. Those that are not ``detailed`` get only what the exported tables need."""
    return {
        workload: list(workload_sections(comparison, workload, is_shown=detailed is None or workload in detailed))
        for workload in comparison.workloads
    }


def workload_sections(comparison: Comparison, workload: str, *, is_shown: bool = True) -> Iterator[Section]:
    """Build a workload's non-empty sections: the core's, then the features'."""
    of_features = [module.section for module in features.modules("report") if hasattr(module, "section")]
    for build in (*SECTIONS, *of_features):
        if not is_shown and build in _ONLY_ON_PAGE:
            continue
        if (section := build(comparison, workload)) is not None and (section.has_content or section.data):
            yield section
