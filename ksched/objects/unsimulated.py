"""Kinds that no part of a simulated cluster acts on, known once this module is imported.

An api-server that answers clients from outside keeps them all the same. Runs do without: every kind costs them a watch
cache, and its models some milliseconds to import.
"""

from ksched.objects.apis.autoscaling import HORIZONTAL_POD_AUTOSCALER
from ksched.objects.apis.definitions import CUSTOM_RESOURCE_DEFINITION
from ksched.objects.core.configuration import CONFIG_MAP, SECRET, SERVICE_ACCOUNT
from ksched.objects.core.endpoints import ENDPOINTS
from ksched.objects.core.events import EVENT
from ksched.objects.core.limits import LIMIT_RANGE, RESOURCE_QUOTA, RUNTIME_CLASS
from ksched.objects.kinds import declare

UNSIMULATED = (
    CONFIG_MAP,
    CUSTOM_RESOURCE_DEFINITION,
    ENDPOINTS,
    EVENT,
    HORIZONTAL_POD_AUTOSCALER,
    LIMIT_RANGE,
    RESOURCE_QUOTA,
    RUNTIME_CLASS,
    SECRET,
    SERVICE_ACCOUNT,
)

for _kind in UNSIMULATED:
    declare(_kind)
