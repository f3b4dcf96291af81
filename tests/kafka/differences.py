#!/usr/bin/env python3
"""Sends the same raw requests to two brokers, and prints the fields in which their responses differ.

Usage: differences.py KAFKA_CLIENTS_JAR HOST:PORT HOST:PORT

Each broker must be a cluster of one node with id 1, without authentication. The jar of Kafka's Java client has the definitions of
the messages. docs/kafka.md explains the differences that remain.
"""

import io
import json
import re
import socket
import struct
import sys
import time
import uuid
import zipfile
from collections.abc import Iterator
from typing import Any

Fields = dict[str, Any]
Case = tuple[str, str, int, Fields]

NUMBERS = {"bool": "?", "int8": "b", "int16": "h", "uint16": "H", "int32": "i", "int64": "q", "float64": "d"}
# These fields differ between any two clusters, or are only for people.
IGNORED = re.compile("ErrorMessage|TopicId|ClusterId|Host|Port|MemberId|Leader$|LeaderEpoch|Documentation|Records|ProducerId")
# The leader or the coordinator is not ready yet.
RETRIED = re.compile(r"'ErrorCode': (5|6|14|15|16)\b")
RESPONSE_SECONDS = 25


def has(versions: str, version: int) -> bool:
    if versions == "none":
        return False
    first, _, last = versions.rstrip("+").partition("-")
    return int(first) <= version and (versions.endswith("+") or version <= int(last or first))


def varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + varint(value >> 7)


def read_varint(source: io.BytesIO) -> int:
    byte = source.read(1)[0]
    return byte if byte < 0x80 else byte & 0x7F | read_varint(source) << 7


class Message:
    """One version of a request or a response. Tagged fields are not written, and are skipped."""

    def __init__(self, jar: zipfile.ZipFile, name: str, version: int) -> None:
        text = jar.read(f"common/message/{name}.json").decode()
        self.definition: Fields = json.loads(re.sub(r"(?m)^\s*//.*$", "", text))
        self.version = version
        self.is_flexible = has(self.definition["flexibleVersions"], version)

    def fields_of(self, field: Fields) -> list[Fields]:
        common = (one for one in self.definition.get("commonStructs", []) if one["name"] == field["type"].lstrip("[]"))
        fields = field.get("fields") or next(common)["fields"]
        return [one for one in fields if has(one["versions"], self.version) and not has(one.get("taggedVersions", "none"), self.version)]

    def length(self, value: Any, form: str) -> bytes:
        length = -1 if value is None else len(value)
        return varint(length + 1) if self.is_flexible else struct.pack(form, length)

    def write(self, field: Fields, kind: str, value: Any) -> bytes:
        if kind in NUMBERS:
            return struct.pack(">" + NUMBERS[kind], value)
        if kind == "uuid":
            return bytes(16)
        if kind in ("string", "bytes", "records"):
            data: bytes | None = value.encode() if isinstance(value, str) else value
            return self.length(data, ">h" if kind == "string" else ">i") + (data or b"")
        if kind.startswith("[]"):
            return self.length(value, ">i") + b"".join(self.write(field, kind[2:], item) for item in value or [])
        if value is None:
            return b"\xff"
        parts = (self.write(one, one["type"], value.get(one["name"], default_of(one))) for one in self.fields_of(field))
        return b"\1" * self.is_nullable_structure(field) + b"".join(parts) + b"\0" * self.is_flexible

    def is_nullable_structure(self, field: Fields) -> bool:
        return not field["type"].startswith("[]") and has(field.get("nullableVersions", "none"), self.version)

    def read(self, field: Fields, kind: str, source: io.BytesIO) -> Any:
        if kind in NUMBERS:
            form = ">" + NUMBERS[kind]
            return struct.unpack(form, source.read(struct.calcsize(form)))[0]
        if kind == "uuid":
            return source.read(16)
        if kind in ("string", "bytes", "records") or kind.startswith("[]"):
            length = read_varint(source) - 1 if self.is_flexible else self.read(field, "int16" if kind == "string" else "int32", source)
            if length < 0:
                return None
            return [self.read(field, kind[2:], source) for _ in range(length)] if kind.startswith("[]") else source.read(length)
        if self.is_nullable_structure(field) and source.read(1) == b"\xff":
            return None
        structure = {one["name"]: self.read(one, one["type"], source) for one in self.fields_of(field)}
        for _ in range(read_varint(source) if self.is_flexible else 0):
            read_varint(source)
            source.read(read_varint(source))
        return structure


def default_of(field: Fields) -> Any:
    default = str(field.get("default", "")).lower()
    if default == "null":
        return None
    if field["type"] in NUMBERS:
        return default == "true" if field["type"] == "bool" else int(default or "0", 0)
    return ""


