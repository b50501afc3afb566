"""The packed states of nodes tell what each lacks for a request."""

from random import Random

import numpy as np

from ksched.tables import PodView
from ksched.tables.factories import make_node, make_pod, make_table

MEMORY = [1, 2, 3, 1 << 40, 1 << 61]


def test_nodes_have_equal_keys_exactly_if_they_lack_the_same():
    rng = Random(1)
    sizes = [{"cpu": rng.randint(1, 3), "memory": rng.choice(MEMORY), "pods": rng.randint(1, 3)} for _ in range(60)]
    table = make_table([make_node(f"n{number}", **size) for number, size in enumerate(sizes)])
    for number in range(90):  # some nodes are overcommitted
        pod = make_pod(f"p{number}", cpu=rng.randint(0, 1), memory=rng.choice(MEMORY[:4]))
        table.add_pod(PodView(pod), f"n{rng.randrange(60)}")
    table.remove_node("n7")
    table.update_node(make_node("n9", cpu=64, memory=2))

    for _ in range(20):
        amounts = {"pods": 1, "cpu": 1000 * rng.randint(1, 3), "memory": rng.choice(MEMORY)}
        required = {table.resource_row(name): amounts[name] for name in rng.sample(list(amounts), rng.randint(1, 3))}
        keys = list(map(table.states.shortage_function(required), range(table.n)))
        free = table.allocatable - table.requested
        lacking = [
            tuple((free[at, row] < amount, table.allocatable[at, row] < amount) for at, amount in required.items())
            for row in range(table.n)
        ]
        assert len(set(keys)) == len(set(lacking)) == len(set(zip(keys, lacking, strict=True)))


def test_pods_that_were_prepared_together_hold_their_own_requests():
    template = PodView(make_pod("example", cpu=1, memory=5)).info
    requests = {"cpu": np.array([250, 3000]), "memory": np.array([1 << 61, 7])}
    infos = [PodView(make_pod("p", cpu="250m", memory=1 << 61)).info, PodView(make_pod("p", cpu=3, memory=7)).info]
    prepared, plain = (make_table([make_node("a"), make_node("b")]) for _ in range(2))

    prepared.prepare(template, infos, requests)
    for table in (prepared, plain):
        for node, info in zip("ab", infos, strict=True):
            table.add_pod(PodView(make_pod(node).replaced(spec=info.spec)), node)

    assert prepared.nonzero[:, :2].tolist() == [[250, 3000], [1 << 61, 7]]
    assert prepared.held.tolist() == plain.held.tolist()
    assert prepared.states.by_row == plain.states.by_row
