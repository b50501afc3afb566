"""Defaults for settings that are stored as raw JSON (:mod:`ksched.objects.core.settings`).

Each function returns its argument if nothing is missing, and leaves malformed values to validation.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

Default = Callable[[Any], Any]

_FILE_MODE: Final = 0o644
_HOUR: Final = 3600


def _having(**defaults: Any) -> Default:
    """Build a defaulter that adds missing keys to a map."""

    def complete(written: Any) -> Any:
        if not isinstance(written, dict):
            return written
        missing = {key: value for key, value in defaults.items() if written.get(key) is None}
        return written | missing if missing else written

    return complete


def _inside(**parts: Default) -> Default:
    """Build a defaulter for the existing entries of a map."""

    def complete(written: Any) -> Any:
        if not isinstance(written, dict):
            return written
        changed = {}
        for key, default in parts.items():
            part = written.get(key)
            if part is not None and (new := default(part)) is not part:
                changed[key] = new
        return written | changed if changed else written

    return complete


def _each(default: Default) -> Default:
    """Build a defaulter for every item of a list."""

    def complete(written: Any) -> Any:
        if not isinstance(written, list):
            return written
        new = [default(item) for item in written]
        return new if any(a is not b for a, b in zip(written, new, strict=True)) else written

    return complete


def _both(first: Default, second: Default) -> Default:
    return lambda written: second(first(written))


_field = _having(apiVersion="v1")
_files = _inside(items=_each(_inside(fieldRef=_field)))
_mode = _having(defaultMode=_FILE_MODE)
_hook = _inside(httpGet=_having(path="/", scheme="HTTP"))

variable_source: Final = _inside(fieldRef=_field)
"""``valueFrom`` of an environment variable."""
lifecycle: Final = _inside(postStart=_hook, preStop=_hook)
host_path: Final = _having(type="")
scale_io: Final = _having(storageMode="ThinProvisioned", fsType="xfs")
files: Final = _mode
"""The defaulter of a Secret or ConfigMap volume."""
downward_api: Final = _both(_files, _mode)
projected: Final = _both(
    _inside(sources=_each(_inside(downwardAPI=_files, serviceAccountToken=_having(expirationSeconds=_HOUR)))), _mode
)
failure_policy: Final = _inside(rules=_each(_inside(onPodConditions=_each(_having(status="True")))))
"""The defaulter of a Job's pod failure policy."""
