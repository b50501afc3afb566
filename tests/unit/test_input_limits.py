"""Absurd sizes are refused before memory is allocated, and names are not terminal markup."""

import subprocess
import sys

import pytest

from ksched.common.terminal import Console, print_table

EXPERIMENT = "name: e\ntrace: {name: quickstart}\n"
DEPLOYMENT = """{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {replicas: 1000000000,
  selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: c, image: c}]}}}}"""
CASES = {
    "replicas": ("traces import in.csv", "submit,replicas\n0,1000000000\n"),
    "pods": ("traces import in.csv", "submit,replicas\n" + "0,1000000\n" * 101),
    "nodes": ("traces import in.csv --nodes in.csv", "submit,count\n0,10000000\n"),
    "edited nodes": ("traces edit quickstart --nodes 1000000000 -o out", ""),
    "played nodes": ("play in.yaml", "nodes: 10000000"),
    "played replicas": ("play in.yaml", DEPLOYMENT),
    "seeds": ("run in.yaml -o out", EXPERIMENT + "axes: {seed: {range: [1, 1000000000]}}"),
    "draws": ("run in.yaml -o out", "name: e\ntrace: {name: quickstart, replicates: {draws: 1000000000}}"),
    "faults": (
        "run in.yaml -o out",
        EXPERIMENT + "faults: {rates: [{node_crash: {share: 1}, mtbf: 1ms, repair: 1ms}]}",
    ),
}


@pytest.mark.sample(3)
@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="needs ulimit -v")
@pytest.mark.parametrize("case", CASES)
def test_absurd_sizes_are_refused_under_a_memory_cap(tmp_path, case):
    command, text = CASES[case]
    (tmp_path / ("in.csv" if "in.csv" in command else "in.yaml")).write_text(text)
    line = f'ulimit -v 4000000; OMP_NUM_THREADS=1 exec "{sys.executable}" -m ksched {command}'
    result = subprocess.run(["sh", "-c", line], cwd=tmp_path, capture_output=True, text=True, check=False, timeout=120)
    assert result.returncode == 2, result.stderr
    assert " limit " in result.stderr


def test_names_are_printed_literally(capsys):
    names = ["pack[cpu]", "[/x]", "gpu:a:1"]
    with Console(stderr=True).status("[/x]"):
        print_table(Console(), names, [names])
    assert capsys.readouterr().out.split() == names * 2
