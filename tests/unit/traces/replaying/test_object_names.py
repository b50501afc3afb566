import pandas as pd

from ksched.traces import from_jobs
from ksched.traces.replaying.specs import object_names


def test_only_invalid_names_change():
    expected = {
        "a": "a",
        "a-1": "a-1",
        "x" * 50: "x" * 50,
        "y" * 51: "y" * 40 + "-3",
        "-b": "b-4",
        "c-": "c-5",
        "Train_2": "train-2-6",
        "作业": "w-7",
    }
    jobs = pd.DataFrame({"job": list(expected), "submit_s": range(len(expected)), "run_s": 10, "cpu": 1})
    trace = from_jobs(jobs, nodes=pd.DataFrame({"name": ["n"], "cpu": [8]}))
    assert object_names(trace).to_pylist() == list(expected.values())
