import os
from contextlib import suppress
from threading import Event, Lock, Thread

from flotilla import Client, Webhook

from billing import Billing
from orders import Order, follow, place
from shipping import ship

output = Lock()  # the webhook and the worker run in other threads


def show(*values: object) -> None:
    with output:
        print(*values, flush=True)


def charge(order: Order) -> None:
    """Stands in for a payment provider."""
    show("charging order", order.id)
    if order.total > 1000:
        raise RuntimeError("the payment has failed")


def dispatch(order_id: str) -> None:
    """Stands in for a parcel service."""
    show("shipping order", order_id)


def main() -> None:
    bootstrap = os.getenv("KAFKA_BOOTSTRAP", "127.0.0.1:9092")
    flotilla_url = os.getenv("FLOTILLA_URL", "http://127.0.0.1:7402")
    client = Client(flotilla_url)
    billing = Billing(flotilla_url, client, Webhook(os.environ["WEBHOOK_SECRET"]), charge, reminder_seconds=5)
    billing.serve(int(os.getenv("WEBHOOK_PORT", "9900")))
    stop = Event()
    worker = Thread(target=ship, args=(client, dispatch, stop))
    worker.start()
    try:
        place(bootstrap, [Order("101", 25), Order("102", 5000)])
        for topic, value in follow(bootstrap):
            show(topic, value.decode(errors="replace"))
    finally:
        stop.set()
        worker.join()


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        main()
