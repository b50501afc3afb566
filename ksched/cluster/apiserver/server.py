"""The api-server: verbs on objects, stored in etcd with optimistic concurrency, observed through watch caches.

Every verb responds through ``then(result, error)``, exactly one of which is None. Clients use
:class:`ksched.cluster.apiserver.client.Client`, which adds the network latency.
"""

from __future__ import annotations

from collections.abc import Callable
from copy import copy
from functools import partial
from typing import Any, NamedTuple

from ksched.cluster.apiserver import errors, subresources, updates
from ksched.cluster.apiserver.admission import Admission, AdmissionContext
from ksched.cluster.apiserver.admission.resource_quota import can_grow, charge
from ksched.cluster.apiserver.beginnings import begin
from ksched.cluster.apiserver.cacher import Cacher, Watcher, WatchEvent
from ksched.cluster.apiserver.client import Client
from ksched.cluster.apiserver.config import ApiServerConfig
from ksched.cluster.apiserver.deletion import (
    DeleteOptions,
    Remove,
    begin_deletion,
    check_delete_preconditions,
    ready_to_remove,
)
from ksched.cluster.apiserver.errors import ApiError, Then
from ksched.cluster.apiserver.load import Load
from ksched.cluster.apiserver.outages import Outages
from ksched.cluster.apiserver.registry import RESOURCES, Lookup, Names, Resource, Resources, gated
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.apiserver.service_allocation import ServiceAllocator
from ksched.cluster.apiserver.storage import Change, Compactor, DryRun, Sizes, Update, storage_error
from ksched.cluster.apiserver.subresources import Assignment, Eviction
from ksched.cluster.clock import Clock
from ksched.cluster.etcd.errors import EtcdError
from ksched.cluster.etcd.ops import DeleteIf, IfResponse, PutIf, Range, RangeResponse, prefix_end
from ksched.cluster.etcd.server import Etcd
from ksched.framework.kubernetes.version import DEFAULT_FEATURES, Features
from ksched.objects.core.networking import Service
from ksched.objects.core.pod import Pod
from ksched.objects.machinery.kind import SCALE, STATUS, Kind
from ksched.objects.machinery.meta import KubeObject
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.wellknown import DEFAULT_NAMESPACE, RECORDED
from ksched.sim.kernel import SECOND, Kernel
from ksched.sim.streams import Streams

_PODS = RESOURCES[Pod]
_BETWEEN_LISTS = SECOND
"""The delay before a failed list is retried (the cacher's reflector waits 0.8 s at first)."""


class ObjectList(NamedTuple):
    """The result of a list: the objects sorted by key, and the revision at which they were read."""

    items: list[Any]
    resource_version: str


