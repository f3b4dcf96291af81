# etag: 1
# This file is for this cluster only. Remove the next line to apply it to other clusters.
cluster: "113fbcfc8af95ed388524bc123f13ba8"
topics:
  - name: "orders"
    partitions: 1
    replication_factor: 1
    retention_ms: -1
subscriptions: []
connectors: []
