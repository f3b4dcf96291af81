"""Tests of `flotilla import kafka` with a real Kafka."""
