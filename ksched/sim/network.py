"""A network between named endpoints, whose every link can be slow, lossy, untidy or cut, and changed while it runs.

Between two endpoints there is one link each way. On a link messages of one ``lane`` arrive in the order they were
sent, as over one TCP connection; lanes are independent. By default a link takes no time and loses nothing.

Each lane draws its delays, and each link its accidents, from streams of their own, named after the endpoints. So a
new endpoint, or more traffic on one link, shifts no draw on another; and what cannot happen draws nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import permutations, product
from typing import Any

from pydantic import Field

from ksched.common.options import Options
from ksched.sim.delays import Constant, Delay, Sampler
from ksched.sim.kernel import Kernel
from ksched.sim.streams import Streams

Receive = Callable[[str, Any], object]
"""Called with (sender, message)."""


class LinkQuality(Options):
    """The delay and failure behaviour of one direction of a link.

    ``delay``: one-way latency. ``loss``, ``duplicate``, ``reorder``: chances per message of getting lost, of arriving
    twice, and of a ``detour`` on which later messages may overtake it. ``detour``: the extra delay of a reordered
    message.
    """

    delay: Delay = Constant()
    loss: float = Field(default=0.0, ge=0, le=1)
    duplicate: float = Field(default=0.0, ge=0, le=1)
    reorder: float = Field(default=0.0, ge=0, le=1)
    detour: Delay = Constant()

    @property
    def has_accidents(self) -> bool:
        """False when every message arrives once and in order."""
        return bool(self.loss or self.duplicate or self.reorder)


@dataclass(slots=True)
class _Endpoint:
    """One life of an endpoint; what is on its way to a life that is over is lost, as a connection's data is."""

    receive: Receive


@dataclass(slots=True)
class _Lane:
    delay: Sampler
    last: int = 0


@dataclass(slots=True)
class _Link:
    source: str
    target: str
    name: str
    quality: LinkQuality
    open: bool = True
    lanes: dict[str, _Lane] = field(default_factory=dict)


class Network:
    """See the module's text. ``priority`` is that of arrivals in the kernel, ``name`` the start of stream names."""

    def __init__(
        self,
        kernel: Kernel,
        streams: Streams,
        name: str,
        quality: LinkQuality | None = None,
        *,
        priority: int = 0,
    ) -> None:
        self.default = quality or LinkQuality()
        self._kernel = kernel
        self._streams = streams
        self._name = name
        self._priority = priority
        self._endpoints: dict[str, _Endpoint] = {}
        self._links: dict[tuple[str, str], _Link] = {}

    # -- traffic ----------------------------------------------------------------------------------------------

    def attach(self, endpoint: str, receive: Receive) -> None:
        """Connect ``endpoint``. If it was connected before, messages still on their way to it are dropped."""
        self._endpoints[endpoint] = _Endpoint(receive)

    def detach(self, endpoint: str) -> None:
        """Disconnect ``endpoint``; what is on its way to it is lost, what it has sent arrives."""
        self._endpoints.pop(endpoint, None)

    def send(
        self, source: str, target: str, message: Any, *, lane: str = "", once: bool = False, delay: int | None = None
    ) -> None:
        """Let ``message`` go from ``source`` to ``target``.

        ``once``: a layer above discards duplicates, so it never arrives twice. ``delay`` (ns) replaces the draw.
        """
        link = self._link(source, target)
        endpoint = self._endpoints.get(target)
        if endpoint is None or not link.open:
            return
        way = link.lanes.get(lane) or link.lanes.setdefault(lane, _Lane(self._sampler(link, lane)))
        taken = way.delay() if delay is None else delay
        quality = link.quality
        if quality.loss and self._draw(link) < quality.loss:
            return
        copies = 2 if quality.duplicate and self._draw(link) < quality.duplicate and not once else 1
        for _ in range(copies):
            arrival = max(self._kernel.now + taken, way.last)
            if quality.reorder and self._draw(link) < quality.reorder:
                arrival += Sampler(quality.detour, self._streams, f"{link.name}/detour")()
            else:
                way.last = arrival
            self._kernel.call_at(arrival, self._arrive, link, endpoint, message, priority=self._priority)

    def _draw(self, link: _Link) -> float:
        return self._streams.generator(f"{link.name}/accidents").random()

    def _arrive(self, link: _Link, endpoint: _Endpoint, message: Any) -> None:
        if link.open and self._endpoints.get(link.target) is endpoint:
            endpoint.receive(link.source, message)

    # -- faults -----------------------------------------------------------------------------------------------

    @property
    def faultless(self) -> bool:
        """True while every link is open and of the default quality, which has no accidents."""
        if self.default.has_accidents:
            return False
        return all(link.open and link.quality is self.default for link in self._links.values())

    def typical_delay(self, source: str, target: str) -> int:
        """Return the median time from ``source`` to ``target``, in ns."""
        return self._link(source, target).quality.delay.typical

    def set_quality(self, source: str, target: str, quality: LinkQuality | None = None) -> None:
        """Change one direction from now on; None: back to the default."""
        link = self._link(source, target)
        link.quality = quality or self.default
        for name, lane in link.lanes.items():
            lane.delay = self._sampler(link, name)

    def cut(self, source: str, target: str) -> None:
        """Let nothing through from ``source`` to ``target``, what is on its way included; the way back stays open."""
        self._link(source, target).open = False

    def open(self, source: str, target: str) -> None:
        """Let messages through from ``source`` to ``target`` again."""
        self._link(source, target).open = True

    def partition(self, *groups: Sequence[str]) -> None:
        """Let nothing through between the groups, either way."""
        for group, other in permutations(groups, 2):
            for source, target in product(group, other):
                self.cut(source, target)

    def heal(self) -> None:
        """Open every link and make it of the default quality again."""
        for source, target in self._links:
            self._links[source, target].open = True
            self.set_quality(source, target)

    # -- links ------------------------------------------------------------------------------------------------

    def _link(self, source: str, target: str) -> _Link:
        link = self._links.get((source, target))
        if link is None:
            name = f"{self._name}/{source}>{target}"
            link = self._links[source, target] = _Link(source, target, name, self.default)
        return link

    def _sampler(self, link: _Link, lane: str) -> Sampler:
        return Sampler(link.quality.delay, self._streams, f"{link.name}/{lane}")
