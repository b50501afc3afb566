"""Where the public data sets are published, and the pinned files of those that ksched can download."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

SOURCES = {
    "acme": "https://github.com/InternLM/AcmeTrace (data/job_trace)",
    "alibaba-2017": "https://github.com/alibaba/clusterdata (cluster-trace-v2017)",
    "alibaba-2018": "https://github.com/alibaba/clusterdata (cluster-trace-v2018)",
    "alibaba-dlrm-2025": "https://github.com/alibaba/clusterdata (cluster-trace-gpu-v2025)",
    "alibaba-pai-2020": "https://github.com/alibaba/clusterdata (cluster-trace-gpu-v2020)",
    "alibaba-spot-2026": "https://github.com/alibaba/clusterdata (cluster-trace-v2026-spot-gpu)",
    "azure-batches": "https://github.com/huaweicloud/trace_generation_rnn (resources), from Azure/AzurePublicDataset",
    "azure-functions": "https://github.com/Azure/AzurePublicDataset",
    "azure-packing": "https://github.com/Azure/AzurePublicDataset",
    "azure-vm": "https://github.com/Azure/AzurePublicDataset",
    "batsim": "https://github.com/oar-team/batsim",
    "bitbrains-vms": "https://atlarge-research.com/gwa-t-12/",
    "bytedance-m3": "https://github.com/bytedance/Service-Affinity-Scheduling (dataset)",
    "chronus": "https://github.com/S-Lab-System-Group/ChronusArtifact",
    "elasticflow": "https://github.com/pkusys/ElasticFlow",
    "gavel": "https://github.com/stanford-futuredata/gavel",
    "google-2011": "https://github.com/google/cluster-data",
    "google-2011-jobs": "https://github.com/HiPro-IT/CPU-and-Memory-resource-usage-from-Google-Cluster-Data",
    "google-2019": "https://github.com/google/cluster-data",
    "helios": "https://github.com/S-Lab-System-Group/HeliosData",
    "huawei-east-1": "https://github.com/ChanTinPing/SPANE (data), from huaweicloud/VM-placement-dataset",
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
    archive: str = ""
    """The zip file in which the cache keeps them, if they are many."""

    @property
    def trace_name(self) -> str:
        """The name that loads it."""
        return f"{self.format}:{self.variant}"


_SIA = "siasosp23/artifacts/aaf7a0de7b6cb5eab06ea020467ede5d2fd18e70"
_PHILLY_SCRIPTS = "Qinghao-Hu/Philly-Trace-Scripts/2d1478f0b4cd65eb2d80ca489ac2f284164b7441"
_ALIBABA = "alibaba/clusterdata/7a6c496e4f4b6ce6150be8f881cb051bf2abff42"
_BURST_BUFFER = "jankopanski/Burst-Buffer-Scheduling/55cbeede02a85086c93e00bcb9a110c27201b1bc"
_SPANE = "ChanTinPing/SPANE/f1d7df9e9f717780513bded3fefd1c1d9484200c"
_TRACE_GENERATION = "huaweicloud/trace_generation_rnn/fa856db037539396ae5dbc71f5a255f74c888443"
_FORECASTING = "JessieRayeBauer/Time-Series-Forecasting-/0901a0da3024507c7732c782621e590077abca64"
_HIPRO = "HiPro-IT/CPU-and-Memory-resource-usage-from-Google-Cluster-Data/327b8ce301d43fd09e0a6b63279edca0728d1af8"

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
_OPENB_POD_LISTS = {
    "cpu050": (525_811, "747f43247bffc2b0bb081d7f61f0705ca8d390dafc0b647e642c92f3baf3ba1e"),
    "cpu100": (554_709, "bec1c33fbdde61fd463877534ec79b393aec73e1cbb22d55fab9f166ac480982"),
    "cpu200": (622_703, "b7e9d8a1a601da84d6e0b4110b19ef5001be5e4796d33e7b82f166ba95161f87"),
    "cpu250": (663_708, "134c21ff96d57533df8a37b67632972884fec9396e77cd0898ddc370cc8e607d"),
    "gpushare100": (561_220, "12dbc07d6a49bf8641e2275a2ff5bf7be74b5df7d148d531e135b140b95f9a3d"),
    "gpushare40": (572_662, "d83ce79a4eb6987524bedbb0c65e41aed3a36bf6c1b78b86234c3687a07e1d40"),
    "gpushare60": (566_361, "d31809628128a1f24491086eda4af3e23882b9213d3ef57a56ee2d1af69492fe"),
    "gpushare80": (563_740, "88b6649369ced40d0fde287d2498ea61ff4b05fccba8bdc95daf6042f2f8431e"),
    "gpuspec10": (579_461, "2dc7e4cb9480484f08539720b433a9ec9ab5d76b396f3f7557c53a2ff78a7611"),
    "gpuspec20": (582_612, "6b9b89ab8913c1c074e994e98f548cf1a872fc5f76f2442ca8cd514a478b00a9"),
    "gpuspec25": (584_915, "9d030679a2ccd7e27a7ec9ff15baff34480d22a0012515691fc187e3f35ee68c"),
    "gpuspec33": (587_467, "eca4f746db1e5b25864ad021b55ece3943e101a3ebd4574d09dcb95c46117652"),
    "multigpu20": (271_530, "d9ec6f6c74fb980cc0b81239470c6353fceea077ea9abd610003b604c7cc2b01"),
    "multigpu30": (277_920, "a5e479c6444b1d83eef848159cf00c3cfa13441b2d1e2c113c391b91f1cc5b11"),
    "multigpu40": (286_202, "32c9e8731ca07ef96108aa65f2a289bb9aacb47f642ed9e3789f99b242df60eb"),
    "multigpu50": (297_219, "206f2f5959db30ecb7c44e7f13197c8ec50b7a35558ad3777cc3662ef0fe5373"),
}
"""The size and SHA-256 of the other workloads of the FGD paper."""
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
_HUAWEI_FILES = (
    PinnedFile(
        f"{_SPANE}/data/Huawei-East-1-lt.csv",
        3_056_573,
        "2094a0c8a793b45c0698451a91a28e6a608447e6aeb439064b645c580dda8cd3",
    ),
)
_AZURE_FILES = (
    PinnedFile(
        f"{_TRACE_GENERATION}/resources/traces/v1.test.txt",
        999_548,
        "2f0fcc2d12b76c54e58d222caa90547dd76033f3a97b032694e403ee81d4f815",
    ),
    PinnedFile(
        f"{_TRACE_GENERATION}/resources/traces/v1.test.c2591400.txt",
        1_570_350,
        "0f277857eb4240e9137429fd0bec9ed5355061d157492cb8061fb3e189ead963",
    ),
    PinnedFile(
        f"{_TRACE_GENERATION}/resources/maps/flav_map.txt",
        115,
        "2b7ae5498471022e4bb0d62b148cbde01d5704a5fef482096ad780e17cbb0902",
    ),
    PinnedFile(
        f"{_TRACE_GENERATION}/resources/maps/v1.interval_map.txt",
        59_653,
        "404436c751ac5a345092b8b5c9cb91ca99ae013c675fd932cfb7fc633eb9579d",
    ),
)
_BITBRAINS_FILES = tuple(
    PinnedFile(f"{_FORECASTING}/rnd/2013-7/{name}", int(size), sha256)
    for name, size, sha256 in map(
        str.split, Path(__file__).with_name("bitbrains_files.txt").read_text("ascii").splitlines()
    )
)
_GOOGLE_JOBS_FILES = (
    PinnedFile(
        f"{_HIPRO}/GCD_VMs.tar.gz",
        3_253_406,
        "3df5170967bd936b7d29d0d7e3b2459911dfde93e9dd1ac694f0ac7355090f73",
    ),
)
_BYTEDANCE_FILES = (
    PinnedFile(
        "bytedance/Service-Affinity-Scheduling/ccfc68931ab32fa301f759817c7db92ddc77d5f9/dataset/M3.json",
        288_663,
        "c28fb4d27abd788f0decc24144c712982a1c20ac831d49ade8a848cee9ab712c",
    ),
)

DATA_SETS = {
    data_set.name: data_set
    for data_set in (
        DataSet("philly", "philly", "pollux", _PHILLY_FILES),
        DataSet("openb", "openb", "default", _OPENB_FILES),
        DataSet("kth", "swf", "KTH-SP2-1996-2.1-cln", _KTH_FILES),
        DataSet("alibaba-dlrm-2025", "alibaba-dlrm-2025", "instances", _DLRM_FILES),
        DataSet("huawei-east-1", "huawei-east-1", "vms", _HUAWEI_FILES),
        DataSet("azure-batches", "azure-batches", "vms", _AZURE_FILES),
        DataSet("bitbrains-vms", "bitbrains-vms", "2013-7", _BITBRAINS_FILES, archive="2013-7.zip"),
        DataSet("google-2011-jobs", "google-2011-jobs", "usage", _GOOGLE_JOBS_FILES),
        DataSet("bytedance-m3", "bytedance-m3", "cluster", _BYTEDANCE_FILES),
    )
}


def data_set_of(format_name: str, variant: str = "") -> DataSet | None:
    """Return the downloadable data set with this trace, or with any trace of the format if ``variant`` is empty."""
    variant = variant.partition("@")[0]
    if format_name == "openb" and variant in _OPENB_POD_LISTS:
        location = f"{_ALIBABA}/cluster-trace-gpu-v2023/csv/openb_pod_list_{variant}.csv"
        return DataSet("openb", "openb", variant, (PinnedFile(location, *_OPENB_POD_LISTS[variant]), *_OPENB_FILES))
    for data_set in DATA_SETS.values():
        if data_set.format == format_name and variant in ("", data_set.variant):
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
