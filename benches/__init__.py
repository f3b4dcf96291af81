"""The benchmarks of Flotilla: python3 -m benches --help. README.md describes the methods.

    rows -> turns -> readings (JSON) -> tables -> pages
              |
              +- sustained: long loads of Flotilla and Kafka
              +- comparison: other loads of Flotilla, and their clients
              +- archive: loads of nodes with an archive in S3
              +- driver: loads that need the Rust client or the storage library, in src/
"""
