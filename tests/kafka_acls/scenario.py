"""Generates a set of ACLs with its requests, and plays it in one cluster."""

from dataclasses import dataclass, replace
from random import Random

from .acls import (
    CLUSTER_NAME,
    Acl,
    Operation,
    Pattern,
    Permission,
    Resource,
    acl_near,
    filter_near,
)
from .callers import ADDRESSES, CALLERS
from .case import Case, Kind, Run
from .cluster import Route, SetupError
from .connection import AuthenticationError
from .fixture import Fixture
from .kinds import delete_by_filter, describe_by_filter
from .verdict import Verdict

REQUESTS_PER_SET = 8
COMMON_OPERATIONS = [Operation.DESCRIBE, Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER, Operation.ALTER_CONFIGS]


@dataclass(frozen=True)
class Scenario:
    seed: int
    acls: list[Acl]
    cases: list[Case]

    def play(self, fixture: Fixture) -> list[Verdict]:
        """The verdict on the ACLs themselves, and then one for each case."""
        fixture.keep_members()
        verdicts = [fixture.install(self.acls)]
        for case in self.cases:
            run = Run(fixture, case)
            try:
                case.kind.send(run)
            except (OSError, AuthenticationError, SetupError) as error:
                # With the name of the cluster, two failures are never equal.
                run.verdict.facts.add(f"no verdict from {fixture.cluster.name}: {error!r}")
            verdicts.append(run.verdict)
        return verdicts

    def steps(self) -> list["Scenario"]:
        """For each verdict of `play`, the shortest scenario that ends with it."""
        return [replace(self, cases=[]), *(replace(self, cases=[case]) for case in self.cases)]

    @property
    def kind_name(self) -> str:
        return self.cases[-1].kind.send.__name__ if self.cases else "validate_acls"


def generate(seed: int, kinds: list[Kind]) -> Scenario:
    random = Random(seed)
    routes = [Route(random.choice(CALLERS), random.choice(ADDRESSES)) for _ in range(3)]
    cases = []
    for kind in random.choices(kinds, [kind.weight for kind in kinds], k=REQUESTS_PER_SET):
        topics = tuple(dict.fromkeys(random.choices(kind.topics, k=random.randint(1, 2))))
        cases.append(Case(kind, random.choice(routes), topics, random.choice(kind.groups), random.choice(kind.transactions),
                          random.getrandbits(32)))
    acls = [acl for case in cases for acl in acls_for(random, case)]
    random.shuffle(acls)
    if acls:
        for send in (describe_by_filter, delete_by_filter):
            cases.append(replace(cases[0], kind=Kind(send), filters=(filter_near(random, acls), filter_near(random, acls))))
    return Scenario(seed, acls, cases)


def acls_for(random: Random, case: Case) -> list[Acl]:
    names = {"TOPIC": case.topics, "GROUP": (case.group,), "TRANSACTION": (case.transaction,), "CLUSTER": (CLUSTER_NAME,)}
    accesses = [access.split(":") for access in case.kind.accesses.split()]
    # Otherwise, a request that needs several accesses would rarely have all.
    is_exact = len(accesses) > 1 and "CLUSTER" not in case.kind.accesses and random.random() < 0.3
    acls = []
    for operation, resource in accesses:
        # Beside other accesses, that to the cluster is usually an alternative, which would decide most verdicts.
        probability = 0.35 if resource == "CLUSTER" and len(accesses) > 1 else 0.9
        for name in names[resource]:
            if is_exact:
                principal = case.route.caller.principal
                acls.append(Acl(Permission.ALLOW, principal, "*", Operation[operation], Resource[resource], Pattern.LITERAL, name))
            elif random.random() < probability:
                acls.append(acl_near(random, case.route, Operation[operation], Resource[resource], name))
            if random.random() < 0.3:
                related = random.choice([Operation[operation], random.choice(COMMON_OPERATIONS), random.choice(COMMON_OPERATIONS)])
                acl = acl_near(random, case.route, related, Resource[resource], name)
                acls.append(acl._replace(permission=Permission.DENY) if random.random() < 0.7 else acl)
    return acls
