"""What the api-server serves: resources by group and version, and the documents from which clients learn of them."""

from __future__ import annotations

import gzip
import json
from functools import cache
from importlib.resources import files
from typing import Any, NamedTuple

Entry = dict[str, Any]
"""A resource as the aggregated discovery documents say it."""


class ApiResource(NamedTuple):
    """A resource of one version of its group: ``deployments`` of ``apps/v1``."""

    group: str
    version: str
    plural: str
    kind: str
    namespaced: bool
    verbs: tuple[str, ...]
    subresources: tuple[str, ...]
    """The parts of its objects that have a path of their own."""
    printer_columns: tuple[dict[str, Any], ...] | None = None
    """What a table shows of a custom resource; None for built-in ones."""
    scale: dict[str, str] | None = None
    """Where a custom resource has its replicas, if it has any: ``specReplicasPath`` and others."""

    @property
    def api_version(self) -> str:
        """``apps/v1``, or ``v1`` of the core group."""
        return f"{self.group}/{self.version}" if self.group else self.version

    @property
    def name(self) -> str:
        """What errors call it: ``deployments.apps``."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def is_custom(self) -> bool:
        """Whether a CustomResourceDefinition has added it."""
        return self.printer_columns is not None


@cache
def shipped(file: str) -> bytes:
    """A document as a real api-server gave it."""
    body = files(__name__).joinpath(file).read_bytes()
    return gzip.decompress(body) if file.endswith(".gz") else body


@cache
def built_in() -> tuple[ApiResource, ...]:
    """Every resource that an api-server has from the start."""
    return tuple(
        api_resource(group["metadata"].get("name", ""), version["version"], entry)
        for file in ("api.aggregated.json.gz", "apis.aggregated.json.gz")
        for group in json.loads(shipped(file))["items"]
        for version in group["versions"]
        for entry in version["resources"]
    )


def api_resource(group: str, version: str, entry: Entry) -> ApiResource:
    """The resource that an entry of a discovery document describes."""
    return ApiResource(
        group,
        version,
        entry["resource"],
        entry["responseKind"]["kind"],
        entry["scope"] == "Namespaced",
        tuple(entry.get("verbs", ())),
        tuple(part["subresource"] for part in entry.get("subresources", ())),
    )
