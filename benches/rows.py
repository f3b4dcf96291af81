"""All rows, in the order in which they are measured, and the names of their figures."""
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from . import driver
from .archive import large, produce, quiet
from .comparison import (
    instructions,
    jobs,
    large_loads,
    loads,
    queues,
    schemas,
    small_batches,
    topics,
    validation,
)
from .comparison.session import Session
from .sustained import limited_disk
from .sustained import run as sustained
from .sustained.clients import Keyed, ProducerPerformance
from .sustained.method import JOURNAL_BYTES
from .sustained.systems import Placement

FIGURES = {
    "rate": "records/s",
    "p50": "acknowledged, p50, ms",
    "p99": "acknowledged, p99, ms",
    "p999": "acknowledged, p99.9, ms",
    "longest": "acknowledged, longest, ms",
    "drain": "drain of the backlog, records/s",
    "read_p50": "consumed, p50, ms",
    "read_p99": "consumed, p99, ms",
    "read_p999": "consumed, p99.9, ms",
    "paused_p50": "after a pause of 0.4 s, p50, ms",
    "cpu": "CPU per record, µs",
    "written": "bytes written to the disk per byte of a replica",
    "payload_to_limit": "values written, to the limit of the disk",
    "written_to_limit": "all writes, to that limit",
    "read_to_limit": "all reads, to that limit",
    "elections": "elections",
    "instructions": "instructions of the three nodes per record, thousands",
    "journal_cold": "journal, from the disk, records/s",
    "journal_reads": "read operations for that",
    "journal_warm": "journal, from the page cache, records/s",
    "sealed_cold": "sealed, from the disk, records/s",
    "sealed_reads": "read operations for that",
    "sealed_warm": "sealed, from the page cache, records/s",
    "warm_up": "warm-up, s",
    "measured": "measurement, s",
    "stored": "most data on the disks, GB",
    "memory": "memory of a node, MB",
    "reads": "reads/s",
    "read_cpu": "CPU per read, µs",
    "transactions": "transactions/s",
    "commit_p50": "time to commit, p50, ms",
    "commit_p99": "time to commit, p99, ms",
    "classic": "classic group, records/s",
    "consumer": "`group.protocol=consumer`, records/s",
    "producer_silence": "longest silence of the producer, ms",
    "consumer_silence": "longest silence of the consumer, ms",
    "batch": "records per fetch",
    "unconfirmed": "acceptances that were not confirmed",
    "delivery_pause": "longest pause in deliveries, ms",
    "confirmation_pause": "longest pause in confirmed acceptances, ms",
    "job_seconds": "until all jobs are finished, s",
    "node_kills": "nodes killed",
    "worker_kills": "workers killed",
    "settled": "accepted, confirmed as `settled`",
    "already_finished": "accepted, confirmed as `already-finished`",
    "unanswered": "accepted by a worker that was killed before the response",
    "dead_letters": "dead letters",
    "redeliveries": "repeated deliveries",
    "held": "held for, s",
    "renewals": "renewals",
    "later": "later records accepted meanwhile",
    "later_seconds": "until the last of them, s",
    "cold": "replay, MB/s",
    "fio": "`fio`, MB/s",
    "to_fio": "ratio to `fio`",
    "from_disk": "read from the disk, % of the values",
    "cold_beside": "replay beside a producer, MB/s",
    "quiet_p99": "p99 of the producer alone, ms",
    "beside_p99": "p99 of the producer beside the replay, ms",
    "ready": "until it is ready, s",
    "responding": "until all partitions respond, s",
    "cpu_seconds": "CPU time until then, s",
    "produce_cpu": "CPU per record written, µs",
    "replay_cpu": "CPU per record read, µs",
    "create_cpu": "CPU per partition created, ms",
    "partition_memory": "memory per replica, KB",
    "idle_cpu": "CPU without load, % of a core",
    "created": "until all partitions have a leader, s",
    "many_to_few": "rate with many partitions, to 12",
    "many_rate": "many partitions, records/s",
    "few_rate": "12 partitions, records/s",
    "many_cpu": "many partitions, CPU per record, µs",
    "few_cpu": "12 partitions, CPU per record, µs",
    "many_p99": "many partitions, p99, ms",
    "few_p99": "12 partitions, p99, ms",
    "response": "until the response, ms",
    "cpu_until_idle": "CPU time until the nodes are idle, ms",
    "archive_off": "archive off, MB/s",
    "on_to_off": "rate with the archive on, to off",
    "without_store": "the same without the store's CPU time",
    "with_deferred": "that, with the work after the last acknowledgement",
    "quiet_requests": "requests per day without writes",
    "trickle_requests": "requests per day with a record per partition and minute",
    "bucket_replay": "replay, MB/s",
    "gets": f"{large.PARALLEL_GETS} parallel GETs, MB/s",
    "to_gets": "ratio to the GETs",
    "first_record": "until the first record, ms",
    "join_to_share": "bytes that a fourth node copies, to its local share",
    "restored": "restore, until the first read and write, s",
}
# These describe a run, so they have no ratio.
RUN_FACTS = ("warm_up", "measured", "stored")

