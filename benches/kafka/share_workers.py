"""Share consumers of librdkafka: PROPERTIES GROUP TOPIC WORKERS BATCH. ../workers/history.py describes the jobs and the output."""
import json
import os
import sys
import threading
import time
import traceback
from pathlib import Path

import confluent_kafka as kafka  # type: ignore[import-not-found, unused-ignore]

CRASH_STATUS = 70


def main() -> None:
    properties, group, topic, workers, batch = sys.argv[1:]
    config = dict(line.split("=", 1) for line in Path(properties).read_text().splitlines())
    config |= {"group.id": group, "share.acknowledgement.mode": "explicit", "max.poll.records": batch}
    threading.excepthook = fail
    for _ in range(int(workers)):
        threading.Thread(target=work, args=(config, topic)).start()


def work(config: dict[str, str], topic: str) -> None:
    consumer = kafka.ShareConsumer(config)
    consumer.subscribe([topic])
    while True:
        for record in consumer.poll(1):
            job = json.loads(record.value())
            report("start", job["id"], record.delivery_count())
            time.sleep(job["ms"] / 1000)
            if job["do"] == "crash":
                os._exit(CRASH_STATUS)
            report("done", job["id"], record.delivery_count())
            consumer.acknowledge(record)


def report(event: str, job: str, attempt: int) -> None:
    line = json.dumps({"event": event, "id": job, "attempt": attempt, "at_ms": time.time_ns() // 10**6})
    # With a single write, the lines of threads do not mix.
    os.write(sys.stdout.fileno(), f"{line}\n".encode())


def fail(failure: threading.ExceptHookArgs) -> None:
    traceback.print_exception(failure.exc_value)
    os._exit(1)


if __name__ == "__main__":
    main()
