"""The worker that pulls shipments from a queue."""

from collections.abc import Callable
from threading import Event

from flotilla import Client, Job, Reject


def ship(client: Client, dispatch: Callable[[str], None], stop: Event) -> None:
    """Calls `dispatch` with the order id of each shipment, until `stop` is set."""

    def handle(job: Job) -> None:
        order_id = job.json().get("id")
        if not order_id:
            raise Reject("the shipment has no id")  # a retry cannot help
        dispatch(order_id)  # after an exception, Flotilla retries

    client.work("shipping", handle, stop=stop)
