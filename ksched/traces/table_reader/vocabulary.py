"""The words by which the columns of job and node tables, and their states and events, are recognized.

A header is matched in three steps: by a meaning's aliases, by its phrases (see ``header_words.py``), and at last by a
word that only suggests the meaning, in which case the import offers the column but does not read it.
"""

from __future__ import annotations

import enum
import re
from dataclasses import dataclass
from typing import Literal, NamedTuple

from ksched.common.csv_files import column_key
from ksched.traces.schema import EndState
from ksched.traces.table_reader.header_words import has_term, words_of

Kind = Literal["text", "number", "cpu", "memory", "gpu", "time", "duration", "price", "power"]

UNITS: dict[str, dict[str, float]] = {
    "cpu": {"cores": 1000, "core": 1000, "cpus": 1000, "vcpus": 1000, "millicores": 1, "milli": 1, "m": 1, "%": 10,
            "percent": 10, "nanocores": 1e-6},
    "memory": {"b": 1, "bytes": 1, "kb": 2**10, "kib": 2**10, "ki": 2**10, "mb": 2**20, "mib": 2**20, "mi": 2**20,
               "gb": 2**30, "gib": 2**30, "gi": 2**30, "tb": 2**40, "tib": 2**40, "ti": 2**40,
               "k": 2**10, "m": 2**20, "g": 2**30, "t": 2**40},
    "gpu": {"gpus": 1, "devices": 1, "milli": 0.001, "%": 0.01, "percent": 0.01},
    "time": {"ns": 1e-9, "us": 1e-6, "ms": 1e-3, "s": 1, "sec": 1, "secs": 1, "seconds": 1, "min": 60, "mins": 60,
             "minutes": 60, "h": 3600, "hours": 3600, "days": 86400, "second": 1, "minute": 60, "hour": 3600,
             "hr": 3600, "hrs": 3600, "day": 86400},
    "power": {"w": 1, "watt": 1, "watts": 1, "kw": 1000},
    "price": {"hourly": 1, "hour": 1, "hr": 1, "h": 1, "daily": 1 / 24, "day": 1 / 24, "monthly": 1 / 730,
              "month": 1 / 730, "mo": 1 / 730, "yearly": 1 / 8760, "year": 1 / 8760},
}  # fmt: skip
"""Each unit in millicores, bytes, GPUs, seconds, watts or prices per hour. All memory units are powers of 1024."""
UNITS["duration"] = dict(UNITS["time"])
UNITS["time"]["excel"] = 86400

AT_ONCE = "(all at once)"
"""The column of arrivals that a table without any is given."""

USED = {"cpu_used": "cpu", "cpu_peak": "cpu", "memory_used": "memory", "memory_peak": "memory"}
LIMITS = {"cpu_limit": "cpu", "memory_limit": "memory"}
"""The meanings of usage and of limits, with their resources."""
SHARES = {"%request": 0.01, "%limit": 0.01, "%core": 0.01, "request": 1, "limit": 1}
"""The further units of usage, as fractions of the amount that they name."""

_EXPORTERS = r"kube-state-metrics|kubelet|cadvisor|^kubernetes-|^integrations/"
SCRAPE_LABELS = {"job": _EXPORTERS, "task": r"^\S+:\d{4,5}$", "service": _EXPORTERS}
"""Prometheus adds the labels ``job``, ``instance`` and ``service``, which name the exporter."""

_CURRENCY_SPELLINGS = "usd us$ $ dollars dollar, eur € euros euro, gbp £, ¥ jpy cny rmb, inr ₹, chf, cad, aud"
CURRENCIES = {word: words.split()[0] for words in _CURRENCY_SPELLINGS.split(",") for word in words.split()}
"""The currency of each code, sign or word."""
CURRENCY = "|".join(map(re.escape, CURRENCIES))

_CAPACITY_SPELLINGS = "spot preemptible lowpriority, on-demand ondemand od regular normal standard payasyougo, reserved"
CAPACITY_TYPES = {word: words.split()[0] for words in _CAPACITY_SPELLINGS.split(",") for word in words.split()}
"""Karpenter's capacity type for each spelling, in lower case and without separators."""
SPOT_FLAGS = dict.fromkeys(("true", "yes", "1"), "spot") | dict.fromkeys(("false", "no", "0"), "on-demand")
ARCHITECTURES = dict.fromkeys(("amd64", "x86_64", "x86-64", "x64", "x86"), "amd64")
ARCHITECTURES |= dict.fromkeys(("arm64", "aarch64", "arm"), "arm64")
ARCHITECTURES |= {name: name for name in ("ppc64le", "s390x", "riscv64")}

