"""The closed set of outcomes a plugin may return; the code carries behaviour, the reasons carry explanation."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum


class Code(Enum):
    """Status codes, with upstream's names and meaning (upstream: framework/interface.go)."""

    SUCCESS = "Success"
    ERROR = "Error"
    UNSCHEDULABLE = "Unschedulable"
    """Does not fit now; removing pods might help, so preemption is tried."""
    UNSCHEDULABLE_AND_UNRESOLVABLE = "UnschedulableAndUnresolvable"
    """Does not fit, and removing pods would not help."""
    WAIT = "Wait"
    """Permit only: hold the pod until a plugin or a timeout decides."""
    SKIP = "Skip"
    """PreFilter: skip my Filter for this pod. PreScore: skip my Score. Bind: leave it to the next Bind plugin."""


@dataclass(frozen=True, slots=True)
class Status:
    """The result of an extension point, other than plain success (``None``).

    Examples:
        >>> status = ksched.Status.unschedulable("no licence is free", resolvable=False)
        >>> status.code.value, status.reasons, status.rejected
        ('UnschedulableAndUnresolvable', ('no licence is free',), True)
    """

    code: Code
    reasons: tuple[str, ...] = ()
    plugin: str = ""
    timeout_s: float = 0.0
    """Only for WAIT: after this long the pod is rejected."""

    @classmethod
    def skip(cls) -> Status:
        """Skip this pod: the plugin's Filter (or Score) is not run."""
        return _SKIP

    @classmethod
    def unschedulable(cls, *reasons: str, resolvable: bool = True) -> Status:
        """Reject the pod.

        Args:
            *reasons: Phrases for the pod's condition and for explanations, such as "no licence is free".
            resolvable: Whether evicting other pods might help. If not, preemption is not tried.
        """
        code = Code.UNSCHEDULABLE if resolvable else Code.UNSCHEDULABLE_AND_UNRESOLVABLE
        return cls(code, reasons)

    @classmethod
    def error(cls, *reasons: str) -> Status:
        """Report an error; the pod is retried."""
        return cls(Code.ERROR, reasons)

    @classmethod
    def wait(cls, timeout_s: float) -> Status:
        """Wait ``timeout_s`` simulated seconds: the longest hold for Permit, the retry delay for PreBind."""
        return cls(Code.WAIT, timeout_s=timeout_s)

    def by(self, plugin: str) -> Status:
        """Return the status attributed to ``plugin``."""
        return self if plugin == self.plugin else Status(self.code, self.reasons, plugin, self.timeout_s)

    @property
    def rejected(self) -> bool:
        """Unschedulable, resolvable or not."""
        return self.code in (Code.UNSCHEDULABLE, Code.UNSCHEDULABLE_AND_UNRESOLVABLE)


_SKIP = Status(Code.SKIP)
