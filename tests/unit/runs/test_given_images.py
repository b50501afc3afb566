"""A job table names each job's image and its size: how they are read, pulled and shown to scores."""

from __future__ import annotations

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.cli import main
from ksched.errors import InputError
from ksched.features import control_plane
from ksched.question import workload_of
from ksched.traces import from_jobs
from ksched.traces.analysis.traits import question_traits
from ksched.traces.replaying.images import image_sizes
from ksched.traces.replaying.pod_templates import with_images
from ksched.traces.replaying.replay import timestamp

MIB = 2**20
NODE = pd.DataFrame({"name": ["n0"], "cpu": 8, "mem_gb": 16})
TWO_NODES = pd.DataFrame({"name": ["n0", "n1"], "cpu": 8, "mem_gb": 16})


def table(submit, image, **columns):
    names = [f"j{number}" for number in range(len(submit))]
    return pd.DataFrame({"job": names, "submit": submit, "run": 5, "cpu": 1, "mem_gb": 1, "image": image} | columns)


def with_sizes(jobs, nodes=NODE):
    return from_jobs(jobs, nodes, columns={"image_size": "image_mb"})


def replay(jobs, nodes=NODE, policy="default", **keys):
    if isinstance(jobs, pd.DataFrame):
        jobs = with_sizes(jobs, nodes) if "image_mb" in jobs else from_jobs(jobs, nodes)
    result = ksched.evaluate([policy], jobs, progress=False, **({"defaults": "fixed"} | keys))
    pods = result.table("pods")
    return pods[pods.seed == pods.seed.min()].sort_values("workload")


def start_times(*arguments, **keys):
    return (replay(*arguments, **keys).t_running_us / 1e6).tolist()


@pytest.mark.parametrize(
    ("columns", "options"),
    [
        ({"image_size_mb": [512, 2048, None]}, {}),
        ({"image_gb": [0.5, 2, 0.5]}, {}),
        ({"Image Size (MiB)": [None, 2048, 512]}, {}),
        ({"image_size": ["512Mi", "2GB", "0.5Gi"]}, {}),
        ({"image_size": [0.5, 2, 0.5]}, {"units": {"image_size": "GB"}}),
        ({"size_mb": [512, 2048, 512]}, {"columns": {"image_size": "size_mb"}}),
    ],
)
def test_sizes_are_read_like_other_sizes(columns, options):
    trace = from_jobs(table([0, 1, 2], ["a:1", "b", "a:1"], **columns), NODE, **options)
    assert image_sizes(trace) == {"a:1": 512 * MIB, "b": 2048 * MIB}
    assert {"x_image", *(f"x_{header}" for header in columns)} <= set(trace.pods.column_names)


def test_the_size_of_a_picture_is_not_pulled():
    assert image_sizes(from_jobs(table([0, 1], "web", image_size=["32x32", "64x48"]), NODE)) == {}
    with pytest.raises(InputError, match=r"--unit image_size=MiB.*--column image_size="):
        from_jobs(table([0, 1], "web", image_size=[224, 224]), NODE)


@pytest.mark.slow
def test_spaces_around_an_image_lose_no_job():
    assert start_times(table([0, 1, 2], [" a", "b ", " "])) == [0, 1, 2]


def test_a_replay_with_changed_specs_has_no_columns():
    plain = timestamp(from_jobs(table([0, 1], None), NODE))
    assert plain.plain_jobs().names == ["j0", "j1"]
    assert with_images(plain, lambda arrival: arrival.workload).plain_jobs() is None


@pytest.mark.parametrize(
    ("row", "message"),
    [
        ("b,1,5,1,web,301", r"jobs.csv:3: .*'301' differs from the size of web at .*jobs.csv:2, '300'"),
        ("b,1,5,1,web:latest,1", r"jobs.csv:3: .*differs from the size"),
        ("b,1,5,1,db,big", r"jobs.csv:3: .*'big'"),
        ("b,1,5,1,db,-5", r"jobs.csv:3: .*is negative"),
        ("b,1,5,1,db,", r"jobs.csv:3: .*'db' has no size in any row"),
        ("b,1,5,1,,7", r"jobs.csv:3: .*is the size of no image"),
        ("a,0,5,1,db,7", r"jobs.csv:3: .*'db' is not the image in the job's first row"),
    ],
)
def test_an_error_names_the_line(tmp_path, row, message):
    path = tmp_path / "jobs.csv"
    path.write_text(f"job,submit,run,cpu,image,image_size_mb\na,0,5,1,web,300\n{row}\n")
    with pytest.raises(InputError, match=message):
        from_jobs(path, NODE, columns={"image_size": "image_size_mb"})
    assert image_sizes(from_jobs(path, NODE, columns={"image_size": ""})) == {}


@pytest.mark.slow
def test_a_node_pulls_each_image_once_and_one_at_a_time():
    jobs = table([0, 1, 12, 40, 50], ["a", "b:1", "a", "b:1", None], image_mb=[1000, 500, 1000, 500, None])
    images = {"node_bandwidth": 100 * MIB}
    # The third job has its image, and does not wait for the pull of the second.
    assert start_times(jobs, cluster={"images": images}) == pytest.approx([10, 15, 12, 40, 50], abs=1e-5)