YES = ("yes", "true", "1", "spot", "low", "preemptible")
"""Spellings of true, matched without case."""
MAY_BE_PREEMPTED = r"^(y|t|0*[1-9]\d*([.,]0*)?|be|best.?effort|" + "|".join(YES) + ")$"
NOT_PREEMPTIBLE = r"^(no?|f(alse)?|0([.,]0*)?|never|hp|high|guaranteed|on.?demand|regular|(non|not|un).?preemptible)$"
"""The cells of a column ``preemptible``, in lower case."""

STATES = {
    EndState.FINISH: "finish finished completed complete succeeded success pass passed done ok terminated "
    "completed_successfully",
    EndState.FAIL: "fail failed failure error out_of_memory out_of_me oom completed_failed",
    EndState.KILL: "kill killed cancelled canceled aborted deleted completed_killed",
    EndState.EVICT: "evict evicted preempted interrupted requeued resizing",
    EndState.LOST: "lost",
    EndState.TIMEOUT: "timeout timed_out deadline completed_walltime_reached",
    EndState.NODE_FAIL: "node_fail boot_fail",
    EndState.RUNNING: "running suspended completing",
    EndState.PENDING: "pending waiting queued held blocked skipped manual waiting_for_resource ready created scheduled",
}
"""Spellings of each final state, matched without case."""
VAGUE_PENDING = ("ready", "created", "scheduled")
"""These may also describe something that runs."""


@dataclass(frozen=True)
class Meaning:
    """A column that :func:`ksched.traces.from_jobs` knows, and the headers that name it, by precedence.

    Attributes:
        aliases: Whole headers. Their order decides between two columns as in earlier releases, so add no alias
            that a phrase can cover.
        phrases: The words of further headers, which are read if their cells suit the meaning.
    """

    name: str
    kind: Kind
    doc: str
    aliases: tuple[str, ...] = ()
    phrases: tuple[str, ...] = ()


def _meaning(name: str, kind: Kind, doc: str, aliases: str = "", phrases: tuple[str, ...] = ()) -> Meaning:
    return Meaning(name, kind, doc, tuple(aliases.split()), phrases)


def _of_power(levels: str) -> str:
    """List the headers of a node's power at some level of load, such as ``idle_power`` and ``p_idle``."""
    words = ("power", "watts", "watt", "w", "kw", "p", "power_consumption", "power_draw")
    return " ".join(f"{level}_{word} {word}_{level}" for level in levels.split() for word in words)


def _of_jobs(subject: str, qualifiers: str) -> tuple[str, ...]:
    """List the phrases of a request."""
    return (
        f"{subject} request [{qualifiers} job resource]",
        f"{subject} [{qualifiers} job resource]",
        f"{subject} per node|pods [{qualifiers} request]",
        f"{subject} allocated [{qualifiers} job]",
    )


def _of_nodes(subject: str, qualifiers: str) -> tuple[str, ...]:
    """List the phrases of a node's size."""
    return (
        f"{subject} allocatable [{qualifiers} node]",
        f"{subject} per node [{qualifiers}]",
        f"{subject} [{qualifiers} capacity total node vm resource]",
        f"{subject} max [{qualifiers} capacity node vm]",
    )


def _of_events(*verbs: str) -> tuple[str, ...]:
    return tuple(f"{verb} [job node request time actual relative]" for verb in verbs)


CPU = (
    "cores cpus vcpus vcpu ncpus cpu_num num_cpu num_cpus cpu_count cpu_cores cpu_request cpu_req req_cpu cpu_requests "
    "num_cores ncores processors total_cpus total_cores cpus_per_node cores_per_node milli_cpu cpu_millis mcpu"
)
MEMORY = (
    "mem ram memory_request mem_request mem_req req_mem memory_requests mem_size total_mem total_memory mem_per_node "
    "mem_per_cpu memory_per_cpu mem_per_core memory_per_core"
)
DISK = (
    "disk_request storage ephemeral_storage disk_size disk_req req_disk disk_requests disk_space disk_capacity "
    "cap_disk total_disk disk_per_node storage_request storage_size storage_capacity ephemeral_storage_request "
    "local_disk local_storage root_disk ssd ssd_request ssd_size ssd_capacity local_ssd nvme hdd root local ephemeral"
)
GPU = (
    "gpus gpu_num num_gpu num_gpus number_of_gpus gpu_count ngpus gpu_request gpu_req gpu_requests nvidia.com/gpu "
    "total_gpus gpus_per_node"
)
_CPU_WORDS = ("cpu|cores", "count core cores")
_CORE_COUNT = "core count|request [count request job]"
_DISK_WORDS = ("disk", "size ephemeral")
GPU_MODEL = "gpu_type gpu_spec gpu_name accelerator gpu_kind card"

