"""Convert a cluster as if it were several times as large, and print the CPU time and the memory of that.

    python -m tests.benchmarks.prometheus_copies ADDRESS COPIES OUTPUT

A proxy repeats each series of the Prometheus at ADDRESS under other names, so the server's own work stays the same.
"""

import json
import re
import resource
import subprocess
import sys

from tests.prometheus.server import forward, http_server

_UID_START = re.compile(r"(^|pod)[0-9a-f]{4}(?=[0-9a-f]{4}[-_])")


def renamed(labels, copy):
    changed = {key: f"c{copy}-{labels[key]}" for key in ("namespace", "node") if key in labels}
    changed |= {key: _UID_START.sub(rf"\g<1>{copy:04}", labels[key]) for key in ("uid", "id") if key in labels}
    if "uid" in labels and not _UID_START.search(labels["uid"]):  # as those that prometheus.py writes
        changed["uid"] = f"c{copy}-{labels['uid']}"
    return labels | changed


def main(address, copies, output):
    def respond(request):
        status, body = forward(address, request.path)
        answer = json.loads(body)
        result = answer.get("data", {}).get("result", [])
        for series in list(result):
            others = [renamed(series["metric"], copy) for copy in range(1, int(copies))]
            result += [series | {"metric": labels} for labels in others if labels != series["metric"]]
        return status, json.dumps(answer)

    with http_server(respond) as proxy:
        command = [sys.executable, "-m", "ksched", "traces", "convert", "prometheus", "--data", proxy, "-o", output]
        subprocess.run(command, check=True)
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(f"{used.ru_utime + used.ru_stime:.1f} s, {used.ru_maxrss / 1024:.0f} MiB")


if __name__ == "__main__":
    main(*sys.argv[1:])
