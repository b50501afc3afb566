"""What the watch cache tells whom after etcd has compacted changes that never came to it."""

from ksched.cluster.apiserver.cacher import Cacher
from ksched.cluster.apiserver.registry import RESOURCES
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.etcd.ops import KeyValue
from ksched.objects import Pod
from ksched.sim.kernel import Kernel
from ksched.testing import make_pod


def stored(name: str, revision: int) -> KeyValue:
    return KeyValue(name.encode(), make_pod(name).at_revision(revision), revision, revision, 1, 0, 0)


def test_a_watch_ends_and_an_observer_hears_of_the_difference() -> None:
    cacher, watched, observed = Cacher(Kernel(), RESOURCES[Pod].kind), [], []
    cacher.watch(Selection(Pod), 1, lambda event: watched.append(event.type))
    cacher.observe(Selection(Pod), lambda event: observed.append((event.type, event.object.name)))
    cacher.replace([stored("same", 2), stored("changed", 3), stored("gone", 4)], 4)
    assert watched == ["ERROR"]
    observed.clear()
    cacher.replace([stored("same", 2), stored("changed", 7), stored("new", 8)], 9)
    assert observed == [("MODIFIED", "changed"), ("DELETED", "gone"), ("ADDED", "new")]
    assert watched == ["ERROR"]
