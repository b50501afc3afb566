"""``--select`` becomes PromQL, in which only the names that Prometheus 2 lacks have quotes."""

import pytest

from ksched.errors import InputError
from ksched.traces.prometheus.queries import matchers, name_in_option, name_in_query


@pytest.mark.parametrize(
    ("selector", "expected"),
    [
        ("cluster=prod", 'cluster="prod"'),
        ('{"cluster"="prod"}', 'cluster="prod"'),
        ("k8s.cluster.name=prod", '"k8s.cluster.name"="prod"'),
        ("{'a.b' != 'x,y', c=~\"1\\\\.2\"}", '"a.b"!="x,y",c=~"1\\\\.2"'),
        ("région!~eu.*", '"région"!~"eu.*"'),
        ("1st=", '"1st"=""'),
    ],
)
def test_a_selector_becomes_matchers(selector, expected):
    assert matchers([selector]) == expected


@pytest.mark.parametrize("name", ["plain", "a.b/c-d", "two words", 'a"b', "a=b", "a\\b"])
def test_the_advised_option_selects_the_label(name):
    assert matchers([f"{name_in_option(name)}=x"]) == f'{name_in_query(name)}="x"'


@pytest.mark.parametrize("selector", ["prod", "=prod", '""=prod', "two words=prod", '"open=prod'])
def test_a_selector_without_a_valid_name_is_refused(selector):
    with pytest.raises(InputError, match="expected LABEL=VALUE"):
        matchers([selector])
