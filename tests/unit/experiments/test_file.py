"""What an experiment file may say, and what a user reads when it says something else."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from ksched.common.result_directory.axes import axis_filter
from ksched.errors import InputError
from ksched.experiments import load_experiment
from ksched.experiments.expand import count_cells, expand
from ksched.experiments.plan import make_plan
from ksched.experiments.study.loading import given_experiment
from tests.unit.experiments.small import make_trace

TRACE = "trace: {path: t}\n"


def load(tmp_path: Path, text: str):
    path = tmp_path / "experiment.yaml"
    path.write_text(text)
    return given_experiment(path)


def cells(tmp_path: Path, text: str):
    return expand(load(tmp_path, text))


EXPANSIONS = {
    "without axes there is one run of the default policy": (
        "name: x\n" + TRACE,
        [{"trace": "t", "policy": "default", "seed": "42"}],
    ),
    "a seed range includes its last number": (
        "name: x\npolicy: {}\nseed: 7\ntrace: {path: t}\naxes: {n: [1]}\ncluster: {a: '${n}'}\n",
        [{"n": "1", "policy": "policy", "trace": "t", "cluster": "cluster", "seed": "7"}],
    ),
    "the last axis varies fastest": (
        "name: x\naxes:\n  policy: {a: {}, b: {}}\n  seed: {range: [1, 2]}\n" + TRACE,
        [
            {"policy": "a", "seed": "1", "trace": "t"},
            {"policy": "a", "seed": "2", "trace": "t"},
            {"policy": "b", "seed": "1", "trace": "t"},
            {"policy": "b", "seed": "2", "trace": "t"},
        ],
    ),
    "a range may step": (
        "name: x\naxes:\n  seed: {range: [1, 6, 2]}\n" + TRACE,
        [{"seed": s, "trace": "t", "policy": "default"} for s in ("1", "3", "5")],
    ),
    "traces may be given by path or by data set name": (
        "name: x\naxes:\n  trace: [some/where, 'openb:default']\n",
        [{"trace": n, "policy": "default", "seed": "42"} for n in ("where", "openb:default")],
    ),
    "booleans and fractions are named as YAML writes them": (
        "name: x\naxes: {w: [0.5, true]}\ncluster: {k: '${w}'}\n" + TRACE,
        [{"w": w, "trace": "t", "cluster": "cluster", "policy": "default", "seed": "42"} for w in ("0.5", "true")],
    ),
}


@pytest.mark.parametrize("case", EXPANSIONS, ids=str)
def test_expansion(case, tmp_path):
    text, expected = EXPANSIONS[case]
    experiment = load(tmp_path, text)
    assert [cell.axes for cell in expand(experiment)] == expected
    assert count_cells(experiment) == len(expected)


def test_a_placeholder_alone_keeps_the_type_and_inside_a_text_is_spelled(tmp_path):
    text = "name: x\naxes: {w: [5, 1.5]}\npolicy: {score: {A: '${w}'}, args: {A: {label: 'w=${w}!'}}}\n" + TRACE
    assert [c.policy.data for c in cells(tmp_path, text)] == [
        {"score": {"A": 5}, "args": {"A": {"label": "w=5!"}}},
        {"score": {"A": 1.5}, "args": {"A": {"label": "w=1.5!"}}},
    ]


def test_a_placeholder_may_be_a_key_and_an_axis_of_fragments_fills_in_its_name(tmp_path):
    text = """
name: x
axes:
  plugin: [A, B]
  workload: {target: trace, values: {small: {replay: {mode: timestamp}}}}
policy: {score: {"${plugin}": 1}}
trace: {path: "traces/${workload}"}
"""
    assert [(c.policy.data, c.trace.data) for c in cells(tmp_path, text)] == [
        ({"score": {p: 1}}, {"path": "traces/small", "replay": {"mode": "timestamp"}}) for p in "AB"
    ]


def test_targets_are_merged_key_by_key_over_the_ground(tmp_path):
    text = """
