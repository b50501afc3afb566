"""API discovery: the served resources by group and version."""

from __future__ import annotations

import gzip
import json
from functools import cache
from importlib.resources import files
from typing import Any, NamedTuple

Entry = dict[str, Any]
"""A resource entry of an aggregated discovery document."""


class ApiResource(NamedTuple):
    """A resource of one version of its group: ``deployments`` of ``apps/v1``."""

    group: str
    version: str
    plural: str
    kind: str
    namespaced: bool
    verbs: tuple[str, ...]
    subresources: tuple[str, ...]
    printer_columns: tuple[dict[str, Any], ...] | None = None
    """Table columns of a custom resource; None for built-in ones."""
    scale: dict[str, str] | None = None
    """Paths for the scale subresource of a custom resource, such as ``specReplicasPath``."""

    @property
    def api_version(self) -> str:
        """``apps/v1``, or ``v1`` of the core group."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def name(self) -> str:
        """The name used in errors: ``deployments.apps``."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def is_custom(self) -> bool:
        """Whether a CustomResourceDefinition has added it."""
        return self.printer_columns is not None


@cache
def shipped(file: str) -> bytes:
    """Read a packaged discovery document."""
    body = files(__name__).joinpath(file).read_bytes()
    return gzip.decompress(body) if file.endswith(".gz") else body


@cache
def built_in() -> tuple[ApiResource, ...]:
    """Return all built-in resources."""
    return tuple(
        api_resource(group["metadata"].get("name", ""), version["version"], entry)
        for file in ("api.aggregated.json.gz", "apis.aggregated.json.gz")
        for group in json.loads(shipped(file))["items"]
        for version in group["versions"]
        for entry in version["resources"]
    )


def api_resource(group: str, version: str, entry: Entry) -> ApiResource:
    """Return the resource that an entry of a discovery document describes."""
    return ApiResource(
        group,
        version,
        entry["resource"],
        entry["responseKind"]["kind"],
        entry["scope"] == "Namespaced",
        tuple(entry.get("verbs", ())),
        tuple(part["subresource"] for part in entry.get("subresources", ())),
    )


def api_group(name: str, versions: dict[str, list[Entry]]) -> dict[str, Any]:
    """Describe a group in aggregated discovery format."""
    listed = [{"version": version, "resources": found, "freshness": "Current"} for version, found in versions.items()]
    return {"metadata": {"name": name}, "versions": listed}
