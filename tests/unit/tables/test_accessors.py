"""After any changes, each accessor equals that of a table built afresh, and its ``reads`` cover what changes it."""

import pickle
import random
from functools import cache, wraps

import numpy as np
import pytest

from ksched.objects.gpu import GPU_INDEX_ANNOTATION
from ksched.tables import COUNTED, ELSEWHERE, NODE, USAGE, NodeTable, NodeView, PodView, node_table, node_view
from ksched.tables.column import NodeTableColumn
from ksched.tables.factories import make_node, make_pod
from ksched.tables.node_table import DEVICE_STATE, RESOURCES, SPECIFIC
from ksched.testing.contract import clusters

from .accessors import FPGA, ZONE, read, readers
from .build import table_of

NAMES = ("n1", "n2", "n3", "n4")


@pytest.fixture(autouse=True)
def small_tables(monkeypatch):
    """Make tables grow twice within four nodes."""
    monkeypatch.setattr(node_table, "_INITIAL_CAPACITY", 1)


def random_node(rng, name):
    labels = {ZONE: rng.choice("ab"), "disktype": "ssd", "nvidia.com/gpu.memory": rng.choice(["16000", "32000"])}
    return make_node(
        name,
        cpu=rng.choice([4, 8]),
        gpus=rng.choice([0, 2, 4]),
        gpu_model=rng.choice(["T4", "A10"]),
        labels=dict(rng.sample(list(labels.items()), 2)),
        annotations={ZONE: rng.choice("ab")},
        taints=rng.sample(clusters.TAINTS, rng.randrange(3)),
        unschedulable=rng.random() < 0.5,
        images=dict(rng.sample(list(clusters.IMAGES.items()), 2)),
        resources=rng.choice([{}, {FPGA: 0}, {FPGA: 2}]),
    )


@cache
def templates():
    """Pods for each kind of column. They name their devices, since the table's own choice depends on its history."""
    term = {"topologyKey": ZONE, "labelSelector": {"matchLabels": {"app": "x"}}}
    apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    claim = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    return [
        make_pod(cpu=1, limits={"cpu": 2}, labels={"app": "x"}),
        make_pod(memory="1Gi", requests={FPGA: 1}, priority=100, affinity=apart),
        make_pod(gpu_milli=300, annotations={GPU_INDEX_ANNOTATION: "1"}, host_ports=[80]),
        make_pod(gpu_milli=1000, annotations={GPU_INDEX_ANNOTATION: "0"}, labels={"app": "x"}),
        make_pod(cpu=1, volumes=[claim], priority=100),
    ]


class ServedFpgas:
    """Stands in for the devices of a driver."""

    def __init__(self, table):
        self.classes = {FPGA: None}
        self.table = table

    def devices(self, resource):
        nodes = NodeView(self.table)
        return np.array([nodes.allocatable(resource), nodes.requested(resource)])


