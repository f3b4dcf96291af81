"""NATS JetStream on the hosts, ports and certificates of a deployment whose own nodes never start."""
import json
import secrets

from tests.deployment import TEAM, Deployment, Node

from ..comparison import tools


def start(deployment: Deployment) -> None:
    if key_file := deployment.team.key_file:
        key_file.write_text(secrets.token_hex(16))
    for node in deployment.nodes:
        file = deployment.directory / f"node-{node.number}.conf"
        file.write_text(json.dumps(settings(deployment, node), indent=2))
        node.host.start([tools.nats(), "--config", file], node.log, memory_bytes=deployment.options.memory_bytes)
    deployment.wait_until("all servers of NATS know their leader", lambda: all(map(knows_leader, deployment.nodes)))


def knows_leader(node: Node) -> bool:
    log = node.log.read_text()
    return "new metadata leader" in log or "Self is new JetStream cluster metadata leader" in log


def settings(deployment: Deployment, node: Node) -> dict[str, object]:
    routes = [f"nats://{peer.address('peer')}" for peer in deployment.nodes]
    cluster: dict[str, object] = {"name": "compared", "listen": node.address("peer"), "routes": routes}
    server: dict[str, object] = {"server_name": str(node.number), "listen": node.address("client"), "cluster": cluster,
                                 "jetstream": {"store_dir": str(node.data)}}
    if deployment.options.tls:
        certificates = deployment.certificates
        server["tls"] = cluster["tls"] = {"ca_file": str(certificates.ca_file), "key_file": str(certificates.key_file(node.number)),
                                          "cert_file": str(certificates.certificate_file(node.number))}
    if deployment.options.auth:
        server["authorization"] = {"users": [{"user": TEAM, "password": deployment.team.key()}]}
    return server