JOB_COLUMNS = (
    _meaning("job", "text", "the job a row belongs to; without it every row is a job", "job_id jobid job_name jobname "
             "id_job workload name id uid"),
    _meaning("task", "text", "number or name of the row within its job", "task_id task_index task_name instance "
             "instance_id inst_id index rank"),
    _meaning("pod", "text", "name of the pod; its rows are joined if they are its containers or samples", "pod_name "
             "exported_pod kubernetes_pod_name k8s.pod.name properties.pod"),
    _meaning("namespace", "text", "namespace in which the name of the pod or job is unique", "ns pod_namespace "
             "exported_namespace kubernetes_namespace k8s.namespace.name properties.namespace"),
    _meaning("container", "text", "name of the container, if each has a row", "container_name exported_container "
             "k8s.container.name properties.container"),
    _meaning("service", "text", "service of which the pod is a replica; read by default only beside usage",
             "service_name service_id svc microservice deployment deployment_name statefulset k8s.deployment.name"),
    _meaning("role", "text", "what the row's pods do within the job: worker, ps ...; plugins read it as an own column"),
    _meaning("submit", "time", "when it was submitted", "submit_time submitted submitted_time submission_time "
             "submitted_at time_submit arrival arrival_time arrived creation_time created created_at create_time "
             "queued_timestamp creation_timestamp qtime timestamp time",
             (*_of_events("submit", "ready"), "event time")),
    _meaning("eligible", "time", "when a hold ended; a replay submits it then", "eligible_time time_eligible"),
    _meaning("start", "time", "when it started", "start_time started started_at time_start launch_time begin "
             "starting_time start_timestamp scheduled_time stime interval_start window_start window.start",
             _of_events("start")),
    _meaning("end", "time", "when it ended; empty, `*` or 0: it had not, or it is not recorded", "end_time ended "
             "ended_at time_end finish_time finished finished_at completion_time deletion_time deleted stop_time "
             "end_timestamp deletion_timestamp complete interval_end window_end window.end",
             _of_events("end|delete")),
    _meaning("run", "duration", "how long it ran once it had started", "run_time runtime realtime duration elapsed "
             "elapsed_time service_time execution_time exec_time length lifetime wall_clock "
             "resources_used.walltime",
             ("duration [run job node time request actual]", "run time [job node request actual]",
              "burst [cpu time]", "run [job]")),
    _meaning("length", "number", "million instructions for each core, which the `mips` of its node divide; also "
             "`task_length`, `cloudlet_length` or `mi`"),
    _meaning("event", "text", "what happened to the job, if each event has a row: create, start, finish, fail ..."),
    _meaning("sampled", "time", "when the row was observed, if a pod has one for each time step", "sampled_at "
             "sample_time scrape_time scraped_at collected_at observed_at snapshot_time ts date datetime"),
    _meaning("pods", "number", "how many equal pods the row stands for, or how many nodes", "num_pods replicas "
             "instances num_instances instance_num inst_num worker_num num_workers workers num_replicas num_inst "
             "node_num num_nodes nodes num_nodes_alloc num_nodes_req nodes_req nodes_requested node_count nodect "
             "resource_list.nodect num_tasks tasks",
             ("pods quantity [request]", "replicas|workers|instances count|request [count]", "nodes request [count]")),
    _meaning("gang_min", "number", "the fewest pods of the job that run together; makes it a gang", "min_member"),
    _meaning("cpu", "cpu", "CPU request per pod", CPU + " num_cores_alloc num_cores_req processors_req cpus_req "
             "ppn requested_number_of_processors resource_list.ncpus requests.cpu resources.requests.cpu "
             "requested_number_of_resources "
             "cpu_core_request_average cpu_request_container_avg", (*_of_jobs(*_CPU_WORDS), _CORE_COUNT)),
    _meaning("memory", "memory", "memory request per pod", MEMORY + " resource_list.mem requests.memory "
             "resources.requests.memory ram_request ram_byte_request_average memory_request_container_avg",
             _of_jobs("memory", "size")),
    _meaning("cpu_used", "cpu", "CPU that a pod used, in the row's sample or on average", "used_cpu"),
    _meaning("cpu_peak", "cpu", "a pod's peak CPU usage in the row's period; recommenders read it"),
    _meaning("memory_used", "memory", "a pod's memory usage, sampled or mean", "used_memory mem_used used_mem"),
    _meaning("memory_peak", "memory", "a pod's peak memory usage in the row's period"),
    _meaning("cpu_limit", "cpu", "CPU limit per pod; empty or 0: none"),
    _meaning("memory_limit", "memory", "memory limit per pod; empty or 0: none"),
    _meaning("disk", "memory", "local disk request per pod", DISK, _of_jobs(*_DISK_WORDS)),
    _meaning("gpu", "gpu", "GPUs per pod: whole ones, or a share of one", GPU + " num_gpus_alloc "
             "num_gpus_req gpus_req resource_list.ngpus gres", _of_jobs("gpu", "count")),
    _meaning("gpu_model", "text", "models it may run on, with | between them", GPU_MODEL),
    _meaning("gpu_memory", "memory", "memory needed on each GPU, or on a share of one; read if the nodes have it too",
             "gpu_mem gpu_ram vram gmem", ("gpu memory [size per request job]",)),
    _meaning("power", "power", "power that the row's pods draw together, in place of the estimate from their requests; "
             "it needs a unit, as in `power_kw`", "",
             ("power [draw used mean job total]", "power per node|pods [draw used mean]")),
    _meaning("user", "text", "who submitted it", "user_id username user_name owner id_user submitter"),
    _meaning("tenant", "text", "organisation or group of the user", "group group_id organization organisation org "
             "account project team department subscription"),
    _meaning("queue", "text", "queue or partition it was submitted to", "queue_name partition vc virtual_cluster"),
    _meaning("app", "text", "application; shared by recurring jobs", "application app_name "
             "executable logical_name"),
    _meaning("model", "text", "program or network that runs", "model_name"),
    _meaning("image", "text", "container image of the job's pods", "image_name container_image docker_image"),
    _meaning("image_size", "memory", "size of that image, which nodes then pull; it needs a unit",
             "image container_image_size docker_image_size"),
    _meaning("priority", "number", "higher goes first; or words such as low and high", "prio priority_value",
             ("priority [job level]",)),
    _meaning("preemptible", "text", "whether it may be preempted, suspended or moved (boolean); empty: yes", "spot"),
    _meaning("max_per_node", "number", "maximum number of its pods per node", "max_instance_per_node"),
    _meaning("deadline", "time", "when it should have ended", "due due_date",
             ("deadline [job time absolute end sla slo hard soft]", "latest end [job time]")),
    _meaning("relative_deadline", "duration", "how long after its submission it should have ended", "due_in",
             ("deadline relative|within [job time]", "time to deadline")),
    _meaning("time_limit", "duration", "the user's own estimate or limit of the run time", "timelimit walltime "
             "wall_time requested_time req_time requested_runtime estimated_runtime estimate wallclock_req "
             "resource_list.walltime"),
    _meaning("state", "text", "how it ended: a word or an exit code", "status end_state final_state phase job_state "
             "exit_status exit_code return_code"),
    _meaning("after", "text", "jobs or tasks that must end first, as a list", "depends_on dependencies deps "
             "dependency preceding_job"),
    _meaning("successors", "text", "jobs that wait for this one; read only on request"),
    _meaning("think_time", "duration", "how long after the end of those jobs it is submitted at the earliest"),
    _meaning("node", "text", "node the source placed it on", "node_name machine machine_id host hostname"),
    _meaning("before", "text", "whether it ran already when the trace began, and the run time is the rest (boolean)",
             "censor_left"),
    _meaning("attempt", "number", "attempt number of the same pod; the lowest is the first", "retry try"),
    _meaning("labels", "text", "labels of the job's pods: `team=a,tier=batch`", "pod_labels"),
    _meaning("node_selector", "text", "node labels needed: `disk=ssd,zone in (a,b),!spot`", "node_selectors selector"),
    _meaning("prefers", "text", "node labels preferred: `disk=ssd`, or terms with weights from 1 to 100: "
             "`disk=ssd:80;zone in (a,b):20`"),
    _meaning("tolerations", "text", "tolerated taints: `team=a:NoSchedule,spot`, or `*` for all", "toleration"),
)  # fmt: skip

