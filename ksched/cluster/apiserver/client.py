"""A component's connection to the api-server: asynchronous calls with callbacks, and informers.

Each call takes the ``request`` and the ``response`` delay, and its callback never runs inside the call. As in
Kubernetes, a response and the watch event of the same write may arrive in either order.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, TypeVar

from ksched.cluster.apiserver.cacher import Watcher, WatchEvent
from ksched.cluster.apiserver.deletion import DeleteOptions
from ksched.cluster.apiserver.errors import ApiError, Then, ignore
from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.apiserver.outages import Outage, Unreachable
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.apiserver.subresources import Assignment
from ksched.cluster.priorities import DELIVERY
from ksched.objects.machinery.meta import KubeObject, LabelSelector
from ksched.sim.channels import Channel, Pipe
from ksched.sim.delays import Delay, Sampler
from ksched.sim.kernel import SECOND, Kernel

if TYPE_CHECKING:
    from ksched.cluster.apiserver.server import ApiServer


K = TypeVar("K", bound=KubeObject)


class Watch:
    """An open watch; ``stop()`` closes it and drops the events in flight."""

    __slots__ = ("_close", "_pipe", "_receive", "open")

    def __init__(self, pipe: Pipe, receive: Callable[[Sequence[WatchEvent]], object]) -> None:
        self._pipe = pipe
        self._receive = receive
        self._close: Callable[[], object] | None = None
        self.open = True

    def stop(self) -> None:
        self.open = False
        self.interrupt()

    def interrupt(self) -> None:
        """Drop the connection and its in-flight events without notifying the watcher."""
        self._pipe.close()
        if self._close is not None:
            self._close()
            self._close = None

    def fail(self, error: ApiError) -> None:
        """Notify the watcher that the watch has ended."""
        if self.open:
            self.open = False
            self._receive([WatchEvent("ERROR", error)])


class Client:
    """Calls of one user. Results are shared, immutable objects; errors are :class:`ApiError`."""

    def __init__(self, api: ApiServer, user: str) -> None:
        self.user = user
        self.api = api
        self._watches: list[Watch] = []
        self._outage: Outage | None = None
        self._connect(api.config.request, api.config.response, api.config.watch)

    def _connect(self, request: Delay, response: Delay, watch: Delay) -> None:
        """Set the latencies of requests, responses and watch events."""
        api, user, kernel, streams = self.api, self.user, self.api.kernel, self.api.streams
        self._requests = Channel(
            kernel, Sampler(request, streams, f"client/{user}/request"), priority=DELIVERY, inline=True
        )
        # The api-server's verbs behind the request delay. An outage replaces ``_verbs``.
        self._reached: ApiServer | Any = api if self._requests.is_instant else _Distant(api, self._requests)
        if api.load is not None:
            self._reached = api.load.counted(self._reached, user)
        self._verbs = self._reached
        self._responses = Channel(kernel, Sampler(response, streams, f"client/{user}/response"), priority=DELIVERY)
        self._watch_delay = Sampler(watch, streams, f"client/{user}/watch")

    # -- calls ------------------------------------------------------------------------------------------------

    def create(self, obj: K, then: Then | None = None) -> None:
        """Create an object; answers with it as stored. 409 AlreadyExists, 422 Invalid, 403 Forbidden."""
        self._verbs.create(obj, self._reply(then))

    def get(self, cls: type[KubeObject], namespace: str | None, name: str, then: Then) -> None:
        """Read one object; 404 NotFound."""
        self._verbs.get(cls, namespace, name, self._reply(then))

    def list(
        self,
        cls: type[KubeObject],
        then: Then,
        namespace: str | None = None,
        label_selector: LabelSelector | Mapping[str, str] | None = None,
        field_selector: str | None = None,
        *,
        cached: bool = False,
    ) -> None:
        """Read many; answers with an ObjectList (``items``, ``resource_version``).

        ``cached`` is resourceVersion=0: from the api-server's watch cache, which may be behind.
        """
        selection = Selection(cls, namespace, label_selector, field_selector)
        verb = self._verbs.list_cached if cached else self._verbs.list
        verb(cls, selection, self._reply(then))

    def update(self, obj: K, then: Then | None = None) -> None:
        """Replace an object, all but its status. 409 Conflict if ``obj`` has an outdated resourceVersion."""
        self._verbs.update(obj, self._reply(then))

    def update_status(self, obj: K, then: Then | None = None) -> None:
        """Replace an object's status and nothing else. 409 Conflict as with :meth:`update`."""
        self._verbs.update_status(obj, self._reply(then))

    def patch(
        self,
        cls: type[K],
        namespace: str | None,
        name: str,
        change: Callable[[K], K],
        then: Then | None = None,
        *,
        subresource: str | None = None,
        uid: str | None = None,
    ) -> None:
        """Apply ``change`` to the object as it is when the request arrives.

        ``change`` stands for a patch document: it must be a pure function of the object it is given.
        ``subresource="status"`` patches the status alone; ``uid`` is a precondition.
        """
        self._verbs.patch(cls, namespace, name, change, subresource, uid, self._reply(then))

    def delete(
        self,
        cls: type[KubeObject],
        namespace: str | None,
        name: str,
        then: Then | None = None,
        *,
        uid: str | None = None,
        grace_seconds: int | None = None,
        propagation: str | None = None,
    ) -> None:
        """Delete an object or start its deletion, and return its latest state. 404 NotFound, or 409 for another uid."""
        options = DeleteOptions(uid, grace_seconds, propagation)
        self._verbs.delete(cls, namespace, name, options, self._reply(then))

    def collect(self, obj: KubeObject) -> None:
        """Remove an object that has ended (garbage collection), unless it has changed since."""
        self._verbs.collect(obj, ignore)

    def bind(
        self,
        namespace: str,
        name: str,
        node: str,
        then: Then | None = None,
        *,
        uid: str | None = None,
        annotations: Mapping[str, str] | None = None,
    ) -> None:
        """Post a Binding: assign a pod to a node. ``uid`` is a precondition; annotations are merged. 409 Conflict."""
        self._verbs.bind(namespace, name, Assignment(node, uid, annotations, None), self._reply(then))

    def scale(self, cls: type[KubeObject], namespace: str, name: str, replicas: int, then: Then | None = None) -> None:
        """Set ``spec.replicas`` through the scale subresource."""
        self._verbs.scale(cls, namespace, name, replicas, self._reply(then))

    def evict(
        self,
        namespace: str,
        name: str,
        then: Then | None = None,
        *,
        uid: str | None = None,
        grace_seconds: int | None = None,
    ) -> None:
        """Delete a pod if its disruption budget allows it; otherwise 429 TooManyRequests."""
        options = DeleteOptions(uid, grace_seconds)
        self._verbs.evict(namespace, name, options, self._reply(then))

    # -- watching ---------------------------------------------------------------------------------------------

    def watch(
        self,
        cls: type[KubeObject],
        receive: Callable[[Sequence[WatchEvent]], object],
        *,
        resource_version: str,
        selection: Selection | None = None,
    ) -> Watch:
        """Receive every change after ``resource_version``, in order. Ends with an ERROR event when 410 Gone."""
        pipe = Pipe(self.api.kernel, self._watch_delay, receive)
        watch = Watch(pipe, receive)
        self._watches = [*(other for other in self._watches if other.open), watch]
        wanted = selection or Selection(cls)
        send = pipe.send if self.api.load is None else self.api.load.sent(pipe.send)

        def register() -> None:
            if not watch.open:
                return
            if self._outage is not None:
                self._outage.hold(partial(watch.fail, Unreachable()), watch.fail)
                return
            try:
                watcher: Watcher = self.api.watch(cls, wanted, int(resource_version), send)
            except ApiError as error:
                pipe.send(WatchEvent("ERROR", error))
            else:
                watch._close = lambda: self.api.unwatch(cls, watcher)

        self._requests.send(register)
        return watch

    def informer(
        self,
        cls: type[K],
        *,
        namespace: str | None = None,
        field_selector: str | None = None,
        label_selector: LabelSelector | Mapping[str, str] | None = None,
        on_add: Callable[[K], object] | None = None,
        on_update: Callable[[K, K], object] | None = None,
        on_delete: Callable[[K], object] | None = None,
    ) -> Informer[K]:
        """Start and return an :class:`Informer` for the selected objects."""
        selection = Selection(cls, namespace, label_selector, field_selector)
        informer: Informer[K] = Informer(self, cls, selection)
        informer.add_handler(on_add, on_update, on_delete)
        informer.start()
        return informer

    def _reply(self, then: Then | None) -> Then:
        """Return the callback for the api-server: it sends the answer to ``then`` with the ``response`` delay."""
        return ignore if then is None else partial(self._answer, then)

    def _answer(self, then: Then, result: Any, error: ApiError | None) -> None:
        if self._outage is None or type(error) is Unreachable:
            self._responses.send(then, result, error)
        else:
            self._outage.hold(partial(self._answer, then, result, error), partial(self._answer, then, None))

    def set_outage(self, outage: Outage | None) -> None:
        """Start or end an API server outage for this client."""
        before, self._outage = self._outage, outage
        self._verbs = self._reached if outage is None else _Unreached(self, outage)
        if before is not None:
            before.end()
        if outage is not None:
            for watch in self._watches:
                watch.interrupt()
                outage.hold(partial(watch.fail, Unreachable()), watch.fail)

    def set_delay(self, delay: Delay | None) -> None:
        """Override the one-way latency (None restores it) and restart the watches."""
        config = self.api.config
        self._connect(delay or config.request, delay or config.response, delay or config.watch)
        if self._outage is not None:
            self._verbs = _Unreached(self, self._outage)
            return
        for watch in self._watches:
            watch.interrupt()
            self.api.kernel.post(watch.fail, Unreachable())

    def list_selected(self, cls: type[KubeObject], selection: Selection, then: Then) -> None:
        """Return the list an informer starts from: the selected objects, from the watch cache."""
        self._verbs.list_cached(cls, selection, self._reply(then))


