"""The canonical trace format "ktrace/1".

A trace is a directory with ``manifest.json`` and one Parquet file per table. Times are int64 microseconds from the
trace's zero, cpu is in millicores and memory in bytes. Null means unknown; there are no sentinel values.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Literal

import pyarrow as pa
from pydantic import Field

from ksched.common import nouns
from ksched.common.files import file_sha256
from ksched.common.options import Options
from ksched.common.readings import Reading
from ksched.common.stored_notes import note_records
from ksched.common.warning_record import NODE_FINDINGS, WarningRecord, inference
from ksched.objects.wellknown import POWER_ANNOTATIONS
from ksched.traces.applied_edits import AppliedEdits


class WorkloadKind(enum.IntEnum):
    """The kind of workload, which selects the Kubernetes object that a replay creates.

    A DAEMON has one row in ``pods``, which stands for a pod on each node that it selects.
    """

    JOB = 0
    TASKGROUP = 1
    SERVICE = 2
    ALLOC_SET = 3
    CRON = 4
    DAG = 5
    DAEMON = 6


class EndState(enum.IntEnum):
    """The final state of an attempt in the source. RUNNING and PENDING had not ended."""

    FINISH = 0
    FAIL = 1
    KILL = 2
    EVICT = 3
    LOST = 4
    TIMEOUT = 5
    NODE_FAIL = 6
    RUNNING = 7
    PENDING = 8


class PriorityClassKind(enum.IntEnum):
    """Coarse importance, comparable between sources whose numeric priorities are not."""

    BEST_EFFORT = 0
    BATCH = 1
    MID = 2
    PROD = 3
    MONITORING = 4


class QosClass(enum.IntEnum):
    """Kubernetes' QoS classes; other systems' labels stay in ``workloads.source_meta``."""

    BEST_EFFORT = 0
    BURSTABLE = 1
    GUARANTEED = 2


class NodeEventKind(enum.IntEnum):
    """The kind of a node event."""

    ADD = 0
    REMOVE = 1
    UPDATE = 2
    CORDON = 3
    UNCORDON = 4
    NOT_READY = 5
    READY = 6
    ATTR_SET = 7
    ATTR_DEL = 8
    TAINT = 9
    UNTAINT = 10
    CRASH = 11
    DRAIN = 12


class Departure(enum.StrEnum):
    """What happens to the pods of a node that leaves. Except in a crash, the node stays until they are gone."""

    CRASH = "crash"
    """They are lost."""
    DRAIN = "drain"
    """They are evicted, within their disruption budgets."""
    CONSOLIDATION = "consolidation"
    """Likewise, but those that are protected from autoscalers run to their end."""
    SCALE_DOWN = "scale-down"
    """Likewise, but all jobs run to their end."""


class ConstraintOp(enum.IntEnum):
    """The relation between a node's label and a constraint's values."""

    EQ = 0
    NE = 1
    LT = 2
    GT = 3
    LE = 4
    GE = 5
    IN = 6
    NOTIN = 7
    EXISTS = 8
    NOTEXISTS = 9


class Quality(enum.IntFlag):
    """The bits of ``pods.quality``: the corrections that an importer made to a row."""

    NO_SUBMIT = 1
    NO_END = 2
    REQUEST_IMPUTED = 4
    CLIPPED = 8
    DUPLICATE = 16
    TIME_INVERTED_FIXED = 32
    SYNTHESISED = 64
    RUN_UNDER_INTERFERENCE = 128


@dataclass(frozen=True)
class Column:
    """One column: its Arrow type, unit, meaning and the values it may hold.

    ``nullable=False`` columns must be present and complete; a nullable one may be left out of the file.
    ``minimum``/``maximum`` bound numbers, ``values`` bounds codes, ``unique`` forbids repeated non-null values.
    """

    name: str
    type: pa.DataType
    doc: str
    unit: str = ""
    nullable: bool = True
    minimum: int | None = None
    maximum: int | None = None
    values: type[enum.IntEnum] | None = None
    unique: bool = False


@dataclass(frozen=True)
class TableSchema:
    """One table: the meaning of a row, the columns in order, and the sort column."""

    name: str
    doc: str
    columns: tuple[Column, ...]
    required: bool = False
    sorted_by: str | None = None

    def column(self, name: str) -> Column:
        """Look up a column, or raise KeyError."""
        for column in self.columns:
            if column.name == name:
                return column
        raise KeyError(name)

    def arrow(self) -> pa.Schema:
        """Return the Arrow schema, with all columns in canonical order."""
        return pa.schema([pa.field(c.name, c.type, nullable=c.nullable) for c in self.columns])


DICTIONARY = pa.dictionary(pa.int32(), pa.utf8())
EXTENDED = pa.list_(pa.struct([pa.field("name", pa.utf8()), pa.field("qty", pa.float64())]))
LABELS = pa.map_(pa.utf8(), pa.utf8())
TAINTS = pa.list_(pa.struct([pa.field("key", pa.utf8()), pa.field("value", pa.utf8()), pa.field("effect", pa.utf8())]))
NODE_FRACTION = pa.list_(
    pa.struct(
        [
            pa.field("platform", pa.utf8()),
            pa.field("cpu", pa.float64()),
            pa.field("mem", pa.float64()),
            pa.field("disk", pa.float64()),
            pa.field("net", pa.float64()),
        ]
    )
)
I64, I32, I16 = pa.int64(), pa.int32(), pa.int16()
F64, F32, U8, U16 = pa.float64(), pa.float32(), pa.uint8(), pa.uint16()


def _time(name: str, doc: str, *, nullable: bool = True) -> Column:
    return Column(name, I64, doc, "us", nullable=nullable, minimum=0)


NODES = TableSchema(
    "nodes",
    "One row per lifetime of a node, or of `count` identical anonymous nodes.",
    (
        Column("node_id", I32, "Dense number of the row, in first-seen order.", nullable=False, minimum=0, unique=True),
        Column("name", pa.utf8(), "Node name; a DNS subdomain.", nullable=False, unique=True),
        _time("t_add", "When the node joined; null: present from the start."),
        _time("t_remove", "When it left for good; null: never."),
        Column("cpu_milli", F64, "CPU that pods may request.", "millicores", nullable=False, minimum=0),
        Column("memory_b", I64, "Memory that pods may request.", "bytes", minimum=0),
        Column("disk_b", I64, "Local ephemeral storage that pods may request.", "bytes", minimum=0),
        Column("gpu_count", I16, "Whole GPUs.", "devices", nullable=False, minimum=0),
        Column("gpu_model", DICTIONARY, "Model of all its GPUs; null: none or unknown."),
        Column("gpu_mem_b", I64, "Memory of each GPU.", "bytes", minimum=0),
        Column("max_pods", I32, "Pod slots; null: as the replay's max_pods says (110).", "pods", minimum=0),
        Column("extended", EXTENDED, "Further resources by Kubernetes resource name.", "units"),
        Column("labels", LABELS, "Further labels, beside those a replay derives from the other columns."),
        Column("taints", TAINTS, "Taints as in a Node's spec."),
        Column("zone", DICTIONARY, "Failure zone; becomes label topology.kubernetes.io/zone."),
        Column("rack", DICTIONARY, "Rack, switch or failure domain within a zone."),
        Column("partition", DICTIONARY, "Hard partition (virtual cluster, queue) the node belongs to."),
        Column("platform", DICTIONARY, "Hardware platform, where the source names one."),
        Column("count", I32, "How many identical nodes the row stands for.", "nodes", nullable=False, minimum=1),
        Column(
            "details",
            DICTIONARY,
            "JSON object for a Kubernetes node: `hostname` (the label, if it is not the name), `gpuResource`, "
            "`reserved` (CPU and memory beyond what is allocatable), "
            "`kubeletVersion`, `images`, `declaredFeatures`, `csiDrivers`, `annotations`, `resourceSlices`, "
            "`deviceKinds` (equal for equal devices), `unmodelled` (a constraint that the import dropped), "
            "`uid` and `otherPods` (in a dump, the pods that are left out or renamed), "
            "`joinSeconds` and `startUpSeconds` (how long a pod waited for its creation, and for a place on it), "
            "`created` (Unix seconds, for a node of Karpenter), "
            "and `departure` (how it leaves at `t_remove`: `crash`, "
            "which is the default, `drain`, `consolidation` or `scale-down`).",
        ),
        Column("price", F64, "Price of one node; null: unknown.", "currency per hour", minimum=0),
        Column("speed", F64, "The factor that divides the run times of its pods; null: 1.", minimum=0),
        Column("idle_watts", F64, "Power of one idle node, with its GPUs; null: unknown.", "W", minimum=0),
        Column("max_watts", F64, "Power of one node at full load, with its GPUs; null: unknown.", "W", minimum=0),
        Column("pue", F64, "Power usage effectiveness of its site; null: unknown.", minimum=1),
    ),
    required=True,
)

NODE_EVENTS = TableSchema(
    "node_events",
    "What happened to nodes after they joined. CRASH kills a node's pods. DRAIN evicts them until the node is "
    "uncordoned.",
    (
        _time("t", "Time of the event.", nullable=False),
        Column("node_id", I32, "Row of `nodes`.", nullable=False, minimum=0),
        Column("kind", U8, "What happened.", nullable=False, values=NodeEventKind),
        Column("cpu_milli", F64, "New CPU (UPDATE).", "millicores", minimum=0),
        Column("memory_b", I64, "New memory (UPDATE).", "bytes", minimum=0),
        Column("gpu_count", I16, "New number of GPUs (UPDATE).", "devices", minimum=0),
        Column("key", DICTIONARY, "Label (ATTR_SET, ATTR_DEL), or a taint's `key:effect` (TAINT, UNTAINT)."),
        Column("value", DICTIONARY, "Its new value (ATTR_SET, TAINT), or a `departure` (REMOVE, DRAIN)."),
        Column("synthetic", pa.bool_(), "Synthesised by the importer, not in the source.", nullable=False),
    ),
    sorted_by="t",
)

WORKLOADS = TableSchema(
    "workloads",
    "One row per submitted workload: a job, a service, a task group.",
    (
        Column("workload_id", I64, "Number of the workload.", nullable=False, minimum=0, unique=True),
        Column("name", pa.utf8(), "Its name; null: a replay calls it w-<workload_id>.", unique=True),
        Column("user", DICTIONARY, "Who submitted it."),
        Column("tenant", DICTIONARY, "Organisation or subscription of the user."),
        Column("queue", DICTIONARY, "Queue it was submitted to."),
        Column("app", DICTIONARY, "Application or logical name; shared by recurring jobs."),
        Column("kind", U8, "The kind of workload.", nullable=False, values=WorkloadKind),
        Column("parent_id", I64, "Workload this one belongs to.", minimum=0),
        _time("t_submit", "When it was submitted.", nullable=False),
        _time("t_end", "When it ended or was deleted."),
        Column("final_state", U8, "How it ended.", values=EndState),
        Column("priority", I32, "Numeric priority; higher goes first."),
        Column("priority_class", U8, "Coarse importance.", values=PriorityClassKind),
        Column("preemptible", pa.bool_(), "False: no policy preempts, suspends or moves it."),
        Column("gang_min", I32, "Pods that must start together; 1: none.", "pods", nullable=False, minimum=1),
        Column("n_pods", I32, "Logical pods it has.", "pods", nullable=False, minimum=0),
        Column("max_per_node", I32, "Maximum number of its pods per node, which a replay enforces.", "pods", minimum=1),
        Column("one_per_node", pa.bool_(), "A replay keeps its pods on different nodes, as for a multi-node job."),
        Column("max_per_rack", I32, "Maximum number of its pods per rack.", "pods", minimum=1),
        _time("deadline", "Its deadline."),
        Column("requested_runtime_us", I64, "The user's own estimate or limit of the run time.", "us", minimum=0),
        Column("deps", pa.list_(I64), "Workloads that must end first."),
        Column("transfer_us", pa.list_(I64), "For each of `deps`, how long its data takes to another node.", "us"),
        Column("think_us", I64, "Least time from the end of `deps` to its submission.", "us", minimum=0),
        Column("model", DICTIONARY, "Program or network that runs, key into `profiles`."),
        Column("image", DICTIONARY, "Container image of its pods."),
        Column("image_b", I64, "Size of its container image.", "bytes", minimum=0),
        Column(
            "source_meta", DICTIONARY, "JSON object of other source fields. `pod_labels` maps to labels of its pods."
        ),
    ),
    required=True,
    sorted_by="t_submit",
)

PODS = TableSchema(
    "pods",
    "One row per attempt of a logical pod; (workload_id, index) names the logical pod.",
    (
        Column("pod_id", I64, "Number of the row.", nullable=False, minimum=0, unique=True),
        Column("workload_id", I64, "Row of `workloads`.", nullable=False, minimum=0),
        Column("index", I32, "Index within the workload.", nullable=False, minimum=0),
        Column("role", DICTIONARY, "Role within the workload (worker, ps ...)."),
        Column("attempt", I16, "Attempt number, from 0.", nullable=False, minimum=0),
        _time("t_submit", "When this attempt was submitted.", nullable=False),
        _time("t_eligible", "When it became eligible, if later than t_submit."),
        _time("t_sched", "When the source's scheduler placed it."),
        _time("t_start", "When it started."),
        _time("t_end", "When it ended or was deleted."),
        Column("run_us", I64, "Service demand: how long it runs once started, apart from waits.", "us", minimum=0),
        Column("end_state", U8, "How the attempt ended.", values=EndState),
        Column("censor_left", pa.bool_(), "Existed before the trace began.", nullable=False),
        Column("censor_right", pa.bool_(), "Still existed when the trace ended.", nullable=False),
        Column("cpu_milli", F64, "CPU request.", "millicores", minimum=0),
        Column("cpu_limit", F64, "CPU limit.", "millicores", minimum=0),
        Column("memory_b", I64, "Memory request.", "bytes", minimum=0),
        Column("memory_limit", I64, "Memory limit.", "bytes", minimum=0),
        Column("disk_b", I64, "Ephemeral storage request.", "bytes", minimum=0),
        Column("gpu_count", I16, "GPUs requested.", "devices", nullable=False, minimum=0),
        Column(
            "gpu_milli",
            I32,
            "Share of each GPU requested; 1000 is a whole one. Less than 1000 goes with gpu_count 1 only.",
            "thousandths of a device",
            nullable=False,
            minimum=0,
            maximum=1000,
        ),
        Column("gpu_models", pa.list_(pa.utf8()), "Models it may run on; null: any."),
        Column("extended", EXTENDED, "Further requests by Kubernetes resource name.", "units"),
        Column("node_id", I32, "Row of `nodes` the source placed it on.", minimum=0),
        Column("gpus", pa.list_(pa.int8()), "Devices the source gave it."),
        Column("priority", I32, "Numeric priority; null: the workload's."),
        Column("qos", U8, "Kubernetes QoS class.", values=QosClass),
        Column("affinity", DICTIONARY, "JSON of a Kubernetes Affinity."),
        Column("constraint_set", I32, "Rows of `constraints` its node has to satisfy.", minimum=0),
        Column("node_fraction", NODE_FRACTION, "Requests as fractions of a platform's node, one entry a platform."),
        Column("spec_ref", I32, "Row of `templates`: the rest of its Kubernetes spec.", minimum=0),
        Column(
            "name", pa.utf8(), "Name of a Kubernetes pod, which it keeps in mode snapshot; of a table, a reused one."
        ),
        Column(
            "metadata",
            DICTIONARY,
            "JSON of a Kubernetes pod's namespace, labels, annotations and owner; also `static`, `unready` "
            "(its phase), `scheduler` (its schedulerName), `indexFailures` (earlier failures of its index in a Job) "
            "and the `allocations` of its device claims. A further template of a DaemonSet has `variantOf`, and "
            "`replaced` if a later version follows it. That of an imported table has `fromTable`.",
        ),
        Column(
            "containers",
            DICTIONARY,
            "JSON of a Kubernetes pod's containers, init containers and overhead. Where their requests differ from "
            "the columns, the columns count.",
        ),
        Column("speed_row", I32, "Row of `speeds`: its speed on each kind of node.", minimum=0),
        Column("quality", U16, "Bits: " + ", ".join(f"{q.value} {q.name}" for q in Quality) + ".", nullable=False),
    ),
    required=True,
    sorted_by="t_submit",
)

CONSTRAINTS = TableSchema(
    "constraints",
    "Requirements on a node's labels; rows with one constraint_set hold together.",
    (
        Column("constraint_set", I32, "The set the row belongs to.", nullable=False, minimum=0),
        Column("key", DICTIONARY, "Label of the node.", nullable=False),
        Column("op", U8, "How the label relates to the values.", nullable=False, values=ConstraintOp),
        Column("values", pa.list_(pa.utf8()), "The values to compare with."),
        Column("hard", pa.bool_(), "Required; otherwise preferred.", nullable=False),
    ),
)

TEMPLATES = TableSchema(
    "templates",
    "Parts of Kubernetes pod specs that have no column: tolerations, spread constraints and the like.",
    (
        Column("spec_ref", I32, "Number of the template.", nullable=False, minimum=0, unique=True),
        Column("spec", pa.utf8(), "JSON of a partial PodSpec without containers.", nullable=False),
    ),
)

OBJECTS = TableSchema(
    "objects",
    "Kubernetes objects that the scheduler reads beside nodes and pods: owners, Services, volumes, budgets.",
    (
        Column("kind", DICTIONARY, "The object's kind.", nullable=False),
        Column(
            "manifest", pa.utf8(), "JSON of the object. Queues and budgets say when they are absent.", nullable=False
        ),
    ),
)

CONTROLLERS = TableSchema(
    "controllers",
    "What decides the new pods of a Kubernetes dump, or of a history's snapshot: controllers with pod templates, "
    "their volume claims, LimitRanges, ResourceQuotas, RuntimeClasses and PriorityClasses. A replay does not create "
    "these objects.",
    (
        Column("kind", DICTIONARY, "The object's kind.", nullable=False),
        Column("manifest", pa.utf8(), "JSON of the object, with the fields that a snapshot keeps.", nullable=False),
    ),
)

USAGE = TableSchema(
    "usage",
    "Actual usage of nodes, pods or the cluster, by time window. A pod's value holds until its next window. The "
    "windows of a service follow the trace's clock, and may precede its pod. Those of a job count from the first. "
    "A DaemonSet has series for each node.",
    (
        Column("t0", I64, "Start of the window; negative before the trace's zero.", "us", nullable=False),
        Column("t1", I64, "End of the window.", "us", nullable=False),
        Column("subject", U8, "0 node, 1 pod, 2 cluster.", nullable=False, minimum=0, maximum=2),
        Column("subject_id", I64, "node_id or pod_id.", nullable=False, minimum=0),
        *(
            Column(name, F32, doc, "as `unit` says")
            for name, doc in (
                ("cpu_mean", "Mean CPU."),
                ("cpu_max", "Largest CPU."),
                ("mem_mean", "Mean memory."),
                ("mem_max", "Largest memory."),
                ("gpu_mean", "Mean GPU utilisation."),
                ("gpu_mem", "GPU memory."),
                ("net_in", "Network traffic received."),
                ("net_out", "Network traffic sent."),
                ("disk", "Disk usage."),
            )
        ),
        Column("pct", pa.list_(F32), "Percentiles of CPU within the window."),
        Column("unit", U8, "0 absolute, 1 of the request, 2 of the node.", nullable=False, minimum=0, maximum=2),
        Column("container", DICTIONARY, "The pod's container, which has a series of its own; null: the whole pod."),
        Column("node", DICTIONARY, "For a DaemonSet, the name of the node whose pod was measured; null: every node."),
        Column("cpu_rates", pa.list_(F32), "The known CPU rates over each 75 s of the window.", "millicores"),
    ),
    sorted_by="t0",
)

POD_EVENTS = TableSchema(
    "pod_events",
    "The source's event log, with the detail that attempts omit.",
    (
        _time("t", "Time of the event.", nullable=False),
        Column("seq", I32, "Order in the source.", nullable=False, minimum=0),
        Column("pod_id", I64, "Row of `pods`.", nullable=False, minimum=0),
        Column("kind", U8, "The source's event code.", nullable=False),
        Column("node_id", I32, "Row of `nodes`.", minimum=0),
        Column("cpu", F64, "CPU request from now on.", "millicores", minimum=0),
        Column("mem", F64, "Memory request from now on.", "bytes", minimum=0),
        Column("synthetic", pa.bool_(), "Synthesised by the importer.", nullable=False),
    ),
    sorted_by="t",
)

PROFILES = TableSchema(
    "profiles",
    "Throughput of a model on kinds and numbers of GPUs.",
    (
        Column("model", DICTIONARY, "The program or network that runs.", nullable=False),
        Column("gpu_model", DICTIONARY, "The GPU model that it runs on.", nullable=False),
        Column("gpus", I16, "Number of GPUs.", "devices", nullable=False, minimum=1),
        Column("throughput", F64, "Steps per second.", "1/s", nullable=False, minimum=0),
    ),
)

SPEEDS = TableSchema(
    "speeds",
    "One row per row of a matrix of run times. A node's label `ksched.dev/run-time-column` selects the entry.",
    (Column("speeds", pa.list_(F64), "The factors that divide `run_us`; 0: it cannot run there.", nullable=False),),
)

PRICES = TableSchema(
    "prices",
    "One row per row of a price table. The instance type and the capacity type are labels; 0 CPU: the size is unknown. "
    "An `extended` resource of 0 is known to be absent, and one that is not listed is unknown.",
    (
        *(column for column in NODES.columns if column.name not in ("gpu_count", "speed", *POWER_ANNOTATIONS)),
        Column("gpu_count", I16, "Whole GPUs; 0: none; null: unknown.", "devices", minimum=0),
        Column("gpu_resource", DICTIONARY, "Their resource, such as `amd.com/gpu`; null: none or unknown."),
        Column("local_disk_b", I64, "Nominal size of all built-in disks; 0: none; null: unknown.", "bytes", minimum=0),
        Column("supply", I32, "How many such machines are reserved; null: not stated.", "nodes", minimum=0),
    ),
)
SIGNALS = TableSchema(
    "signals",
    "One row per series of a fact about nodes that changes with time. A value holds until the next one.",
    (
        Column("name", pa.utf8(), "`carbon` (g/kWh), `price` (per kWh), or a name of the user's.", nullable=False),
        Column("column", pa.utf8(), "The nodes' column that selects the series; `node`: the name; empty: all nodes."),
        Column("key", pa.utf8(), "The value of that column."),
        Column("times", pa.list_(I64), "When each value begins, ascending; may be negative.", "us", nullable=False),
        Column("values", pa.list_(F64), "The values.", nullable=False),
        Column("t_end", I64, "When the last value ends.", "us", nullable=False),
    ),
)
TABLES: dict[str, TableSchema] = {
    t.name: t
    for t in (
        NODES,
        NODE_EVENTS,
        WORKLOADS,
        PODS,
        CONSTRAINTS,
        TEMPLATES,
        OBJECTS,
        CONTROLLERS,
        USAGE,
        POD_EVENTS,
        PROFILES,
        SPEEDS,
        PRICES,
        SIGNALS,
    )
}
REQUIRED = tuple(name for name, table in TABLES.items() if table.required)

_MAX_IGNORED = 10

JOINED_ROWS = "further rows of a pod, which were joined"
"""The key under which ``drops`` counts samples and containers, although they were used."""
UNKNOWN_RUN = "run time unknown: runs until the trace ends"

AUDIT_LOG_SOURCE = "audit log of a Kubernetes api-server"
RECORDING_SOURCE = "recording of a Kubernetes cluster"
PROMETHEUS_SOURCE = "series of kube-state-metrics in Prometheus"
JOB_HISTORY_VERSION = "2"
"""The ``importer_version`` from which traces of these sources have jobs, and pods as their attempts."""

ReplayMode = Literal["timestamp", "inflate", "snapshot"]


class SourceFile(Options):
    """One file a trace was made from. ``name``: the file's name. ``sha256``: its checksum. ``bytes``: its size."""

    name: str
    sha256: str
    bytes: int

    @classmethod
    def of(cls, path: Path) -> SourceFile:
        """Describe the current contents of a file."""
        return cls(name=path.name, sha256=file_sha256(path), bytes=path.stat().st_size)