_ON_DEMAND_PRICE = "on_demand_price on_demand_cost price_on_demand on_demand linux_on_demand_cost linux_on_demand"
NODE_COLUMNS = (
    _meaning("name", "text", "the node's name", "node node_name node_id machine machine_id machineid machine_name host "
             "hostname sn id server", ("node|vm|worker|instance name", "vm|worker")),
    _meaning("count", "number", "how many such nodes there are", "number num quantity num_nodes nodes machines",
             ("nodes count",)),
    _meaning("cpu", "cpu", "CPU that pods may request", CPU + " cap_cpu cpu_capacity cpu_tot",
             (*_of_nodes(*_CPU_WORDS), _CORE_COUNT)),
    _meaning("memory", "memory", "memory that pods may request", MEMORY + " cap_mem memory_capacity mem_capacity "
             "real_memory", _of_nodes("memory", "size")),
    _meaning("disk", "memory", "local disk that pods may request", DISK, _of_nodes(*_DISK_WORDS)),
    _meaning("gpu", "gpu", "whole GPUs", GPU + " cap_gpu gpu_capacity gpu_capacity_num gres",
             _of_nodes("gpu", "count")),
    _meaning("gpu_model", "text", "their model", GPU_MODEL + " model"),
    _meaning("gpu_memory", "memory", "memory of each GPU", "gpu_mem single_gpu_mem", ("gpu memory [size per]",)),
    _meaning("max_pods", "number", "pod slots; without it 110", "pod_slots pods slots"),
    _meaning("zone", "text", "failure zone", "availability_zone failure_domain datacenter az"),
    _meaning("rack", "text", "rack or switch within a zone", "switch switch_id"),
    _meaning("partition", "text", "queue whose jobs alone run on the node", "queue vc virtual_cluster"),
    _meaning("platform", "text", "hardware platform", "platform_id"),
    _meaning("pool", "text", "node pool, which becomes the label `pool`", "node_pool node_group"),
    _meaning("instance_type", "text", "instance type, which becomes Kubernetes' label for it", "machine_type vm_size"),
    _meaning("capacity_type", "text", "`spot`, `on-demand` or `reserved`, which becomes Karpenter's label for it",
             "karpenter.sh/capacity-type eks.amazonaws.com/capacitytype "
             "lifecycle purchase_option market pricing_model spot is_spot preemptible"),
    _meaning("price", "price", "price of one node per hour, in any one currency; the name or the cells may give the "
             "currency or another period: `Cost (USD/month)`, `$0.19/h`", "unit_price unit_cost node_price node_cost "
             "instance_price instance_cost price_per_node cost_per_node price_per_instance cost_per_instance "
             "price_per_unit cost_per_unit price_each cost_each cost list_price retail_price " + _ON_DEMAND_PRICE),
    _meaning("speed", "number", "the factor that divides a job's run time; also `speed_factor` or `relative_speed`"),
    _meaning("mips", "number", "million instructions that each core executes in a second, for jobs with a `length`; "
             "beside run times, it is read only on request"),
    _meaning("idle_watts", "power", "power of one idle node, with its GPUs", _of_power("idle min static base")),
    _meaning("max_watts", "power", "its power at full load", _of_power("max peak full full_load busy") + " tdp"),
    _meaning("pue", "number", "power usage effectiveness of its site", "power_usage_effectiveness"),
    _meaning("join", "time", "when it joined; empty: present from the start", "joined t_add add_time"),
    _meaning("leave", "time", "when it left; empty: never", "left t_remove remove_time"),
    _meaning("labels", "text", "node labels: `disk=ssd,team=a`", "node_labels"),
    _meaning("taints", "text", "taints: `team=a:NoSchedule,spot:NoExecute`", "taint node_taints"),
)  # fmt: skip

