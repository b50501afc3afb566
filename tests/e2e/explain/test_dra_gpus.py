"""Every command that reads a dump shows a policy the GPUs of ResourceSlices and claims."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from ksched.testing import make_node
from tests import dra_gpus as dra

pytest.importorskip("cel")
pytestmark = pytest.mark.slow
OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "train", "uid": "train", "controller": True}


def write_dump(*, has_claims: bool) -> None:
    items = [make_node(name, cpu=8).to_dict() for name in "ab"]
    items += [dra.device_class(), dra.gpu_slice("a", 2), dra.gpu_slice("b", 4), dra.template("two", 2)]
    pod = dra.claiming_pod("train", template="two")
    pod["metadata"] |= {"uid": "1", "ownerReferences": [OWNER]}
    if has_claims:
        claim = dra.claim("train-gpu", 2)
        claim["metadata"]["ownerReferences"] = [OWNER | {"apiVersion": "v1", "kind": "Pod", "uid": "1"}]
        pod["status"] = {"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "train-gpu"}]}
        items.append(claim)
    else:
        del pod["spec"]["resourceClaims"], pod["spec"]["containers"][0]["resources"]["claims"]
    Path("dump.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": [*items, pod]}))


@pytest.mark.parametrize("has_claims", [True, False])
@pytest.mark.parametrize(
    "command",
    [
        "explain -f dump.json --pod train --profile spy.py",
        "capacity dump.json --policy spy.py -j 1",
        "compare dump.json --policy spy.py -j 1 --no-figures",
    ],
)
@pytest.mark.usefixtures("one_seed")
def test_a_policy_sees_the_gpus_of_a_dump(cli, tmp_path, command, has_claims):
    log = tmp_path / "seen.jsonl"
    Path("spy.py").write_text(dra.SPY.replace("LOG", repr(str(log))))
    write_dump(has_claims=has_claims)
    done = cli(*command.split())
    assert done.code == 0, done.err
    seen = [json.loads(line) for line in log.read_text().splitlines()]
    seen = [one for one in seen if one["count"].keys() & {"a", "b"}]
    assert {one["gpus"] for one in seen} == {2 if has_claims else None}
    assert {pair for one in seen for pair in one["count"].items()} == {("a", 2), ("b", 4)}
    assert "leaves out" not in done.out + done.err
