"""Run identity.

A run's id is the SHA-256 of its canonical configuration after defaults, the trace's content hash, the source that it
executes (of ksched and of every plugin), the schema version and the seed. Executor, worker count and paths are no part
of it, so a run computed elsewhere under other paths is recognised.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from ksched._version import __version__
from ksched.common.result_directory.layout import SCHEMA_VERSION
from ksched.framework.configure.plugin_sources import run_digest
from ksched.framework.configure.registry import PluginClass, args_model

if TYPE_CHECKING:
    from ksched.framework import SchedulerConfiguration

ID_LENGTH = 16


def canonical_json(value: Any) -> str:
    """Serialise JSON canonically: sorted keys, no spaces, no NaN."""
    return json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False, allow_nan=False)


def sha256(data: str | bytes) -> str:
    """Hexadecimal SHA-256 of a text (as UTF-8) or of bytes."""
    return hashlib.sha256(data.encode() if isinstance(data, str) else data).hexdigest()


def run_identity(
    *,
    config: Mapping[str, Any],
    trace_hash: str,
    plugin_hashes: Mapping[str, str],
    seed: int,
) -> dict[str, Any]:
    """Collect the inputs of a run's id as JSON values. ``config`` is canonical: it has all defaults and no paths."""
    # What is stored of a run, and which part of it is measured, do not change what happens in it.
    replay = {key: value for key, value in config.get("replay", {}).items() if key != "decisions"}
    simulated = {key: value for key, value in config.items() if key != "replicate"} | {"replay": replay}
    return {
        "schema_version": SCHEMA_VERSION,
        "ksched": run_digest(),
        "config": simulated,
        "trace": trace_hash,
        "plugins": dict(plugin_hashes),
        "seed": seed,
    }


def run_id(identity: Mapping[str, Any]) -> str:
    """Return the first 16 hexadecimal digits of the identity's hash."""
    return sha256(canonical_json(identity))[:ID_LENGTH]


def installed_ksched() -> dict[str, str]:
    """Return the version of ksched in this process, and the hash of the source that runs execute."""
    return {"version": __version__, "source": run_digest()}


def canonical_policy(loaded: SchedulerConfiguration) -> dict[str, Any]:
    """Return the effective configuration with plugin names instead of file references.

    Files in plugin arguments are replaced by the hashes of their content. A constructor's defaults count as absent.
    """
    effective, hashes = loaded.effective(), loaded.file_hashes()
    for profile, entry in zip(loaded.profiles, effective["profiles"], strict=True):
        names = {plugin.reference: plugin.name for plugin in profile.plugins()}
        for plugin_set in entry["plugins"].values():
            for plugin in plugin_set["enabled"]:
                plugin["name"] = names.get(plugin["name"], plugin["name"])
        implied = [_default_keywords(plugin) for plugin in profile.plugins() if profile.args.get(plugin.name)]
        entry["pluginConfig"] = [one for one in entry["pluginConfig"] if one not in implied]
        for configured in entry["pluginConfig"]:
            for argument in configured["args"]:
                if digest := hashes.get(f"{configured['name']}.{argument}"):
                    configured["args"][argument] = f"sha256:{digest[:16]}"
    return effective


def _default_keywords(plugin: PluginClass) -> dict[str, Any] | None:
    """Return the entry of ``pluginConfig`` that only repeats the defaults of a constructor without ``Args``."""
    model = args_model(plugin.cls)
    if model is None or getattr(plugin.cls, "Args", None):
        return None
    return {"name": plugin.name, "args": model().model_dump(mode="json", by_alias=True)}