PRICE_COLUMNS = (
    _meaning("instance_type", "text", "what is priced", "node.kubernetes.io/instance-type machine_type vm_size "
             "instancetype machinetype vmsize api_name apiname arm_sku_name armskuname "
             "instance instance_name flavor shape name sku type size"),
    _meaning("arch", "text", "processor architecture", "kubernetes.io/arch architecture cpu_architecture "
             "cpu_architecture_type processor_architecture"),
    _meaning("built_in_disk", "memory", "built-in disks", "instance_storage instance_store temp_storage temp_disk "
             "temporary_storage resource_disk_size resource_disk_size_in"),
    _meaning("addresses", "number", "IPv4 addresses of all network interfaces", "max_ips"),
    _meaning("interfaces", "number", "network interfaces", "max_enis"),
    _meaning("supply", "number", "number of reserved machines", "reserved_count instance_count total_instance_count"),
    _meaning("region", "text", "region", "arm_region_name region_code region_id"),
    _meaning("os", "text", "operating system", "operating_system"),
    _meaning("product_name", "text", "Azure's series and operating system", ""),
    _meaning("meter", "text", "Azure's size and capacity type", "meter_name sku_name"),
    _meaning("on-demand", "price", "price of an on-demand node", _ON_DEMAND_PRICE),
    _meaning("spot", "price", "price of a spot node", "spot_price spot_cost price_spot linux_spot_average_cost "
             "linux_spot_cost linux_spot_minimum_cost preemptible_price"),
)  # fmt: skip
"""What a price table has beside the columns of a node table."""
EXPORTED_COLUMNS = (
    _meaning("cpu", "cpu", "nominal cores", "vcpu(s) virtual_cpus number_of_cores guest_cpus"),
    _meaning("memory", "memory", "nominal memory", "instance_memory memory_in"),
    _meaning("gpu", "gpu", "accelerators", "accelerator_count"),
    _meaning("gpu_model", "text", "their model", "accelerator_name accelerator_type"),
)
"""Further headers that price lists have for the columns of a node table."""

