"""The callers, which have the same names in both clusters."""

from dataclasses import dataclass

PASSWORD = "test-password"
ADDRESSES = ["127.0.0.1", "127.0.0.2", "127.0.0.21"]
CERTIFICATE = "certificate"
# The number of each mechanism in Kafka's protocol, and its hash function.
SCRAM = {"SCRAM-SHA-256": (1, "sha256"), "SCRAM-SHA-512": (2, "sha512")}


@dataclass(frozen=True)
class Caller:
    name: str
    method: str

    @property
    def principal(self) -> str:
        return f"User:{self.name}"


ADMINISTRATOR = Caller("admin", "PLAIN")
# It is the last user and has the last ACL of each set, so it shows that a node has applied the others.
PROBE = Caller("probe", "SCRAM-SHA-256")
CALLERS = [
    Caller("billing", "SCRAM-SHA-256"),
    Caller("ops@shop.example", "SCRAM-SHA-512"),
    Caller("legacy", "PLAIN"),
    Caller("CN=billing,OU=Payments,O=Shop", CERTIFICATE),
    Caller("CN=Order Service,O=My Shop,C=DE", CERTIFICATE),
    Caller("billing", "OAUTHBEARER"),
    Caller("issuer|4711", "OAUTHBEARER"),
]
