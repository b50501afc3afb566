"""Rules for IP addresses and networks (apimachinery pkg/util/validation/ip.go, pkg/apis/core/validation)."""

from __future__ import annotations

import functools
import ipaddress

from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors


def check_endpoint_ip(errors: FieldErrors, path: str, text: str) -> None:
    """Reject special addresses that clients cannot reach."""
    if (problems := _endpoint_problems(text)) is not None:
        errors.invalid(path, text, problems)


@functools.lru_cache(maxsize=8192)
def _endpoint_problems(text: str) -> names.Problems | None:
    try:
        ip = ipaddress.ip_address(text)
    except ValueError:
        return None if names.ip_address(text) == (names.LEADING_ZEROS,) else ("must be a valid IP address",)
    found = {
        f"may not be unspecified ({text})": ip.is_unspecified,
        "may not be in the loopback range (127.0.0.0/8, ::1/128)": ip.is_loopback,
        "may not be in the link-local range (169.254.0.0/16, fe80::/10)": ip.is_link_local,
        "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)": any(
            ip in network for network in _LINK_LOCAL_MULTICAST
        ),
    }
    return tuple(problem for problem, is_so in found.items() if is_so) or None


_LINK_LOCAL_MULTICAST = (ipaddress.ip_network("224.0.0.0/24"), ipaddress.ip_network("ff02::/16"))


def check_network(errors: FieldErrors, path: str, text: str) -> None:
    """Validate a CIDR such as 10.9.8.0/24."""
    try:
        interface = ipaddress.ip_interface(text)
    except ValueError:
        interface = None
    if interface is None or "/" not in text:
        errors.invalid(path, text, "must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)")
    elif isinstance(interface, ipaddress.IPv6Interface) and interface.ip.ipv4_mapped is not None:
        errors.invalid(path, text, "must not have an IPv4-mapped IPv6 address")
    elif interface.ip != interface.network.network_address:
        errors.invalid(path, text, "must not have bits set beyond the prefix length")
