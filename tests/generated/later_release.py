"""A proxy that changes the responses of a node in the ways that its OpenAPI document allows.

Every object gets an unknown field, unless its schema forbids that. Every missing field that can be null becomes null.
"""

import http.client
import json
import re
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import urlsplit

Json = dict[str, Any]


@contextmanager
def later_release(node: str, document: Json) -> Iterator[str]:
    """Yields the address of a proxy for `node`."""

    class Handler(BaseHTTPRequestHandler):
        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", "0")))
            headers = {name: value for name, value in self.headers.items() if name.lower() not in ("host", "accept-encoding")}
            with closing(http.client.HTTPConnection(urlsplit(node).netloc)) as connection:
                connection.request(self.command, self.path, body, headers)
                response = connection.getresponse()
                content = response.read()
            self.send_response(response.status)
            if content:
                media_type = response.headers.get_content_type()
                responses = find_operation(document, self.command, self.path)["responses"]
                schema = responses.get(str(response.status), responses["default"])["content"][media_type]["schema"]
                value = json.loads(content)
                extend(document, schema, value)
                content = json.dumps(value).encode()
                self.send_header("Content-Type", media_type)
            self.send_header("Content-Length", str(len(content)))
            self.send_header("Connection", "close")
            self.end_headers()
            self.wfile.write(content)

        do_DELETE = do_GET = do_PATCH = do_POST = do_PUT = forward

        def log_message(self, format: str, *args: Any) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def find_operation(document: Json, method: str, target: str) -> Json:
    for template, operations in document["paths"].items():
        if method.lower() in operations and re.fullmatch(re.sub(r"{\w+}", "[^/]+", template), urlsplit(target).path):
            operation: Json = operations[method.lower()]
            return operation
    raise LookupError(f"the document has no operation {method} {target}")


def extend(document: Json, schema: Json, value: Any) -> None:
    """Adds the unknown and the null fields to `value`, at every depth."""
    schema = resolve(document, schema)
    if isinstance(value, list):
        for item in value:
            extend(document, schema.get("items", {}), item)
    if not isinstance(value, dict):
        return
    for part in schema.get("allOf", []):
        extend(document, part, value)
    for variant in schema.get("oneOf", []):
        if set(resolve(document, variant).get("required", [])) <= set(value):
            extend(document, variant, value)
    for name, field in schema.get("properties", {}).items():
        if name in value:
            extend(document, field, value[name])
        elif any("null" in variant.get("type", "") for variant in field.get("oneOf", [field])):
            value[name] = None
    if "properties" in schema and schema.get("additionalProperties") is not False:
        value["added_later"] = {"list": [1, "two", None]}


def resolve(document: Json, schema: Json) -> Json:
    if "$ref" in schema:
        schema = document["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
    return schema