NODE_MEANINGS = {meaning.name: meaning for meaning in NODE_COLUMNS}
MEANINGS = {meaning.name: meaning for meaning in JOB_COLUMNS}
WORKFLOW_HEADERS = tuple(
    f"{word}{ending}" for word in ("workflow", "wf", "dag", "graph", "pipeline") for ending in ("", "_id", "_name")
)
IMAGE_MEANINGS = ("image", "image_size")
FOUND_BY_CONTEXT = (
    *(MEANINGS[name] for name in ("service", "length", "cpu_peak", "memory_peak", *LIMITS, *IMAGE_MEANINGS)),
    MEANINGS["gpu_memory"],
    MEANINGS["power"],
    MEANINGS["successors"],
    *(NODE_MEANINGS[name] for name in ("speed", "mips")),
)
"""The meanings for which a header is not enough, and which the module of each finds, such as ``node_speeds.py``."""

NAMING = ("namespace", "service", "job", "task", "pod")
"""The meanings by which a series finds its pod."""

USAGE_COLUMNS = (
    _meaning("pod", "text", "name of the pod", " ".join(MEANINGS["pod"].aliases) + " pod_id vm vm_id vm_name"),
    Meaning("job", "text", "name of its job", MEANINGS["job"].aliases),
    Meaning("task", "text", "number or name of the pod within its job", (*MEANINGS["task"].aliases, "replica")),
    Meaning("service", "text", "name of its service", MEANINGS["service"].aliases),
    MEANINGS["namespace"],
    MEANINGS["container"],
    _meaning("sampled", "time", "when the sample begins, on the clock of the job table", "time timestamp t "
             + " ".join(MEANINGS["sampled"].aliases) + " start start_time interval_start window_start"),
    _meaning("end", "time", "when the sample ends", "end_time interval_end window_end"),
    _meaning("offset", "duration", "when the sample begins, counted from the pod's start", "since_start"),
    *(MEANINGS[name] for name in USED),
)  # fmt: skip
"""The columns of a table of usage beside the job table."""


class Step(enum.IntEnum):
    """What happens to a job at an event, in the order of its life."""

    SUBMIT = 0
    PLACE = 1
    """Its start, unless the table also has starts."""
    START = 2
    STOP = 3
    """Its end, unless it is started again or deleted later, as a virtual machine is."""
    END = 4
    DELETE = 5
    CHANGE = 6
    """Neither a beginning nor an end."""


class _Verbs(NamedTuple):
    """The stems of a step's verbs. In a header, a ``vague`` one may as well name an amount or a flag."""

    clear: str
    vague: str


_VERBS = {
    Step.SUBMIT: _Verbs("creat|arriv|submi", "add|(en)?queu|pend|wait|hold|held|accept|admit"),
    Step.PLACE: _Verbs("dispatch", "alloc|spawn|provision|deploy|schedul|bind|bound|assign|plac"),
    Step.START: _Verbs("start|beg[aiu]n|launch", "boot|run|execut|activ"),
    Step.STOP: _Verbs("stop|shut", "halt"),
    Step.END: _Verbs("end|finish|complet|exit", "done|succe"),
    Step.DELETE: _Verbs(
        "delet|terminat|depart(?!ment)|destr|remov|releas|dealloc|deprovision|decommission|leave|left|teardown",
        "del$|free|expir",
    ),
    Step.CHANGE: _Verbs("resiz|updat|modif|migrat|reboot|restart|suspend|resum|paus", "heartbeat|progress|checkpoint"),
}
_STEPS_OF_COLUMN = {
    "submit": (Step.SUBMIT,),
    "start": (Step.PLACE, Step.START),
    "end": (Step.STOP, Step.END, Step.DELETE),
}
_OUTCOMES = {
    EndState.NODE_FAIL: "node_?fail",
    EndState.TIMEOUT: "timed?_?out",
    EndState.FAIL: "fail|error|crash|oom|out_?of_?me",
    EndState.KILL: "kill|cancel|abort|reject|skip",
    EndState.EVICT: "evict|preempt|interrupt|requeu",
    EndState.LOST: "lost",
}
"""The stems of the ends that are no success."""
_SUBJECT = "(vm|instance|server|guest|machine|pod|container|job|task|request|lease)"
_MOMENT = "(time|timestamp|ts|date|datetime|at|on|t)"
_ENDING = "(e|ed|d|ion|al|ure|t|tted|ssion|oy|oyed|uction|ped|down)"