def ask(jar: zipfile.ZipFile, address: str, name: str, version: int, fields: Fields) -> Any:
    request, response = Message(jar, f"{name}Request", version), Message(jar, f"{name}Response", version)
    header = struct.pack(">hhih", request.definition["apiKey"], version, 1, 0) + b"\0" * request.is_flexible
    frame = header + request.write(request.definition, "request", fields)
    host, port = address.rsplit(":", 1)
    for _ in range(50):
        with socket.create_connection((host, int(port)), RESPONSE_SECONDS) as connection:
            connection.sendall(struct.pack(">i", len(frame)) + frame)
            stream = connection.makefile("rb")
            try:
                size = stream.read(4)
            except TimeoutError:
                return "no response"
            if not size:
                return "the connection is closed"
            body = stream.read(int.from_bytes(size))[5 if response.is_flexible and name != "ApiVersions" else 4 :]
        decoded = response.read(response.definition, "response", io.BytesIO(body))
        if not RETRIED.search(repr(decoded)):
            break
        time.sleep(0.2)
    return decoded


def differences(path: str, first: Any, second: Any) -> Iterator[str]:
    if isinstance(first, dict) and isinstance(second, dict):
        for name in first:
            if not IGNORED.search(name):
                yield from differences(f"{path}.{name}", first[name], second[name])
    elif isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
        for pair in zip(sorted(first, key=label), sorted(second, key=label), strict=True):
            yield from differences(f"{path}[{label(pair[0])}]", *pair)
    elif first != second:
        yield f"{path}: {repr(first)[:100]} | {repr(second)[:100]}"


def label(item: Any) -> str:
    name = item.get("Name", item.get("PartitionIndex")) if isinstance(item, dict) else None
    return "" if name is None else repr(name).lstrip("b")[:40]


def topic_cases(topic: str) -> Iterator[Case]:
    def create(name: str, times: int = 1, **fields: Any) -> Fields:
        return {"timeoutMs": 20_000, "Topics": [{"Name": name, "NumPartitions": 1, "ReplicationFactor": 1, **fields}] * times}

    def alter(name: str, operation: int, value: str | None, times: int = 1) -> Fields:
        setting = {"Name": name, "ConfigOperation": operation, "Value": value}
        return {"Resources": [{"ResourceType": 2, "ResourceName": topic, "Configs": [setting] * times}]}

    def grow(name: str, count: int) -> Fields:
        return {"TimeoutMs": 20_000, "Topics": [{"Name": name, "Count": count, "Assignments": None}]}

    other = f"{topic}-other"
    chosen = {"NumPartitions": -1, "ReplicationFactor": -1, "Assignments": [{"PartitionIndex": 1, "BrokerIds": [1]}]}
    yield "create", "CreateTopics", 4, create(topic)
    yield "create twice", "CreateTopics", 7, create(other, 2)
    yield "create without partitions", "CreateTopics", 7, create(other, NumPartitions=0)
    yield "create with a gap", "CreateTopics", 7, create(other, 1, **chosen)
    yield "validate too many replicas", "CreateTopics", 4, {**create(other, ReplicationFactor=2), "validateOnly": True}
    yield "shrink", "CreatePartitions", 3, grow(topic, 1)
    for name in (other, "in valid"):
        yield f"extend {name[-5:]}", "CreatePartitions", 3, grow(name, 2)
        yield f"delete {name[-5:]}", "DeleteTopics", 6, {"TimeoutMs": 20_000, "Topics": [{"Name": name}]}
        yield f"settings of {name[-5:]}", "DescribeConfigs", 4, {"Resources": [{"ResourceType": 2, "ResourceName": name}]}
        yield f"describe {name[-5:]}", "Metadata", 12, {"Topics": [{"Name": name}], "AllowAutoTopicCreation": False}
        yield f"partitions of {name[-5:]}", "DescribeTopicPartitions", 0, {"Topics": [{"Name": name}]}
    yield "set", "IncrementalAlterConfigs", 1, alter("retention.bytes", 0, "100000")
    yield "set null", "IncrementalAlterConfigs", 1, alter("segment.ms", 0, None)
    yield "set twice", "IncrementalAlterConfigs", 1, alter("segment.ms", 1, None, 2)
    yield "append to a number", "IncrementalAlterConfigs", 1, alter("retention.ms", 2, "1")
    resource = {"ResourceType": 2, "ResourceName": topic, "ConfigurationKeys": None}
    yield "settings", "DescribeConfigs", 4, {"Resources": [resource], "IncludeSynonyms": True}
    yield "operations", "Metadata", 10, {"Topics": [{"Name": topic}], "IncludeTopicAuthorizedOperations": True}
    yield "partitions", "DescribeTopicPartitions", 0, {"Topics": [{"Name": topic}]}
    for kind in (1, 2, 3):
        yield f"endpoint type {kind}", "DescribeCluster", 2, {"EndpointType": kind, "IncludeClusterAuthorizedOperations": True}


