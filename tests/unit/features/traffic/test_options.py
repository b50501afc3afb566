import pytest
from pydantic import ValidationError

from ksched.features.traffic.options import TrafficOptions


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ({"service": {"sesionAffinity": "ClientIP"}}, "no field 'sesionAffinity'; did you mean 'sessionAffinity'"),
        ({"service": {"trafficDistribution": 5}}, "trafficDistribution: Input should be a valid string"),
        ({"service": {"trafficDistribution": "Near"}}, 'Unsupported value: "Near": supported values: "PreferClose"'),
        ({"service": {"clusterIP": "None"}}, "a Service without an IP"),
        ({"calls": [{"called": "web", "rate": 1, "begin": "2m", "end": "1m"}]}, "ends before it begins"),
    ],
)
def test_what_would_lose_every_request_is_refused(keys, message):
    with pytest.raises(ValidationError, match=message):
        TrafficOptions.model_validate(keys)
