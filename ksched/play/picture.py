"""Draw a scenario's timeline: one band per node, scaled to its capacity, with its pods over time."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from html import escape
from typing import Generic, TypeVar

from ksched.features.faults.injector import FaultRecord
from ksched.objects.resources import shown
from ksched.play.record import NodeRecord, PodRecord, Record, Request
from ksched.units import HOUR, MINUTE, SECOND

# The vertical layout of a node's pods.
T = TypeVar("T")


@dataclass
class Bar(Generic[T]):
    """A rectangle from ``start`` to ``end``, ``height`` tall, at the offset ``bottom``."""

    what: T
    start: float
    end: float
    height: float
    bottom: float = 0.0


def stacked(bars: Iterable[Bar[T]], limit: float) -> list[Bar[T]]:
    """Stack the bars, each in the lowest gap at its start.

    If no gap below ``limit`` is large enough, the present bars are compacted, and one that moves is split in two.
    """
    done: list[Bar[T]] = []
    for new in sorted(bars, key=lambda bar: bar.start):
        here = sorted((bar for bar in done if bar.end > new.start), key=lambda bar: bar.bottom)
        for bar in here:
            if bar.bottom >= new.bottom + new.height:
                break
            new.bottom = bar.bottom + bar.height
        if new.bottom + new.height > limit:
            new.bottom = 0.0
            for bar in here:
                if bar.bottom > new.bottom:
                    done.append(Bar(bar.what, new.start, bar.end, bar.height, new.bottom))
                    bar.end = new.start
                new.bottom += bar.height
        done.append(new)
    return [bar for bar in done if bar.end > bar.start]


# SVG with rectangles, lines and texts, legible on a light and on a dark page.
STYLE = """
text{font:12px system-ui,-apple-system,"Segoe UI",Roboto,"Helvetica Neue",Arial,sans-serif;fill:#23272f}
.title{font-size:14px;font-weight:600}.name{font-weight:600}.small,.faint,.pod,.said{font-size:11px}
.faint{fill:#5b6270}.pod{fill:#fff}.said{fill:#b93a0a}.small{paint-order:stroke;stroke:#fff;stroke-width:3px}
.card{fill:#fff}.band{fill:#e9ecf1}.tick{stroke:#c3c9d4}.mark{stroke:#b93a0a;stroke-dasharray:4 3}
.wait{fill:none;stroke:#5b6270;stroke-dasharray:3 3}.dead{fill:url(#dead)}.stripe{stroke:#fff;stroke-width:3}
.starting{opacity:.5}.fault{fill:#b93a0a}.answer{fill:#fff}.answered{fill:#5b6270}.lost{fill:none;stroke:#b93a0a;stroke-width:2}
@media (prefers-color-scheme:dark){
text{fill:#dde0e6}.faint{fill:#a7aebb}.pod{fill:#fff}.said{fill:#fd9a5b}.small{stroke:#1b1e25}
.card{fill:#1b1e25}.band{fill:#2c313c}.tick{stroke:#4a5161}.mark{stroke:#fd9a5b}
.fault{fill:#fd9a5b}.answered{fill:#a7aebb}.lost{stroke:#fd9a5b}.wait{stroke:#a7aebb}.stripe{stroke:#1b1e25}
}
"""
_STRIPES = (
    '<defs><pattern id="dead" width="8" height="8" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">'
    '<path class="stripe" d="M0 0V8"/></pattern></defs>'
)
COLOURS = ["#2b62c4", "#a8500c", "#17744f", "#9c2f74", "#6a45b8", "#7a5c00", "#b23333", "#0f7080"]
"""White text is legible on each."""


class Svg:
    """An SVG under construction. ``cls`` is a class of the style sheet above."""

    def __init__(self) -> None:
        self._parts: list[str] = []

    def rect(
        self, cls: str, x: float, y: float, width: float, height: float, *, fill: str = "", title: str = ""
    ) -> None:
        """Draw a rectangle with the tooltip ``title``, unless it has no width."""
        if width <= 0:
            return
        coloured = f' fill="{fill}"' if fill else ""
        named = f' class="{cls}"' if cls else ""
        place = f'x="{_short(x)}" y="{_short(y)}" width="{_short(width)}" height="{_short(height)}"'
        inside = f"><title>{escape(title)}</title></rect>" if title else "/>"
        self._parts.append(f'<rect{named} {place} rx="2"{coloured}{inside}')

    def upright(self, cls: str, x: float, top: float, end: float) -> None:
        """Draw a line from ``top`` down to ``end``."""
        self._parts.append(f'<path class="{cls}" d="M{_short(x)} {_short(top)}V{_short(end)}"/>')

    def dot(self, cls: str, x: float, y: float) -> None:
        """Draw a small dot around a point."""
        self._parts.append(f'<circle class="{cls}" cx="{_short(x)}" cy="{_short(y)}" r="2.5"/>')

    def text(self, cls: str, x: float, y: float, text: str) -> None:
        """Draw text with its baseline at ``y``."""
        self._parts.append(f'<text class="{cls}" x="{_short(x)}" y="{_short(y)}">{escape(text)}</text>')

    def written(self, width: float, height: float) -> str:
        """Return the SVG document."""
        size = f'width="{_short(width)}" height="{_short(height)}"'
        head = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {_short(width)} {_short(height)}" {size}>'
        card = f'<rect class="card" {size} rx="8"/>'
        return "\n".join([head, f"<style>{STYLE}</style>", _STRIPES, card, *self._parts, "</svg>\n"])


def _short(value: float) -> str:
    return f"{value:.1f}".removesuffix(".0")


WIDTH = 700
_EDGE, _GAP, _LINE = 12, 8, 16
_TALL, _TALLEST = 72, 240
"""The default height of the largest node's band, and its maximum if pods are small."""
_TICKS = [
    *(n * SECOND for n in (1, 2, 5, 10, 20)),
    *(n * MINUTE for n in (1, 2, 5, 10, 20)),
    *(n * HOUR for n in (1, 2, 4, 8, 24, 168)),
]


def draw(records: Sequence[Record], resource: str | None = None) -> str:
    """Draw the records as one SVG. Heights show ``resource``, by default the one with the largest requested share."""
    picture = _Picture(records, resource)
    for record in records:
        picture.add(record)
    return picture.finished()


class _Picture:
    def __init__(self, records: Sequence[Record], resource: str | None) -> None:
        nodes = [node for record in records for node in record.nodes.values()]
        pods = [pod for record in records for pod in record.pods.values()]
        self._resource = resource or _fullest(nodes, pods)
        largest = max((node.capacity.get(self._resource, 0) for node in nodes), default=0) or 1
        smallest = min((pod.requests.get(self._resource, 0) or largest for pod in pods), default=largest)
        self._scale = min(max(_TALL / largest, _LINE / smallest), _TALLEST / largest)
        names = dict.fromkeys(pod.workload for pod in pods)
        self._colours = {name: COLOURS[i % len(COLOURS)] for i, name in enumerate(names)}
        captions = [width(text) for node in nodes for text in self._captions(node)]
        self._left = _EDGE + max([0, *captions, *(width(node.name, 13) for node in nodes)]) + _GAP
        self._right = WIDTH - _EDGE
        self._span = records[0].span_ns
        self._svg = Svg()
        self._y = float(_EDGE)

    def add(self, record: Record) -> None:
        """Append one cluster's timeline."""
        if record.title:
            self._svg.text("title", _EDGE, self._y + 12, record.title)
            self._y += _LINE + 4
        self._faults(record.faults)
        self._marks(record)
        top = self._y
        self._calls(record.calls())
        waiting = self._waiting(record)
        answers: dict[str | None, list[int]] = {}
        for request in record.requests:
            answers.setdefault(request.pod, []).append(request.at_ns)
        for node in record.nodes.values():
            self._node(node, [pod for pod in record.pods.values() if pod.node == node.name], answers)
        for at, _ in record.marks:
            self._svg.upright("mark", self._x(at), top, self._y - _GAP)
        for x, y, text in waiting:  # last, so that no line crosses them
            self._svg.text("small", x, y, text)
        self._y += _GAP

    def finished(self) -> str:
        """Add the time axis and return the picture."""
        self._y -= _GAP
        step = next((tick for tick in _TICKS if self._span <= 8 * tick), _TICKS[-1])
        for at in range(0, self._span + 1, step):
            label = clock(at)
            self._svg.upright("tick", self._x(at), self._y - _GAP, self._y - _GAP + 4)
            x = min(self._x(at) - width(label) / 2, self._right - width(label))
            self._svg.text("faint", x, self._y + 8, label)
        return self._svg.written(WIDTH, self._y + _LINE + _EDGE)

    def _marks(self, record: Record) -> None:
        """Label each step in the first row where it fits."""
        ends: list[float] = []
        for at, caption in record.marks:
            x = min(self._x(at) + 4, self._right - width(caption))
            row = next((i for i, end in enumerate(ends) if end < x), len(ends))
            ends[row : row + 1] = [x + width(caption)]
            self._svg.text("said", x, self._y + 11 + 14 * row, caption)
        self._y += 14 * len(ends)

    def _faults(self, faults: Sequence[FaultRecord]) -> None:
        """Draw a bar for the duration of each fault."""
        for fault in faults:
            caption = f"{fault.kind.replace('_', ' ')}: {fault.target}"
            self._svg.text("said", min(self._x(fault.begin_ns), self._right - width(caption)), self._y + 11, caption)
            self._bar("fault", fault.begin_ns, self._end(fault.end_ns), self._y + 15, 4)
            self._y += 24

    def _calls(self, calls: Mapping[str, Sequence[Request]]) -> None:
        """Draw a row per caller and Service: dots for answered requests, rings for lost ones."""
        for caption, requests in calls.items():
            self._svg.text("small", self._left, self._y + 11, caption)
            for request in requests:
                self._svg.dot("answered" if request.pod else "lost", self._x(request.at_ns), self._y + 21)
            self._y += 30

    def _waiting(self, record: Record) -> list[tuple[float, float, str]]:
        """Draw one frame per group of similar pending pods; return the labels and their positions."""
        alike = Counter(
            (pod.workload, pod.created_ns, self._placed(pod), reason(pod.waited_for))
            for pod in record.pods.values()
            if self._x(self._placed(pod)) - self._x(pod.created_ns) > 2
        )
        texts = []
        for (name, since, until, why), count in alike.items():
            times = f" \N{MULTIPLICATION SIGN}{count}" if count > 1 else ""
            lines = list(wrapped(f"{name}{times} waits{why and ': '}{why}", self._right - self._left - 10))
            x = min(self._x(since) + 5, self._right - max(map(width, lines)))
            texts += [(x, self._y + 13 + 14 * i, line) for i, line in enumerate(lines)]
            tall = 14 * len(lines) + 4
            self._bar("wait", since, until, self._y, tall)
            self._y += tall + 4
        self._y += 4 if alike else 0
        return texts

    def _placed(self, pod: PodRecord) -> int:
        """Return the time at which the pod stopped waiting for a node."""
        return next((at for at in (pod.bound_ns, pod.ended_ns) if at is not None), self._span)

    def _node(self, node: NodeRecord, pods: list[PodRecord], answers: Mapping[str | None, list[int]]) -> None:
        capacity = node.capacity.get(self._resource, 0) * self._scale
        bars = [Bar(pod, pod.bound_ns or 0, self._end(pod.ended_ns), self._height(pod)) for pod in pods]
        placed = stacked(bars, capacity)
        captions = self._captions(node)
        tall = max([capacity, _LINE * (1 + len(captions)), *(bar.bottom + bar.height for bar in placed)])
        self._svg.text("name", _EDGE, self._y + 12, node.name)
        for i, caption in enumerate(captions, 1):
            self._svg.text("faint", _EDGE, self._y + 12 + _LINE * i, caption)
        floor = self._y + tall
        for since, until in node.present:
            self._bar("band", since, self._end(until), floor - capacity, capacity)
        for bar in placed:
            y = floor - bar.bottom - bar.height
            self._pod(bar, y)
            for at in answers.get(bar.what.key, ()):
                if bar.start <= at < bar.end:
                    self._svg.dot("answer", self._x(at), y + bar.height - 6)
        for since, until in node.down:
            self._bar("dead", since, self._end(until), floor - tall, tall)
        self._y = floor + _GAP

    def _pod(self, bar: Bar[PodRecord], y: float) -> None:
        pod = bar.what
        asks = amount(self._resource, pod.requests.get(self._resource, 0))
        until = "" if pod.ended_ns is None else f" to {clock(pod.ended_ns)}"
        title = f"{pod.key} on {pod.node}, {clock(pod.bound_ns or 0)}{until}, {asks}"
        started = bar.end if pod.started_ns is None else min(max(pod.started_ns, bar.start), bar.end)
        style = {"fill": self._colours[pod.workload], "title": title}
        self._bar("starting", bar.start, started, y + 0.5, bar.height - 1, **style)
        self._bar("", started, bar.end, y + 0.5, bar.height - 1, **style)
        for cls, begin, end in (("pod", started, bar.end), ("small", bar.start, started)):
            if self._x(end) - self._x(begin) > width(pod.workload) + 8:
                self._svg.text(cls, self._x(begin) + 5, y + bar.height / 2 + 4, pod.workload)
                break

    def _bar(self, cls: str, since: float, until: float, y: float, height: float, **style: str) -> None:
        self._svg.rect(cls, self._x(since), y, self._x(until) - self._x(since), height, **style)

    def _captions(self, node: NodeRecord) -> tuple[str, ...]:
        return (amount(self._resource, node.capacity.get(self._resource, 0)), *node.remarks)

    def _height(self, pod: PodRecord) -> float:
        return max(pod.requests.get(self._resource, 0) * self._scale, _LINE)

    def _end(self, at: int | None) -> int:
        return self._span if at is None else at

    def _x(self, at: float) -> float:
        return self._left + (self._right - self._left) * min(at, self._span) / self._span


def _fullest(nodes: Sequence[NodeRecord], pods: Sequence[PodRecord]) -> str:
    """Return the resource with the largest requested share; cpu if nothing is requested."""
    requested: Counter[str] = Counter()
    there: Counter[str] = Counter()
    for pod in pods:
        requested.update(pod.requests)
    for node in nodes:
        there.update(node.capacity)
    return max(
        (name for name in requested if there[name]), key=lambda name: requested[name] / there[name], default="cpu"
    )


_CLOCK = ((HOUR, "h"), (MINUTE, "m"), (SECOND, "s"))
_AVAILABLE = re.compile(r"^\d+/\d+ nodes are available: (.+?)\.(?: |$)")
_NARROW, _BROAD = frozenset(" .,:;'|!()[]ijlIrtf-/"), frozenset("mwMW@%")


def clock(ns: int) -> str:
    """Format a virtual time as kubectl writes ages: 0s, 50s, 5m50s, 1h."""
    parts, rest = [], ns
    for unit, letter in _CLOCK:
        count, rest = divmod(rest, unit)
        if count:
            parts.append(f"{count}{letter}")
    return "".join(parts) or "0s"


def amount(resource: str, value: int) -> str:
    """Format an amount with its resource: 4 cpu, 16Gi memory."""
    return f"{value / 1000:g} cpu" if resource == "cpu" else f"{shown(resource, value)} {resource}"


def reason(message: str) -> str:
    """Strip the node count and the preemption result from a scheduling failure message."""
    found = _AVAILABLE.match(message)
    return found[1] if found else message


def width(text: str, size: float = 11) -> float:
    """Return an upper bound on a text's width in pixels, over the usual fonts."""
    units = sum(0.4 if c in _NARROW else 0.98 if c in _BROAD else 0.72 if c.isupper() else 0.64 for c in text)
    return units * size


def wrapped(text: str, max_width: float) -> Iterator[str]:
    """Wrap text between words at ``max_width`` pixels."""
    line = ""
    for word in text.split():
        longer = f"{line} {word}".strip()
        if line and width(longer) > max_width:
            yield line
            longer = word
        line = longer
    yield line
