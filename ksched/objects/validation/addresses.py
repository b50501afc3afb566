"""Rules for IP addresses, networks, and the host name, resolver and hosts file of a pod."""

from __future__ import annotations

import functools
import ipaddress
from typing import TYPE_CHECKING, Any, Final

from ksched.objects.core.settings import PodDNSConfig
from ksched.objects.validation import names
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.values import check, read, search_domain

if TYPE_CHECKING:
    from ksched.objects.core.pod import HostAlias, PodSpec


def check_endpoint_ip(errors: FieldErrors, path: str, text: str) -> None:
    """Reject special addresses that clients cannot reach."""
    check(errors, path, text, _endpoint_problems)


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


_MAX_NAMESERVERS: Final = 3
_MAX_SEARCHES: Final = 32
_LONGEST_SEARCHES: Final = 2048
_LONGEST_HOSTNAME: Final = 64


def check_dns_config(errors: FieldErrors, path: str, written: Any, policy: str | None) -> None:
    """Validate the resolver's configuration."""
    config = read(errors, path, PodDNSConfig, written)
    if config is None:
        if policy == "None" and written is None:
            errors.required(path, "must provide `dnsConfig` when `dnsPolicy` is None")
        return
    if policy == "None" and not config.nameservers:
        detail = "must provide at least one DNS nameserver when `dnsPolicy` is None"
        errors.required(f"{path}.nameservers", detail)
        return
    if len(config.nameservers) > _MAX_NAMESERVERS:
        detail = f"must not have more than {_MAX_NAMESERVERS} nameservers"
        errors.invalid(f"{path}.nameservers", config.nameservers, detail)
    for index, server in enumerate(config.nameservers):
        check(errors, f"{path}.nameservers[{index}]", server, names.ip_address)
    if len(config.searches) > _MAX_SEARCHES:
        errors.invalid(f"{path}.searches", config.searches, f"must not have more than {_MAX_SEARCHES} search paths")
    if len(" ".join(config.searches)) > _LONGEST_SEARCHES:
        detail = f"must not have more than {_LONGEST_SEARCHES} characters (including spaces) in the search list"
        errors.invalid(f"{path}.searches", config.searches, detail)
    for index, search in enumerate(config.searches):
        if search != ".":
            check(errors, f"{path}.searches[{index}]", search.removesuffix("."), search_domain)
    for index, option in enumerate(config.options):
        errors.present(f"{path}.options[{index}]", option.name, "must not be empty")


def check_hostname_override(errors: FieldErrors, path: str, spec: PodSpec) -> None:
    """Validate ``hostnameOverride``."""
    name = spec.hostname_override
    if name is None:
        return
    if spec.set_hostname_as_fqdn:
        errors.forbidden(path, "may not be specified when setHostnameAsFQDN is true")
    if spec.host_network:
        errors.forbidden(path, "may not be specified when hostNetwork is true")
    if len(name) > _LONGEST_HOSTNAME:
        errors.too_long(path, _LONGEST_HOSTNAME)
    check(errors, path, name, names.dns_subdomain)


def check_host_aliases(errors: FieldErrors, path: str, aliases: tuple[HostAlias, ...]) -> None:
    """Validate entries of the hosts file."""
    for index, alias in enumerate(aliases):
        check(errors, f"{path}[{index}].ip", alias.ip or "", names.ip_address)
        for position, name in enumerate(alias.hostnames):
            check(errors, f"{path}[{index}].hostnames[{position}]", name, names.dns_subdomain)
