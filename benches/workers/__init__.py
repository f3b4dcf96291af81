"""Workers whose jobs take time, on the reference deployment, beside Kafka and NATS. ../README.md describes the method."""
