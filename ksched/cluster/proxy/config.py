"""What can be set about kube-proxy; upstream's constants by default."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import Field

from ksched.common.options import Options
from ksched.sim.delays import ZERO, Delay, Duration
from ksched.sim.kernel import HOUR, SECOND

Mode = Literal["iptables", "ipvs"]
Scheduler = Literal["rr", "lc", "wrr", "sh"]


class ProxyConfig(Options):
    """Options of kube-proxy on every node.

    ``enabled``: whether pods have addresses and Services route to them; a served cluster has that in any case.
    ``mode``: iptables chooses a pod at random, ipvs by its scheduler. ``scheduler``: for ipvs, rr (round robin), lc
    (least connections), sh (by the client's address); wrr is rr, since kube-proxy gives all pods the same weight.
    ``min_sync_period``: the minimum time between two updates of the rules, in which connections still go to pods that
    are gone. ``sync_period``: the interval at which the rules are written again even if nothing has changed. ``sync``:
    the time to write the rules.
    """

    enabled: bool = False
    mode: Mode = "iptables"
    scheduler: Scheduler = "rr"
    min_sync_period: Duration = 1 * SECOND
    sync_period: Annotated[Duration, Field(gt=0)] = 1 * HOUR
    sync: Delay = ZERO


def next_sync(config: ProxyConfig, last_sync: int | None, now: int) -> int:
    """Return when the rules reflect a change made ``now``, given the last sync that a change asked for (ns)."""
    if last_sync is None:
        return now
    # A sync without a change is due every sync period.
    idle = (now - last_sync) // config.sync_period * config.sync_period
    return max(now, last_sync + idle + config.min_sync_period)
