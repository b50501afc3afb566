"""Defaults inside the settings that objects keep as they were written (:mod:`ksched.objects.core.settings`).

Each of these functions gives the same object when nothing is missing, and leaves what is malformed to the rules.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

Default = Callable[[Any], Any]

_FILE_MODE: Final = 0o644
_HOUR: Final = 3600


def _having(**defaults: Any) -> Default:
    """A map with ``defaults`` where it has none."""

    def complete(written: Any) -> Any:
        if not isinstance(written, dict):
            return written
        missing = {key: value for key, value in defaults.items() if written.get(key) is None}
        return written | missing if missing else written

    return complete


def _inside(**parts: Default) -> Default:
    """A map with defaults in those of its parts that are there."""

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
    """A list with defaults in every item."""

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
"""Of a Secret or ConfigMap."""
downward_api: Final = _both(_files, _mode)
projected: Final = _both(
    _inside(sources=_each(_inside(downwardAPI=_files, serviceAccountToken=_having(expirationSeconds=_HOUR)))), _mode
)
failure_policy: Final = _inside(rules=_each(_inside(onPodConditions=_each(_having(status="True")))))
"""Of a Job."""