class _Distant:
    """The api-server's verbs, called with the ``request`` delay."""

    def __init__(self, api: ApiServer, requests: Channel) -> None:
        self._api = api
        self._requests = requests

    def __getattr__(self, verb: str) -> Callable[..., object]:
        return partial(self._requests.send, getattr(self._api, verb))


class _Unreached:
    """The api-server's verbs during an outage."""

    def __init__(self, client: Client, outage: Outage) -> None:
        self._client = client
        self._outage = outage

    def __getattr__(self, verb: str) -> Callable[..., object]:
        def wait(*args: Any) -> None:
            self._outage.hold(lambda: getattr(self._client._verbs, verb)(*args), partial(args[-1], None))

        return wait


RETRY = SECOND


class PersistentClient:
    """A client that retries writes every second while the API server or its storage fails.

    A failed write may have been applied, so a retry that finds it done counts as a success.
    """

    def __init__(self, client: Client) -> None:
        self._client = client

    def create(self, obj: KubeObject, then: Then | None = None) -> None:
        self._insist(partial(self._client.create, obj), then)

    def patch(
        self,
        cls: type[K],
        namespace: str | None,
        name: str,
        change: Callable[[K], K],
        then: Then | None = None,
        **options: Any,
    ) -> None:
        self._insist(partial(self._client.patch, cls, namespace, name, change, **options), then)

    def delete(self, cls: type[KubeObject], namespace: str | None, name: str, **options: Any) -> None:
        self._insist(partial(self._client.delete, cls, namespace, name, **options))

    def _insist(self, call: Callable[..., object], then: Then | None = None, *, again: bool = False) -> None:
        def answered(result: Any, error: ApiError | None) -> None:
            if error is not None and error.is_temporary:
                self._client.api.kernel.call_later(RETRY, partial(self._insist, call, then, again=True))
            elif then is not None:
                then(result, None if again and error is not None and error.is_already_exists else error)

        call(then=answered)


