"""The classes of confluent-kafka, which the environment of the type checker lacks."""
import importlib
from typing import Any

TIMEOUT_SECONDS = 180

client: Any = importlib.import_module("confluent_kafka")
admin: Any = importlib.import_module("confluent_kafka.admin")

Config = dict[str, Any]


def results(futures: dict[Any, Any]) -> list[Any]:
    return [future.result(TIMEOUT_SECONDS) for future in futures.values()]
