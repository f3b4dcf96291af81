"""Compares the verdicts of Flotilla with those of Kafka's authorizer, for generated ACLs and requests."""

import argparse
import random
import signal
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .comparison import Comparison
from .fixture import agree_on_versions
from .kinds import KINDS
from .scenario import generate
from .servers import Servers

BATCH_SIZE = 20


def main() -> int:
    kinds = {kind.send.__name__: kind for kind in KINDS}
    parser = argparse.ArgumentParser(prog="python3 -m tests.kafka_acls", description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--sets", type=int, default=2000)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="of the first set; each further set has the next one")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--kinds", nargs="+", choices=kinds, default=list(kinds), metavar="KIND", help="generate only these requests")
    parser.add_argument("--settings", nargs="*", default=["auth.kafka_acls=on"], metavar="KEY=VALUE", help="default: %(default)s")
    parser.add_argument("--shrink-seconds", type=int, default=90, help="time limit for minimising the examples of differences")
    arguments = parser.parse_args()
    selected = [kinds[name] for name in arguments.kinds]
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print(f"seed {arguments.seed}", flush=True)

    with (
        tempfile.TemporaryDirectory(prefix="flotilla-kafka-acls-") as directory,
        Servers(Path(directory), arguments.binary) as servers,
        ThreadPoolExecutor(2) as executor,
    ):
        clusters = servers.start(arguments.nodes, arguments.settings)
        agree_on_versions(clusters)
        comparison = Comparison(clusters, executor)
        started = time.monotonic()
        try:
            for start in range(0, arguments.sets, BATCH_SIZE):
                count = min(start + BATCH_SIZE, arguments.sets)
                comparison.add([generate(arguments.seed + index, selected) for index in range(start, count)])
                if count % 100 == 0 or count == arguments.sets:
                    print(f"{count} sets in {time.monotonic() - started:.0f} s: {comparison.different.total()} differences", flush=True)
        except BaseException:
            comparison.show_differences(shrink_seconds=0)
            raise
        one_sided = comparison.show_counts(arguments.kinds)
        comparison.show_differences(arguments.shrink_seconds)

    total = comparison.allowed.total() + comparison.denied.total()
    print(f"\n{comparison.different.total()} of {total} verdicts differ, in {arguments.sets} sets from seed {arguments.seed}")
    if one_sided:
        print(f"These requests were not both allowed and denied, so more sets are needed: {', '.join(one_sided)}")
    return int(bool(comparison.differences or one_sided))


if __name__ == "__main__":
    sys.exit(main())