_LIMITED = frozenset({"get", "list", "scale", "create", "update", "update_status", "patch", "delete", "bind", "evict"})


class TokenBucket:
    """Allows ``burst`` requests at once and ``qps`` a second after that, in order. A negative ``qps`` allows all.

    Upstream: client-go, flowcontrol.NewTokenBucketRateLimiter.
    """

    def __init__(self, qps: float, burst: int) -> None:
        self._interval = round(SECOND / qps) if qps > 0 else 0
        self._capacity = burst * self._interval
        self._full_at = 0

    def take(self, now: int, requests: int = 1) -> int:
        """Reserve tokens at time ``now``, and return how long the last of the requests has to wait (ns)."""
        full_at = self._full_at = (self._full_at if self._full_at > now else now) + requests * self._interval
        wait = full_at - self._capacity - now
        return wait if wait > 0 else 0


class RateLimitedClient:
    """A :class:`Client` whose requests wait for a token. Informers are not limited."""

    def __init__(self, client: Client, kernel: Kernel, bucket: TokenBucket) -> None:
        self._client = client
        self._kernel = kernel
        self._bucket = bucket

    def __getattr__(self, name: str) -> Any:
        found = getattr(self._client, name)
        return partial(self._send, found) if name in _LIMITED else found

    def _send(self, verb: Callable[..., object], *args: Any, **options: Any) -> None:
        if wait := self._bucket.take(self._kernel.now):
            self._kernel.call_later(wait, partial(verb, *args, **options))
        else:
            verb(*args, **options)