REFERENCE = "Sustained loads on the reference deployment"
LOOPBACK = "Sustained load on loopback"
KAFKA_CLIENTS = "Kafka's clients"
OWN_CLIENTS = "Own clients, one partition"
QUEUES = "Queues, one partition"
JOBS = "Queues under faults"
PUSH = "Push delivery"
SCHEMAS = "Schema registry"
LARGE = "Large data and many partitions"
SCALING = "Ten times the load"
COUNTS = "Instructions"
THREADS = "Busiest threads"
ARCHIVE = "Archive"
DRIVEN = "Availability, storage and features"
BUILDS = "The binary of `make build`"
SECTIONS = (REFERENCE, LOOPBACK, KAFKA_CLIENTS, OWN_CLIENTS, QUEUES, JOBS, PUSH, SCHEMAS, LARGE, SCALING, COUNTS, THREADS, ARCHIVE, DRIVEN, BUILDS)


@dataclass(frozen=True)
class Row:
    name: str
    section: str
    # Can contain fields of the options.
    title: str
    load: Callable[[Session, str], loads.Readings]
    # The systems, or the variants of the load, which take turns.
    columns: tuple[str, ...]
    # Those that are shown. Empty means all.
    figures: tuple[str, ...] = ()
    # The set of rows that it belongs to.
    group: str = "short"

    @property
    def is_driven(self) -> bool:
        """Whether the load driver in src/ runs it, and chooses the number of runs."""
        return self.section == DRIVEN

    @property
    def shares_clusters(self) -> bool:
        """Whether it uses the nodes of the previous row."""
        return self.section in (KAFKA_CLIENTS, OWN_CLIENTS, QUEUES, BUILDS)

    @property
    def is_publishable(self) -> bool:
        """Runs of a few seconds end before the journal is full. They can compare two builds, but overstate what a cluster sustains."""
        return not self.shares_clusters


def driven(name: str, title: str, group: str) -> Row:
    return Row(name, DRIVEN, title, partial(driver.scenario, name), ("flotilla",), group=group)


