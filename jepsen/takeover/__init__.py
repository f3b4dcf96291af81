"""Takeovers on the reference deployment: with a second fault, under Kafka's clients, and with many records."""
