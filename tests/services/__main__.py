"""Write the cluster of one seed as the traces FOLDER/history and FOLDER/table, and print what KRR should request."""

import argparse
from pathlib import Path

from tests.services.commands import import_history, import_table
from tests.services.generator import IN_TABLES, TRAITS, draw_traits, generate
from tests.services.manifests import quantities


def main():
    parser = argparse.ArgumentParser("python -m tests.services", description=__doc__)
    parser.add_argument("seed", type=int)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--traits", nargs="*", choices=TRAITS, help="use these instead of the seed's")
    parser.add_argument("--equal-facts", action="store_true", help="leave out the traits that a table cannot hold")
    arguments = parser.parse_args()

    traits = draw_traits(arguments.seed) if arguments.traits is None else arguments.traits
    if arguments.equal_facts:
        traits = [name for name in traits if name in IN_TABLES]
    cluster = generate(arguments.seed, traits)
    arguments.folder.mkdir(parents=True)
    import_history(cluster, arguments.folder)
    import_table(cluster, arguments.folder)
    print("Traits:", *traits)
    for workload in cluster.ordinary:
        for container in workload.template:
            print(*workload.key, container.name, *quantities(workload.krr(container)).values())


if __name__ == "__main__":
    main()
