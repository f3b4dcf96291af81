"""Generates ACLs and filters."""

from enum import IntEnum
from random import Random
from typing import NamedTuple

from tests.kafka.differences import Fields

from .callers import ADDRESSES, CALLERS
from .cluster import Route

Resource = IntEnum("Resource", "ANY TOPIC GROUP CLUSTER TRANSACTION DELEGATION_TOKEN USER")
Pattern = IntEnum("Pattern", "ANY MATCH LITERAL PREFIXED")
Permission = IntEnum("Permission", "ANY DENY ALLOW")
Operation = IntEnum("Operation", "ANY ALL READ WRITE CREATE DELETE ALTER DESCRIBE CLUSTER_ACTION DESCRIBE_CONFIGS ALTER_CONFIGS "
                                 "IDEMPOTENT_WRITE CREATE_TOKENS DESCRIBE_TOKENS TWO_PHASE_COMMIT")

CLUSTER_NAME = "kafka-cluster"
HOSTS = [*ADDRESSES, "127.0.0.0/30", "127.0.0.2/31", "127.0.0.17/28", "0.0.0.0/0", "::1", "::/0", "localhost", "127.0.0.*"]
INVALID_HOSTS = ["", "127.0.0.0/33"]


class Acl(NamedTuple):
    """An ACL, or a filter, in which None matches all."""

    permission: Permission
    principal: str | None
    host: str | None
    operation: Operation
    resource: Resource
    pattern: Pattern
    name: str | None

    @staticmethod
    def parse(entry: Fields) -> "Acl":
        return Acl(Permission(entry["PermissionType"]), entry["Principal"], entry["Host"], Operation(entry["Operation"]),
                   Resource(entry["ResourceType"]), Pattern(entry["PatternType"]), entry["ResourceName"])

    def creation(self) -> Fields:
        return {"PermissionType": self.permission, "Principal": self.principal, "Host": self.host, "Operation": self.operation,
                "ResourceType": self.resource, "ResourcePatternType": self.pattern, "ResourceName": self.name}

    def filter(self) -> Fields:
        return {"PermissionType": self.permission, "PrincipalFilter": self.principal, "HostFilter": self.host, "Operation": self.operation,
                "ResourceTypeFilter": self.resource, "PatternTypeFilter": self.pattern, "ResourceNameFilter": self.name}

    def __str__(self) -> str:
        return " ".join(part.name if isinstance(part, IntEnum) else repr(part) for part in self)


EVERY_ACL = Acl(Permission.ANY, None, None, Operation.ANY, Resource.ANY, Pattern.ANY, None)


def acl_near(random: Random, route: Route, operation: Operation, resource: Resource, name: str) -> Acl:
    """An allowance that usually covers the access, and otherwise misses it narrowly or is invalid."""
    caller = route.caller
    similar = [f"Group:{caller.name}", f"User:{caller.name.swapcase()}", f"{caller.principal[:8]}*", "User:CN=billing", caller.name]
    [principal] = random.choices([caller.principal, "User:*", random.choice(CALLERS).principal, random.choice(similar)], [78, 12, 7, 3])
    [host] = random.choices(["*", route.address, random.choice(HOSTS), random.choice(INVALID_HOSTS)], [75, 12, 12, 1])
    [operation] = random.choices([operation, Operation.ALL, random.choice(list(Operation)[1:])], [70, 10, 20])
    prefix = name[: random.randint(1, len(name))]
    misses = [(Pattern.LITERAL, prefix), (Pattern.LITERAL, f"{prefix}*"), (Pattern.PREFIXED, "*"), (Pattern.PREFIXED, f"{name}."),
              (Pattern.LITERAL, name.upper()), (Pattern.PREFIXED, "shop_"), (Pattern.PREFIXED, "{name}"), (Pattern.LITERAL, "")]
    patterns = [(Pattern.LITERAL, name), (Pattern.PREFIXED, name), (Pattern.PREFIXED, prefix), (Pattern.LITERAL, "*"), random.choice(misses)]
    [(pattern, name)] = random.choices(patterns, [92, 5, 1, 1, 1] if resource == Resource.CLUSTER else [40, 5, 30, 17, 8])
    if random.random() < 0.03:
        resource = random.choice(list(Resource)[1:])
    return Acl(Permission.ALLOW, principal, host, operation, resource, pattern, name)


def filter_near(random: Random, acls: list[Acl]) -> Acl:
    """Each field is open, or is that of one of two ACLs."""
    choices = zip(EVERY_ACL, random.choice(acls), random.choice(acls), strict=True)
    mixed = Acl._make(random.choices(values, [5, 4, 1])[0] for values in choices)
    if random.random() < 0.3:
        return mixed._replace(pattern=Pattern.MATCH, name=random.choice([mixed.name, "orders.eu", "shop:billing"]))
    return mixed
