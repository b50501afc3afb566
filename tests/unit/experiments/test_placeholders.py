"""A tuned argument is substituted as the value of an axis is."""

from ksched.experiments.tuning.candidates import with_values


def test_a_tuned_value_keeps_its_type_only_as_a_whole_value():
    written = {"whole": "${on}", "within": ["is-${on}", "${size}Gi"], "${size}": "${seed}"}
    expected = {"whole": True, "within": ["is-true", "2Gi"], "2": "${seed}"}
    assert with_values(written, {"on": True, "size": 2}) == expected
