"""Tell a report's files from the user's when its list of files is lost."""

import pytest

from ksched.report import write_report

from .fabricated import Effect, Plan, fabricate


@pytest.mark.slow
def test_a_report_of_several_workloads_is_recognised_without_its_list(tmp_path):
    plan = Plan({"default": Effect(), "other": Effect(wait_s=6.0)}, traces=("x", "y"), seeds=[1], pods=20, nodes=2)
    directory = fabricate(tmp_path, plan)
    report = write_report(directory, details=["x"]).parent
    (report / "ksched-report.list").unlink()
    edited = [next(report.glob(pattern)) for pattern in ("page-tables/*/*.tex", "figures/*/*.pdf")]
    own = [report / "page-tables/mine.tex", edited[1].with_name("mine.pdf")]
    for file in (*edited, *own):
        file.write_text("mine")

    write_report(directory, details=["x"])

    for file in edited:
        assert file.read_bytes() != b"mine"
        assert (report / "earlier/1" / file.relative_to(report)).read_text() == "mine"
    assert [file.read_text() for file in own] == ["mine", "mine"]
