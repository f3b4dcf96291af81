"""Publishes a record to Flotilla over HTTP, reads it, and handles an error.

    python3 -m venv .venv && . .venv/bin/activate
    pip install -r requirements.txt
    openapi-python-client generate --url http://127.0.0.1:7402/openapi.json --meta none --output-path flotilla_client
    python example.py http://127.0.0.1:7402
"""

import sys

from flotilla_client import Client
from flotilla_client.api.records import fetch, publish
from flotilla_client.api.topics import create_topic
from flotilla_client.models import NewTopicBody, ProblemBody
from flotilla_client.types import File

TOPIC = "example-python"

address = sys.argv[1] if len(sys.argv) > 1 else "http://127.0.0.1:7402"
client = Client(address, timeout=30)


def read(topic: str) -> None:
    """Prints the records of a topic."""
    answer = fetch.sync(topic, client=client)
    if isinstance(answer, ProblemBody):
        # The meaning of a code never changes. The other fields say whether the request can be repeated.
        print(f"{answer.status}, {answer.code}: {answer.detail}")
        print(f"definite: {answer.definite}, retryable: {answer.retryable}".lower())
        return
    for record in answer.records:
        print(f"{record.offset} {record.key}: {record.value}")


created = create_topic.sync(client=client, body=NewTopicBody(name=TOPIC))
if isinstance(created, ProblemBody) and created.code != "TOPIC_EXISTS":
    sys.exit(created.detail)

# Records with the same key are stored in order in the same partition. With a message id, a record can be sent again
# without duplicates.
value = File(payload=b"two anchors")
stored = publish.sync(TOPIC, client=client, body=value, flotilla_key="customer-4", x_kb_message_id="order-17")
if isinstance(stored, ProblemBody):
    sys.exit(stored.detail)

read(TOPIC)
read("no-such-topic")
