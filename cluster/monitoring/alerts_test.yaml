# promtool test rules alerts_test.yaml
#
# In each test but the last, the series together describe one problem, and exactly one alert fires.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: NodeDown
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaNodeDown"}', value: 1}]
  - name: NoMajority
    interval: 1m
    input_series:
      - {series: 'flotilla_node_ready', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaNoMajority"}', value: 1}]
  - name: PartitionsWithoutLeader
    interval: 1m
    input_series:
      - {series: 'flotilla_cluster_leaderless_partitions', values: '2x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaPartitionsWithoutLeader"}', value: 1}]
  - name: DiskFull
    interval: 1m
    input_series:
      - {series: 'flotilla_storage_write_pressure', values: '2x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaDiskFull"}', value: 1}]
  - name: ServiceDown
    interval: 1m
    input_series:
      - {series: 'flotilla_service_healthy_instances', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaServiceDown"}', value: 1}]
  - name: UnderReplicated
    interval: 1m
    input_series:
      - {series: 'flotilla_cluster_under_replicated_partitions', values: '3x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaUnderReplicated"}', value: 1}]
  - name: InternalUnderReplicated
    interval: 1m
    input_series:
      - {series: 'flotilla_cluster_under_replicated_internal_groups', values: '1x60'}
      - {series: 'flotilla_cluster_under_replicated_partitions', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaInternalUnderReplicated"}', value: 1}]
  - name: GroupsAtRisk
    interval: 1m
    input_series:
      - {series: 'flotilla_cluster_groups_at_risk{risk="single_replica"}', values: '2x60'}
      - {series: 'flotilla_cluster_groups_at_risk{risk="zone_majority"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaGroupsAtRisk"}', value: 1}]
  - name: NodesDisconnected
    interval: 1m
    input_series:
      - {series: 'flotilla_node_peer_up{peer="2"}', values: '0x60'}
      - {series: 'flotilla_cluster_node_up', values: '1x60'}
      - {series: 'up{job="flotilla"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaNodesDisconnected"}', value: 1}]
  - name: LeadersUnstable
    interval: 1m
    input_series:
      - {series: 'flotilla_cluster_leader_changes_total', values: '0+10x60'}
      - {series: 'flotilla_cluster_partitions', values: '12x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaLeadersUnstable"}', value: 1}]
  - name: NodeRestarting
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="flotilla"}', values: '0+60x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaNodeRestarting"}', value: 1}]
  - name: ClusterMetricsMissing
    interval: 1m
    input_series:
      - {series: 'flotilla_node_ready', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaClusterMetricsMissing"}', value: 1}]
  - name: DiskFilling
    interval: 1m
    input_series:
      - {series: 'flotilla_storage_disk_free_bytes', values: '10x60'}
      - {series: 'flotilla_storage_disk_bytes', values: '100x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaDiskFilling"}', value: 1}]
  - name: QuotaNearlyUsed
    interval: 1m
    input_series:
      - {series: 'flotilla_quota_used{principal="key:shop",quota="stored_bytes"}', values: '95x60'}
      - {series: 'flotilla_quota_limit{principal="key:shop",quota="stored_bytes"}', values: '100x60'}
      - {series: 'flotilla_quota_used{principal="key:bank",quota="stored_bytes"}', values: '95x60'}
      - {series: 'flotilla_quota_limit{principal="key:bank",quota="stored_bytes"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaQuotaNearlyUsed"}', value: 1}]
  - name: DiskSlow
    interval: 1m
    input_series:
      - {series: 'flotilla_storage_slow_seconds', values: '5+60x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaDiskSlow"}', value: 1}]
  - name: Panic
    interval: 1m
    input_series:
      - {series: 'flotilla_node_panics_total', values: '0x10 1x50'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaPanic"}', value: 1}]
  - name: SealingFails
    interval: 1m
    input_series:
      - {series: 'flotilla_storage_sealing_failing_seconds', values: '0+60x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaSealingFails"}', value: 1}]
  - name: DamagedData
    interval: 1m
    input_series:
      - {series: 'flotilla_storage_damage_found_total', values: '0x10 1x50'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaDamagedData"}', value: 1}]
  - name: ProduceSlow
    interval: 1m
    input_series:
      - {series: 'flotilla_broker_produce_seconds_bucket{le="0.5"}', values: '0x60'}
      - {series: 'flotilla_broker_produce_seconds_bucket{le="+Inf"}', values: '0+60x60'}
      - {series: 'flotilla_broker_produce_seconds_bucket{le="1"}', values: '0+60x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaProduceSlow"}', value: 1}]
  - name: ServerErrors
    interval: 1m
    input_series:
      - {series: 'flotilla_broker_errors_total{code="OVERLOADED"}', values: '0+600x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaServerErrors"}', value: 1}]
  - name: CertificateRefused
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="certificate-refused"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaCertificateRefused"}', value: 1}]
  - name: PeerNotTrusted
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="peer-not-trusted"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaPeerNotTrusted"}', value: 1}]
  - name: PeerRefused
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="peer-refused"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaPeerRefused"}', value: 1}]
  - name: LinkBroken
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="link-broken"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaLinkBroken"}', value: 1}]
  - name: ClockJumped
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="clock-jumped",instance="1"}', values: '1x60'}
      - {series: 'flotilla_node_conditions{kind="clock-jumped",instance="2"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaClockJumped"}', value: 1}]
  - name: NearLimit
    interval: 1m
    input_series:
      - {series: 'flotilla_limit_usage_ratio{limit="keys",instance="1"}', values: '0.8x60'}
      - {series: 'flotilla_limit_usage_ratio{limit="keys",instance="2"}', values: '0x60'}
      - {series: 'flotilla_limit_usage_ratio{limit="replicas",instance="1"}', values: '0.79x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaNearLimit"}', value: 1}]
  - name: MoveBlocked
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="move-blocked",instance="1"}', values: '1x60'}
      - {series: 'flotilla_node_conditions{kind="move-blocked",instance="2"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaMoveBlocked"}', value: 1}]
  - name: LagMetricsOmitted
    interval: 1m
    input_series:
      - {series: 'flotilla_cluster_survey_omitted{part="groups"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaLagMetricsOmitted"}', value: 1}]
  - name: DeadSpace
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="dead-space"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaDeadSpace"}', value: 1}]
  - name: KafkaVersionRefused
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="kafka-version-refused"}', values: '1x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="FlotillaKafkaVersionRefused"}', value: 1}]
  - name: ErasureOverdue
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="erasure-overdue"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaErasureOverdue"}', value: 1}]
  - name: DeduplicationNearlyFull
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="deduplication-nearly-full"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="FlotillaDeduplicationNearlyFull"}', value: 1}]
  - name: DeduplicationFull
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="deduplication-full"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="FlotillaDeduplicationFull"}', value: 1}]
  - name: DataUnreadable
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="data-unreadable"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaDataUnreadable"}', value: 1}]
  - name: ConnectionsExhausted
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="connections-exhausted"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaConnectionsExhausted"}', value: 1}]
  - name: MemoryShort
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="memory-exhausted"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaMemoryShort"}', value: 1}]
  - name: ScrubOverdue
    interval: 1m
    input_series:
      - {series: 'flotilla_storage_scrub_overdue_seconds{instance="late"}', values: '0+60x60'}
      - {series: 'flotilla_storage_scrub_overdue_seconds{instance="on-time"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaScrubOverdue"}', value: 1}]
  - name: CertificateExpires
    interval: 1m
    input_series:
      - {series: 'flotilla_tls_certificate_expires_timestamp_seconds', values: '86400x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaCertificateExpires"}', value: 1}]
  - name: ConsumersStopped
    interval: 1m
    input_series:
      - {series: 'flotilla_group_lag_seconds{group="a"}', values: '100x60'}
      - {series: 'flotilla_group_members{group="a"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaConsumersStopped"}', value: 1}]
  - name: ConsumerLag
    interval: 1m
    input_series:
      - {series: 'flotilla_group_lag_seconds{group="a"}', values: '400x60'}
      - {series: 'flotilla_group_members{group="a"}', values: '2x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaConsumerLag"}', value: 1}]
  - name: TransactionDelaysReaders
    interval: 1m
    input_series:
      - {series: 'flotilla_transactions_oldest_seconds', values: '0+15x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaTransactionDelaysReaders"}', value: 1}]
  - name: RecordsMissed
    interval: 1m
    input_series:
      - {series: 'flotilla_broker_group_missed_records_total{group="a"}', values: '_x20 7x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaRecordsMissed"}', value: 1}]
  - name: DeadLetters
    interval: 1m
    input_series:
      - {series: 'flotilla_dead_letters', values: '4x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaDeadLetters"}', value: 1}]
  - name: SubscriptionFailing
    interval: 1m
    input_series:
      - {series: 'flotilla_push_phase{phase="breaker-open"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaSubscriptionFailing"}', value: 1}]
  - name: SubscriptionLag
    interval: 1m
    input_series:
      - {series: 'flotilla_push_lag_seconds', values: '1000x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaSubscriptionLag"}', value: 1}]
  - name: FilterFails
    interval: 1m
    input_series:
      - {series: 'flotilla_push_undecided_messages_total{subscription="skips",action="skip"}', values: '0+1x60'}
      - {series: 'flotilla_push_undecided_messages_total{subscription="corrected",action="skip"}', values: '5x60'}
      - {series: 'flotilla_push_undecided_messages_total{subscription="keeps",action="dead-letter"}', values: '0+1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaFilterFails"}', value: 1}]
  - name: QueueLeasesExpire
    interval: 1m
    input_series:
      - {series: 'flotilla_queue_problem{subscription="slow",problem="leases-expire"}', values: '1x60'}
      - {series: 'flotilla_queue_problem{subscription="one-crash",problem="leases-expire"}', values: '0x37 1 1 1 0'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaQueueLeasesExpire"}', value: 1}]
  - name: QueueStalled
    interval: 1m
    input_series:
      - {series: 'flotilla_queue_problem{subscription="a",problem="stalled"}', values: '1x60'}
      - {series: 'flotilla_queue_problem{subscription="b",problem="no-workers"}', values: '1x60'}
      - {series: 'flotilla_queue_problem{subscription="c",problem="stalled"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaQueueStalled"}', value: 2}]
  - name: ConnectorFailing
    interval: 1m
    input_series:
      - {series: 'flotilla_connector_phase{phase="failing"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaConnectorFailing"}', value: 1}]
  - name: ConnectorGap
    interval: 1m
    input_series:
      - {series: 'flotilla_connector_gap', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaConnectorGap"}', value: 1}]
  - name: ConnectorStaleRows
    interval: 1m
    input_series:
      - {series: 'flotilla_connector_stale_tables', values: '1x420'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 400m
        exp_samples: [{labels: '{alertname="FlotillaConnectorStaleRows"}', value: 1}]
  - name: SlotRetainsLog
    interval: 1m
    input_series:
      - {series: 'flotilla_connector_retained_wal_bytes', values: '2e9x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaSlotRetainsLog"}', value: 1}]
  - name: ConnectorDiffers
    interval: 1m
    input_series:
      - {series: 'flotilla_connector_verify_differences', values: '3x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaConnectorDiffers"}', value: 1}]
  - name: ConnectorNotVerified
    interval: 1m
    input_series:
      - {series: 'flotilla_connector_verify_incomplete', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaConnectorNotVerified"}', value: 1}]
  - name: ServiceErrors
    interval: 1m
    input_series:
      - {series: 'flotilla_service_errors_total', values: '0+30x60'}
      - {series: 'flotilla_service_messages_total', values: '0+60x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaServiceErrors"}', value: 1}]
  - name: ArchiveBehind
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="archive-behind",instance="1"}', values: '1x60'}
      - {series: 'flotilla_node_conditions{kind="archive-behind",instance="2"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaArchiveBehind"}', value: 1}]
  - name: ArchiveIncomplete
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="archive-incomplete",instance="1"}', values: '1x60'}
      - {series: 'flotilla_node_conditions{kind="archive-incomplete",instance="2"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaArchiveIncomplete"}', value: 1}]
  - name: ArchiveUnreadable
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="archive-unreadable",instance="1"}', values: '1x60'}
      - {series: 'flotilla_node_conditions{kind="archive-unreadable",instance="2"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaArchiveUnreadable"}', value: 1}]
  - name: ReplicaDamaged
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="replica-damaged",instance="1"}', values: '1x90'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="FlotillaReplicaDamaged"}', value: 1}]
  - name: RecordsUnreadable
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="records-unreadable",instance="1"}', values: '1x90'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="FlotillaRecordsUnreadable"}', value: 1}]
  - name: CannotTakeOver
    interval: 1m
    input_series:
      - {series: 'flotilla_node_takeover_problems{instance="1"}', values: '1x90'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="FlotillaCannotTakeOver"}', value: 1}]
  - name: StandbyGone
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="standby-gone",instance="1"}', values: '1x90'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{alertname="FlotillaStandbyGone"}', value: 1}]
  - name: TieringStopped
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="tiering-stopped",instance="1"}', values: '1x60'}
      - {series: 'flotilla_node_conditions{kind="tiering-stopped",instance="2"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaTieringStopped"}', value: 1}]
  - name: RestoreUnfinished
    interval: 1m
    input_series:
      - {series: 'flotilla_node_conditions{kind="restore-unfinished",instance="1"}', values: '1x60'}
      - {series: 'flotilla_node_conditions{kind="restore-unfinished",instance="2"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaRestoreUnfinished"}', value: 1}]
  - name: ArchiveErrors
    interval: 1m
    input_series:
      - {series: 'flotilla_archive_errors_total', values: '0+30x60'}
      - {series: 'flotilla_archive_requests_total', values: '0+60x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: [{labels: '{alertname="FlotillaArchiveErrors"}', value: 1}]
  - name: a restart fires nothing
    interval: 1m
    input_series:
      - {series: 'up{job="flotilla",instance="1"}', values: '1x38 0 1x20'}
      - {series: 'flotilla_node_ready{instance="1"}', values: '1x38 0 1x20'}
      - {series: 'flotilla_node_ready{instance="2"}', values: '1x60'}
      - {series: 'process_start_time_seconds{job="flotilla"}', values: '0x38 2340x21'}
      - {series: 'flotilla_node_panics_total', values: '0x60'}
      - {series: 'flotilla_cluster_survey_age_seconds', values: '5x60'}
      - {series: 'flotilla_cluster_survey_failed', values: '0x60'}
      - {series: 'flotilla_cluster_partitions', values: '12x60'}
      - {series: 'flotilla_cluster_leader_changes_total', values: '0x38 24x21'}
      - {series: 'flotilla_node_conditions{kind="archive-behind"}', values: '0x37 1 1 1 0x20'}
      - {series: 'flotilla_cluster_under_replicated_partitions', values: '0x37 12 12 12 0x20'}
      - {series: 'flotilla_cluster_leaderless_partitions', values: '0x60'}
      - {series: 'flotilla_storage_disk_free_bytes', values: '60x60'}
      - {series: 'flotilla_storage_disk_bytes', values: '100x60'}
      - {series: 'flotilla_group_lag_seconds{group="a"}', values: '5x60'}
      - {series: 'flotilla_group_members{group="a"}', values: '0x60'}
      - {series: 'flotilla_dead_letters', values: '0x60'}
      - {series: 'flotilla_service_healthy_instances', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples: []
