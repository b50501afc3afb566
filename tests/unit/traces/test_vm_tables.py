"""Tables of virtual machines and hosts: disk, proposed nodes, pod slots, exact fits and mistaken node tables."""

import numpy as np
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.replaying.nodes import cluster_nodes
from ksched.traces.replaying.specs import shapes_of
from tests.unit.traces.job_tables import GIB, column, imported, noted


def replayed(trace, policy="default", **options):
    return ksched.evaluate([policy], trace, jobs=1, progress=False, **options)


# --- disk ---------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "name",
    ["ssd", "ssd_gb", "SSD (GB)", "root_gb", "local_gb", "ephemeral-storage", "ephemeral_storage_gb", "DiskSize"],
)
def test_jobs_and_nodes_take_the_same_names_for_disk(name):
    trace = imported({"cpu": 2, name: [400]}, {"cpu": [16], "mem_gb": 64, name: 1800})
    assert (column(trace.pods, "disk_b", GIB), column(trace.nodes, "disk_b", GIB)) == ([400], [1800])


@pytest.mark.parametrize(
    "other", [{"ssd": [0, 1]}, {"ssd": [1, 1]}, {"ssd": [True, False]}, {"disk": ["ssd", "hdd"]}, {"root": [7, 9]}]
)
def test_flags_and_kinds_of_disk_are_not_sizes(other):
    nodes = {"cpu": [16, 16], "mem_gb": 64}
    trace = imported({"cpu": [2, 2], **other}, nodes | other, drop_columns="*")
    assert trace.content_hash == imported({"cpu": [2, 2]}, nodes, drop_columns="*").content_hash
    assert not noted(trace, "warning")
    assert column(imported({"cpu": [2, 2], **other, "root_gb": 20}).pods, "disk_b", GIB) == [20, 20]


def test_among_shares_of_a_machine_one_is_its_whole_disk():
    trace = imported({"cpu": [0.5], "ssd": 0.25}, {"cpu": [1], "ssd": 1})
    assert (column(trace.pods, "disk_b", GIB), column(trace.nodes, "disk_b", GIB)) == ([0.25], [1])


@pytest.mark.parametrize(
    ("of_job", "of_node", "expected_gib"),
    [
        (40, 1800, (40, 1800)),
        (1200, 1800, (1200, 1800)),
        (2048, 500, (2, 500)),
        (2048, 102_400, (2, 100)),
        (40 * GIB, 100 * GIB, (40, 100)),
    ],
)
def test_bare_disk_sizes_get_a_plausible_unit(of_job, of_node, expected_gib):
    trace = imported({"cpu": 2, "mem_gb": 4, "disk": [of_job]}, {"cpu": [64], "mem_gb": 256, "disk": of_node})
    assert (*column(trace.pods, "disk_b", GIB), *column(trace.nodes, "disk_b", GIB)) == expected_gib


def test_doubtful_and_unread_disks_are_named_with_their_option():
    assert noted(imported({"cpu": 32, "mem_gb": 128, "disk": [1200]}), "warning", "--unit disk=gib")
    assert noted(imported({}, {"cpu": [64], "mem_gb": 256, "ssd": 3.84}), "warning", "--unit nodes.disk=tib")
    assert noted(imported({"cpu": 1, "root_gb": [20], "ephemeral_gb": 80}), "warning", "--column disk=ephemeral_gb")
    trace = imported({"cpu": 1, "boot_disk_gb": [20], "disk_read_mb": 9}, {"cpu": [4], "data_ssd_gb": 800})
    assert noted(trace, "warning", "--column disk=boot_disk_gb")
    assert noted(trace, "warning", "--column nodes.disk=data_ssd_gb")
    assert not noted(trace, "warning", "disk_read_mb")


@pytest.mark.slow
def test_the_commands_print_disk_among_the_totals(tmp_path):
    (tmp_path / "vms.csv").write_text("name,submit,run,cpu,ssd_gb\na,0,3600,2,400\nb,0,1800,2,100\n")
    output = CliRunner().invoke(app, ["traces", "import", f"{tmp_path}/vms.csv", "-o", f"{tmp_path}/out"]).output
    assert "450 GiB-hours of disk" in " ".join(output.split())
    assert "total requests 500" in CliRunner().invoke(app, ["traces", "info", f"{tmp_path}/out"]).output


@pytest.mark.slow
def test_disk_makes_jobs_wait_and_strands_capacity():
    trace = imported({"cpu": [2, 2], "mem_gb": 8, "ssd_gb": 80}, {"cpu": [8], "mem_gb": 32, "ssd_gb": 100})
    names = ["job_wait_mean", "stranded_max.cpu", "stranded_max.disk"]
    assert replayed(trace).summary(names).iloc[0].tolist() == pytest.approx([30, 75, 20], abs=1)


# --- proposed nodes -----------------------------------------------------------------------------------------------


def steady_vms():
    """A machine of 2 cores arrives every minute and lives for an hour: 120 cores, or 15 nodes of 8."""
    return [{"submit": 10**7 + 60 * number, "run": 3600, "cpu": 2} for number in range(200)]


@pytest.mark.parametrize("submit", [0, 10**7, 2 * 10**7], ids=["long before", "among the others", "long after"])
def test_a_long_lived_machine_does_not_shrink_the_proposal(submit):
    assert column(from_jobs(steady_vms()).nodes, "count") == [15]
    trace = from_jobs([*steady_vms(), {"submit": submit, "run": 3 * 10**7, "cpu": 2}])
    assert column(trace.nodes, "count") == [15 if submit > 10**7 else 16]


def test_jobs_that_arrive_together_get_their_peak():
    assert column(imported({"cpu": 2, "run": [60] * 39 + [10**6]}).nodes, "count") == [10]


