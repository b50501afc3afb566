"""The shipped scheduling policies."""

from ksched import _compat

_compat.install()
