"""Find what the power model of a comparison had to assume, and the options that had no effect."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase

import pandas as pd

from ksched.common.power import EnergyOptions, NodePower
from ksched.common.power.options import POWER_OPTIONS
from ksched.common.signals import CARBON, PRICE, signals_of
from ksched.report.data.power import energy_options, hardware
from ksched.report.data.results import RunTables


@dataclass(frozen=True)
class PowerModel:
    """What the power of some runs rests on.

    Attributes:
        nodes: The number of nodes.
        default_nodes: Those that have the default curve, since nothing gives them another.
        unused_patterns: The patterns of ``machines`` that match no node.
        unknown_gpus: The GPU models that have the default curve.
        replaced: The inputs that an option of ``energy`` replaces.
        unshared: The options of ``energy`` that change a node's power, and that PowerAware was not given.
    """

    nodes: int
    default_nodes: int
    unused_patterns: tuple[str, ...]
    unknown_gpus: tuple[str, ...]
    replaced: tuple[str, ...]
    unshared: tuple[str, ...]


def power_model(runs: Iterable[RunTables]) -> PowerModel | None:
    """Describe the power model of some runs of one experiment; None if they have none."""
    modelled = [run for run in runs if energy_options(run)]
    if not modelled:
        return None
    options = energy_options(modelled[0])
    assert options is not None
    power = NodePower(options)
    nodes = pd.concat([hardware(run) for run in modelled]).drop_duplicates("node")
    has_pattern = nodes["node"].map(power.has_pattern).astype(bool)
    has_watts = nodes["max_watts"].notna() | (options.model is not None)

    unused = [pattern for pattern in options.machines if not any(fnmatchcase(name, pattern) for name in nodes["node"])]
    models = nodes["gpu_model"][has_pattern | ~has_watts].dropna().unique()
    replaced = []
    if (has_pattern & has_watts).any():
        replaced.append("the nodes' watts")
    if any(tables.run.facts.get("ignores_job_power") for tables in modelled):
        replaced.append("the jobs' power")
    if options.overhead is not None and (nodes["pue"] != 1).any():
        replaced.append("the nodes' PUE")
    given = [name for name in (CARBON, PRICE) if getattr(options, name) is not None]
    run = modelled[0].run
    for name, signal in signals_of(run.arrow("signals") if "signals" in run.counts else None).items():
        if name in given:
            replaced.append(f"the node column {signal.column}" if signal.is_node_column else f"the signal {name}")
    return PowerModel(
        nodes=len(nodes),
        default_nodes=int((~has_pattern & ~has_watts).sum()),
        unused_patterns=tuple(unused),
        unknown_gpus=tuple(sorted(str(model) for model in models if model and not power.knows_gpu(model))),
        replaced=tuple(replaced),
        unshared=_unshared_options(modelled, options),
    )


def _unshared_options(runs: Iterable[RunTables], options: EnergyOptions) -> tuple[str, ...]:
    """List the options that PowerAware lacks, because it was given a power model of its own."""
    unshared = set()
    for run in runs:
        for profile in (run.run.config.get("policy") or {}).get("profiles") or ():
            for plugin in profile.get("pluginConfig") or ():
                if plugin["name"] == "PowerAware" and plugin["args"].get("energy") is not None:
                    own = EnergyOptions.model_validate(plugin["args"]["energy"])
                    given = [
                        name for name in POWER_OPTIONS if getattr(options, name) or name in options.model_fields_set
                    ]
                    unshared |= {name for name in given if getattr(own, name) != getattr(options, name)}
    return tuple(sorted(unshared))
