"""Starts Kafka, Flotilla and an issuer of tokens on loopback."""

import base64
import json
import socket
import ssl
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

from benches.comparison.tools import LOG_LEVEL, java

from .callers import ADMINISTRATOR, CALLERS, CERTIFICATE, PASSWORD, PROBE, Caller
from .cluster import Cluster, Login, SetupError, attempts

INTERNAL_PORT, SASL_PORT, SSL_PORT, CONTROLLER_PORT, ISSUER_PORT = range(29192, 29197)
NODE_PORT = 29400
NODE_KAFKA_PORT = 29492
ISSUER = f"http://127.0.0.1:{ISSUER_PORT}"
START_SECONDS = 240
DAY_MS = 86_400_000
CERTIFICATES = "flotilla/certs"


class Servers(ExitStack):
    def __init__(self, directory: Path, binary: Path) -> None:
        super().__init__()
        self.directory = directory
        self.binary = str(binary.resolve())

    def start(self, node_count: int, settings: list[str]) -> list[Cluster]:
        self._run(self.binary, "cert", "dev", f"--dir={CERTIFICATES}", f"--nodes={node_count}")
        contexts = {caller: self._tls(caller) for caller in (ADMINISTRATOR, PROBE, *CALLERS)}
        self._start_issuer()
        flotilla = self._start_flotilla(contexts, node_count, settings)
        return [self._start_kafka(contexts), flotilla]

    def _start_kafka(self, contexts: dict[Caller, ssl.SSLContext]) -> Cluster:
        module = "org.apache.kafka.common.security"
        ports = {"PLAINTEXT": INTERNAL_PORT, "SASL_PLAINTEXT": SASL_PORT, "SSL": SSL_PORT, "CONTROLLER": CONTROLLER_PORT}
        users = " ".join(f'user_{caller.name}="{PASSWORD}"' for caller in contexts if caller.method == "PLAIN")
        (self.directory / "broker.pem").write_bytes(self._certificate("CN=localhost", "-addext", "subjectAltName=DNS:localhost"))
        (self.directory / "kafka.properties").write_text(f"""
            process.roles=broker,controller
            node.id=1
            controller.quorum.voters=1@127.0.0.1:{CONTROLLER_PORT}
            controller.listener.names=CONTROLLER
            listeners={",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items())}
            listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT
            log.dirs=kafka
            log.cleaner.dedupe.buffer.size=4000000
            num.network.threads=1
            broker.session.timeout.ms=60000
            controller.quorum.append.linger.ms=0
            group.coordinator.append.linger.ms=0
            share.coordinator.append.linger.ms=0
            group.initial.rebalance.delay.ms=0
            offsets.topic.replication.factor=1
            offsets.topic.num.partitions=1
            transaction.max.timeout.ms={DAY_MS}
            transaction.state.log.replication.factor=1
            transaction.state.log.min.isr=1
            transaction.state.log.num.partitions=1
            share.coordinator.state.topic.replication.factor=1
            share.coordinator.state.topic.min.isr=1
            share.coordinator.state.topic.num.partitions=1
            authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
            super.users=User:ANONYMOUS;{ADMINISTRATOR.principal}
            ssl.keystore.type=PEM
            ssl.keystore.location=broker.pem
            ssl.truststore.type=PEM
            ssl.truststore.location={CERTIFICATES}/ca.pem
            ssl.client.auth=required
            sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER
            listener.name.sasl_plaintext.plain.sasl.jaas.config={module}.plain.PlainLoginModule required {users};
            listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config={module}.scram.ScramLoginModule required;
            listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config={module}.scram.ScramLoginModule required;
            listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config={module}.oauthbearer.OAuthBearerLoginModule required;
        """)
        command = [*java(), "-XX:TieredStopAtLevel=1", f"{LOG_LEVEL}=warn"]
        self._run(*command, "kafka.tools.StorageTool", "format", "-t", "YWNscy1saWtlLWthZmthcw", "-c", "kafka.properties")
        process = self._spawn("kafka", [SASL_PORT, SSL_PORT], *command, "kafka.Kafka", "kafka.properties")
        self.callback(process.kill)
        logins = {}
        for caller, context in contexts.items():
            # Kafka's default validator takes tokens without a signature.
            secret = f"{unsigned_token(caller, 'none')}." if caller.method == "OAUTHBEARER" else PASSWORD
            logins[caller] = Login([SSL_PORT], context, "") if caller.method == CERTIFICATE else Login([SASL_PORT], None, secret)
        return Cluster("Kafka", 1, logins)

    def _start_flotilla(self, contexts: dict[Caller, ssl.SSLContext], node_count: int, extra_settings: list[str]) -> Cluster:
        key = self._run(self.binary, "key", "generate").decode().strip()
        key_file = self.directory / "admin.key"
        key_file.touch(0o600)
        key_file.write_text(key)
        settings = [f"listen.kafka=127.0.0.1:{NODE_KAFKA_PORT}", "auth.enabled=on", f"auth.bootstrap_key_file={key_file}",
                    f"auth.issuers={ISSUER}", "auth.audience=brokers", "auth.publish_scope=off", "audit.enabled=off",
                    f"broker.transaction_timeout_ms_max={DAY_MS}", "storage.journal_file_bytes=16777216", *extra_settings]
        ports = [NODE_KAFKA_PORT + 10 * index for index in range(node_count)]
        self._spawn("flotilla", ports, self.binary, "dev", "--tls", f"--nodes={node_count}", f"--base-port={NODE_PORT}",
                    "--data-dir=flotilla", *(f"--set={setting}" for setting in settings))
        secrets = {caller: self._token(caller) for caller in contexts if caller.method == "OAUTHBEARER"} | {ADMINISTRATOR: key}
        logins = {caller: Login(ports, context, secrets.get(caller, PASSWORD)) for caller, context in contexts.items()}
        return Cluster("Flotilla", node_count, logins)

    def _start_issuer(self) -> None:
        self._run("openssl", "genrsa", "-out", "issuer.key", "2048")
        modulus = self._run("openssl", "rsa", "-in", "issuer.key", "-noout", "-modulus").decode().removeprefix("Modulus=")
        key = {"kty": "RSA", "kid": "1", "alg": "RS256", "use": "sig", "e": "AQAB", "n": base64_url(bytes.fromhex(modulus))}
        root = self.directory / "issuer"
        (root / ".well-known").mkdir(parents=True)
        (root / ".well-known/openid-configuration").write_text(json.dumps({"issuer": ISSUER, "jwks_uri": f"{ISSUER}/keys.json"}))
        (root / "keys.json").write_text(json.dumps({"keys": [key]}))
        self._spawn("issuer", [ISSUER_PORT], sys.executable, "-m", "http.server", "--bind=127.0.0.1", "--directory=issuer", str(ISSUER_PORT))

    def _token(self, caller: Caller) -> str:
        content = unsigned_token(caller, "RS256")
        signature = self._run("openssl", "dgst", "-sha256", "-sign", "issuer.key", stdin=content.encode())
        return f"{content}.{base64_url(signature)}"

    def _tls(self, caller: Caller) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.directory / CERTIFICATES / "ca.pem")
        if caller.method == CERTIFICATE:
            file = self.directory / f"{caller.name}.pem"
            file.write_bytes(self._certificate(caller.name))
            context.load_cert_chain(file)
        return context

    def _certificate(self, distinguished_name: str, *options: str) -> bytes:
        """A key and its certificate."""
        subject = "/" + "/".join(reversed(distinguished_name.split(",")))
        return self._run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "-",
                         "-subj", subject, "-CA", f"{CERTIFICATES}/ca.pem", "-CAkey", f"{CERTIFICATES}/ca-key.pem",
                         "-addext", "basicConstraints=CA:FALSE", *options)

    def _spawn(self, name: str, ports: list[int], *command: str) -> subprocess.Popen[bytes]:
        for port in ports:
            # Fails if another server has the port.
            socket.create_server(("127.0.0.1", port)).close()
        log = self.directory / f"{name}.log"
        with log.open("w") as output:
            process = self.enter_context(subprocess.Popen(command, cwd=self.directory, stdout=output, stderr=output))
        self.callback(process.terminate)
        for _ in attempts(f"{name} listens", START_SECONDS):
            if process.poll() is not None:
                raise SetupError(f"{name} has ended: {log.read_text()[-3000:]}")
            if all(map(is_listening, ports)):
                break
        return process

    def _run(self, *command: str, stdin: bytes = b"") -> bytes:
        done = subprocess.run(command, cwd=self.directory, input=stdin, capture_output=True, timeout=START_SECONDS, check=False)
        if done.returncode:
            raise SetupError(f"{command[0]} has failed: {done.stderr.decode()}")
        return done.stdout


def is_listening(port: int) -> bool:
    with socket.socket() as stream:
        return stream.connect_ex(("127.0.0.1", port)) == 0


def unsigned_token(caller: Caller, algorithm: str) -> str:
    """The client id is the name of another caller, whose ACLs must not apply."""
    now = int(time.time())
    claims = {"iss": ISSUER, "aud": "brokers", "sub": caller.name, "client_id": "legacy", "iat": now, "exp": now + DAY_MS // 1000}
    return ".".join(base64_url(json.dumps(part).encode()) for part in ({"alg": algorithm, "kid": "1"}, claims))


def base64_url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")
