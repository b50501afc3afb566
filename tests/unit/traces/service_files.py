"""Invented files in the layouts of Bitbrains' machines and of Google's jobs."""

HEADER = (
    "Timestamp [ms];\tCPU cores;\tCPU capacity provisioned [MHZ];\tCPU usage [%];\t"
    "Memory capacity provisioned [KB];\tMemory usage [KB]\n"
)
EPOCH_S = 1_372_629_804


def machine(*rows):
    """Format rows of (seconds since the month began, cores, CPU in percent, provisioned KB, used KB)."""
    lines = [";\t".join(map(str, [EPOCH_S + time, cores, 2600.0, *rest])) + "\n" for time, cores, *rest in rows]
    return (HEADER + "".join(lines)).encode()


def write_google(folder, days_by_job):
    """Write jobs whose CPU in percent is the day plus a thousandth for each step, and whose memory is their number."""
    (folder / "GCD_VMs").mkdir(parents=True)
    for job, days in days_by_job.items():
        for day in days:
            text = "".join(f"{day + step / 1000} {job}\n" for step in range(288))
            (folder / "GCD_VMs" / f"vm_{job}_{day}").write_text(text)
    return folder


def series(trace, name="cpu_mean"):
    """Return the (seconds, value) of each pod's windows, by workload name and index."""
    names = {row["workload_id"]: row["name"] for row in trace.workloads.to_pylist()}
    pods = {row["pod_id"]: (names[row["workload_id"]], row["index"]) for row in trace.pods.to_pylist()}
    by_pod = {}
    for row in trace.table("usage").select(["t0", "subject_id", name]).drop_null().to_pylist():
        by_pod.setdefault(pods[row["subject_id"]], []).append((row["t0"] / 1e6, row[name]))
    return by_pod