class Manifest(Options):
    """``manifest.json``: the provenance and interpretation of the tables."""

    schema_version: Literal["ktrace/1"] = Field(default="ktrace/1", description="Version of this format.")
    name: str = Field(description="Short name of the trace.")
    source: str = Field(description="Where the data comes from.")
    source_files: tuple[SourceFile, ...] = Field(default=(), description="The source's own files.")
    licence: str = Field(default="unknown", description="Terms of use of the data.")
    citation: str | None = Field(default=None, description="What to cite.")
    t_start_us: int = Field(default=0, description="First time in the trace.")
    t_end_us: int = Field(default=0, description="Last time in the trace.")
    origin_us: int | None = Field(
        default=None,
        exclude=True,
        description="Where a replay's clock starts, if not at the first submission; not stored.",
    )
    epoch_unix_us: int | None = Field(default=None, description="Unix time of the trace's zero, where known.")
    tz: str | None = Field(default=None, description="Time zone of the source's cluster.")
    time_quality: Literal["exact", "shifted", "phase_unknown", "none"] = Field(
        default="exact", description="What times mean; none: the source has no times, arrival order is arbitrary."
    )
    cpu_unit: Literal["milli", "normalised"] = Field(default="milli", description="The source's CPU unit.")
    cpu_scale: float = Field(default=1.0, description="The factor applied to the source's CPU.")
    mem_unit: Literal["bytes", "normalised"] = Field(default="bytes", description="The source's memory unit.")
    mem_scale: float = Field(default=1.0, description="The factor applied to the source's memory.")
    reference_mips: float | None = Field(
        default=None, description="The MIPS at which run times hold, if they come from lengths in instructions."
    )
    replay_mode: ReplayMode = Field(default="timestamp", description="The mode a replay should use.")
    columns: dict[str, str] = Field(
        default_factory=dict, description="The source column and unit of each imported field."
    )
    source_fields: dict[str, dict[str, str]] = Field(
        default_factory=dict, description="By published file, what each field was read as; empty if it was left out."
    )
    readings: tuple[Reading, ...] = Field(
        default=(), description="How each column of the user's tables was read, with its first rows."
    )
    changes: dict[str, int] = Field(
        default_factory=dict, description="What an import guessed or changed, with the number of rows."
    )
    notes: tuple[str, ...] = Field(
        default=(), description="Formats that an import inferred, columns it ignored, and implausible values."
    )
    records: tuple[WarningRecord, ...] = Field(default=(), description="The kind, subject and rank of each note.")
    warnings: tuple[WarningRecord, ...] = Field(
        default=(), description="The warnings of a Kubernetes import among the notes."
    )
    has_proposed_nodes: bool = Field(default=False, description="Whether the import made up the nodes.")
    lists_budgets: bool = Field(
        default=False, description="Whether a dump shows the cluster's disruption budgets, or that it has none."
    )
    drops: dict[str, int] = Field(default_factory=dict, description="Rows of the source left out, by reason.")
    unknown_values: dict[str, int] = Field(
        default_factory=dict, description="Values the importer does not know and left empty, with their rows."
    )
    edits: tuple[str, ...] = Field(default=(), description="The edits applied by `ksched traces edit`, in order.")
    applied: AppliedEdits = Field(default=AppliedEdits(), description="The effect of these edits, as values.")
    importer: str = Field(default="ksched", description="The importer's name.")
    importer_version: str = Field(default="1", description="Its version.")
    generator: dict[str, Any] | None = Field(default=None, description="Configuration of a generated trace.")
    rows: dict[str, int] = Field(default_factory=dict, description="Rows per table.")
    content_hash: str | None = Field(default=None, description="sha256 of the tables in canonical form.")

    def with_notes(self, records: Iterable[WarningRecord]) -> Manifest:
        """Return a copy with further notes and warnings."""
        added = tuple(records)
        changed = {
            "notes": (*self.notes, *(record.note for record in added)),
            "records": (*self.records, *added),
            "warnings": (*self.warnings, *(record for record in added if record.about)),
        }
        return self.model_copy(update=changed)

    def without_node_notes(self) -> Manifest:
        """Return a copy without what was found out about the nodes, for a trace that gets others."""
        outdated = {record.note for record in self.records if record.kind in NODE_FINDINGS}
        changed = {
            "notes": tuple(note for note in self.notes if note not in outdated),
            "records": tuple(record for record in self.records if record.kind not in NODE_FINDINGS),
            "readings": tuple(reading for reading in self.readings if not reading.is_of_nodes),
        }
        return self.model_copy(update=changed)

    def import_records(self, *, first_ignored: bool = False) -> tuple[WarningRecord, ...]:
        """List what the import inferred, changed, left out or did not understand.

        A long list of ignored columns is only counted, or cut short with ``first_ignored``.
        """
        noted = note_records(self.notes, (*self.warnings, *self.records))
        unused = {reason: count for reason, count in self.drops.items() if reason != JOINED_ROWS}
        counted = (
            *(f"{reason} ({count:,} rows)" if count > 1 else reason for reason, count in self.changes.items() if count),
            *(f"left out: {nouns.count(n, 'row', ',')} of the source, {reason}" for reason, n in unused.items()),
            *(f"not understood: {text} in {nouns.count(n, 'row', ',')}" for text, n in self.unknown_by_column()),
        )
        return (*(_shortened(record, first_ignored) for record in noted), *(inference(text) for text in counted))

    def import_notes(self, *, first_ignored: bool = False) -> tuple[str, ...]:
        """Return the :meth:`import_records` as a line each."""
        return tuple(record.note for record in self.import_records(first_ignored=first_ignored))

    def unknown_by_column(self) -> list[tuple[str, int]]:
        """Summarize ``unknown_values``: each column's name with its most frequent values, and its number of rows."""
        columns: dict[str, dict[str, int]] = {}
        for entry, count in sorted(self.unknown_values.items(), key=lambda item: -item[1]):
            column, _, value = entry.rpartition(" ")
            columns.setdefault(column, {})[value] = count
        return [(f"{name} {nouns.first_of([*rows], 5)}".lstrip(), sum(rows.values())) for name, rows in columns.items()]

    def source_column(self, field: str) -> str:
        """Return the header from which a field of ``columns`` was read; empty if it has no column."""
        return re.sub(r" in (\S+|the units of its cells)$", "", self.columns.get(field, ""))

    def in_source(self, field: str) -> str:
        """Return `` (column NAME)`` for a field of ``columns``, to append to a message; empty if it has no column."""
        column = self.source_column(field)
        return column and f" (column {column})"


def _shortened(record: WarningRecord, first_ignored: bool) -> WarningRecord:
    if record.kind != "ignored-columns" or len(record.names) <= _MAX_IGNORED:
        return record
    if first_ignored:
        first = nouns.first_of(record.names, _MAX_IGNORED)
        return replace(record, text=f"{record.subject}, ignored columns: {first} (all are in manifest.json)")
    return replace(record, text=f"{record.subject}: {len(record.names):,} ignored columns", names=())
