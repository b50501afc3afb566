"""Where the public data sets are published, and the pinned files of those that ksched can download."""

from __future__ import annotations

from dataclasses import dataclass

SOURCES = {
    "acme": "https://github.com/InternLM/AcmeTrace (data/job_trace)",
    "alibaba-2017": "https://github.com/alibaba/clusterdata (cluster-trace-v2017)",
    "alibaba-2018": "https://github.com/alibaba/clusterdata (cluster-trace-v2018)",
    "alibaba-dlrm-2025": "https://github.com/alibaba/clusterdata (cluster-trace-gpu-v2025)",
    "alibaba-pai-2020": "https://github.com/alibaba/clusterdata (cluster-trace-gpu-v2020)",
    "alibaba-spot-2026": "https://github.com/alibaba/clusterdata (cluster-trace-v2026-spot-gpu)",
    "azure-functions": "https://github.com/Azure/AzurePublicDataset",
    "azure-packing": "https://github.com/Azure/AzurePublicDataset",
    "azure-vm": "https://github.com/Azure/AzurePublicDataset",
    "batsim": "https://github.com/oar-team/batsim",
    "chronus": "https://github.com/S-Lab-System-Group/ChronusArtifact",
    "elasticflow": "https://github.com/pkusys/ElasticFlow",
    "gavel": "https://github.com/stanford-futuredata/gavel",
    "google-2011": "https://github.com/google/cluster-data",
    "google-2019": "https://github.com/google/cluster-data",
    "helios": "https://github.com/S-Lab-System-Group/HeliosData",
    "muri": "https://github.com/Rivendile/Muri",
    "openb": "https://github.com/alibaba/clusterdata (cluster-trace-gpu-v2023)",
    "opendc": "https://github.com/atlarge-research/opendc",
    "philly": "https://github.com/msr-fiddle/philly-traces",
    "pollux": "https://github.com/petuum/adaptdl",
    "shockwave": "https://github.com/uw-mad-dash/shockwave",
    "simkube": "https://github.com/acrlabs/simkube",
    "swf": "https://www.cs.huji.ac.il/labs/parallel/workload/",
    "tiresias": "https://github.com/SymbioticLab/Tiresias",
}
"""The publisher's page for each public format."""


@dataclass(frozen=True)
class PinnedFile:
    """A file at ``owner/repository/commit/path``, with its size in bytes. ``renamed`` is what its reader looks for."""

    location: str
    size: int
    sha256: str
    renamed: str = ""

    @property
    def name(self) -> str:
        """Its name in the cache."""
        return self.renamed or self.location.rpartition("/")[2]


@dataclass(frozen=True)
class DataSet:
    """The files that ``ksched traces fetch NAME`` downloads, and the format and variant that read them."""

    name: str
    format: str
    variant: str
    files: tuple[PinnedFile, ...]

    @property
    def trace_name(self) -> str:
        """The name that loads it."""
        return f"{self.format}:{self.variant}"


_SIA = "siasosp23/artifacts/aaf7a0de7b6cb5eab06ea020467ede5d2fd18e70"
_PHILLY_SCRIPTS = "Qinghao-Hu/Philly-Trace-Scripts/2d1478f0b4cd65eb2d80ca489ac2f284164b7441"
_ALIBABA = "alibaba/clusterdata/7a6c496e4f4b6ce6150be8f881cb051bf2abff42"
_BURST_BUFFER = "jankopanski/Burst-Buffer-Scheduling/55cbeede02a85086c93e00bcb9a110c27201b1bc"

_PHILLY_FILES = (
    PinnedFile(
        f"{_SIA}/sia-simulator/traces/philly.csv",
        3_444_496,
        "ebffb3dd1589bdf4e7bcd74496201c5ded1d557d498ee14f560463f37ec353da",
        renamed="philly_jobs_pollux.csv",
    ),
    PinnedFile(
        f"{_PHILLY_SCRIPTS}/data/cluster_machine_list",
        7_108,
        "5a3f3ad190fcf75bb44b8f7e4b1a8d76897255e35657d3038c8e43d021cba22f",
    ),
    PinnedFile(
        f"{_PHILLY_SCRIPTS}/data/revised_machine_list.csv",
        5_878,
        "8662346b8cc6d4c3d80e659ec8bcdc9b32b9badd69eda61f14c47f855a99898e",
    ),
)
_OPENB_FILES = (
    PinnedFile(
        f"{_ALIBABA}/cluster-trace-gpu-v2023/csv/openb_pod_list_default.csv",
        575_468,
        "1ee7ed79c27a3b0861cda8ddba86a004c6aba904caafa329a76ae93ca63834a8",
    ),
    PinnedFile(
        f"{_ALIBABA}/cluster-trace-gpu-v2023/csv/openb_node_list_gpu_node.csv",
        42_353,
        "2beca64b4d3dfa342036a34b56a495c6cef9225db836c81f541282cb1df320b5",
    ),
    PinnedFile(
        f"{_ALIBABA}/cluster-trace-gpu-v2023/csv/openb_node_list_all_node.csv",
        52_287,
        "5a85c2af79c66a1efff8bbcbda430400aae56d8431370d738480967e1a9c6b15",
    ),
)
_DLRM_FILES = (
    PinnedFile(
        f"{_ALIBABA}/cluster-trace-gpu-v2025/disaggregated_DLRM_trace.csv",
        2_118_900,
        "fb17bc4b3f412d5280f70f04a1bdf2adfc4429d1e61237a5b106e86206414295",
    ),
)
_KTH_FILES = (
    PinnedFile(
        f"{_BURST_BUFFER}/workloads/swf/KTH-SP2-1996-2.1-cln.swf",
        2_620_495,
        "fba36494c4e4257f72182e8b629ebb0bcb054b3b82851ef957445bd627adcc87",
    ),
)

DATA_SETS = {
    data_set.name: data_set
    for data_set in (
        DataSet("philly", "philly", "pollux", _PHILLY_FILES),
        DataSet("openb", "openb", "default", _OPENB_FILES),
        DataSet("kth", "swf", "KTH-SP2-1996-2.1-cln", _KTH_FILES),
        DataSet("alibaba-dlrm-2025", "alibaba-dlrm-2025", "instances", _DLRM_FILES),
    )
}


def data_set_of(format_name: str, variant: str = "") -> DataSet | None:
    """Return the downloadable data set with this trace, or with any trace of the format if ``variant`` is empty."""
    for data_set in DATA_SETS.values():
        if data_set.format == format_name and variant.partition("@")[0] in ("", data_set.variant):
            return data_set
    return None


def source_hint(format_name: str) -> str:
    """Say where to get the files of a format; empty if it is not a public data set."""
    if format_name not in SOURCES:
        return ""
    hint = f"source: {SOURCES[format_name]}"
    data_set = data_set_of(format_name)
    if data_set is None:
        return hint
    return f"`ksched traces fetch {data_set.name}` downloads {data_set.trace_name}; {hint}"
