"""Publish to Flotilla, run workers for its queues, and verify its webhooks."""

from ._client import Client, Published, Scheduled
from ._job import Defer, Job, Reject, RetryAfter
from ._transport import FlotillaError
from ._webhook import SignatureError, Webhook
from ._worker import WorkerOptions

__all__ = [
    "Client",
    "Defer",
    "FlotillaError",
    "Job",
    "Published",
    "Reject",
    "RetryAfter",
    "Scheduled",
    "SignatureError",
    "Webhook",
    "WorkerOptions",
]
