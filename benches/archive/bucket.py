"""A minimal client for one S3 bucket."""
import hashlib
import hmac
import http.client
import time
import urllib.parse
from collections.abc import Iterable, Iterator
from typing import Self
from xml.etree import ElementTree

from benches.comparison.processes import RunError

NAME = "archive"
REGION = "us-east-1"
ACCESS_KEY = "test"
SECRET_KEY = "test-secret"


class Bucket:
    """One connection."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.connection = http.client.HTTPConnection(address, timeout=60)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.connection.close()

    def keys(self, prefix: str) -> Iterator[str]:
        query = {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self.request("GET", query=query).read())
            yield from (key.text or "" for key in page.iterfind("{*}Contents/{*}Key"))
            if not (token := page.findtext("{*}NextContinuationToken")):
                return
            query["continuation-token"] = token

    def download(self, keys: Iterable[str]) -> int:
        """Discards the objects, and returns their size."""
        buffer, total = bytearray(1 << 20), 0
        for key in keys:
            response = self.request("GET", key)
            while size := response.readinto(buffer):
                total += size
        return total

    def delete(self, key: str) -> None:
        self.request("DELETE", key).read()

    def request(self, method: str, key: str = "", query: dict[str, str] | None = None, body: bytes = b"") -> http.client.HTTPResponse:
        path = f"/{NAME}/{key}".rstrip("/")
        encoded = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        self.connection.request(method, f"{path}?{encoded}".rstrip("?"), body, signed_headers(self.address, method, path, encoded))
        response = self.connection.getresponse()
        if response.status not in (http.HTTPStatus.OK, http.HTTPStatus.NO_CONTENT):
            raise RunError(f"{method} {path} returned {response.status}: {response.read()[:300]!r}")
        return response


def signed_headers(host: str, method: str, path: str, query: str) -> dict[str, str]:
    """AWS Signature Version 4."""
    now, payload, algorithm = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), "UNSIGNED-PAYLOAD", "AWS4-HMAC-SHA256"
    headers = {"host": host, "x-amz-content-sha256": payload, "x-amz-date": now}
    names, scope = ";".join(headers), f"{now[:8]}/{REGION}/s3/aws4_request"
    request = "\n".join([method, path, query, *(f"{name}:{value}" for name, value in headers.items()), "", names, payload])
    signature = f"AWS4{SECRET_KEY}".encode()
    for part in *scope.split("/"), f"{algorithm}\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}":
        signature = hmac.digest(signature, part.encode(), "sha256")
    return headers | {"authorization": f"{algorithm} Credential={ACCESS_KEY}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"}