def record_cases(topic: str) -> Iterator[Case]:
    for version, timestamp in [(11, -special) for special in range(1, 8)] + [(11, 0), (6, -3)]:
        partitions = [{"Timestamp": timestamp}]
        yield f"timestamp {timestamp}", "ListOffsets", version, {"ReplicaId": -1, "Topics": [{"Name": topic, "Partitions": partitions}]}
    for index, offset in [(0, -1), (0, -2), (0, 5), (9, 0)]:
        wanted = [{"Name": topic, "Partitions": [{"PartitionIndex": index, "Offset": offset}]}]
        yield f"delete {index} before {offset}", "DeleteRecords", 2, {"Topics": wanted, "TimeoutMs": 5_000}
        wanted = [{"Topic": topic, "Partitions": [{"Partition": index, "FetchOffset": offset, "PartitionMaxBytes": 100}]}]
        yield f"fetch {index} from {offset}", "Fetch", 12, {"Topics": wanted}
    for acks, records in [(2, b""), (1, b""), (1, None), (1, b"short")]:
        data = [{"Name": topic, "PartitionData": [{"Records": records}]}]
        yield f"produce {records!r} with acks {acks}", "Produce", 9, {"Acks": acks, "TopicData": data}


def group_cases(topic: str) -> Iterator[Case]:
    committed = [{"Name": topic, "Partitions": [{"CommittedOffset": 3, "CommittedMetadata": b"\xff"}, {"PartitionIndex": 9}]}]
    for kind, group in [("unknown", f"{topic}-none"), ("long", topic + "я" * 200), ("empty", "")]:
        yield f"find {kind}", "FindCoordinator", 4, {"CoordinatorKeys": [group]}
        if kind != "unknown":
            yield f"commit {kind}", "OffsetCommit", 8, {"GroupId": group, "Topics": committed}
        for version in (8, 9):
            claim = {"GroupId": group, "MemberId": "m", "GenerationIdOrMemberEpoch": 1}
            yield f"commit as a stranger {kind}", "OffsetCommit", version, {**claim, "Topics": committed}
        yield f"offsets {kind}", "OffsetFetch", 7, {"GroupId": group, "Topics": [{"Name": topic, "PartitionIndexes": [0, 9]}]}
        for version in (5, 6):
            yield f"describe {kind}", "DescribeGroups", version, {"Groups": [group], "IncludeAuthorizedOperations": True}
        yield f"describe {kind}", "ConsumerGroupDescribe", 1, {"GroupIds": [group]}
        for name in ("Heartbeat", "SyncGroup"):
            yield f"stranger {kind}", name, 4, {"GroupId": group, "MemberId": "m", "GenerationId": 1}
        yield f"stranger {kind}", "LeaveGroup", 4, {"GroupId": group, "Members": [{"MemberId": "m"}]}
        yield f"stranger {kind}", "ConsumerGroupHeartbeat", 1, {"GroupId": group, "MemberId": "m", "MemberEpoch": 1}
        joining = {"GroupId": group, "SessionTimeoutMs": 10_000, "ProtocolType": "consumer", "Protocols": [{"Name": "range"}]}
        yield f"stranger {kind}", "JoinGroup", 9, {**joining, "MemberId": "m"}
        yield f"delete offsets {kind}", "OffsetDelete", 0, {"GroupId": group, "Topics": [{"Name": topic, "Partitions": [{}]}]}
        yield f"delete {kind}", "DeleteGroups", 2, {"GroupsNames": [group]}
    member = {"GroupId": topic, "MemberId": "m", "RebalanceTimeoutMs": 1_000, "TopicPartitions": []}
    yield "bad pattern", "ConsumerGroupHeartbeat", 1, {**member, "SubscribedTopicRegex": "("}
    yield "no subscription", "ConsumerGroupHeartbeat", 1, member
    yield "bad epoch", "ConsumerGroupHeartbeat", 1, {**member, "MemberEpoch": -3}


def main() -> int:
    if len(sys.argv) != 4:
        print(__doc__, file=sys.stderr)
        return 2
    jar, topic, count = zipfile.ZipFile(sys.argv[1]), f"differences-{uuid.uuid4()}", 0
    for title, name, version, fields in [*topic_cases(topic), *record_cases(topic), *group_cases(topic)]:
        first, second = (ask(jar, address, name, version, fields) for address in sys.argv[2:])
        for difference in differences("", first, second):
            print(f"{name} {version}, {title}: {difference}".replace(topic, "TOPIC"))
            count += 1
    print(f"{count} differences")
    return int(count > 0)


if __name__ == "__main__":
    sys.exit(main())