def _stems(meaning: str) -> str:
    return "|".join(_VERBS[step].clear for step in _STEPS_OF_COLUMN[meaning])


EVENT_HEADER = re.compile(
    r"type|event|action|^op(eration|code)?$|kind|stat(us|e)|phase|^(is_?)?(delet|creat|arriv|depart)"
)
"""A column that may tell the kind of an event."""
ID_HEADER = re.compile(rf"id$|name$|^{_SUBJECT}(_?(no|nr|num|number|key))?$")
"""A column that may identify a job."""
SUBJECT_HEADER = re.compile(r"(vm|instance|guest|pod|container)_?(u?u?id|name|no|nr|number|key)?")
"""A column that does identify what runs."""

_PARTS = "(instance|inst|replica|worker|pod|node|host|task|executor|container|machine|server|vm|rank|trainer)"
_COUNT = "(num|number|count|cnt|qty|alloc(ated)?|req(uested)?)"
_MACHINE = "(node|host|machine|server|instance|vm)"
_SUGGESTING = {
    "cpu": r"cpu|core|proc(essor)?s|(num|(?<![a-z])n)_?proc$|slots|threads",
    "memory": r"mem(?!b)|(?<![a-z])ram(?![a-z])",
    "disk": r"disk|ssd|hdd|nvme|storage|ephemeral|scratch",
    "gpu": r"(?<!per_)gpu|accel|(num|(?<![a-z])n)_?accs?$|(?<![a-z])[gt]res(?![a-z])",
    "price": r"price|cost|(?<![a-z])(rate|usd|eur)(?![a-z])|[$€£]|hourly|monthly|demand",
    "run": r"duration|elapsed|wall_?(clock|time)|burst(?!able)|^bt$|wcet|time_?(taken|req|need)|"
    r"(run|running|exec?|execution|service|process(ing)?|comput[a-z]*|train(ing)?|job|task)_?(time|sec|len|hours)|"
    r"life_?(time|span)|up_?time|time_?to_?live|(?<![a-z])(life|ttl|lt|lease)(?![a-z])",
    "pods": rf"({_COUNT}|#|(?<![a-z])(n|nr|nb|no))[_.]*(of_?)?{_PARTS}(s|(?![a-z]))|{_PARTS}s?_?{_COUNT}|"
    rf"(?<![a-z]){_PARTS}s$|tasks$|copies$|^(inst|count|parallelism|(world|gang|group|array)_?size)$",
    "count": rf"({_COUNT}|#|(?<![a-z])(n|nr|nb))_?(of_?)?{_MACHINE}|{_MACHINE}s?_?(count|cnt|qty)",
    "priority": r"prio(?!r(?!i))|^pri$|urgency|importance|criticality",
    "deadline": r"dead_?line|(?<![a-z])(ddl|due)(?![a-z])|sl[ao]_?(time|ms|sec)|(finish|complete|end)_?by",
    "submit": rf"{_stems('submit')}|queued|enqueue|^at$",
    "start": rf"{_stems('start')}|^running(_at)?$",
    "end": rf"(?<![a-z])({_stems('end')})|({_stems('end')}){_ENDING}?_?{_MOMENT}?$|^done(_at)?$|expir|last_?seen|until",
}
"""What the name of a column with this meaning contains."""
USAGE = (
    r"usage|used|util|(?<![a-z])(avg|ave|mean|max|peak|rss|pct)|average|percent|ratio|eff|load|cycles|wasted|consum|"
    r"cput|time|hours?|hrs|sec(ond)?s?(?![a-z])|minutes|days|cost|price|power|energy|temp|"
    r"above|ahead|queued|pending|running|idle"
)
INEXACT_RUN = r"req|est|predict|expect|max|avg|mean|total|len"
"""Such a column is offered as the run time only if the table has no other way to end its jobs."""
REQUESTED = r"req|plan|ask|need|demand"
ALLOCATED = r"alloc|provision|assign|num|count|(?<![a-z])n[a-z]?pus"
PLACE = r"(?<!per_)(?<![a-z])(node|host|machine|server|cluster)(?![a-z])(?!.*req)"
CAPACITY = rf"capacity|allocatable|quota|(?<![a-z])(cap|avail(able)?|free)(?![a-z])|{PLACE}"
"""In a job table, such a column describes the place where a job ran."""
_NOT_AN_AMOUNT = (
    r"type|model|spec|name|(?<![a-z])ids?(?![a-z])|index|freq|speed|bandwidth|arch|score|flag|^(is|has)_|"
    r"normali[sz]|(?<![a-z])(norm|scaled|log\d*)(?![a-z])"
)
_NOT_A_TIME = (
    rf"{_NOT_AN_AMOUNT}|estim|predict|expect|plan|req|deadline|limit|earliest|latest|pend|restart|inter(?!val_)|rate|"
    r"delay|wait|count|num|code|status|hour|day|week|month|year|(?<![a-z])(by|to|since)(?![a-z])"
)
_NOT_AN_ARRIVAL = (
    rf"{_NOT_AN_AMOUNT}|rate|count|num|code|status|inter(?!val_)|(?<![a-z])(by|to|since|user|host|node)(?![a-z])"
)
_EXCLUDING = {
    "cpu": f"{USAGE}|{_NOT_AN_AMOUNT}|mem|gpu|threads_?per_?core",
    "memory": f"{USAGE}|{_NOT_AN_AMOUNT}|gpu",
    "disk": f"{USAGE}|{_NOT_AN_AMOUNT}|read|writ|iops|(?<![a-z])(io|in|out|bw)(?![a-z])|i/o|rate|throughput|"
    "latency|free|avail|count|num|class|tier",
    "gpu": f"{USAGE}|{_NOT_AN_AMOUNT}|mem|cpu",
    "price": r"total|sum|cpu|core|gpu|gi?b|kwh|cent(er|re)",
    "run": r"cpu|gpu|core|node|limit|wait|queue|pend|suspend|turnaround|(?<![a-z])mi(ps)?(?![a-z])",
    "count": f"{USAGE}|[cg]pu|core|mem|numa",
    "priority": r"^(is|has)_|count|avg|mean|name",
    "deadline": r"^(is|has)_|miss|met|violat|factor|ratio|slack|type|flag|penalt|weight",
    "pods": f"{USAGE}|{_NOT_AN_AMOUNT}|(?<![a-z])(per|min)|per_?{_PARTS}|fail|free|idle|avail|cluster|[cg]pu|core|mem",
    **dict.fromkeys(_STEPS_OF_COLUMN, _NOT_A_TIME),
}