@pytest.mark.slow
def test_nodes_share_the_registry_and_unpack():
    jobs = table([0, 0], ["a:1", "b:1"], image_mb=[200, 600], cpu=8)
    images = {"registry_bandwidth": 100 * MIB, "unpack": 200 * MIB}
    expected = [200 / 50 + 1, 200 / 50 + 400 / 100 + 3]
    assert start_times(jobs, TWO_NODES, cluster={"images": images}) == pytest.approx(expected, abs=1e-5)


class Cached:
    name = "Cached"

    def score(self, cycle, pod, nodes):
        (image,) = pod.images
        assert nodes.image(image).size in (0, pod.column("image_mb") * MIB)
        has_image = nodes.per_image_set(lambda images: image in images, bool)
        return np.where(has_image, 100, nodes.per_image_set(lambda images: 0 if images else 50, int))


@pytest.mark.slow
@pytest.mark.parametrize(("policy", "images"), [("ImageLocality", "aaaa"), (Cached, "abba")])
def test_scores_find_the_node_that_has_the_image(policy, images):
    jobs = table([0, 30, 60, 90], [*images], image_mb=800)
    pods = replay(jobs, TWO_NODES, policy, cluster={"images": {"node_bandwidth": 100 * MIB}})
    assert pods.node.factorize()[0].tolist() == jobs.image.factorize()[0].tolist()
    assert (pods.t_running_us / 1e6).tolist() == pytest.approx(jobs.submit + 8 * ~jobs.image.duplicated(), abs=1e-5)


@pytest.mark.slow
def test_a_comparison_assumes_a_bandwidth_and_says_so(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    table([0, 30], "a:1", image_size_bytes=500_000_000).to_csv("jobs.csv", index=False)
    NODE.to_csv("nodes.csv", index=False)
    words = "compare jobs.csv --nodes nodes.csv --policy ImageLocality --rival none --draws 0 -j 1 --no-figures -o out"
    monkeypatch.setattr("sys.argv", ["ksched", *words.split()])
    with pytest.raises(SystemExit, match="0"):
        main()
    assert "assumed to pull images at 125 MB/s" in " ".join(capsys.readouterr().err.split())
    assert set(ksched.open_results("out").table("pods").t_running_us) == {4_000_000, 30_000_000}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("clusters", "asks_about_start_up"),
    [([{"images": {}}, {"images": {"node_bandwidth": "50M"}}], True), ([{"images": {}}, {}], False)],
)
def test_start_up_is_the_primary_metric_only_if_every_cluster_pulls(clusters, asks_about_start_up):
    traits = question_traits(with_sizes(table([0, 30], "a:1", image_mb=800), NODE))
    configs = [{"replay": {"mode": "timestamp"}, "cluster": cluster} for cluster in clusters]
    assert ("startup_mean" in control_plane.question(workload_of(traits, configs, {}))) == asks_about_start_up


@pytest.mark.slow
def test_fixed_defaults_pull_nothing():
    result = ksched.evaluate(["default"], with_sizes(table([0], "a:1", image_mb=800)), defaults="fixed")
    assert result.table("pods").t_running_us.tolist() == [0]


@pytest.mark.slow
@pytest.mark.parametrize("images", [None, {"node_bandwidth": "50M"}, {"node_bandwidth": "50M", "number": 2}])
def test_names_without_sizes_change_no_result(images):
    jobs = table([0, 0, 1, 2, 3, 30], [*"abcabc"], cpu=[3, 4, 3, 4, 5, 3])
    keys = {"cluster": {"images": images}}
    named = replay(jobs, TWO_NODES, **keys)
    plain = replay(jobs.drop(columns="image"), TWO_NODES, **keys)
    for name in ("node", "t_running_us", "t_end_us"):
        assert named[name].tolist() == plain[name].tolist()


class ByName:
    name = "ByName"

    def score(self, cycle, pod, nodes):
        return 100 * (np.array(nodes.names) == pod.images[0].removesuffix(":1"))


@pytest.mark.slow
@pytest.mark.parametrize("keys", [{}, {"cluster": {"full_model": True}}, {"replay": {"mode": "snapshot"}}])
def test_a_score_reads_the_name_without_a_size(keys):
    jobs = table([0, 1, 2, 3], ["n1:1", "n1:1", "n0:1", "n1:1"], run=50)
    trace = from_jobs(jobs, TWO_NODES, drop_columns="*")
    assert replay(trace, None, ByName, **keys).node.tolist() == ["n1", "n1", "n0", "n1"]


class ByImage:
    name = "ByImage"

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.names == next(iter(pod.images)).partition(":")[0])


def test_each_job_keeps_its_image_without_stored_decisions():
    jobs = table([0, 1, 2], ["n0:1", "n1:1", "n0:1"])
    result = ksched.evaluate({"p": ByImage}, jobs, nodes=TWO_NODES, replay={"decisions": "none"}, progress=False)
    assert result.table("pods").sort_values("workload")["node"].tolist() == ["n0", "n1", "n0"]
