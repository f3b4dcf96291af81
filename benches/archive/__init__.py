"""Measures continuous backup and tiered storage with SeaweedFS on loopback. benches/README.md describes the method.

    produce, quiet, large -> figures
        +- nodes, seaweed, bucket: the servers and a client of S3; jepsen/archive uses them too
"""
