"""The worker that pulls shipments from a queue."""

import json
import logging
from collections.abc import Callable
from http.client import HTTPException
from threading import Event
from typing import Any
from urllib.request import Request, urlopen

log = logging.getLogger(__name__)


def ship(flotilla_url: str, dispatch: Callable[[str], None], stop: Event) -> None:
    """Calls `dispatch` with the order id of each shipment, until `stop` is set."""
    queue = f"{flotilla_url}/v1/subscriptions/shipping"
    while not stop.is_set():
        try:
            for message in post(f"{queue}/receive?wait=20s", {})["messages"]:
                post(f"{queue}/settle", handle(message, dispatch))
        except (OSError, HTTPException) as error:
            log.warning("cannot use the queue: %s", error)  # an unsettled message comes again
            stop.wait(1)


def handle(message: dict[str, Any], dispatch: Callable[[str], None]) -> object:
    """Returns the settlement of the message."""
    receipt = message["receipt"]
    try:
        order_id = json.loads(message["value"])["id"]
    except (KeyError, TypeError, ValueError):
        return {"reject": [{"receipt": receipt, "reason": "invalid shipment"}]}  # a retry cannot help
    try:
        dispatch(order_id)
    except (OSError, RuntimeError) as error:
        return {"release": [{"receipt": receipt, "reason": str(error)}]}  # Flotilla retries
    return {"accept": [receipt]}


def post(url: str, body: object) -> Any:
    request = Request(url, json.dumps(body).encode(), {"Content-Type": "application/json"})
    with urlopen(request, timeout=30) as response:
        return json.load(response)
