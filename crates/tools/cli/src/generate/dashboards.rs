//! The content of the dashboards.
//!
//! In a query, `$all` selects the cluster, `$selected` also the values of the variable of the dashboard, and `$interval` is the
//! range for rates.

pub(super) struct Dashboard {
    pub(super) title: &'static str,
    /// A label to select by, and a metric that has all of its values.
    pub(super) variable: Option<(&'static str, &'static str)>,
    pub(super) panels: &'static [Panel],
}

pub(super) struct Panel {
    pub(super) title: &'static str,
    /// As Grafana names it.
    pub(super) unit: &'static str,
    pub(super) legend: &'static str,
    pub(super) query: &'static str,
}

const fn panel(
    title: &'static str,
    unit: &'static str,
    legend: &'static str,
    query: &'static str,
) -> Panel {
    Panel {
        title,
        unit,
        legend,
        query,
    }
}

#[rustfmt::skip]
pub(super) const ALL: &[Dashboard] = &[
    Dashboard { title: "Cluster", variable: None, panels: &[
        panel("Nodes that are up", "short", "node {{node}}",
            "max by (node) (flotilla_cluster_node_up{$selected})"),
        panel("Partitions without a leader", "short", "{{cluster}}",
            "max by (cluster) (flotilla_cluster_leaderless_partitions{$selected})"),
        panel("Under-replicated partitions", "short", "{{cluster}}",
            "max by (cluster) (flotilla_cluster_under_replicated_partitions{$selected})"),
        panel("Produced records", "cps", "{{instance}}",
            "sum by (instance) (rate(flotilla_broker_produce_records_total{$selected}[$interval]))"),
        panel("Produce latency, p99", "s", "{{instance}}",
            "histogram_quantile(0.99, sum by (le, instance) (rate(flotilla_broker_produce_seconds_bucket{$selected}[$interval])))"),
        panel("Errors", "cps", "{{code}}",
            "sum by (code) (rate(flotilla_broker_errors_total{$selected}[$interval]))"),
        panel("Free disk space", "percentunit", "{{instance}}",
            "flotilla_storage_disk_free_bytes{$selected} / flotilla_storage_disk_bytes{$selected}"),
        panel("Led partitions", "short", "{{instance}}",
            "flotilla_broker_led_partitions{$selected}"),
        panel("Leader changes", "cps", "{{cluster}}",
            "sum by (cluster) (rate(flotilla_cluster_leader_changes_total{$selected}[$interval]))"),
        panel("gRPC calls", "cps", "{{method}} {{status}}",
            "sum by (method, status) (rate(flotilla_grpc_request_seconds_count{$selected}[$interval]))"),
        panel("HTTP requests", "cps", "{{route}} {{status}}",
            "sum by (route, status) (rate(flotilla_http_request_seconds_count{$selected}[$interval]))"),
        panel("Memory", "bytes", "{{instance}}",
            r#"process_resident_memory_bytes{job="flotilla",$selected}"#),
    ] },
    Dashboard { title: "Topics", variable: Some(("topic", "flotilla_topic_records")), panels: &[
        panel("Produced records", "cps", "{{topic}}",
            "topk(20, sum by (topic) (rate(flotilla_topic_produced_records_total{$selected}[$interval])))"),
        panel("Produced bytes", "Bps", "{{topic}}",
            "topk(20, sum by (topic) (rate(flotilla_topic_produced_bytes_total{$selected}[$interval])))"),
        panel("Fetched bytes", "Bps", "{{topic}}",
            "topk(20, sum by (topic) (rate(flotilla_topic_fetched_bytes_total{$selected}[$interval])))"),
        panel("Records", "short", "{{topic}}",
            "topk(20, max by (topic) (flotilla_topic_records{$selected}))"),
        panel("Size of one replica", "bytes", "{{topic}}",
            "topk(20, max by (topic) (flotilla_topic_stored_bytes{$selected}))"),
        panel("Age of the oldest record", "s", "{{topic}}",
            "topk(20, max by (topic) (flotilla_topic_age_seconds{$selected}))"),
    ] },
    Dashboard { title: "Integrations", variable: Some(("integration", "flotilla_topic_records")), panels: &[
        panel("Produced records", "cps", "{{integration}}",
            "sum by (integration) (rate(flotilla_topic_produced_records_total{$selected}[$interval]))"),
        panel("Produced bytes", "Bps", "{{integration}}",
            "sum by (integration) (rate(flotilla_topic_produced_bytes_total{$selected}[$interval]))"),
        panel("Fetched records", "cps", "{{integration}}",
            "sum by (integration) (rate(flotilla_topic_fetched_records_total{$selected}[$interval]))"),
        panel("Lag in records", "short", "{{integration}}: {{group}}",
            "max by (integration, group) (flotilla_group_lag_records{$selected})"),
        panel("Lag in time", "s", "{{integration}}: {{group}}",
            "max by (integration, group) (flotilla_group_lag_seconds{$selected})"),
        panel("Size of one replica", "bytes", "{{integration}}",
            "max by (integration) (flotilla_topic_stored_bytes{$selected})"),
        panel("Push lag in messages", "short", "{{integration}}: {{subscription}}",
            "max by (integration, subscription) (flotilla_integration_push_lag_messages{$selected})"),
        panel("Push lag in time", "s", "{{integration}}: {{subscription}}",
            "max by (integration, subscription) (flotilla_integration_push_lag_seconds{$selected})"),
        panel("Dead letters", "short", "{{integration}}: {{subscription}}",
            "max by (integration, subscription) (flotilla_integration_dead_letters{$selected})"),
    ] },
    Dashboard { title: "Groups", variable: Some(("group", "flotilla_group_members")), panels: &[
        panel("Lag in records", "short", "{{group}}: {{topic}}",
            "topk(20, max by (group, topic) (flotilla_group_lag_records{$selected}))"),
        panel("Lag in time", "s", "{{group}}: {{topic}}",
            "topk(20, max by (group, topic) (flotilla_group_lag_seconds{$selected}))"),
        panel("Members", "short", "{{group}}",
            "max by (group) (flotilla_group_members{$selected})"),
        panel("Records deleted before they were read", "short", "{{group}}",
            "sum by (group) (flotilla_broker_group_missed_records_total{$selected})"),
    ] },
    Dashboard { title: "Push", variable: Some(("subscription", "flotilla_push_phase")), panels: &[
        panel("Attempts", "cps", "{{subscription}}: {{status}}",
            "sum by (subscription, status) (rate(flotilla_push_attempts_total{$selected}[$interval]))"),
        panel("Lag in messages", "short", "{{subscription}}",
            "max by (subscription) (flotilla_push_lag_messages{$selected})"),
        panel("Lag in time", "s", "{{subscription}}",
            "max by (subscription) (flotilla_push_lag_seconds{$selected})"),
        panel("Dead letters", "short", "{{name}}",
            r#"max by (name) (flotilla_dead_letters{$all,kind="subscription",name=~"$subscription"})"#),
        panel("Phase", "short", "{{subscription}}: {{phase}}",
            "max by (subscription, phase) (flotilla_push_phase{$selected})"),
        panel("Scheduled messages that wait", "short", "{{cluster}}",
            "sum by (cluster) (flotilla_scheduled_waiting_messages{$all})"),
    ] },
    Dashboard { title: "Connectors", variable: Some(("connector", "flotilla_connector_phase")), panels: &[
        panel("Changes", "cps", "{{connector}}: {{kind}}",
            "sum by (connector, kind) (rate(flotilla_connector_changes_total{$selected}[$interval]))"),
        panel("Lag in time", "s", "{{connector}}",
            "max by (connector) (flotilla_connector_lag_seconds{$selected})"),
        panel("Lag in bytes", "bytes", "{{connector}}",
            "max by (connector) (flotilla_connector_lag_bytes{$selected})"),
        panel("Log that the database keeps", "bytes", "{{connector}}",
            "max by (connector) (flotilla_connector_retained_wal_bytes{$selected})"),
        panel("Phase", "short", "{{connector}}: {{phase}}",
            "max by (connector, phase) (flotilla_connector_phase{$selected})"),
        panel("Dead letters", "cps", "{{connector}}",
            "sum by (connector) (rate(flotilla_connector_dead_letters_total{$selected}[$interval]))"),
    ] },
    Dashboard { title: "Services", variable: Some(("service", "flotilla_service_instances")), panels: &[
        panel("Healthy instances", "short", "{{service}}",
            "max by (service) (flotilla_service_healthy_instances{$selected})"),
        panel("Messages and calls", "cps", "{{kind}} {{from}} to {{to}}",
            r#"sum by (from, to, kind) (rate(flotilla_service_messages_total{$all,to=~"$service"}[$interval]))"#),
        panel("Errors", "cps", "{{kind}} to {{to}}",
            r#"sum by (to, kind) (rate(flotilla_service_errors_total{$all,to=~"$service"}[$interval]))"#),
        panel("Latency of calls, p99", "s", "{{to}}",
            r#"histogram_quantile(0.99, sum by (le, to) (rate(flotilla_service_call_seconds_bucket{$all,to=~"$service"}[$interval])))"#),
        panel("Waiting messages", "short", "{{service}}",
            "max by (service) (flotilla_service_waiting_messages{$selected})"),
        panel("Dead letters", "short", "{{name}}",
            r#"max by (name) (flotilla_dead_letters{$all,kind="service",name=~"$service"})"#),
    ] },
];
