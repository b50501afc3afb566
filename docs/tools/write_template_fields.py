"""Write template_fields.json: the fields of Go's PodTemplateSpec, from which its hash is computed.

    python docs/tools/write_template_fields.py

For each struct its fields in order: ``JSON name, Go name, type, flags`` (o: omitempty, z: omitzero); a field without a
JSON name is an embedded struct. It takes them from ksched/serve/schema, which lacks only the names that Go has.
"""

from __future__ import annotations

import gzip
import json
import re
from pathlib import Path
from typing import Any

ROOT = Path(__file__).parents[2]
SOURCE = ROOT / "ksched/serve/schema/types.json.gz"
TARGET = ROOT / "ksched/cluster/controllers/apps/template_fields.json"

IN_CAPITALS = re.compile(
    r"(api|aws|csi|dns|fc|fs|gce|gmsa|grpc|http|ip|iqn|iscsi|nfs|os|pd(?=Name)|rbd|se(?=Linux)|ssl|tcp|tty|uid|wwid)"
    r"(?=[A-Z]|s?$)"
)
"""What Go writes in capitals at the start of a name."""

OTHER_NAMES = {
    "chapAuthDiscovery": "DiscoveryCHAPAuth",
    "chapAuthSession": "SessionCHAPAuth",
    "cephfs": "CephFS",
    "diskURI": "DataDiskURI",
    "endpoints": "EndpointsName",
    "metadata": "ObjectMeta",
    "serviceAccount": "DeprecatedServiceAccount",
    "storageos": "StorageOS",
}
OTHER_NAMES_IN = {
    "core/v1.RBDVolumeSource": {
        "monitors": "CephMonitors",
        "image": "RBDImage",
        "pool": "RBDPool",
        "user": "RadosUser",
    },
}


def go_name(struct: str, name: str) -> str:
    """The name of a field in Go."""
    other = OTHER_NAMES_IN.get(struct, {}).get(name) or OTHER_NAMES.get(name)
    if other is not None:
        return other
    start = IN_CAPITALS.match(name)
    return name[0].upper() + name[1:] if start is None else start[0].upper() + name[start.end() :]


def main() -> None:
    types: dict[str, Any] = json.loads(gzip.decompress(SOURCE.read_bytes()))
    structs: dict[str, list[list[str]]] = {}
    named: dict[str, str] = {}

    def visit(kind: str) -> None:
        kind = kind.lstrip("*")
        if kind.startswith("[]"):
            visit(kind[2:])
        elif kind.startswith("map["):
            for part in kind[4:].split("]", 1):
                visit(part)
        elif kind in types["named"]:
            named[kind] = types["named"][kind]
            visit(named[kind])
        elif kind in types["structs"] and kind not in structs:
            fields = structs[kind] = []
            for name, go, flags, *_ in ([*entry, ""] for entry in types["structs"][kind]):
                own = go_name(kind, name) if name else go.rpartition(".")[2]
                fields.append([name, own, go, flags.strip("i")])
                visit(go)

    visit("core/v1.PodTemplateSpec")
    lines = [f"{json.dumps(name)}: {json.dumps(structs[name])}" for name in sorted(structs)]
    text = '{"named": ' + json.dumps(named, sort_keys=True) + ',\n"structs": {\n' + ",\n".join(lines) + "\n}}\n"
    TARGET.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
