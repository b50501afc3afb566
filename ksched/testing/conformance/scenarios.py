"""Recorded scenarios of the real kube-controller-manager, replayed against the modelled cluster.

A scenario is what a user did to a cluster, and every write that followed. The user's requests go through the modelled
api-server's handler at their recorded times; nodes, scheduler and flags are those of the recording
(:mod:`ksched.testing.conformance.stand_ins`).
Every write is then collected in commit order and compared with the runs of the
scenario in the file: :mod:`ksched.testing.conformance.histories` says what agreement is. Leases are left out.

A scenario agrees if every object ends as recorded and went the same way. One that cannot be replayed disagrees.
"""

from __future__ import annotations

import asyncio
import json
import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from ksched.cluster.apiserver.config import ApiServerConfig
from ksched.cluster.controllers.config import ControllersConfig
from ksched.cluster.controllers.lifecycle.namespace import ROOT_CERTIFICATE
from ksched.cluster.etcd.ops import WatchBatch
from ksched.cluster.kubelet import KubeletConfig
from ksched.common.times import EPOCH, format_timestamp
from ksched.objects.machinery.meta import KubeObject
from ksched.runs.builder import AssembledCluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.feature import Setup
from ksched.serve.backend import Backend
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request
from ksched.sim.delays import Constant
from ksched.sim.kernel import MILLISECOND, SECOND
from ksched.testing.conformance.histories import Compared, Histories, Write, compare, histories
from ksched.testing.conformance.recordings import read_runs
from ksched.testing.conformance.stand_ins import StandInKubelets, StandInScheduler

Run = Mapping[str, Any]
"""One recorded run of a scenario: a line of the file."""

QUIET = 1.5
"""Seconds without a write after which a recording ended."""

FLAGS = {"node_monitor_period": "1s", "node_monitor_grace_period": "10s", "node_startup_grace_period": "10s"}
"""Non-default settings of the recorded controller manager."""

_LEFT_OUT = ("Lease",)
_LATENCY = Constant(value=4 * MILLISECOND)
_PLACEHOLDER = re.compile(r"\$\{(uid|gen):\d+\}")
_NOBODY = "00000000-0000-4000-8000-000000000000"
_NODE = re.compile(r"\bn\d+\b")


def read_scenarios(path: Path) -> dict[str, list[Run]]:
    """Read the runs of each scenario in a ``.jsonl.gz`` file, by the scenario's name."""
    found: dict[str, list[Run]] = {}
    for run in read_runs(path):
        found.setdefault(run["scenario"], []).append(run)
    return found


def recorded(run: Run) -> Histories:
    """Collect each object's states in a recorded run."""
    writes = (
        Write(event["kind"], event["object"], event["type"] == "DELETED")
        for event in run["events"]
        if event["kind"] not in _LEFT_OUT
    )
    return histories(writes, run["id"])