def test_huge_disks_do_not_overflow_the_proposal():
    trace = imported({"cpu": [1] * 20_000, "disk_tb": 1})
    assert (column(trace.nodes, "disk_b", 2**40), column(trace.nodes, "count")) == ([8], [2500])


@pytest.mark.parametrize(("pods", "nodes"), [(110, 1), (220, 2), (221, 3)])
def test_proposed_nodes_have_a_slot_for_each_pod(pods, nodes):
    trace = imported({"cpu": [0.02] * pods})
    assert column(trace.nodes, "count") == [nodes]
    assert any("pod slots" in change for change in trace.manifest.changes) == (nodes > 1)


@pytest.mark.slow
@pytest.mark.parametrize("policy", ["default", "Fifo"])
@pytest.mark.parametrize(("cores", "is_named"), [(0.1, True), (2, False)])
def test_a_run_names_pod_slots_if_they_cause_the_waits(policy, cores, is_named, tmp_path):
    trace = imported({"submit": list(range(9)), "cpu": cores}, {"cpu": [4], "max_pods": 3})
    assert replayed(trace, policy, output=tmp_path).summary(["job_wait_mean"]).iloc[0, 0] > 30
    (run,) = ksched.open_results(tmp_path).finished
    assert ("pod slots: nodes were full at 3 pods" in str(run.facts.get("warnings"))) == is_named


# --- exact fits ---------------------------------------------------------------------------------------------------


def copies_that_fit(trace, resource):
    requests = shapes_of(trace).spec(0).to_dict()["containers"][0]["resources"]["requests"]
    capacity = cluster_nodes(trace)[0].to_dict()["status"]["allocatable"]
    return int(capacity[resource].removesuffix("m")) // int(requests[resource].removesuffix("m"))


@pytest.mark.parametrize(("cores", "gib"), [(1, 1), (64, 512)])
@pytest.mark.parametrize("parts", [3, 5, 6, 7, 24, 48, 96])
def test_equal_shares_fill_a_machine_exactly(parts, cores, gib):
    sizes = {"cpu": cores, "mem_gb": gib, "ssd_gb": gib}
    jobs = {name: [size / parts] for name, size in sizes.items()}
    trace = imported(jobs, {name: [size] for name, size in sizes.items()})
    assert [copies_that_fit(trace, resource) for resource in ("cpu", "memory", "ephemeral-storage")] == [parts] * 3


def test_shares_that_millicores_cannot_express_are_scaled_with_their_nodes():
    assert column(imported({"cpu": [1 / 24]}, {"cpu": [1]}).nodes, "cpu_milli") == [1000]
    trace = imported({"cpu": [1 / 48]}, {"cpu": [1]})
    assert column(trace.nodes, "cpu_milli") == [trace.manifest.cpu_scale] == [10_000]
    assert [change for change in trace.manifest.changes if "multiplied by 10" in change]


def test_decimal_cores_keep_their_millicores():
    assert copies_that_fit(imported({"cpu": [0.07]}, {"cpu": [7]}), "cpu") == 100
    assert copies_that_fit(imported({"cpu": [0.143]}, {"cpu": [1.001]}), "cpu") == 7
    assert copies_that_fit(imported({"cpu": [0.0001]}, {"cpu": [2]}), "cpu") == 2000


def test_equal_shares_fill_a_gpu():
    assert column(imported({"gpu": [1 / 6, 1 / 7, 0.25, 0.4567]}).pods, "gpu_milli") == [166, 142, 250, 457]


@pytest.mark.slow
def test_of_25_machines_of_one_24th_only_the_last_waits():
    trace = imported({"cpu": [1 / 24] * 25, "mem_gb": 1 / 24}, {"cpu": [1], "mem_gb": 1})
    assert np.count_nonzero(replayed(trace).table("pods")["t_scheduled_us"]) == 1


# --- mistaken tables ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["requested_millicpu", "cpu_milli_req", "millicores_asked", "mCPU"])
def test_a_name_that_says_millicores_gives_the_unit(name):
    assert column(imported({name: [500, 2000]}, columns={"cpu": name}).pods, "cpu_milli") == [500, 2000]


@pytest.mark.parametrize(("of_node", "gib"), [(8_192_000, 8000), (1800 * 2**20, 1800)])
def test_a_node_has_its_own_unit_of_disk(of_node, gib):
    trace = imported({"cpu": 2, "disk_gb": [40]}, {"cpu": [64], "mem_gb": 256, "disk": of_node})
    assert column(trace.nodes, "disk_b", GIB) == [gib]


def test_millicores_that_were_read_as_cores_are_named():
    assert noted(imported({"cpu": [128, 256, 1024]}), "warning", "1,024 cores", "--unit cpu=millicores")
    assert noted(imported({"cpu": 1}, {"cpus": [2000]}), "warning", "2,000 cores", "--unit nodes.cpu=millicores")
    assert noted(imported({"cpu": [8, 64, 1024]}, {"cpu": [16]}), "warning", "--unit cpu=millicores")
    assert not noted(imported({"cpu": 1}, {"cpu": [2000]}, node_units={"cpu": "cores"}), "millicores")


@pytest.mark.parametrize(
    "text", ["host-a,16,64\nhost-b,32,128\n", "host-a,16,64\n", "a;16;64Gi;gpu\nb;8;32Gi;cpu\n", "a 16 64\nb 8 32\n"]
)
def test_a_node_table_without_a_header_is_refused(text, tmp_path):
    (tmp_path / "hosts.csv").write_text(text)
    with pytest.raises(InputError, match="has no header"):
        imported({"cpu": 1}, tmp_path / "hosts.csv")
