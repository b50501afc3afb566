"""The keys of a scenario's documents other than manifests."""

from __future__ import annotations

from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field

from ksched.common import limits
from ksched.common.options import Options
from ksched.experiments.file import ExperimentKeys, with_feature_keys
from ksched.objects.machinery.quantity import Quantity
from ksched.sim import Duration
from ksched.units import MINUTE


def _checked(value: int | float | str) -> int | float | str:
    Quantity.parse(value)
    return value


Amount = Annotated[int | float | str, AfterValidator(_checked)]


class NodeKeys(Options):
    """A node of the cluster."""

    cpu: Amount = Field(4, description="cores, `4` or `500m`")
    memory: Amount = Field("16Gi", description="node memory, such as `16Gi`")
    resources: dict[str, Amount] = Field({}, description="other resources: `{nvidia.com/gpu: 2}`")
    labels: dict[str, str] = Field({}, description="node labels")
    taints: list[str] = Field([], description="as kubectl writes them: `key=value:NoSchedule`, `key:NoExecute`")


def _named(nodes: Any) -> Any:
    """Expand a node count to named nodes, and null to a node with default keys."""
    if type(nodes) is int and nodes >= 0:
        limits.NODES.check(nodes, "nodes")
        return {f"n{i}": {} for i in range(nodes)}
    return {name: keys or {} for name, keys in nodes.items()} if isinstance(nodes, dict) else nodes


Nodes = Annotated[dict[str, NodeKeys], BeforeValidator(_named)]


def _as_in_experiments(key: str) -> Any:
    return Field(None, description=ExperimentKeys.model_fields[key].description)


@with_feature_keys
class PlayKeys(Options):
    """The keys of the first document of a ``ksched play`` scenario."""

    nodes: Nodes | None = Field(
        None, description="a number of nodes with 4 cpu and 16Gi each (3), or name -> node settings"
    )
    span: Duration = Field(10 * MINUTE, alias="for", gt=0, description="duration of the scenario in virtual time")
    axes: dict[str, Any] = Field({}, description="axis -> its values, as in an experiment file")
    policy: Any = _as_in_experiments("policy")
    cluster: Any = _as_in_experiments("cluster")
    seed: Any = _as_in_experiments("seed")
    kubernetes: Any = _as_in_experiments("kubernetes")


class StepKeys(Options):
    """The keys of a document between manifests."""

    at: Duration = Field(description="time from the start at which the following manifests are applied")
    delete: list[str] = Field([], description="objects to delete, as `KIND NAME` or `KIND NAMESPACE/NAME`")
    nodes: Nodes = Field({}, description="nodes to add")