def has_word_for(meaning: str, name: str) -> bool:
    """Return whether a column's name has a word for a meaning, whatever else it says."""
    pattern = _SUGGESTING.get(meaning)
    return pattern is not None and any(re.search(pattern, key) for key in (column_key(name), words_of(name)))


def suggests(meaning: str, name: str) -> bool:
    """Return whether a column's name has a word for a meaning, and none that rules it out."""
    if not has_word_for(meaning, name):
        return False
    if meaning == "submit" and has_term(name, "submit"):  # a delay or a plan still says when a job arrives
        return re.search(_NOT_AN_ARRIVAL, words_of(name)) is None
    # The mean of a request is still a request.
    spellings = (re.sub(r"(req[a-z]*?)_?(average|avg|mean)$", r"\1", key) for key in (column_key(name), words_of(name)))
    if meaning == "gpu":  # the size of an elastic job, whereas the most CPU or memory is a measured peak
        spellings = (re.sub("^max_?(?=gpus$)", "", key) for key in spellings)
    return not any(re.search(_EXCLUDING[meaning], key) for key in spellings)


def event_of(word: str) -> tuple[Step | None, EndState | None]:
    """Return the step that the name of an event stands for, if it is known, and its outcome if it is an end."""
    words = words_of(word)

    def has(stems: str) -> bool:
        return re.search(rf"(^|[^a-z]|{_SUBJECT})({stems})", words) is not None

    if has("failed_?schedul|unschedul"):  # the job still waits
        return Step.CHANGE, None
    for state, stems in _OUTCOMES.items():
        if has(stems):
            return Step.END, state
    # In `create.end` or `delete.start`, the second word is only the progress of the operation.
    for step in (Step.CHANGE, Step.DELETE, Step.SUBMIT, Step.STOP, Step.END, Step.START, Step.PLACE):
        if has("|".join(_VERBS[step])):
            return step, EndState.FINISH if step is Step.END else None
    return None, None
