"""The benchmarks of Flotilla: python3 -m benches --help. README.md describes the methods.

    rows -> turns -> readings (JSON) -> tables -> pages
              |
              +- comparison: nodes of Flotilla, Kafka and NATS, and loads by their clients
              +- archive: loads of nodes with an archive in S3
              +- driver: loads that need the Rust client or the storage library, in src/
"""
