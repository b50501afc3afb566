"""Results can be inspected after they were renamed, or moved together with their project."""

import json
from pathlib import Path

import pytest

import ksched
from ksched.errors import InputError

pytestmark = pytest.mark.slow

PLUGIN = """
class Mine:
    name = "Mine"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.names == "q")
"""


@pytest.mark.parametrize("records_root", [True, False])
def test_a_run_is_simulated_again_after_a_move(cli, records_root):
    project = Path("project")
    project.mkdir()
    (project / "jobs.csv").write_text("job,submit,run,cpu\na,0,10,1\nb,1,10,1\n")
    (project / "nodes.csv").write_text("name,cpu\np,4\nq,4\n")
    (project / "mine.py").write_text(PLUGIN)
    words = "project/jobs.csv --nodes project/nodes.csv --policy project/mine.py --rival none --draws 0"
    assert cli("compare", *words.split(), "-j", "1", "--no-figures", "-o", "project/out").code == 0
    if not records_root:  # as in earlier releases
        origin = project / "out" / "origin.json"
        origin.write_text(
            json.dumps({key: text for key, text in json.loads(origin.read_text()).items() if key != "root"})
        )

    (project / "out").rename(project / "chapter4")
    assert ksched.open_run(project / "chapter4", policy="mine", run_code=True).step().node == "q"
    moved = project.rename("thesis") / "chapter4"
    assert ksched.open_run(moved, policy="mine", run_code=True).step().node == "q"
    assert cli("report", str(moved)).code == 0

    (trace,) = moved.glob("inputs/*/jobs")
    ksched.traces.write_trace(ksched.traces.from_jobs([{"run": 5, "cpu": 1}]), trace, force=True)
    with pytest.raises(InputError, match="the trace changed"):
        ksched.open_run(moved, policy="mine")


def test_a_plugin_that_evaluate_got_by_its_file_is_found_after_a_move(tmp_path, monkeypatch):
    project = tmp_path / "project"
    project.mkdir()
    (project / "mine.py").write_text(PLUGIN)
    monkeypatch.chdir(project)
    nodes = [{"name": name, "cpu": 4} for name in "pq"]
    jobs = [{"submit": 0, "run": 10, "cpu": 1}]
    ksched.evaluate({"mine": "mine.py:Mine"}, jobs, nodes=nodes, jobs=1, progress=False, output="out")

    monkeypatch.chdir(tmp_path)
    assert ksched.open_run(project.rename("thesis") / "out", policy="mine", run_code=True).step().node == "q"
