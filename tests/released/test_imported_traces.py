"""Traces that releases imported from Kubernetes keep their content and replay as they did then."""

from __future__ import annotations

from io import StringIO
from pathlib import Path

import pandas as pd
import pytest

import ksched
from tests.released.imported_traces import placements

FOLDER = Path(__file__).parent
HASHES = {
    "0.4.0/imported/kubectl": "6fb5d8014e5fb1ce540d95f69a29746b3eb1b033bffd5dbe3a975e458beb4279",
    "0.4.0/imported/audit-log": "07332d77e8a07a5b1835e23be5a5e08aa776091c8180af579924daa2342cb749",
    "0.5.0/imported/kubectl": "8f90ee0f3d925499afab231f5c89fbbe4ead7ae2232633ef50b70d60fe162537",
    "0.5.0/imported/audit-log": "3bd258b269e6025391e29ada9db541325a2025097411649430d76ea0ac89e124",
    "0.5.0/imported/recording": "e82e5ca29f0a97e9f14063c933d3a7bce1fc4e72f3f57aca8a933802933e727f",
    "0.6.0/imported/kubectl": "e9ba18d19ca7298d9808667635840cce4b3856cb3bb2e47879238c68b4480123",
    "0.6.0/imported/audit-log": "e93c932afec795d8f3df550c52fceb37ed1ed5dee5be757cefcff2a2ababc95b",
    "0.6.0/imported/recording": "1cfd28521af00fdcf904a97b35de38a5aa7fb1d36502c1e2231966811a48a7a7",
    "0.7.0/imported/kubectl": "49439798c4ff09dc7198e220062214c8bb18d80e2696b975d739e8643cb7da0b",
    "0.7.0/imported/audit-log": "e93c932afec795d8f3df550c52fceb37ed1ed5dee5be757cefcff2a2ababc95b",
    "0.7.0/imported/recording": "1cfd28521af00fdcf904a97b35de38a5aa7fb1d36502c1e2231966811a48a7a7",
    "0.8.0/imported/kubectl": "6a7da2b091b53b75cce85529b47360adfd1e37eb176ff1337db028ba7b6adecc",
    "0.8.0/imported/audit-log": "e93c932afec795d8f3df550c52fceb37ed1ed5dee5be757cefcff2a2ababc95b",
    "0.8.0/imported/recording": "1cfd28521af00fdcf904a97b35de38a5aa7fb1d36502c1e2231966811a48a7a7",
    "0.9.0/imported/kubectl": "6a7da2b091b53b75cce85529b47360adfd1e37eb176ff1337db028ba7b6adecc",
    "0.9.0/imported/audit-log": "e93c932afec795d8f3df550c52fceb37ed1ed5dee5be757cefcff2a2ababc95b",
    "0.9.0/imported/recording": "1cfd28521af00fdcf904a97b35de38a5aa7fb1d36502c1e2231966811a48a7a7",
    "0.10.0/imported/kubectl": "6a7da2b091b53b75cce85529b47360adfd1e37eb176ff1337db028ba7b6adecc",
    "0.10.0/imported/audit-log": "bae74d37ecd9bc61e33527b177f213cc803356e34382c111713027820513a390",
    "0.10.0/imported/recording": "80f7c4c6c09c99acfdfa836d16729cb5e6bd431a61eacb9716c1d1fda299498a",
    "0.11.0/imported/kubectl": "6a7da2b091b53b75cce85529b47360adfd1e37eb176ff1337db028ba7b6adecc",
    "0.11.0/imported/audit-log": "bae74d37ecd9bc61e33527b177f213cc803356e34382c111713027820513a390",
    "0.11.0/imported/recording": "80f7c4c6c09c99acfdfa836d16729cb5e6bd431a61eacb9716c1d1fda299498a",
    "0.12.0/imported/kubectl": "6a7da2b091b53b75cce85529b47360adfd1e37eb176ff1337db028ba7b6adecc",
    "0.12.0/imported/audit-log": "bae74d37ecd9bc61e33527b177f213cc803356e34382c111713027820513a390",
    "0.12.0/imported/recording": "80f7c4c6c09c99acfdfa836d16729cb5e6bd431a61eacb9716c1d1fda299498a",
}
CORRECTED_DELETIONS = {
    "0.4.0/imported/audit-log": 4,
    **{f"{version}/imported/recording": 5 for version in ("0.6.0", "0.7.0", "0.8.0")},
}

pytestmark = pytest.mark.parametrize("name", HASHES)


def test_an_imported_trace_keeps_its_content_hash(name: str, tmp_path: Path) -> None:
    trace = ksched.load_trace(FOLDER / name)
    assert trace.content_hash == HASHES[name]
    ksched.traces.write_trace(trace, tmp_path / "copy")
    assert ksched.load_trace(tmp_path / "copy").manifest.content_hash == HASHES[name]


@pytest.mark.slow
def test_an_imported_trace_replays_with_the_same_placements_and_times(name: str, tmp_path: Path) -> None:
    now = pd.read_csv(StringIO(placements(FOLDER / name, tmp_path)), dtype=str)
    then = pd.read_csv(FOLDER / f"{name}.csv", dtype=str)
    # Corrected since 0.9: a finished pod that outlives its node has no deletion, and a history runs to its end.
    is_corrected = then["t_finished_us"].notna() & (now["t_deleted_us"].isna() != then["t_deleted_us"].isna())
    assert is_corrected.sum() <= CORRECTED_DELETIONS.get(name, 0)
    now.loc[is_corrected, "t_deleted_us"] = then["t_deleted_us"]
    pd.testing.assert_frame_equal(now, then)