class ApiServer:
    """One api-server: etcd behind it, a watch cache per kind."""

    def __init__(
        self,
        kernel: Kernel,
        etcd: Etcd,
        clock: Clock,
        streams: Streams,
        config: ApiServerConfig | None = None,
        features: Features = DEFAULT_FEATURES,
        load: Load | None = None,
    ) -> None:
        """Create an api-server. ``load``, if given, counts its requests and watch events."""
        self.kernel = kernel
        self.load = load
        self.etcd: Etcd = etcd if load is None else load.timed(etcd)
        self.clock = clock
        self.config = config or ApiServerConfig()
        self.features = features
        self.streams = streams
        self.sizes = Sizes()
        self.outages = Outages(kernel)
        self.is_dry_run = False
        self._bound_specs = subresources.BoundSpecs(self.sizes)
        self.names = Names(streams)
        self._service_allocator = ServiceAllocator(lambda: self._cacher(Service).objects.values())
        self._resources = Resources()
        self._cachers: dict[str, Cacher] = {}
        self.lookup = Lookup(etcd)
        self._is_strict = self.config.admission == "strict"
        context = AdmissionContext(
            self.lookup, clock, self.names, self.config.default_toleration_seconds, self._is_strict
        )
        self.admission = Admission(context, features)
        self._compactor = Compactor(kernel, etcd, self.config.compaction_interval, instant=self.config.is_instant)
        for resource in RESOURCES.values():
            self._serve(resource)
        self._binding_clears_nomination = features.nominated_node_name_for_expectation
        if self._is_strict:
            begin(self)

    def serve(self, kind: Kind[Any]) -> None:
        """Serve one more kind, unless it is served already."""
        if kind.model not in self._resources:
            self._serve(Resource(kind))

    def _serve(self, resource: Resource) -> None:
        if (kind := gated(resource.kind, self.features)) is not resource.kind:
            resource = Resource(kind)
        self._resources[resource.kind.model] = resource
        cacher = self._cachers[resource.name] = Cacher(self.kernel, resource.kind)
        self.lookup.add(resource, cacher)
        if resource.name in self.admission.reads:
            cacher.on_change += (self.admission.forget,)
        self._compactor.include(cacher)
        cacher.on_gap = partial(self._fill, resource, cacher)
        self._follow(resource, cacher, self.etcd.store.revision + 1)

    def _follow(self, resource: Resource, cacher: Cacher, revision: int) -> None:
        """Send a cache every change from ``revision`` on."""
        self.etcd.watch(cacher.receive, resource.prefix, prefix_end(resource.prefix), start_revision=revision)

    def _fill(self, resource: Resource, cacher: Cacher) -> None:
        """Load all objects of a kind from etcd into its cache, and then watch for changes."""

        def answer(response: RangeResponse | None, error: EtcdError | None) -> None:
            if response is None:
                self.kernel.call_later(_BETWEEN_LISTS, self._fill, resource, cacher)
            else:
                cacher.replace(response.kvs, response.revision)
                self._follow(resource, cacher, response.revision + 1)

        self.etcd.submit(Range(resource.prefix, prefix_end(resource.prefix)), answer)

    def dry_run(self) -> ApiServer:
        """Return a view of this api-server that validates one request without storing its result."""
        view = copy(self)
        view.etcd = DryRun(self.etcd)  # type: ignore[assignment]
        view._service_allocator = self._service_allocator.for_dry_run()
        view.is_dry_run = True
        return view

    def client(self, user: str) -> Client:
        """Create a client with its own connection; ``user`` names it and its random streams."""
        client = Client(self, user)
        self.outages.join(client)
        return client

    def close(self) -> None:
        """Release all references; see :meth:`ksched.cluster.cluster.Cluster.close`."""
        for part in (*self._cachers.values(), self):
            vars(part).clear()

    def _cacher(self, cls: type[KubeObject]) -> Cacher:
        return self._cachers[self._resources[cls].name]

    # -- reading ----------------------------------------------------------------------------------------------

    def get(self, cls: type[KubeObject], namespace: str | None, name: str, then: Then) -> None:
        """Read an object from etcd; 404 if it does not exist."""
        resource = self._resources[cls]

        def answer(response: RangeResponse | None, error: EtcdError | None) -> None:
            if response is None:
                then(None, storage_error(error))
            elif response.kvs:
                then(response.kvs[0].value, None)
            else:
                then(None, errors.not_found(resource.name, name))

        self.etcd.submit(Range(resource.key(namespace, name)), answer)

    def list_cached(self, cls: type[KubeObject], selection: Selection, then: Then) -> None:
        """List from the watch cache (resourceVersion=0), which may be stale."""
        cacher = self._cacher(cls)
        then(ObjectList(cacher.list(selection), str(cacher.revision)), None)

    def list(self, cls: type[KubeObject], selection: Selection, then: Then) -> None:
        """List from etcd."""
        self.list_at(cls, selection, 0, then)

    def list_at(self, cls: type[KubeObject], selection: Selection, revision: int, then: Then) -> None:
        """List as of ``revision`` (0: the latest); 410 if that is compacted."""
        resource = self._resources[cls]
        prefix = resource.prefix if selection.namespace is None else resource.key(selection.namespace, "")

        def answer(response: RangeResponse | None, error: EtcdError | None) -> None:
            if response is None:
                then(None, storage_error(error))
                return
            found = [kv.value for kv in response.kvs if selection.matches(kv.value)]
            then(ObjectList(found, str(revision or response.revision)), None)

        self.etcd.submit(Range(prefix, prefix_end(prefix), revision=revision), answer)

    def page_cached(self, cls: type[KubeObject], selection: Selection, then: Then) -> None:
        """Return the whole list from the watch cache as one page."""
        cacher = self._cacher(cls)
        then(ObjectList(cacher.list(selection), str(self.etcd.store.revision)), None)

    def watch(
        self,
        cls: type[KubeObject],
        selection: Selection,
        revision: int,
        send: Callable[[WatchEvent], object],
    ) -> Watcher:
        """Send every change after ``revision``. Raises ApiError 410 if it has left the watch cache."""
        return self._cacher(cls).watch(selection, revision, send)

    def observe(
        self, cls: type[KubeObject], send: Callable[[WatchEvent], object], selection: Selection | None = None
    ) -> None:
        """Send every change to a recorder outside the modelled cluster. Faults and compaction do not affect it."""
        self._cacher(cls).observe(selection or Selection(cls), send)

    def unwatch(self, cls: type[KubeObject], watcher: Watcher) -> None:
        """End a watch."""
        self._cacher(cls).unwatch(watcher)

    # -- writing ----------------------------------------------------------------------------------------------

    def create(self, obj: KubeObject, then: Then) -> None:
        """Store a new object; 409 AlreadyExists when its name is taken, 422 when it is not valid."""
        try:
            resource = self._resources[type(obj)]
            new = self._prepared(resource, obj)
        except ApiError as error:
            then(None, error)
            return
        meta = new.metadata
        name = meta.name
        key = resource.key(meta.namespace, name)

        def answer(response: IfResponse | None, error: EtcdError | None) -> None:
            if response is None:
                then(None, storage_error(error))
            elif response.succeeded and response.current is not None:
                then(response.current.value, None)
            else:
                existing = response.current.value if response.current is not None else None
                leaving = existing is not None and existing.metadata.deletion_timestamp is not None
                then(None, errors.already_exists(resource.name, name, being_deleted=leaving))

        def put(refusal: ApiError | None) -> None:
            if refusal is None:
                self.etcd.submit(PutIf(key, new, 0, self.sizes.of(new)), answer)
            else:
                then(None, refusal)

        quotas = self.lookup.every("resourcequotas", meta.namespace)
        if quotas:
            charge(self, quotas, new, None, put)
        else:
            put(None)

    def restore(self, obj: KubeObject) -> None:
        """Store an object of a snapshot with its UID and status, without admission, unless its name is taken."""
        key = self._resources[type(obj)].key(obj.metadata.namespace, obj.name)
        self.etcd.submit(PutIf(key, obj, 0, self.sizes.of(obj)), lambda response, error: None)

    def update(self, obj: KubeObject, then: Then) -> None:
        """Replace an object, all but its status; 409 Conflict when ``obj`` carries an outdated resourceVersion."""
        self._update(obj, None, then)

    def check_preconditions(self, wanted: KubeObject, current: KubeObject) -> None:
        """Raise ApiError 409 if ``wanted`` has the resourceVersion or uid of another object state."""
        updates.check_preconditions(self._resources[type(current)], wanted, current)

    def update_status(self, obj: KubeObject, then: Then) -> None:
        """Replace an object's status; 409 Conflict as with :meth:`update`."""
        self._update(obj, STATUS, then)

    def _update(self, obj: KubeObject, subresource: str | None, then: Then) -> None:
        resource = self._resources[type(obj)]
        meta = obj.metadata

        def change(current: Any) -> Any:
            updates.check_preconditions(resource, obj, current)
            return obj

        self._write(resource, meta.namespace, obj.name, change, then, subresource)

    def patch(
        self,
        cls: type[KubeObject],
        namespace: str | None,
        name: str,
        change: Change,
        subresource: str | None,
        uid: str | None,
        then: Then,
    ) -> None:
        """Change the newest revision of an object; a patch is given as the function that applies it."""
        resource = self._resources[cls]

        def checked(current: Any) -> Any:
            if uid is not None and uid != current.metadata.uid:
                raise updates.other_uid(resource, current, uid)
            return change(current)

        self._write(resource, namespace, name, checked, then, subresource)

    def delete(
        self, cls: type[KubeObject], namespace: str | None, name: str, options: DeleteOptions, then: Then
    ) -> None:
        """Delete an object, or begin to when it has a grace period or finalizers (registry Store.Delete)."""
        resource = self._resources[cls]

        def begin(current: Any) -> Any:
            check_delete_preconditions(resource.kind, current, options)
            self.admission.judge_deletion(current)
            return begin_deletion(resource.kind, current, options, self.clock)

        def begun(result: Any, error: ApiError | None) -> None:
            if error is not None or not ready_to_remove(result):
                then(result, error)
                return
            uid = result.metadata.uid

            def remove(current: Any) -> Any:
                return Remove(current) if current.metadata.uid == uid else current

            def removed(last: Any, why: ApiError | None) -> None:
                # Already removed by another request: the deletion has succeeded all the same.
                then(result if last is None else last, None if why is not None and why.is_not_found else why)

            self._modify(resource, namespace, name, remove, removed)

        self._modify(resource, namespace, name, begin, begun)

    def collect(self, obj: KubeObject, then: Then) -> None:
        """Remove a finished object immediately, without a deletion timestamp, unless it has changed."""
        meta = obj.metadata
        key = self._resources[type(obj)].key(meta.namespace, obj.name)
        self.etcd.submit(DeleteIf(key, int(meta.resource_version or 0)), lambda response, error: then(obj, None))

    def bind(self, namespace: str, name: str, wanted: Assignment, then: Then) -> None:
        """Bind a pod (pods/binding); 409 if it already has a node, has another uid, or is being deleted."""
        if self._is_strict:
            try:
                wanted = self.admission.admit_binding(namespace, name, wanted)
            except ApiError as error:
                then(None, error)
                return
        change = partial(
            subresources.bound, name, wanted, self.clock, self._bound_specs, self._binding_clears_nomination
        )
        self._modify(_PODS, namespace, name, change, then)

    def scale(self, cls: type[KubeObject], namespace: str, name: str, replicas: int, then: Then) -> None:
        """The scale subresource: set ``spec.replicas`` of the newest revision."""
        resource = self._resources[cls]
        if SCALE not in resource.kind.subresources:
            then(None, errors.no_subresource(resource.name, SCALE))
            return
        if replicas < 0:
            then(None, errors.negative_replicas(name, replicas))
            return

        def scaled(obj: Any) -> Any:
            return obj.replaced(spec=obj.spec.replaced(replicas=replicas))

        self.patch(cls, namespace, name, scaled, None, None, then)

    def evict(self, namespace: str, name: str, options: DeleteOptions, then: Then) -> None:
        """pods/eviction: delete unless a disruption budget forbids it; then 429 TooManyRequests."""
        try:
            self.admission.admit_to_pod(namespace, name)
        except ApiError as error:
            then(None, error)
            return
        Eviction(self, namespace, name, options, then).start()

    # -- how a write is done ----------------------------------------------------------------------------------

    def _prepared(self, resource: Resource, obj: KubeObject) -> Any:
        given = obj.metadata
        if given.resource_version:
            raise errors.internal("resourceVersion should not be set on objects to be created")
        # The resourceVersion is known when it is committed.
        uid = given.uid if given.uid and RECORDED in given.annotations else self.names.uid()
        changes: dict[str, Any] = {"uid": uid, "creation_timestamp": self.clock.timestamp()}
        namespace = given.namespace
        if namespace is None and resource.namespaced:
            namespace = changes["namespace"] = DEFAULT_NAMESPACE
        if resource.kind.generation:
            changes["generation"] = 1
        if not given.name and given.generate_name:
            changes["name"] = self._generated_name(resource, namespace, given.generate_name)
        if given.deletion_timestamp is not None:
            changes |= {"deletion_timestamp": None, "deletion_grace_period_seconds": None}
        if given.self_link is not None:
            changes["self_link"] = None
        admitted = self.admission.admit(obj, given.replaced(**changes))
        if not admitted.metadata.name:  # of a pod with a spec that has been checked before
            violated = FieldErrors()
            violated.required("metadata.name", "name or generateName is required")
            raise errors.invalid(resource.kind.qualified_name, "", violated)
        return self._service_allocator.allocate(admitted) if type(admitted) is Service else admitted

    def _generated_name(self, resource: Resource, namespace: str | None, base: str) -> str:
        taken = self._cachers[resource.name].objects
        while True:
            name = self.names.generate(base)
            if resource.key(namespace, name) not in taken:
                return name

    def _write(
        self,
        resource: Resource,
        namespace: str | None,
        name: str,
        change: Change,
        then: Then,
        subresource: str | None,
    ) -> None:
        if subresource is not None and subresource not in resource.kind.subresources:
            then(None, errors.no_subresource(resource.name, subresource))
            return
        if resource.namespaced and not namespace:
            namespace = DEFAULT_NAMESPACE

        def strategic(current: Any) -> Any:
            wanted = change(current)
            if wanted is current:
                return current
            if subresource == STATUS:
                return updates.with_status(resource.kind, current, wanted)
            if subresource in updates.PARTS:
                new = updates.with_part(resource.kind, current, wanted, subresource)
            else:
                new = updates.updated(resource.kind, current, self.admission.complete(wanted, current))
            if new is not current and type(new) is not Remove:
                self.admission.validate_update(new, current)
            return self._service_allocator.allocate(new) if type(new) is Service else new

        quotas = self.lookup.every("resourcequotas", namespace) if can_grow(resource.name, subresource) else []
        if quotas:
            self._modify_charged(resource, namespace, name, strategic, quotas, then)
        else:
            self._modify(resource, namespace, name, strategic, then)

    def _modify_charged(
        self, resource: Resource, namespace: str | None, name: str, change: Change, quotas: Any, then: Then
    ) -> None:
        """Charge the namespace's quotas for what the change adds, then make it."""

        def found(current: Any, error: ApiError | None) -> None:
            if current is None:
                then(None, error)
                return
            try:
                new = change(current)
            except ApiError as refusal:
                then(None, refusal)
                return
            charge(self, quotas, new.last if type(new) is Remove else new, current, charged)

        def charged(refusal: ApiError | None) -> None:
            if refusal is None:
                self._modify(resource, namespace, name, change, then)
            else:
                then(None, refusal)

        self.get(resource.kind.model, namespace, name, found)

    def _modify(
        self,
        resource: Resource,
        namespace: str | None,
        name: str,
        change: Change,
        then: Then,
    ) -> None:
        """etcd3 store's GuaranteedUpdate: apply ``change`` to the newest revision, and retry after a conflict.

        It starts from the watch cache, and reads etcd when that turns out to be behind.
        """
        key = resource.key(namespace, name)
        cacher = self._cachers[resource.name]
        update = Update(self.etcd, self.sizes, resource, key, name, change, then, cacher)
        cached = cacher.objects.get(key)
        if cached is None:
            update.read()
        else:
            update.attempt(cached, False)
