"""Run a user's commands on an invented cluster."""

import csv
import json
import shutil

from typer.testing import CliRunner

from ksched.cli.app import app
from tests.prometheus.cluster import stamp
from tests.prometheus.server import backfill, prometheus
from tests.services.manifests import amount_of, snapshot
from tests.services.sources import all_scrapes, node_table, sample_table
from tests.services.truth import END, RESOURCES, by_resource


def run_ksched(*words):
    """Run a command in this process, and print it with its output."""
    result = CliRunner().invoke(app, list(map(str, words)), catch_exceptions=False)
    print("$ ksched", *words)
    print(result.output)
    assert result.exit_code == 0


def import_history(cluster, folder):
    """Serve a cluster from a real Prometheus, and return the path of its trace."""
    store = folder / "prometheus"
    backfill(store, all_scrapes(cluster))
    (folder / "cluster.json").write_text(json.dumps(snapshot(cluster), indent=1))
    options = ["--from", stamp(0), "--to", stamp(END), "--initial", folder / "cluster.json", "-o", folder / "history"]
    with prometheus(store) as address:
        run_ksched("traces", "convert", "prometheus", "--data", address, *options)
    shutil.rmtree(store)
    return folder / "history"


def import_table(cluster, folder, *, shuffled=False):
    """Save a cluster as CSV files, and return the path of their trace."""
    samples = sample_table(cluster)
    if shuffled:
        samples = samples.sample(frac=1, random_state=0)
    samples.to_csv(folder / "samples.csv", index=False)
    node_table(cluster).to_csv(folder / "nodes.csv", index=False)
    run_ksched("traces", "import", folder / "samples.csv", "--nodes", folder / "nodes.csv", "-o", folder / "table")
    return folder / "table"


def compare_krr(trace, output, *options):
    """Replay KRR and the default profile once each. Naming the latter as the rival saves a third replay."""
    policies = ["--policy", "KRR", "--rival", "default"]
    run_ksched("compare", trace, *policies, "--draws", 0, "-j", 1, "--no-figures", "-o", output, *options)
    return output


def advice_folder(output):
    return output / "report" / "requests" / "KRR"


def advice_rows(output):
    """Return the rows of requests.csv by namespace, kind, name and container."""
    with (advice_folder(output) / "requests.csv").open() as file:
        rows = list(csv.DictReader(file))
    by_key = {(row["namespace"], row["kind"], row["name"], row["container"]): row for row in rows}
    assert len(by_key) == len(rows)
    return by_key


def advised_amounts(output, column, workloads):
    """Return "today" or "request" of some workloads in requests.csv, in the form of ``truth.by_resource``."""
    rows = advice_rows(output)

    def amounts(workload, container):
        row = rows[*workload.key, container.name]
        return {resource: amount_of(resource, row[f"{resource}_{column}"]) for resource in RESOURCES}

    return by_resource(workloads, amounts)
