"""The plugin interfaces and the pipeline that runs them, independent of any policy or cluster.

Where to change what:

- To add an extension point: ``protocols.py`` (the contract), ``framework.py`` (when it runs).
- To add a declaration of plugins: one field of ``PluginRecord`` in ``plugin_record.py``, with a docstring, and ``make
  reference``; ``tests/unit/framework/test_declarations.py`` then tests it, and fails until some code uses it.
- To extend a learner's observation: ``observation.py`` (nodes) and ``jobs/job_choice.py`` (jobs), which trained
  policies also read.
- To change batch placement: ``extensions/batch_plan.py``; ``queue_view.py`` shows other pods to plugins.
- To warn of a mistake in a plugin's results: ``diagnostics/plugin_watch.py``.
"""

from ksched.framework.cache import SchedulerCache
from ksched.framework.configure.input_files import InputFile
from ksched.framework.configure.profile import (
    Profile,
    SchedulerConfiguration,
    default_configuration,
    load_configuration,
)
from ksched.framework.cycle import Api, Cycle, WaitingPod
from ksched.framework.decide.selection import TieBreak
from ksched.framework.decide.verdicts import Rejection
from ksched.framework.decisions import Decision, Outcome
from ksched.framework.events import Action, ClusterEvent, EventToRegister
from ksched.framework.extensions.requests import RunningWorkload
from ksched.framework.extensions.scaling import ConsolidationProposal, OfferingView
from ksched.framework.framework import Framework
from ksched.framework.jobs.completed import CompletedJobs
from ksched.framework.jobs.graph import JobGraph
from ksched.framework.jobs.node_request import NodeRequest
from ksched.framework.jobs.plan import JobPlan
from ksched.framework.jobs.table import JobTable
from ksched.framework.kubernetes.version import DEFAULT_FEATURES, Features
from ksched.framework.normalizers import BestOnlyNormalizer, DefaultNormalizer, MinMaxNormalizer, Normalizer
from ksched.framework.protocols import Handle, PostFilterResult, PreFilterResult, Reject, Rejections
from ksched.framework.queue import QueuedPod, QueueOptions, SchedulingQueue
from ksched.framework.queue_view import Batch
from ksched.framework.status import Code, Status

__all__ = [
    "DEFAULT_FEATURES",
    "Action",
    "Api",
    "Batch",
    "BestOnlyNormalizer",
    "ClusterEvent",
    "Code",
    "CompletedJobs",
    "ConsolidationProposal",
    "Cycle",
    "Decision",
    "DefaultNormalizer",
    "EventToRegister",
    "Features",
    "Framework",
    "Handle",
    "InputFile",
    "JobGraph",
    "JobPlan",
    "JobTable",
    "MinMaxNormalizer",
    "NodeRequest",
    "Normalizer",
    "OfferingView",
    "Outcome",
    "PostFilterResult",
    "PreFilterResult",
    "Profile",
    "QueueOptions",
    "QueuedPod",
    "Reject",
    "Rejection",
    "Rejections",
    "RunningWorkload",
    "SchedulerCache",
    "SchedulerConfiguration",
    "SchedulingQueue",
    "Status",
    "TieBreak",
    "WaitingPod",
    "default_configuration",
    "load_configuration",
]
