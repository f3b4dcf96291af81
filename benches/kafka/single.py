"""Sends one record at a time with librdkafka: single.py ADDRESSES TOPIC WARM_UP COUNT PAUSES

COUNT records follow each other at once. Then PAUSES records follow after a pause each. Prints the latencies as a JSON object.
"""
import json
import statistics
import sys
import time

from confluent_kafka import Producer  # type: ignore[import-not-found, unused-ignore]

PAUSE_SECONDS = 0.4


def main() -> None:
    addresses, topic = sys.argv[1:3]
    warm_up, count, pauses = map(int, sys.argv[3:])
    producer = Producer({"bootstrap.servers": addresses, "linger.ms": 0, "acks": "all", "socket.nagle.disable": True})

    def send(pause: float = 0) -> float:
        if pause:
            time.sleep(pause)
        begin = time.perf_counter()
        producer.produce(topic, b"x" * 128, partition=0)
        producer.flush()
        return 1000 * (time.perf_counter() - begin)

    for _ in range(warm_up):
        send()
    print("measuring", flush=True)
    latencies = sorted(send() for _ in range(count))
    print("measured", flush=True)
    paused = statistics.median(send(PAUSE_SECONDS) for _ in range(pauses))
    print(json.dumps({"p50": latencies[count // 2], "p99": latencies[int(count * 0.99)], "paused_p50": paused}))


if __name__ == "__main__":
    main()
