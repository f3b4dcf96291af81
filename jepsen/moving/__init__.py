"""Moves a cluster of Kafka that is in use into the reference deployment, with `flotilla import kafka`.

    schedule -> source, writing, applications, command
        +-----> reading -> checker

The command, a node and a broker get SIGKILL during the copy, and the command again during the finish. librdkafka then reads all records
from both sides. A consumer group, Kafka Streams and a sink of Kafka Connect stop in Kafka with a backlog, and continue in Flotilla.
tests/kafka_import has the ACLs, the quotas and the bad sources.
"""
