"""Runs an archive in each kind of store: tiered reads, deletions, and the promotion of a standby.

Usage: python3 -m tests.stores.run FLOTILLA AZURITE
"""
import base64
import contextlib
import email.utils
import hashlib
import hmac
import json
import os
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from tests.deployment import Options, free_port, running, wait_until

from .mock_store import BUCKET, Handler, Policy, Refusal, mock_store

FLOTILLA, AZURITE = sys.argv[1:3]
RECORDS = "".join(f"{number}\n" for number in range(1000))
SETTINGS = {"archive.interval_ms": 200, "archive.retention_ms": 1000, "broker.retention_check_ms": 200}
AWS_CREDENTIALS = "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=secret\n"


def needs_kms(request: Handler) -> Refusal:
    has_key = request.headers["x-amz-server-side-encryption-aws-kms-key-id"] == "alias/shop"
    return (403, "AccessDenied") if request.command == "PUT" and not has_key else None


def needs_checksums(request: Handler) -> Refusal:
    return (400, "InvalidRequest") if request.command == "PUT" and not request.headers["x-amz-checksum-sha256"] else None


def needs_signed_payloads(request: Handler) -> Refusal:
    return (403, "AccessDenied") if request.headers["x-amz-content-sha256"] == "UNSIGNED-PAYLOAD" else None


def lacks_bulk_deletion(request: Handler) -> Refusal:
    return (501, "NotImplemented") if request.command == "POST" else None


def needs_virtual_host(request: Handler) -> Refusal:
    return None if request.headers["host"] == f"{BUCKET}.store.test" else (403, "SecondLevelDomainForbidden")


def is_google(request: Handler) -> Refusal:
    has_token = (request.headers["authorization"] or "").startswith("Bearer ey")
    return lacks_bulk_deletion(request) if has_token and not request.headers["if-none-match"] else (401, "AuthenticationRequired")


def main() -> None:
    # The machine's own proxies and cloud credentials must not reach the nodes.
    for name in set(os.environ) - {"PATH", "TMPDIR"}:
        del os.environ[name]
    s3 = f"s3://{BUCKET}/shop?endpoint={{}}"
    check_mock("SSE-KMS", needs_kms, s3 + "&kms_key=alias/shop", AWS_CREDENTIALS)
    check_mock("Object Lock", needs_checksums, s3, AWS_CREDENTIALS)
    check_mock("signed payloads", needs_signed_payloads, s3, AWS_CREDENTIALS)
    check_mock("single deletions", lacks_bulk_deletion, s3, AWS_CREDENTIALS)
    check_mock("virtual hosts", needs_virtual_host, s3.format("http://store.test") + "&addressing=virtual", AWS_CREDENTIALS)
    key = subprocess.run(["openssl", "genpkey", "-algorithm", "RSA"], capture_output=True, text=True, check=True).stdout
    account = json.dumps({"private_key": key, "private_key_id": "1", "client_email": "shop@example.com"})
    check_mock("Google Cloud Storage", is_google, f"gs://{BUCKET}/shop?endpoint={{}}", account)
    with azurite() as (url, credentials):
        check("Azure, with Azurite", url, credentials, {})


def check_mock(name: str, policy: Policy, url: str, credentials: str) -> None:
    with mock_store(policy) as store:
        # A host name reaches the mock as the proxy.
        check(f"{name}, with a mock", url.format(store.url), credentials, {} if "{}" in url else {"HTTP_PROXY": store.url})


def check(name: str, url: str, credentials: str, environment: dict[str, str]) -> None:
    with tempfile.TemporaryDirectory() as directory:
        file = Path(directory, "credentials")
        file.write_text(credentials)
        settings = {"archive.url": url, "archive.credentials": f"file:{file}", **SETTINGS}
        with node(settings, environment) as call:
            call("topic", "create", "orders", "--partitions", "1", "--config", "local_retention_ms=0")
            call("produce", "orders", stdin=RECORDS)
            wait_until("the records are offloaded", lambda: call("topic", "describe", "orders").split()[-2] == "1000")
            listing = ["archive", "points", "--from", url, "--credentials", f"file:{file}", "--output", "json"]
            wait_until("the first recovery point is deleted", lambda: json.loads(call(*listing))["points"][0]["number"] > 1)
            call("archive", "status", "--check")
        with node({**settings, "archive.standby": "on"}, environment) as call:
            call("standby", "promote")
            if call("consume", "orders", "--from", "start", "--count", "1000") != RECORDS:
                sys.exit(f"{name}: the standby has other records")
    print(f"{name}: passed", flush=True)


@contextlib.contextmanager
def node(settings: Mapping[str, object], environment: dict[str, str]) -> Iterator[Callable[..., str]]:
    """Yields a function that runs a command."""
    with running(Path(FLOTILLA), Options(settings=settings, environment=environment)) as deployment:

        def call(*arguments: str, stdin: str = "") -> str:
            return deployment.clients.run(deployment.admin.command(*arguments), environment=environment, stdin=stdin)

        yield call


@contextlib.contextmanager
def azurite() -> Iterator[tuple[str, str]]:
    """Yields the URL of an archive, and its credentials."""
    key, port = os.urandom(32), free_port()
    endpoint, encoded = f"http://127.0.0.1:{port}/shop", base64.b64encode(key).decode()
    command = [AZURITE, "--blobHost", "127.0.0.1", "--blobPort", str(port), "--inMemoryPersistence", "--disableTelemetry", "--silent"]

    def create_container() -> bool:
        headers = {"x-ms-date": email.utils.formatdate(usegmt=True), "x-ms-version": "2023-11-03"}
        signed = "PUT" + "\n" * 12 + "".join(f"{name}:{value}\n" for name, value in headers.items()) + f"/shop/shop/{BUCKET}\nrestype:container"
        headers["authorization"] = f"SharedKey shop:{base64.b64encode(hmac.digest(key, signed.encode(), hashlib.sha256)).decode()}"
        request = urllib.request.Request(f"{endpoint}/{BUCKET}?restype=container", headers=headers, method="PUT")
        with contextlib.suppress(OSError), urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=5):
            return True
        return False

    with subprocess.Popen(command, env=os.environ | {"AZURITE_ACCOUNTS": f"shop:{encoded}"}, stdout=subprocess.DEVNULL) as server:
        try:
            wait_until("Azurite has created the container", create_container)
            yield f"az://{BUCKET}/shop?account=shop&endpoint={endpoint}", f"AZURE_STORAGE_ACCOUNT_KEY={encoded}\n"
        finally:
            server.kill()


if __name__ == "__main__":
    main()
