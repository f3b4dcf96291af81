# Alert rules for Prometheus. They expect the job `flotilla`, and a label `cluster` if it has several clusters.
# `flotilla generate alerts --docs-url URL` prints them with links to your copy of the runbooks.
#
# One node at a time has the metrics of the whole cluster. Rules drop its label `instance`, so that they go on when it changes.
groups:
  - name: flotilla
    rules:
      - alert: FlotillaNodeDown
        expr: up{job="flotilla"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Node {{ $labels.instance }} does not answer'
          description: 'Start it before another node fails. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#node-down'
      - alert: FlotillaNoMajority
        expr: max by (cluster) (flotilla_node_ready) == 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: 'No node of cluster {{ $labels.cluster }} can serve requests'
          description: 'Start the nodes that are down, or repair the network between them. Run `flotilla doctor`. If the disks of a majority are lost, follow the runbook.'
          runbook_url: 'docs/runbooks.md#lost-majority'
      - alert: FlotillaPartitionsWithoutLeader
        expr: max without (instance) (flotilla_cluster_leaderless_partitions) > 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} partitions have no leader'
          description: 'They accept no records. Start the nodes with their replicas. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#node-down'
      - alert: FlotillaDiskFull
        expr: flotilla_storage_write_pressure == 2
        for: 20s
        labels: {severity: critical}
        annotations:
          summary: 'The disk of node {{ $labels.instance }} is full'
          description: 'The node refuses records. Enlarge the volume, or delete old records. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#disk-space'
      - alert: FlotillaServiceDown
        expr: max without (instance) (flotilla_service_healthy_instances) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Service {{ $labels.service }} has no healthy instance'
          description: 'Its calls fail, and its messages wait. Start or repair an instance. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#services'
      - alert: FlotillaUnderReplicated
        expr: max without (instance) (flotilla_cluster_under_replicated_partitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} partitions have a replica that is down or lags behind'
          description: 'One more failure can stop them. Find the node. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#node-down'
      - alert: FlotillaInternalUnderReplicated
        expr: >-
          max without (instance) (flotilla_cluster_under_replicated_internal_groups) > 0
          unless on (cluster) flotilla_cluster_under_replicated_partitions > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} of the groups that store the metadata and consumer groups lack a current replica'
          description: 'One more failure can stop them. Find the node. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#node-down'
      - alert: FlotillaGroupsAtRisk
        expr: max without (instance) (flotilla_cluster_groups_at_risk) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} Raft groups are placed unsafely: {{ $labels.risk }}'
          description: 'The loss of one node or zone can stop them. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#unsafe-placement'
      - alert: FlotillaNodesDisconnected
        expr: >-
          min without (peer) (flotilla_node_peer_up) == 0
          and on (cluster) min by (cluster) (flotilla_cluster_node_up) == 1
          and on (cluster) min by (cluster) (up{job="flotilla"}) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} cannot reach another node that is up'
          description: 'Check the network between their peer ports. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#unstable-nodes'
      - alert: FlotillaLeadersUnstable
        expr: >-
          sum by (cluster) (increase(flotilla_cluster_leader_changes_total[5m])) > max by (cluster) (flotilla_cluster_partitions)
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: 'Leaders of cluster {{ $labels.cluster }} change all the time'
          description: 'Look for a node that restarts, pauses or has a slow disk. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#unstable-nodes'
      - alert: FlotillaNodeRestarting
        expr: changes(process_start_time_seconds{job="flotilla"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} restarts again and again'
          description: 'The last lines of its log have the cause. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#unstable-nodes'
      - alert: FlotillaPanic
        expr: increase(flotilla_node_panics_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A task of node {{ $labels.instance }} has panicked'
          description: 'This is a defect. Search its log for "panicked at", and report it. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#panics'
      - alert: FlotillaClusterMetricsMissing
        expr: >-
          max by (cluster) (flotilla_node_ready) == 1
          unless on (cluster) (flotilla_cluster_survey_age_seconds < 120 unless on (cluster) flotilla_cluster_survey_failed == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The metrics of cluster {{ $labels.cluster }} are missing or incomplete'
          description: 'Alerts on lag and partitions cannot fire. Check that all nodes are scraped, and that monitor.interval_ms is on. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#missing-metrics'
      - alert: FlotillaLagMetricsOmitted
        expr: max by (cluster) (flotilla_cluster_survey_omitted{part="groups"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Some consumer groups of cluster {{ $labels.cluster }} have no metrics'
          description: 'Alerts on their lag cannot fire. Delete abandoned groups. Run `flotilla group list`.'
          runbook_url: 'docs/runbooks.md#missing-metrics'
      - alert: FlotillaDiskFilling
        expr: >-
          flotilla_storage_disk_free_bytes / flotilla_storage_disk_bytes < 0.15
          or (predict_linear(flotilla_storage_disk_free_bytes[1h], 4 * 3600) < 0 and flotilla_storage_disk_free_bytes / flotilla_storage_disk_bytes < 0.5)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of node {{ $labels.instance }} will soon be full'
          description: 'Enlarge the volume, or shorten the retention of large topics. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#disk-space'
      - alert: FlotillaDiskSlow
        expr: flotilla_storage_slow_seconds > 0 or flotilla_storage_stalled_seconds > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The disk of node {{ $labels.instance }} is slow'
          description: 'Check the disk, and what else uses it. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#slow-or-failing-disks'
      - alert: FlotillaSealingFails
        expr: flotilla_storage_sealing_failing_seconds > 60
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} cannot move records out of its journal'
          description: 'It delays producers when the journal is full. Its /health has the cause. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#slow-or-failing-disks'
      - alert: FlotillaDamagedData
        expr: increase(flotilla_storage_damage_found_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} has found damaged data'
          description: 'It is rebuilt or repaired from another copy. Replace the disk if this happens again. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#slow-or-failing-disks'
      - alert: FlotillaReplicaDamaged
        expr: flotilla_node_conditions{kind="replica-damaged"} > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'A damaged replica on node {{ $labels.instance }} is not repaired yet'
          description: 'Some of its records are read from their only other copy. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#damaged-replicas'
      - alert: FlotillaRecordsUnreadable
        expr: flotilla_node_conditions{kind="records-unreadable"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Damaged records on node {{ $labels.instance }} have no readable copy'
          description: 'Consumers stop at these records. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#damaged-replicas'
      - alert: FlotillaProduceSlow
        expr: histogram_quantile(0.99, sum by (cluster, le) (rate(flotilla_broker_produce_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '1 % of the produce requests take more than {{ $value | humanizeDuration }}'
          description: 'Look for slow disks and for lagging replicas. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#slow-or-failing-disks'
      - alert: FlotillaServerErrors
        expr: >-
          sum by (cluster, code) (rate(flotilla_broker_errors_total{code=~"INTERNAL|OVERLOADED|TIMEOUT|RESULT_UNKNOWN|LEADER_NOT_AVAILABLE|IDENTITY_UNAVAILABLE|CORRUPT_DATA"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Clients get {{ $value | humanize }} errors {{ $labels.code }} per second'
          description: 'docs/errors.md explains the code. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#errors'
      - alert: FlotillaArchiveBehind
        expr: max by (cluster) (flotilla_node_conditions{kind="archive-behind"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: 'The archive has no recent recovery point'
          description: 'Newer records have no backup. Run `flotilla archive status`.'
          runbook_url: 'docs/runbooks.md#archive'
      - alert: FlotillaArchiveIncomplete
        expr: max by (cluster) (flotilla_node_conditions{kind="archive-incomplete"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The last recovery point of the archive is incomplete'
          description: 'A restore would lack some data. Run `flotilla archive status`.'
          runbook_url: 'docs/runbooks.md#archive'
      - alert: FlotillaArchiveUnreadable
        expr: max by (cluster) (flotilla_node_conditions{kind="archive-unreadable"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Records that are only in the archive cannot be read'
          description: 'Their consumers get errors. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#archive'
      - alert: FlotillaCannotTakeOver
        expr: flotilla_node_takeover_problems > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} could not take over all work and clients'
          description: 'It lacks a secret, a certificate or an allowed network. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#takeover'
      - alert: FlotillaStandbyGone
        expr: max by (cluster) (flotilla_node_conditions{kind="standby-gone"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A standby no longer reports to its primary'
          description: 'A failover may have no cluster to go to. Run `flotilla archive status`.'
          runbook_url: 'docs/runbooks.md#takeover'
      - alert: FlotillaTieringStopped
        expr: max by (cluster) (flotilla_node_conditions{kind="tiering-stopped"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Tiered topics keep more than their local retention on disk'
          description: 'The disks can fill. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#archive'
      - alert: FlotillaRestoreUnfinished
        expr: max by (cluster) (flotilla_node_conditions{kind="restore-unfinished"}) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'A restore has not finished for 30 minutes'
          description: 'If it was interrupted, run `flotilla restore` again, or `flotilla restore --cancel`.'
          runbook_url: 'docs/runbooks.md#unfinished-restore'
      - alert: FlotillaArchiveErrors
        expr: >-
          sum by (cluster) (rate(flotilla_archive_errors_total[5m])) / sum by (cluster) (rate(flotilla_archive_requests_total[5m])) > 0.1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests to the archive fail'
          description: 'The logs of the nodes have the errors. Run `flotilla archive status`.'
          runbook_url: 'docs/runbooks.md#archive'
      - alert: FlotillaCertificateRefused
        expr: flotilla_node_conditions{kind="certificate-refused"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} cannot use its new certificate'
          description: 'It keeps the previous one, and would not start again. Correct the files. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#certificates'
      - alert: FlotillaPeerNotTrusted
        expr: flotilla_node_conditions{kind="peer-not-trusted"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'TLS between node {{ $labels.instance }} and another node fails'
          description: 'They cannot replicate. Check their certificates and authorities. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#certificates'
      - alert: FlotillaPeerRefused
        expr: flotilla_node_conditions{kind="peer-refused"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Node {{ $labels.instance }} and another node refuse each other'
          description: 'Their data belongs to different clusters, or an address is wrong. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#two-clusters'
      - alert: FlotillaLinkBroken
        expr: flotilla_node_conditions{kind="link-broken"} > 0
        for: 45s
        labels: {severity: critical}
        annotations:
          summary: 'Node {{ $labels.instance }} has a broken link to a node that is running'
          description: 'Check firewalls and the MTU between their peer ports. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#broken-links'
      - alert: FlotillaClockJumped
        expr: max by (cluster) (flotilla_node_conditions{kind="clock-jumped"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The clocks of cluster {{ $labels.cluster }} have jumped ahead'
          description: 'Correct them within 24 hours, or retention deletes records early. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#clock-jump'
      - alert: FlotillaMoveBlocked
        expr: max by (cluster) (flotilla_node_conditions{kind="move-blocked"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Replicas of cluster {{ $labels.cluster }} cannot move to a node that lacks disk space'
          description: 'Enlarge its volume, or drain it. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#disk-space'
      - alert: FlotillaDeadSpace
        expr: flotilla_node_conditions{kind="dead-space"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Deleted records still occupy much space on node {{ $labels.instance }}'
          description: 'Their files are not rewritten fast enough. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#disk-space'
      - alert: FlotillaErasureOverdue
        expr: flotilla_node_conditions{kind="erasure-overdue"} > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'Deleted records stay too long in the files of node {{ $labels.instance }}'
          description: 'Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#disk-space'
      - alert: FlotillaDataUnreadable
        expr: flotilla_node_conditions{kind="data-unreadable"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} cannot read some of its records'
          description: 'Its disk may be failing. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#slow-or-failing-disks'
      - alert: FlotillaScrubOverdue
        expr: flotilla_storage_scrub_overdue_seconds > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'The scrub of node {{ $labels.instance }} is {{ $value | humanizeDuration }} overdue'
          description: 'Damaged data is found later than planned. Raise `storage.scrub_bytes_per_second`. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#scrub'
      - alert: FlotillaConnectionsExhausted
        expr: flotilla_node_conditions{kind="connections-exhausted"} > 0
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} refuses connections'
          description: 'A port has reached its limit. The log names the client with the most connections. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#connections'
      - alert: FlotillaKafkaVersionRefused
        expr: flotilla_node_conditions{kind="kafka-version-refused"} > 0
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} refuses Kafka clients for the version of their requests'
          description: 'These clients may not report the error. Run `flotilla doctor`, which names them.'
          runbook_url: 'docs/runbooks.md#refused-kafka-clients'
      - alert: FlotillaMemoryShort
        expr: flotilla_node_conditions{kind=~"memory-exhausted|memory-near-limit"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} is short of memory'
          description: 'Requests wait for memory, or the node is near its limit. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#memory'
      - alert: FlotillaDeduplicationNearlyFull
        expr: flotilla_node_conditions{kind="deduplication-nearly-full"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} has little room for message ids or producers'
          description: 'Run `flotilla doctor`, which names the limit and the topic.'
          runbook_url: 'docs/runbooks.md#deduplication'
      - alert: FlotillaDeduplicationFull
        expr: flotilla_node_conditions{kind="deduplication-full"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Node {{ $labels.instance }} refuses new message ids or producers'
          description: 'Run `flotilla doctor`, which names the limit and the topic.'
          runbook_url: 'docs/runbooks.md#deduplication'
      - alert: FlotillaQuotaNearlyUsed
        expr: max without (instance) (flotilla_quota_used{quota="stored_bytes"} / (flotilla_quota_limit > 0)) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.principal }} has used {{ $value | humanizePercentage }} of its quota of stored bytes'
          description: 'At the quota, writes to its topics are refused. Delete records, or raise the quota. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#quotas'
      - alert: FlotillaNearLimit
        expr: max by (cluster, limit) (flotilla_limit_usage_ratio) >= 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'Cluster {{ $labels.cluster }} uses {{ $value | humanizePercentage }} of the limit {{ $labels.limit }}'
          description: 'At the limit, it refuses more. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#limits'
      - alert: FlotillaQuotaUnmeasured
        expr: flotilla_node_conditions{kind="quota-unmeasured"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Node {{ $labels.instance }} cannot measure the scheduled messages'
          description: 'Quotas of stored bytes use an old or incomplete size. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#quotas'
      - alert: FlotillaCertificateExpires
        expr: flotilla_tls_certificate_expires_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: 'A certificate of node {{ $labels.instance }} expires in {{ $value | humanizeDuration }}'
          description: 'Replace its files. The node reads them without a restart. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#certificates'
      - alert: FlotillaConsumersStopped
        expr: max without (instance) (flotilla_group_lag_seconds) > 60 and on (cluster, group) flotilla_group_members == 0
        for: 15s
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} has no members, and records of {{ $labels.topic }} wait'
          description: 'Start its consumers, or delete the group if it is no longer used. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#consumer-lag'
      - alert: FlotillaConsumerLag
        expr: max without (instance) (flotilla_group_lag_seconds) > 300 and on (cluster, group) flotilla_group_members > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}'
          description: 'Its consumers are too slow, or one hangs. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#consumer-lag'
      - alert: FlotillaTransactionDelaysReaders
        expr: flotilla_transactions_oldest_seconds > 300
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'A transaction that node {{ $labels.instance }} coordinates has not ended after {{ $value | humanizeDuration }}'
          description: 'Readers of its partitions get no later records. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#open-transactions'
      - alert: FlotillaRecordsMissed
        expr: >-
          increase(flotilla_broker_group_missed_records_total[30m]) > 0
          or (flotilla_broker_group_missed_records_total unless flotilla_broker_group_missed_records_total offset 30m)
        labels: {severity: warning}
        annotations:
          summary: 'Records were deleted before group {{ $labels.group }} read them'
          description: 'Lengthen the retention of its topics, or make its consumers faster. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#consumer-lag'
      - alert: FlotillaDeadLetters
        expr: max without (instance) (flotilla_dead_letters) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.kind }} {{ $labels.name }} has {{ $value }} dead letters'
          description: 'Read their causes, remove them, and redrive the messages. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#dead-letters'
      - alert: FlotillaSubscriptionFailing
        expr: >-
          max by (cluster, subscription) (flotilla_push_phase{phase=~"failing|breaker-open|unassigned"} or flotilla_push_paused_by_failure) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Subscription {{ $labels.subscription }} does not deliver'
          description: 'Repair its endpoint, if it has one. Resume it if it was paused. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#subscriptions'
      - alert: FlotillaSubscriptionLag
        expr: max without (instance) (flotilla_push_lag_seconds) > 900
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Subscription {{ $labels.subscription }} is {{ $value | humanizeDuration }} behind'
          description: 'Its endpoint or its workers are slow, absent or refuse messages. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#subscriptions'
      - alert: FlotillaFilterFails
        expr: sum by (cluster, subscription) (increase(flotilla_push_undecided_messages_total{action="skip"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'Subscription {{ $labels.subscription }} skips messages because its filter fails'
          description: 'It is not known whether they should have been delivered. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#subscriptions'
      - alert: FlotillaQueueLeasesExpire
        expr: max by (cluster, subscription) (flotilla_queue_problem{problem="leases-expire"}) == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: 'The leases of queue {{ $labels.subscription }} expire'
          description: 'Its workers crash or are too slow, so jobs run again and can become dead letters. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#queues'
      - alert: FlotillaQueueStalled
        expr: max by (cluster, subscription) (flotilla_queue_problem{problem=~"stalled|no-workers"}) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Messages of queue {{ $labels.subscription }} reach no worker'
          description: 'It has no workers, a leader is unreachable, or too many messages wait. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#queues'
      - alert: FlotillaConnectorFailing
        expr: >-
          max by (cluster, connector) (flotilla_connector_phase{phase=~"failing|stopped|unassigned"}) == 1
          unless max by (cluster, connector) (flotilla_connector_finished) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'Connector {{ $labels.connector }} captures no changes'
          description: 'Its replication slot keeps the log of the database. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#connectors'
      - alert: FlotillaConnectorGap
        expr: max by (cluster, connector) (flotilla_connector_gap) == 1
        labels: {severity: critical}
        annotations:
          summary: 'Connector {{ $labels.connector }} has stopped, because its topics may lack changes'
          description: 'Run `flotilla connector status {{ $labels.connector }}`. It names the tables and the command that copies them again.'
          runbook_url: 'docs/runbooks.md#gaps-in-change-capture'
      - alert: FlotillaConnectorStaleRows
        expr: max by (cluster, connector) (flotilla_connector_stale_tables) > 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: 'Topics of connector {{ $labels.connector }} may lack changes'
          description: 'The repair after a gap has not ended. Run `flotilla connector status {{ $labels.connector }}`.'
          runbook_url: 'docs/runbooks.md#gaps-in-change-capture'
      - alert: FlotillaSlotRetainsLog
        expr: max without (instance) (flotilla_connector_retained_wal_bytes) > 1024^3
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The database keeps {{ $value | humanize1024 }}B of its log for connector {{ $labels.connector }}'
          description: 'Its disk can become full. Let the connector catch up, or delete it. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#connectors'
      - alert: FlotillaConnectorDiffers
        expr: max by (cluster, connector) (flotilla_connector_verify_differences) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: 'The topics of connector {{ $labels.connector }} differ from its tables in {{ $value }} keys'
          description: 'Consumers have wrong rows. Run `flotilla connector verify {{ $labels.connector }} --last`.'
          runbook_url: 'docs/runbooks.md#differences-between-tables-and-topics'
      - alert: FlotillaConnectorNotVerified
        expr: max by (cluster, connector) (flotilla_connector_verify_incomplete) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: 'The last scheduled verification of connector {{ $labels.connector }} has failed or is incomplete'
          description: 'Differences can go unnoticed. Run `flotilla connector verify {{ $labels.connector }} --last`.'
          runbook_url: 'docs/runbooks.md#differences-between-tables-and-topics'
      - alert: FlotillaServiceErrors
        expr: >-
          sum by (cluster, to) (rate(flotilla_service_errors_total[5m])) / sum by (cluster, to) (rate(flotilla_service_messages_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the calls and messages for service {{ $labels.to }} fail'
          description: 'The logs of its instances have the errors. Run `flotilla doctor`.'
          runbook_url: 'docs/runbooks.md#services'