WITH_KAFKA = ("flotilla", "kafka", "baseline")
OWN = ("flotilla", "baseline")
BOTH_BUILDS = ("flotilla", "build")
THROUGHPUT = ("rate", "cpu")
SUSTAINED = ("cpu", "written", "memory", *RUN_FACTS)
ACCEPTED = ("rate", "batch", "cpu")
# Its retention is short enough to delete during the measurement.
BACKLOG = Keyed(partitions=12, rate=10_000, producers=50, pause_seconds=60, retention_bytes=5 * JOURNAL_BYTES // 4)
SCALES = tuple(large_loads.FACTORS)

# The sustained loads come first, while no other nodes run. Memory follows, while the shared nodes are new.
ROWS = (
    Row("keyed-full", REFERENCE, "Java, 1 KiB with keys, 12 partitions, 4,096 in flight",
        partial(sustained.readings, Placement.REFERENCE, Keyed(partitions=12)), WITH_KAFKA, ("rate", "p99", *SUSTAINED), "headline"),
    Row("keyed-10k", REFERENCE, "Java, 1 KiB with keys, 100 partitions, 10,000 records/s and a consumer",
        partial(sustained.readings, Placement.REFERENCE, Keyed(partitions=100, rate=10_000)), WITH_KAFKA,
        ("rate", "p50", "p99", "p999", "read_p50", "read_p99", "read_p999", *SUSTAINED), "headline"),
    Row("backlog", REFERENCE, "Java, 50 producers, 1 KiB with keys, 12 partitions, 10,000 records/s, and a consumer that pauses for a minute",
        partial(sustained.readings, Placement.REFERENCE, BACKLOG), WITH_KAFKA,
        ("rate", "p50", "p99", "p999", "longest", "drain", *SUSTAINED), "trials"),
    Row("limited-disk", REFERENCE, "Own client, 1 KiB, 12 partitions, each disk limited to 125 MB/s and 3,000 operations/s",
        limited_disk.readings, OWN, group="trials"),
    Row("java-1kib", LOOPBACK, "`ProducerPerformance`, 1 KiB, 12 partitions",
        partial(sustained.readings, Placement.LOOPBACK, ProducerPerformance(partitions=12)), WITH_KAFKA, ("rate", *SUSTAINED), "loopback"),
    Row("memory", KAFKA_CLIENTS, "New cluster", loads.new_node_memory, OWN),
    Row("kcat-produce", KAFKA_CLIENTS, "`kcat`, produce 1 KiB", loads.kcat_produce, OWN, THROUGHPUT),
    Row("kcat-replay", KAFKA_CLIENTS, "`kcat`, replay of {replay_megabytes:,} MB", loads.kcat_replay, OWN, THROUGHPUT),
    Row("single", KAFKA_CLIENTS, "librdkafka, one record at a time", partial(loads.or_floor, loads.single), (*OWN, "floor"),
        ("p50", "p99", "paused_p50", "cpu")),
    Row("transactions-1", KAFKA_CLIENTS, "Java, transactions of 10 records in 3 partitions, 1 producer", partial(loads.transactions, 1),
        OWN, group="transactions"),
    Row("transactions-16", KAFKA_CLIENTS, "The same with 16 producers", partial(loads.transactions, 16), OWN, group="transactions"),
    Row("group-restarts", KAFKA_CLIENTS, "50 members of a group restart in turn, 10,000 records/s are possible", loads.group_restarts,
        OWN, group="faults"),
    Row("leader-killed", KAFKA_CLIENTS, "Java, the leader is killed", loads.leader_killed, OWN, group="faults"),
    Row("produce-1kib", OWN_CLIENTS, "Produce 1 KiB, 4,096 in flight", partial(loads.own_produce, 1024, 4_096), (*OWN, "no-sync"),
        THROUGHPUT),
    Row("produce-128b", OWN_CLIENTS, "Produce 128 B, 16,384 in flight", partial(loads.own_produce, 128, 16_384), OWN, THROUGHPUT),
    Row("replay", OWN_CLIENTS, "Replay of {replay_megabytes:,} MB", loads.own_replay, OWN, THROUGHPUT),
    Row("one-at-a-time", OWN_CLIENTS, "One record of 1 KiB at a time", partial(loads.or_floor, partial(loads.own_produce, 1024, 1)),
        (*OWN, "floor"), ("p50", "p99", "cpu")),
    Row("build-produce", BUILDS, "Produce 1 KiB, 4,096 in flight", partial(loads.own_produce, 1024, 4_096), BOTH_BUILDS, THROUGHPUT,
        "build"),
    Row("build-replay", BUILDS, "Replay of {replay_megabytes:,} MB", loads.own_replay, BOTH_BUILDS, THROUGHPUT, "build"),
    Row("build-one-at-a-time", BUILDS, "One record of 1 KiB at a time", partial(loads.own_produce, 1024, 1), BOTH_BUILDS,
        ("p50", "p99", "cpu"), "build"),
    Row("share-500", QUEUES, "Java's share consumer, 4 workers, 500 records at a time", partial(queues.share_group, 4, 500),
        OWN, (*ACCEPTED, "unconfirmed"), "queues"),
    Row("share-1", QUEUES, "Java's share consumer, 16 workers, one record at a time", partial(queues.share_group, 16, 1),
        OWN, (*ACCEPTED, "unconfirmed"), "queues"),
    Row("share-failover", QUEUES, "Java's share consumer, the node that delivers is killed", queues.share_failover, OWN, group="queues"),
    Row("pull-500", QUEUES, "Go, 4 workers, 500 records at a time", partial(queues.own_workers, 4, 500), OWN, ACCEPTED, "queues"),
    Row("pull-1", QUEUES, "Go, 16 workers, one record at a time", partial(queues.own_workers, 16, 1), OWN, ACCEPTED, "queues"),
    Row("validated-avro", KAFKA_CLIENTS, "Java, orders in Avro, of which Flotilla validates every byte", validation.validated_produce,
        OWN, THROUGHPUT, "schemas"),
    Row("create-1", KAFKA_CLIENTS, "Create a topic with 4 partitions", partial(topics.creation, 1), OWN, group="topics"),
    Row("create-100", KAFKA_CLIENTS, "Create 100 such topics in one request", partial(topics.creation, 100), OWN, group="topics"),
    Row("keyed-jobs", JOBS, "16 workers take {jobs:,} jobs in the order of their keys, while nodes and workers are killed",
        jobs.keyed_jobs, ("flotilla",), group="jobs"),
    Row("held-record", JOBS, "One record is held for {hold_seconds:,} s, with {jobs:,} behind it", jobs.held_record, ("flotilla",),
        group="jobs"),
    Row("push-rate", PUSH, "Push {push_records:,} records of 1 KiB to one endpoint", queues.push_rate, ("flotilla", "baseline"),
        THROUGHPUT, "features"),
    Row("schema-reads", SCHEMAS, "Read schemas by id from one node, on 16 connections", schemas.reads_by_id, ("flotilla",),
        ("reads", "read_cpu", "memory"), "schemas"),
    Row("cold-replay", LARGE, "Replay of {cold_megabytes:,} MB from a cold page cache", large_loads.cold_replay, ("flotilla",),
        ("cold", "fio", "to_fio", "from_disk", "cpu", "cold_beside", "quiet_p99", "beside_p99"), "large"),
    Row("small-replay", LARGE, "`kcat`, replay of 400,000 batches of one record from 300 partitions of one node", small_batches.replay, OWN,
        group="large"),
    Row("large-start", LARGE, "Start of a node with {start_megabytes:,} MB", large_loads.large_start, ("flotilla",), group="large"),
    Row("partitions", LARGE, "Produce 1 KiB to {many_partitions:,} partitions", large_loads.many_partitions, ("flotilla",), group="large"),
    Row("idle-replicas", LARGE, "{idle_replicas:,} idle replicas on each node", large_loads.idle_replicas, ("flotilla",), group="large"),
    Row("scale-data", SCALING, "{scale_megabytes:,} MB of data", large_loads.scale_data, SCALES, group="large"),
    Row("scale-partitions", SCALING, "{scale_partitions:,} partitions", large_loads.scale_partitions, SCALES, group="large"),
    Row("scale-consumers", SCALING, "{scale_consumers:,} consumers at once", large_loads.scale_consumers, SCALES, group="large"),
    Row("instructions", COUNTS, "librdkafka, one record at a time", instructions.one_at_a_time, OWN, group="counts"),
    Row("threads", THREADS, "% of the CPU time of a node", large_loads.threads, large_loads.THREAD_LOADS, group="large"),
    Row("archive-produce", ARCHIVE, "Produce {archive_produce_megabytes:,} MB", produce.on_and_off, ("flotilla",), group="archive"),
    Row("archive-requests", ARCHIVE, "{archive_quiet_partitions:,} quiet partitions", quiet.requests, ("flotilla",), group="archive"),
    Row("archive-replay", ARCHIVE, "Replay of {archive_megabytes:,} MB from the bucket", large.replay, ("flotilla",), group="archive"),
    Row("archive-growth", ARCHIVE, "{archive_megabytes:,} MB archived, then {archive_local_megabytes:,} MB local", large.growth,
        ("flotilla",), group="archive"),
    driven("failover", "A leader's node is killed or paused", "availability"),
    driven("leadership-move", "Planned leadership transfers", "availability"),
    driven("grow", "A fourth node joins under load", "availability"),
    driven("tail", "A consumer at the end of the log, beside a replay", "availability"),
    driven("engine", "CPU time of the journal, and of a plain RocksDB", "storage"),
    driven("write-amplification", "Bytes written for each byte accepted", "storage"),
    driven("compaction", "Compaction of a topic", "storage"),
    driven("backup", "Backup and restore, to `cp` and `sync`", "storage"),
    driven("push", "Push delivery", "features"),
    driven("scheduled", "Delay of scheduled messages", "features"),
    driven("registry", "Expiry of a lease in the service registry", "features"),
    driven("monitoring", "Cost of monitoring", "features"),
    driven("idle-groups", "Cost of abandoned consumer groups", "features"),
    driven("capture", "Change capture, beside `pg_recvlogical` and Debezium", "postgres"),
    driven("capture-avro", "Change capture as Avro, beside JSON", "postgres"),
    driven("capture-copy", "Initial copy while its node is killed", "postgres"),
    driven("capture-comparison", "Load of an automatic comparison on PostgreSQL", "postgres"),
    driven("capture-idle", "Log that PostgreSQL keeps for an idle database", "postgres"),
)
