"""Measures Flotilla beside Apache Kafka and NATS JetStream, and with large data. benches/README.md describes the method.

    rows -> turns -> results (JSON) -> tables, chart -> pages
              |
              +- loads, large_loads -> the official clients, as child processes
              +- session -> flotilla, kafka, nats: the nodes, as child processes on loopback
"""