class History:
    """Applies random changes to a table and to a plain record of its nodes and pods, and compares the two."""

    def __init__(self, seed):
        self.rng = random.Random(seed)
        self.readers = readers()
        self.world = clusters.World()
        self.table = self.rebuilt()
        self.pods_made = 0
        self.positions = {}
        self.previous = {}
        self.by_state = {}

    def rebuilt(self):
        table = self.world.table()
        table.served = ServedFpgas(table)
        return table

    def run(self, rounds):
        # Some columns are built on their first read, so that must find nodes and pods.
        self.add_node()
        self.add_node()
        self.add_pods()
        self.check()
        changes = [self.add_node, self.add_node, self.update_node, self.remove_node]
        changes += [self.add_pods, self.add_pods, self.remove_pods, self.fork]
        for _ in range(rounds):
            self.rng.shuffle(changes)
            for change in changes:
                change()
                self.check()
            self.check_shift()

    def any_node(self):
        return self.rng.choice(list(self.world.nodes))

    def set_node(self, name):
        self.world.nodes[name] = random_node(self.rng, name)
        self.table.add_node(self.world.nodes[name])

    def add_node(self):
        # A node that returns finds the pods that it left.
        absent = [name for name in NAMES if name not in self.world.nodes]
        self.set_node(self.rng.choice(absent or NAMES))

    def update_node(self):
        self.set_node(self.any_node())

    def remove_node(self):
        if len(self.world.nodes) == 1:
            return
        name = self.any_node()
        del self.world.nodes[name]
        self.table.remove_node(name)

    def add_pods(self):
        for template in self.rng.sample(templates(), 2):
            names = [self.any_node(), self.any_node()]
            pods = [self.new_pod(template, name) for name in names]
            self.table.add_pods(pods, [self.table.index[name] for name in names])

    def new_pod(self, template, node_name):
        self.pods_made += 1
        uid = f"p{self.pods_made}"
        pod = template.replaced(metadata=template.metadata.replaced(name=uid, uid=uid))
        self.world.pods[uid] = (pod, node_name)
        return PodView(pod)

    def remove_pods(self):
        pods = [placed.pod for _, placed in self.table.pods()]
        if not pods:
            return
        info = self.rng.choice(pods).info
        leaving = [pod for pod in pods if pod.info is info]
        self.table.remove_pods(leaving)
        for pod in leaving:
            del self.world.pods[pod.uid]

    def fork(self):
        pods_before = dict(self.world.pods)
        quiet = self.rng.random() < 0.5
        with self.table.fork(quiet=quiet) as outer:
            self.remove_pods()
            with self.table.fork() as inner:
                self.add_pods()
                inner.commit()
            if quiet:
                self.check_values()  # the logs do not follow a quiet fork
            else:
                self.check()
            if not quiet and self.rng.random() < 0.3:
                outer.commit()
            else:
                self.world.pods = pods_before

    def check(self):
        self.check_values()
        readings = self.local_readings()
        self.check_logs(readings)
        self.check_states(readings)

    def check_values(self):
        fresh = self.rebuilt()
        rows = self.rng.choice([None, list(reversed(range(fresh.n)))])
        for name, reader in self.readers.items():
            assert read(reader, self.table, rows) == read(reader, fresh, rows), f"{name} differs from a fresh table"

    def local_readings(self):
        """Read each row through the accessors whose results may be cached."""
        readings = {}
        for name, reader in self.readers.items():
            for row in range(self.table.n):
                reading = read(reader, self.table, [row])
                if reading.reads & ELSEWHERE:
                    break
                readings[name, row] = reading
        return readings

    def check_logs(self, readings):
        """A cached result is recomputed only if the log of a group that it read names its row."""
        logs = self.table.logs
        if self.positions.get("structure") == self.table.structure:
            for (name, row), before in self.previous.items():
                if readings[name, row].value != before.value:
                    touched = [
                        log.touched(self.positions[group]) for group, log in logs.items() if group & before.reads
                    ]
                    assert any(rows is None or row in rows for rows in touched), f"{name} lacks a group in its reads"
        self.previous = readings
        self.positions = {group: log.position for group, log in logs.items()}
        self.positions["structure"] = self.table.structure

    def check_states(self, readings):
        """Without SPECIFIC, nodes in equal states share a result."""
        for (name, row), (value, reads) in readings.items():
            if reads & SPECIFIC:
                continue
            resources = self.table.states.by_row[row] if reads & RESOURCES else None
            devices = self.table.devices.state(row) if reads & DEVICE_STATE else None
            shared = self.by_state.setdefault((name, resources, devices), value)
            assert value == shared, f"{name} lacks SPECIFIC or a state in its reads"

    def check_shift(self):
        """Without COUNTED, a dry run may shift the resources of a pod without ports or GPUs instead of adding it."""
        pod = PodView(self.rng.choice([pod for pod in templates() if PodView(pod).gpu is None]))
        node_name = self.any_node()
        with self.table.fork(quiet=True):
            self.table.add_pod(pod, node_name)
            added = self.local_readings()
        held = self.table.held_by_all([[pod]])
        self.table.shift(self.table.row(node_name), held)
        for (name, row), shifted in self.local_readings().items():
            assert shifted.reads & COUNTED or shifted == added[name, row], f"{name} lacks COUNTED in its reads"
        self.table.shift(self.table.row(node_name), -held)


QUICK_SEEDS = range(4)


def run_quick_histories():
    for seed in QUICK_SEEDS:
        History(seed).run(rounds=2)


@pytest.mark.parametrize("seed", QUICK_SEEDS)
def test_every_accessor_follows_a_short_history(seed):
    History(seed).run(rounds=2)


@pytest.mark.slow
@pytest.mark.sample(2)
@pytest.mark.parametrize("seed", range(10, 20))
def test_every_accessor_follows_a_long_history(seed):
    History(seed).run(rounds=12)


def test_every_column_of_the_table_is_in_its_list():
    table = NodeTable()
    assert [value for value in vars(table).values() if isinstance(value, NodeTableColumn)] == table._columns


def test_one_declaration_adds_a_column(monkeypatch):
    field = node_view.NodeField(np.int64, lambda node: len(node.spec.taints), "The number of taints, int64[n].")
    field.__set_name__(NodeView, "taint_count")
    monkeypatch.setattr(NodeView, "taint_count", field, raising=False)
    table = table_of("a", make_node("b", taints=clusters.TAINTS))
    assert NodeView(table).taint_count.tolist() == [0, 4]
    assert NodeView(pickle.loads(pickle.dumps(table))).taint_count.tolist() == [0, 4]
    assert "taint_count" in readers()
    History(0).run(rounds=1)


def column_types():
    table = NodeTable()
    read(readers()["unschedulable"], table)
    return [type(column) for column in table._columns]


@pytest.mark.slow
@pytest.mark.parametrize("column", column_types())
def test_a_column_that_keeps_a_removed_row_is_caught(monkeypatch, column):
    monkeypatch.setattr(column, "delete_row", lambda self, row, count: None)
    with pytest.raises((AssertionError, IndexError), match=r"differs from a fresh table|out of bounds"):
        run_quick_histories()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("accessor", "flag"),
    [
        ("allocatable", NODE),
        ("requested", USAGE),
        ("free", RESOURCES),
        ("label", SPECIFIC),
        ("limits", COUNTED),
        ("image", node_table.IMAGES),
        ("row_of", ELSEWHERE),
    ],
)
def test_an_accessor_that_omits_a_flag_is_caught(monkeypatch, accessor, flag):
    correct = getattr(NodeView, accessor)

    @wraps(correct)
    def faulty(view, *arguments, **keywords):
        value = correct(view, *arguments, **keywords)
        view.reads &= ~flag
        return value

    monkeypatch.setattr(NodeView, accessor, faulty)
    with pytest.raises(AssertionError, match=rf"{accessor}.* lacks"):
        run_quick_histories()
