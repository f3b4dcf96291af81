"""Posts the records of a topic to an endpoint, as services do without push delivery."""

import http.client
import json
import sys

node, topic, endpoint = sys.argv[1:]
host, path = endpoint.removeprefix("http://").split("/", 1)
source, target = http.client.HTTPConnection(node), http.client.HTTPConnection(host)
offset = "earliest"
while True:
    source.request("GET", f"/v1/topics/{topic}/records?partition=0&offset={offset}&limit=1000&wait_ms=30000")
    page = json.load(source.getresponse())
    for record in page["records"]:
        body = record["value"] if isinstance(record["value"], str) else json.dumps(record["value"])
        target.request("POST", "/" + path, body)
        response = target.getresponse()
        response.read()
        if response.status >= 300:
            sys.exit(f"the endpoint answered {response.status}")
    offset = page["next_offset"]