class Replay:
    """One recorded run, done again by the modelled cluster."""

    def __init__(self, run: Run) -> None:
        self._run = run
        apiserver = ApiServerConfig(request=_LATENCY, response=_LATENCY, watch=_LATENCY, admission="strict")
        options = ClusterOptions(
            apiserver=apiserver,
            controllers=ControllersConfig.model_validate(FLAGS),
            kubelet=KubeletConfig(enabled=False),
            epoch=_epoch(run),
        )
        self.cluster = AssembledCluster(Setup(options))
        self.handler = RequestHandler(Backend(self.cluster))
        self.writes: list[Write] = []
        self._last: dict[bytes, KubeObject] = {}
        self._kubelets = StandInKubelets(self.cluster)
        self._scheduler = StandInScheduler(self.cluster)
        # By placeholder of a generated name or a uid: the object's name, and its number among objects of that name.
        self._meant = dict(_placeholders(run))
        self._met: dict[tuple[str, int], KubeObject] = {}
        self._seen: Counter[str] = Counter()
        self.cluster.etcd.watch(self._committed, b"/", b"0", start_revision=1)

    # -- what happens -----------------------------------------------------------------------------------------

    async def run(self) -> Histories:
        """Let everything happen, and say what became of every object."""
        steps = sorted([*_setup(self._run), *self._run["actions"]], key=lambda step: float(step["t"]))
        for step in steps:
            self.cluster.kernel.run(max(int(step["t"] * SECOND), self.cluster.kernel.now))
            if "node" in step:
                self._kubelets.add(step["node"])
            elif "method" in step:
                await self._ask(step)
            else:
                self._happen(step["note"])
        last = max(float(step["t"]) for step in (*steps, *self._run["events"]))
        self.cluster.kernel.run(int((last + QUIET) * SECOND))
        return histories(self.writes, self._run["id"])

    async def _ask(self, action: Mapping[str, Any]) -> None:
        body = action.get("body")
        raw = b"" if body is None else self._bound(json.dumps(body)).encode()
        headers = {"content-type": action.get("contentType") or "application/json", "user-agent": "user"}
        query = {name: [str(value)] for name, value in (action.get("query") or {}).items()}
        await self.handler.answer(Request(action["method"], self._bound(action["path"]), query, headers, raw))

    def _happen(self, note: str) -> None:
        """Stop or resume the nodes that a note names; all nodes if it names none."""
        named = set(_NODE.findall(note))
        for name in self._kubelets.nodes:
            if not named or name.rpartition("-")[2] in named:
                (self._kubelets.resume if "back" in note else self._kubelets.stop)(name)

    def _bound(self, text: str) -> str:
        """Replace recorded names and uids in ``text`` with the simulated ones."""
        return _PLACEHOLDER.sub(lambda found: self._value(found[0]), text)

    def _value(self, placeholder: str) -> str:
        obj = self._met.get(self._meant.get(placeholder, ("", 0)))
        if obj is None:
            return _NOBODY
        return (obj.metadata.uid or "") if placeholder.startswith("${uid") else obj.name.rpartition("-")[2]

    def _committed(self, batch: WatchBatch) -> None:
        for change in batch.kvs:
            obj = change.value if change.version else self._last.pop(change.key)
            if change.version:
                self._last[change.key] = obj
            if change.version == 1:
                pattern = f"{obj.KIND}/{obj.metadata.generate_name or obj.name}"
                self._met[pattern, self._seen[pattern]] = obj
                self._seen[pattern] += 1
            if obj.KIND not in _LEFT_OUT and self._is_ours(obj):
                self.writes.append(Write(obj.KIND, self._encoded(obj), not change.version))

    def _is_ours(self, obj: KubeObject) -> bool:
        """Return whether the object is in the scenario's namespace or carries its name."""
        if obj.metadata.namespace is None:
            return self._run["id"] in obj.name
        # The certificate of the cluster is published only where there is a flag for it.
        return obj.metadata.namespace == self._run["namespace"] and obj.name != ROOT_CERTIFICATE

    def _encoded(self, obj: KubeObject) -> Mapping[str, Any]:
        group, _, version = obj.API_VERSION.rpartition("/")
        served = self.handler.catalogue.find(group, version, obj.PLURAL)
        return obj.to_dict() if served is None else served.encode(obj)


def _placeholders(run: Run) -> Iterator[tuple[str, tuple[str, int]]]:
    """Map each generated name or uid placeholder to its base name and its ordinal among those with that base."""
    seen: Counter[str] = Counter()
    known = set()
    for event in run["events"]:
        meta = event["object"]["metadata"]
        if meta["uid"] in known:
            continue
        known.add(meta["uid"])
        pattern = f"{event['kind']}/{_PLACEHOLDER.sub('', meta['name'])}"
        for placeholder in (meta["uid"], *(found[0] for found in _PLACEHOLDER.finditer(meta["name"]))):
            yield placeholder, (pattern, seen[pattern])
        seen[pattern] += 1


def _setup(run: Run) -> Iterator[Mapping[str, Any]]:
    """Yield the setup steps that the scenario's recorded actions omit."""
    for event in run["events"]:
        kind, obj, step = event["kind"], event["object"], {"t": event["t"]}
        name = obj["metadata"]["name"]
        if event["type"] == "ADDED" and kind == "Namespace":
            manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}}
            yield step | {"method": "POST", "path": "/api/v1/namespaces", "body": manifest}
        elif event["type"] == "ADDED" and event.get("by") == "fake-kubelet":
            yield step | {
                "node": {"metadata": {"name": name, "labels": obj["metadata"]["labels"]}, "status": obj["status"]}
            }
        elif event["type"] == "MODIFIED" and kind == "ServiceAccount":
            path = f"/api/v1/namespaces/{run['namespace']}/serviceaccounts/{name}"
            body = {"automountServiceAccountToken": obj.get("automountServiceAccountToken")}
            yield step | {"method": "PATCH", "path": path, "contentType": "application/merge-patch+json", "body": body}


def _epoch(run: Run) -> str:
    """Infer the recording's start date from the first Job of a CronJob."""
    on_time = (
        event["t"]
        for event in run["events"]
        if event["kind"] == "Job" and "${minute" in str(event["object"]["metadata"]["name"])
    )
    first = next(on_time, 0)
    began = datetime.fromisoformat(EPOCH) - timedelta(seconds=int(first))
    return format_timestamp(began)


def check_scenario(runs: Sequence[Run]) -> list[Compared]:
    """Do the first of a scenario's runs again, and compare what came of it with all of them."""
    try:
        got = asyncio.run(Replay(runs[0]).run())
    except Exception as error:  # a fault of the model is this scenario's disagreement, not the end of the others
        return [Compared("whole scenario", part, (None, repr(error))) for part in ("end", "history")]
    return compare([recorded(run) for run in runs], got)
