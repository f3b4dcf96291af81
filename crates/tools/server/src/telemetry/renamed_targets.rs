//! Log targets of earlier releases. A `log.level` that names one keeps its effect after the module has moved.

/// The former name of each target that has moved, and its current name.
#[rustfmt::skip]
const RENAMED_TARGETS: &[(&str, &str)] = &[
    ("flotilla_broker::access", "flotilla_broker::api::access"),
    ("flotilla_broker::agreed_time", "flotilla_broker::controllers::clocks"),
    ("flotilla_broker::audit", "flotilla_broker::core::audit"),
    ("flotilla_broker::cluster", "flotilla_broker::api::cluster"),
    ("flotilla_broker::compaction", "flotilla_broker::controllers::compaction"),
    ("flotilla_broker::connectors", "flotilla_broker::api::connectors"),
    ("flotilla_broker::coordinators", "flotilla_broker::core::coordinators"),
    ("flotilla_broker::coordinators::maintenance", "flotilla_broker::controllers::coordinators"),
    ("flotilla_broker::errors", "flotilla_broker::core::errors"),
    ("flotilla_broker::groups", "flotilla_broker::api::groups"),
    ("flotilla_broker::jobs", "flotilla_broker::api::jobs"),
    ("flotilla_broker::joining", "flotilla_broker::controllers::joining"),
    ("flotilla_broker::leader_balance", "flotilla_broker::controllers::leader_balance"),
    ("flotilla_broker::manifests", "flotilla_broker::api::manifests"),
    ("flotilla_broker::metadata", "flotilla_broker::core::metadata"),
    ("flotilla_broker::metadata::format_level", "flotilla_broker::controllers::format_level"),
    ("flotilla_broker::metadata::kafka_address", "flotilla_broker::controllers::kafka_address"),
    ("flotilla_broker::metadata::leaders_elsewhere", "flotilla_broker::core::leaders_elsewhere"),
    ("flotilla_broker::moves", "flotilla_broker::controllers::moves"),
    ("flotilla_broker::node", "flotilla_broker::core::node"),
    ("flotilla_broker::reconcile", "flotilla_broker::controllers::reconcile"),
    ("flotilla_broker::records", "flotilla_broker::api::records"),
    ("flotilla_broker::retention", "flotilla_broker::controllers::retention"),
    ("flotilla_broker::scheduled", "flotilla_broker::api::scheduled"),
    ("flotilla_broker::schemas", "flotilla_broker::api::schemas"),
    ("flotilla_broker::services", "flotilla_broker::api::services"),
    ("flotilla_broker::subscriptions", "flotilla_broker::api::subscriptions"),
    ("flotilla_broker::surplus", "flotilla_broker::controllers::retention::surplus"),
    ("flotilla_broker::topics", "flotilla_broker::api::topics"),
    ("flotilla_broker::work", "flotilla_broker::api::work"),
    ("flotilla_cdc::capture::messages", "flotilla_cdc::capture::changes"),
    ("flotilla_cdc::capture::upkeep", "flotilla_cdc::capture::requests"),
    ("flotilla_connector", "flotilla_cdc_config"),
    ("flotilla_frontend", "flotilla_ingress"),
    ("flotilla_gateway::http", "flotilla_http"),
    ("flotilla_gateway::http::connection", "flotilla_http::server::connection"),
    ("flotilla_gateway::http::connections", "flotilla_http::server::connections"),
    ("flotilla_gateway::text", "flotilla_text"),
    ("flotilla_kafka::requests", "flotilla_kafka::handlers"),
    ("flotilla_kafka::topic_settings", "flotilla_kafka::mapping::topic_settings"),
    ("flotilla_push::delivery::control", "flotilla_push::metadata_changes"),
    ("flotilla_push::delivery::dead_letters", "flotilla_push::dead_letters"),
    ("flotilla_push::delivery::pausing", "flotilla_push::pausing"),
    ("flotilla_push::delivery::reading", "flotilla_push::reading"),
    ("flotilla_push::trace::answers", "flotilla_push::trace::replies"),
    ("flotilla_raft::moving", "flotilla_raft::replica::moving"),
    ("flotilla_raft::node::birth", "flotilla_raft::node::bootstrap"),
    ("flotilla_raft::removal", "flotilla_raft::replica::removal"),
    ("flotilla_schedule", "flotilla_scheduler"),
    ("flotilla_spans", "flotilla_otlp"),
    ("flotilla_storage::space", "flotilla_storage::health::space"),
    ("flotilla_storage::write_pressure", "flotilla_storage::health::write_pressure"),
];

/// The current names of the renamed modules that `target` matched in earlier releases. A target matches by prefix.
pub(super) fn current_targets(target: &str) -> impl Iterator<Item = String> {
    RENAMED_TARGETS
        .iter()
        .filter_map(move |(former, current)| match target.strip_prefix(former) {
            Some(module) if module.starts_with("::") => Some(format!("{current}{module}")),
            _ if former.starts_with(target) && !current.starts_with(target) => {
                Some((*current).to_owned())
            }
            _ => None,
        })
}
