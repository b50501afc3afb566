# file: pod_cap.py
from pydantic import BaseModel, ConfigDict, Field


class PodCapArgs(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid")

    pods: int = Field(default=20, gt=0)


class PodCap:
    """At most so many pods per node."""

    name = "PodCap"
    node_local = True
    Args = PodCapArgs

    def __init__(self, args):
        self.pods = args.pods

    def filter(self, cycle, pod, nodes):
        return {f"node runs {self.pods} pods": nodes.requested("pods") >= self.pods}
