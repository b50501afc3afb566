"""Verify a server's certificate as kubectl and Prometheus do, on every version of Python."""

from __future__ import annotations

import ssl


def verify_like_go(context: ssl.SSLContext) -> None:
    """Accept the authorities that Go accepts. The chain, its dates and the host name are still verified."""
    # Since 3.13, Python demands extensions such as keyUsage, which the authorities of older clusters lack.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    # Before 3.13, Python trusts a given intermediate authority only together with its root.
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