name: x
axes:
  load: {target: replay, values: {low: {ratio: 0.5}, high: {ratio: 1.3}}}
  net: {target: cluster, values: {slow: {watch: 2}}}
cluster: {watch: 1, bind: 3}
trace: {path: t, replay: {mode: inflate, ratio: 1}}
"""
    got = [(c.axes["load"], c.trace.data["replay"], c.cluster.data) for c in cells(tmp_path, text)]
    assert got == [
        ("low", {"mode": "inflate", "ratio": 0.5}, {"watch": 2, "bind": 3}),
        ("high", {"mode": "inflate", "ratio": 1.3}, {"watch": 2, "bind": 3}),
    ]


def test_a_grid_is_not_changed_by_filling_one_cell(tmp_path):
    text = "name: x\naxes: {w: [1, 2]}\npolicy: {score: {A: '${w}'}}\n" + TRACE
    first, second = cells(tmp_path, text)
    first.policy.data["score"]["A"] = 99
    assert second.policy.data == {"score": {"A": 2}}


NAMES = ["off", "null", "1.10", "12:30", "1:30", "y"]


def test_policies_and_plain_values_are_called_what_was_typed(tmp_path):
    text = "name: off\nbaseline: {policy: null}\naxes:\n  policy:\n"
    text += "".join(f"    {name}: {{}}\n" for name in NAMES)
    text += f"  mode: [{', '.join(NAMES)}]\ncluster: {{a: 'm-${{mode}}'}}\n"
    loaded = load(tmp_path, text + TRACE)
    assert (loaded.name, loaded.baseline) == ("off", {"policy": "null"})
    assert loaded.axes["policy"].names == loaded.axes["mode"].names == NAMES
    assert [cell.cluster.data["a"] for cell in expand(loaded)[: len(NAMES)]] == [f"m-{name}" for name in NAMES]


@pytest.mark.parametrize("seed", ["010", "yes", "12:30", "1.0"])
def test_a_seed_is_a_whole_number_as_typed(seed, tmp_path):
    with pytest.raises(InputError, match=seed):
        load(tmp_path, f"name: x\naxes: {{seed: [{seed}]}}\n" + TRACE)


GRID = "name: x\nbaseline: {policy: b}\naxes: {policy: {a: {}, b: {}}, seed: [1, 2, 3]}\n" + TRACE
SELECTIONS = {
    "nothing selected means all": ([], 6),
    "one value": (["seed=2"], 2),
    "values of one axis are alternatives": (["seed=2", "seed=3"], 4),
    "axes restrict each other": (["seed=2", "seed=3", "policy=a"], 2),
}


@pytest.mark.parametrize("case", SELECTIONS, ids=str)
def test_selection(case, tmp_path):
    only, expected = SELECTIONS[case]
    experiment = load(tmp_path, GRID)
    matches = axis_filter(experiment.axis_values, only)
    assert sum(matches(cell.axes) for cell in expand(experiment)) == expected


def test_the_first_policy_is_the_baseline_unless_one_is_named(tmp_path):
    assert load(tmp_path, GRID).baseline == {"policy": "b"}
    assert load(tmp_path, GRID.replace("baseline: {policy: b}\n", "")).baseline == {"policy": "a"}


def test_merge_keys_and_anchors_work_as_in_any_yaml(tmp_path):
    text = "name: x\naxes:\n  policy:\n    a: &base {disable: [X]}\n    b: {<<: *base, filter: [Z]}\n" + TRACE
    assert cells(tmp_path, text)[1].policy.data == {"disable": ["X"], "filter": ["Z"]}


BAD = {
    "an option of the cluster at the top": (
        "name: x\nimages: {}\n" + TRACE,
        ":2: images: this is an option of the cluster",
        "cluster: {images: ...}",
    ),
    "an option of the replay at the top": (
        "name: x\nestimates: {}\n" + TRACE,
        ":2: estimates: this is an option of the replay",
        "replay: {estimates: ...}",
    ),
    "a mistyped key at the top": ("name: x\naxis: {}\n" + TRACE, ":2: unknown key 'axis'", "'axes'"),
    "no name": ("axes: {}\n" + TRACE, "'name' is missing", None),
    "no trace": ("name: x\n", "the experiment has no trace", "trace: {path:"),
    "a name with a space": ("name: my x\n" + TRACE, ":1: name: 'my x' cannot be the name", "weight-sweep"),
    "an axis nobody uses": ("name: x\naxes: {w: [1]}\n" + TRACE, ":2: axes.w: axis 'w' is never used", "${w}"),
    "a placeholder of an unknown axis": (
        "name: x\naxes:\n  weight: [1]\n  policy:\n    p:\n      score:\n        A: ${wieght}\n" + TRACE,
        ":7: axes.policy.p.score.A: ${wieght} is not an axis",
        "did you mean ${weight}?",
    ),
    "several versions of Kubernetes outside axes": (
        'name: x\nkubernetes: ["1.30", "1.36"]\n' + TRACE,
        ":2: kubernetes: 'kubernetes' is one version",
        "make it an axis",
    ),
    "an axis of fragments without target": (
        "name: x\naxes:\n  speed: {fast: {a: 1}}\n" + TRACE,
        ":3: axes.speed: the values of axis 'speed' are fragments",
        "target: policy|trace|cluster|replay",
    ),
    "a mistyped target": (
        "name: x\naxes:\n  s: {target: polcy, values: {a: {}}}\n" + TRACE,
        "axis 's' cannot target 'polcy'",
        "did you mean 'policy'?",
    ),
    "an empty axis": ("name: x\naxes: {policy: {}}\n" + TRACE, "axis 'policy' has no values", None),
    "a value twice": ("name: x\naxes: {seed: [1, 2, 1]}\n" + TRACE, "seed[2]: axis 'seed' has the value '1'", None),
    "a seed that is no number": ("name: x\nseed: many\n" + TRACE, "integer", None),
    "a backward range": ("name: x\naxes: {seed: {range: [3, 1]}}\n" + TRACE, "a range is [first, last]", None),
    "a baseline of an unknown policy": (
        "name: x\nbaseline: {policy: defalt}\naxes: {policy: {default: {}}}\n" + TRACE,
        ":2: baseline.policy: axis 'policy' has no value 'defalt'",
        "did you mean 'default'?",
    ),
    "a baseline on an unknown axis": ("name: x\nbaseline: {polici: a}\n" + TRACE, "no axis 'polici'", "'policy'"),
    "an axis that is also a top-level key": (
        "name: x\naxes: {trace: [a]}\n" + TRACE,
        ":3: trace: 'trace' is both an axis and a top-level key",
        None,
    ),
    "the same key twice": ("name: x\nname: y\n" + TRACE, ":2: malformed YAML: the key 'name' is given twice", None),
    "malformed YAML shows the line": ("name: x\naxes: {seed: [1, 2\n" + TRACE, ":3: malformed YAML", "3 | trace: {pa"),
    "an unquoted placeholder in braces": (
        "name: x\naxes: {w: [1]}\npolicy: {score: {A: ${w}}}\n" + TRACE,
        ":3: malformed YAML",
        'needs quotes: "${axis}"',
    ),
    "a list instead of a mapping": ("- a\n", "an experiment file is a mapping", None),
    "an empty file": ("", "an experiment file is a mapping", None),
}  # fmt: skip


@pytest.mark.parametrize("case", BAD, ids=str)
def test_bad_files_are_explained(case, tmp_path):
    text, message, hint = BAD[case]
    with pytest.raises(InputError) as caught:
        cells(tmp_path, text)
    assert message in str(caught.value)
    assert hint is None or hint in (caught.value.hint or "")


@pytest.mark.parametrize(
    ("only", "message"),
    [
        ("seed", "not of the form axis=value"),
        ("sed=1", "did you mean 'seed'?"),
        ("policy=c", "axis 'policy' has no value 'c'"),
    ],
)
def test_bad_selections_are_explained(only, message, tmp_path):
    experiment = load(tmp_path, GRID)
    with pytest.raises(InputError, match=r"--only") as caught:
        axis_filter(experiment.axis_values, [only])
    assert message in str(caught.value)


@pytest.mark.parametrize(
    ("typed", "hint"),
    [
        ("mime.yaml", "did you mean mine.yaml?"),
        ("experiment.yaml", "this folder has mine.yaml"),
        ("empty/experiment.yaml", "`ksched init` writes an experiment"),
        ("nowhere/experiment.yaml", "there is no such folder either"),
    ],
)
@pytest.mark.slow
def test_for_a_missing_file_another_is_proposed(typed, hint, tmp_path):
    (tmp_path / "mine.yaml").write_text("name: mine\naxes: {seed: [1]}\n")
    (tmp_path / "values.yaml").write_text("image: x\n")
    (tmp_path / "empty").mkdir()
    with pytest.raises(InputError, match="there is no such experiment file") as caught:
        load_experiment(tmp_path / typed)
    assert hint in str(caught.value)


@pytest.mark.slow
def test_a_trace_stands_for_an_experiment_with_shipped_policies(tmp_path):
    make_trace(tmp_path, [{}])
    by_folder, by_name = load_experiment(tmp_path / "trace"), load_experiment("quickstart")
    assert (by_folder.name, by_name.name) == ("trace", "quickstart")
    assert by_folder.axis_values["policy"] == by_name.axis_values["policy"] == ["default", "free-memory", "best-fit"]
    assert make_plan(by_folder).selected[0].trace["mode"] == "timestamp"


def test_probes_and_exports_are_named_once_each(tmp_path):
    loaded = load(tmp_path, "name: x\nprobes: [fragmentation, fragmentation]\nexports: [load-curves]\n" + TRACE)
    assert (loaded.probes, loaded.exports) == (("fragmentation",), ("load-curves",))


@pytest.mark.parametrize(
    ("line", "message"),
    [
        (
            "probes: [fragmentatoin]",
            "experiment.yaml:2: probes\\[0\\].*there is no probe.*did you mean 'fragmentation'",
        ),
        ("exports: [csv]", "experiment.yaml:2: exports\\[0\\].*there is no export.*known: load-curves"),
    ],
)
def test_an_unknown_probe_or_export_is_refused(tmp_path, line, message):
    with pytest.raises(InputError) as refused:
        load(tmp_path, f"name: x\n{line}\n" + TRACE)
    assert re.search(message, str(refused.value), re.DOTALL)


def test_faults_traffic_and_autoscaling_are_keys_of_the_cluster(tmp_path):
    text = "axes: {faults: {none: {}, zone: {a: 1}}}\ntraffic: {b: 2}\ncluster: {autoscaling: {c: 3}}\n"
    none, zone = cells(tmp_path, "name: x\n" + text + TRACE)
    assert none.cluster.data == {"autoscaling": {"c": 3}, "faults": {}, "traffic": {"b": 2}}
    assert zone.cluster.data["faults"] == {"a": 1}
    assert zone.cluster.where(("faults", "a")).endswith("axes.faults.zone.a")


def test_a_key_whose_value_is_a_word_labels_runs_with_that_word(tmp_path):
    experiment = load(tmp_path, "name: x\ntrace: quickstart\non_preemption: restart\n")
    assert list(experiment.axis_values["on_preemption"]) == ["restart"]


def test_an_axis_of_plain_values_may_still_be_called_traffic(tmp_path):
    text = "name: x\naxes: {traffic: [1, 2], faults: {target: cluster, values: {a: {f: 1}}}}\n"
    first, _ = cells(tmp_path, text + "cluster: {load: '${traffic}'}\n" + TRACE)
    assert first.cluster.data == {"load": 1, "f": 1}
