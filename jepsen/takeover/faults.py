"""The second fault of a takeover."""
import random
import subprocess
import time
from dataclasses import dataclass

from benches.archive.bucket import Bucket

from .site import PRIMARY, STANDBY, Cluster, Site

NODE_FAULTS = ("dead standby node", "killed standby node", "dead primary node", "killed primary node")
OTHER_FAULTS = ("damaged object", "missing object", "store refuses the standby", "store refuses the primary", "store refuses both", "killed command")
# A failover has no primary whose nodes could fail.
TAKEOVERS = [(True, fault) for fault in NODE_FAULTS + OTHER_FAULTS] + [(False, fault) for fault in NODE_FAULTS[:2] + OTHER_FAULTS]
REFUSAL_SECONDS = (2, 25)
DELAY_SECONDS_MAX = 0.3


@dataclass
class Fault:
    name: str
    chance: random.Random
    site: Site
    archive_name: str
    primary: Cluster
    standby: Cluster

    def before_command(self) -> None:
        if self.name.startswith("dead"):
            self._kill_node()
        elif self.name.endswith("object"):
            self._spoil_object()

    def during_command(self, command: subprocess.Popen[str]) -> str:
        """Strikes shortly after one of the steps that the command prints. Returns when the fault is over, with what was printed."""
        if self.name.startswith("dead") or self.name.endswith("object"):
            return ""
        assert command.stdout
        printed = "".join(command.stdout.readline() for _ in range(self.chance.randrange(5)))
        time.sleep(self.chance.uniform(0, DELAY_SECONDS_MAX))
        if self.name == "killed command":
            command.kill()
        elif self.name.startswith("killed"):
            self._kill_node()
        else:
            self._refuse([side for side in (PRIMARY, STANDBY) if side in self.name or "both" in self.name])
        return printed

    def _kill_node(self) -> None:
        """Half of the time the leader of the metadata, which runs the takeover. The node stays down."""
        cluster = self.primary if PRIMARY in self.name else self.standby
        leader = cluster.archive().get("node")
        other = self.chance.choice(cluster.deployment.nodes)
        victim = cluster.deployment.nodes[leader - 1] if leader and self.chance.random() < 0.5 else other
        victim.kill()

    def _spoil_object(self) -> None:
        with Bucket(self.site.store.address) as bucket:
            large = sorted(bucket.keys(f"{self.archive_name}/records/"))
            newest_shared = sorted(bucket.keys(f"{self.archive_name}/packs/"))[-1:]
            key = self.chance.choice(self.chance.choice([large, large, newest_shared]))
            if self.name == "missing object":
                bucket.delete(key)
                return
            content = bytearray(bucket.request("GET", key).read())
            content[self.chance.randrange(len(content))] ^= 1 << self.chance.randrange(8)
            bucket.request("PUT", key, body=bytes(content)).read()

    def _refuse(self, sides: list[str]) -> None:
        for side in sides:
            self.site.set_store(side, responds=False)
        time.sleep(self.chance.uniform(*REFUSAL_SECONDS))
        for side in sides:
            self.site.set_store(side, responds=True)
