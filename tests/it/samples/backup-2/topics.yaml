# etag: 2
# This file is for this cluster only. Remove the next line to apply it to other clusters.
cluster: "ebe43956957a5b82aab2d00a1dcf15c4"
topics:
  - name: "orders"
    partitions: 1
    replication_factor: 1
    retention_ms: -1
subscriptions: []
connectors: []
