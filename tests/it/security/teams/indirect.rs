//! The features that act for a caller, or that show it a selection.

use flotilla_client::NodeId;
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use kafka_protocol::messages as wire;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;

use super::fixture::{SECRET, TIMEOUT, Teams};
use super::kafka_requests::{ask, commit};
use crate::kafka::protocol::{fetch, text, topic_name};

const APPLY: &str = "Manifests/ApplyManifest";

/// Goal: a topics file, a pattern, an offset commit, a schedule, a list or a report does and shows only what its caller could do
/// and see directly, and a team needs no rule for the cluster to work with its own things.
#[tokio::test(flavor = "multi_thread")]
async fn indirect_routes_have_the_rights_of_their_caller() {
    let mut teams = Teams::start().await;
    let shared = r#"name: "shared.prices""#;
    teams
        .call(teams.root(), "TopicAdmin/CreateTopic", shared)
        .await
        .accepted();
    change_rule(&teams, "grant", "key:alpha describe topic:shared.prices").await;

    phase("topics files");
    Box::pin(topics_files(&teams)).await;
    phase("internal topics, groups and jobs");
    Box::pin(internal_names(&teams)).await;
    phase("Kafka's clients");
    Box::pin(kafka_clients(&teams)).await;
    phase("lists and reports");
    Box::pin(lists_and_reports(&teams)).await;
    phase("patterns");
    Box::pin(patterns(&mut teams)).await;
    phase("a client of Kafka reads the audit log");
    Box::pin(audit_log(&teams)).await;
}

async fn change_rule(teams: &Teams, verb: &str, rule: &str) {
    let request = format!(r#"{verb}: "{rule}""#);
    teams
        .call(teams.root(), "Access/ChangeRules", &request)
        .await
        .accepted();
}

async fn topics_files(teams: &Teams) {
    let alpha = &teams.alpha;
    let two = r#"manifest { topics { name: "alpha.events" } topics { name: "alpha.old" } }"#;
    teams.call(alpha, APPLY, two).await.accepted();
    let exported = teams
        .call(alpha, "Manifests/ExportManifest", "")
        .await
        .accepted();
    assert!(
        exported.contains("alpha.old") && exported.contains("is_partial"),
        "{exported}"
    );

    // A caller that only looks sees what would be deleted, and cannot do it.
    let one = r#"manifest { topics { name: "alpha.events" } subscriptions {} connectors {} } prune: true"#;
    let reviewer = teams.key("reviewer", &["describe topic:alpha.*"]).await;
    let planned = teams
        .call(&reviewer, APPLY, &format!("{one} dry_run: true"))
        .await
        .accepted();
    assert!(planned.contains("alpha.old"), "{planned}");
    teams.call(&reviewer, APPLY, one).await.denied();
    let pruned = teams.call(alpha, APPLY, one).await.accepted();
    assert_eq!(pruned.matches("KIND_DELETE").count(), 1, "{pruned}");
    assert!(pruned.contains("alpha.old"), "{pruned}");

    let grown = r#"manifest { topics { name: "alpha.new" } topics { name: "shared.prices" partitions: 2 } }"#;
    teams.call(alpha, APPLY, grown).await.denied();
    let listed = teams
        .call(alpha, "TopicAdmin/ListTopics", "")
        .await
        .accepted();
    assert!(!listed.contains("alpha.new"), "{listed}");
    let creator = teams.key("creator", &["create topic:alpha.*"]).await;
    let with_schema = r#"manifest { topics { name: "alpha.typed" schema: "{}" } }"#;
    teams.call(&creator, APPLY, with_schema).await.denied();
}

async fn internal_names(teams: &Teams) {
    let rules = [
        "all topic:*",
        "all topic:_flotilla.*",
        "all topic:_flotilla.scheduled",
        "all group:*",
        "all job:*",
        "alter cluster",
    ];
    let wide = &teams.key("wide", &rules).await;
    let publish = |topic: &str| {
        format!(r#"topic: "_flotilla.{topic}" records {{ records {{ value: "1" }} }}"#)
    };
    let read = |topic: &str| format!(r#"topic: "_flotilla.{topic}" start {{ earliest {{}} }}"#);
    for topic in [
        "scheduled",
        "schedule-progress",
        "subscription.bravo.hook",
        "service.bravo.shop",
        "service-traffic",
    ] {
        teams
            .call(wide, "Produce/Produce", &publish(topic))
            .await
            .denied();
        teams.call(wide, "Fetch/Fetch", &read(topic)).await.denied();
        let schedule = format!(r#"topic: "_flotilla.{topic}" record {{}} after_ms: 3600000"#);
        teams
            .call(wide, "ScheduledMessages/ScheduleMessage", &schedule)
            .await
            .denied();
    }
    for (call, request) in [
        (
            "TopicAdmin/CreateTopic",
            r#"name: "_flotilla.service.bravo.next""#,
        ),
        ("TopicAdmin/DeleteTopic", r#"name: "_flotilla.scheduled""#),
        (
            "Jobs/AskOwner",
            r#"job: "_flotilla.scheduled.0" question: "?""#,
        ),
        (
            "ConsumerGroups/DeleteGroup",
            r#"group_id: "_flotilla.service.bravo.shop""#,
        ),
        (
            APPLY,
            r#"manifest { topics { name: "_flotilla.audit" config { key: "retention_ms" value: "1000" } } }"#,
        ),
    ] {
        teams.call(wide, call, request).await.denied();
    }
    teams
        .call(teams.root(), "Produce/Produce", &publish("scheduled"))
        .await
        .denied();
    teams
        .call(&teams.bravo, "Fetch/Fetch", &read("service.bravo.shop"))
        .await
        .accepted();

    let examined = teams.get(teams.root(), "/v1/cluster").await.accepted();
    for expected in [
        "key:wide all topic:_flotilla.scheduled",
        "wildcard-without-services",
        "key:viewer describe cluster",
    ] {
        assert!(examined.contains(expected), "{examined}");
    }
}

async fn kafka_clients(teams: &Teams) {
    let connection = &mut teams.kafka(&teams.alpha).await;
    ask(connection, 8, commit("alpha.manual", "alpha.events"))
        .await
        .accepted();
    ask(connection, 8, commit("alpha.manual", "shared.prices"))
        .await
        .denied();

    let join = wire::ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text("alpha.kafka").into())
        .with_member_id(text("one"))
        .with_rebalance_timeout_ms(60_000);
    let by_name = join
        .clone()
        .with_subscribed_topic_names(Some(vec![topic_name("bravo.orders")]));
    ask(connection, 1, by_name).await.denied();
    let by_pattern = join.with_subscribed_topic_regex(Some(text(".*")));
    let assigned = connection.ask(1, &by_pattern).await.assignment.unwrap();
    assert_eq!(assigned.topic_partitions.len(), 1, "{assigned:?}");

    let leaving = teams.key("leaving", &["consume topic:alpha.events"]).await;
    let connection = &mut teams.kafka(&leaving).await;
    let events = MetadataRequestTopic::default().with_name(Some(topic_name("alpha.events")));
    let request = wire::MetadataRequest::default().with_topics(Some(vec![events]));
    let events = connection.ask(12, &request).await.topics.remove(0);
    teams
        .call(teams.root(), "Access/DeleteKey", r#"name: "leaving""#)
        .await
        .accepted();
    // It is denied, or the connection is closed already.
    let refused = ask(connection, 13, fetch(&events, 13, 0)).await;
    assert!(refused.has_failed, "{}", refused.text);
}

async fn lists_and_reports(teams: &Teams) {
    let (alpha, bravo) = (&teams.alpha, &teams.bravo);
    // Messages without a key take turns among the partitions, so each partition gets an earlier one of bravo.
    let earlier =
        format!(r#"topic: "bravo.orders" record {{ value: "\"{SECRET}\"" }} after_ms: 3600000"#);
    for _ in 0..24 {
        teams
            .call(bravo, "ScheduledMessages/ScheduleMessage", &earlier)
            .await
            .accepted();
    }
    let later = r#"topic: "alpha.events" record { value: "1" } after_ms: 7200000"#;
    teams
        .call(alpha, "ScheduledMessages/ScheduleMessage", later)
        .await
        .accepted();
    let listed = teams
        .call(alpha, "ScheduledMessages/ListScheduledMessages", "limit: 1")
        .await
        .accepted();
    assert!(
        listed.contains("alpha.events") && listed.contains("waiting:1"),
        "{listed}"
    );

    let invented = r#"type: "alpha.shop"
        traffic { from: "alpha.shop" to: "bravo.shop" kind: TRAFFIC_KIND_DIRECT count: 7 }
        traffic { from: "bravo.shop" to: "alpha.shop" kind: TRAFFIC_KIND_MESSAGE count: 7 errors: 1 }"#;
    teams
        .call(alpha, "ServiceMessages/ReportServiceTraffic", invented)
        .await
        .accepted();
    let graph = teams
        .call_until(
            teams.root(),
            "ServiceMessages/GetServiceGraph",
            "",
            "alpha.shop",
        )
        .await;
    // Only the message that bravo has sent to itself.
    assert!(graph.matches("bravo.shop").count() <= 1, "{graph}");

    // The viewer still gets the health of all partitions.
    let count = async |key: &str| {
        let partitions = teams.get(key, "/v1/cluster/partitions").await.accepted();
        partitions.matches(r#""topic""#).count()
    };
    until("the viewer gets all partitions", TIMEOUT, async || {
        (count(&teams.viewer).await == count(teams.root()).await).then_some(())
    })
    .await;
    let own = teams
        .get(bravo, "/v1/cluster?visible_only=true")
        .await
        .accepted();
    assert!(
        own.contains("bravo.billing") && !own.contains("alpha"),
        "{own}"
    );
}

async fn patterns(teams: &mut Teams) {
    const HEARTBEAT: &str = "ConsumerGroups/Heartbeat";
    let member = r#"group_id: "alpha.readers" member_id: "one""#;
    let join = format!(
        r#"{member} subscription {{ pattern: ".*" }} start {{ earliest {{}} }} session_timeout_ms: 60000"#
    );
    let joined = teams
        .call(&teams.alpha, "ConsumerGroups/JoinGroup", &join)
        .await
        .accepted();
    assert!(joined.contains("alpha.events"), "{joined}");
    let group = r#"group_id: "alpha.readers""#;
    let described = teams
        .call(teams.root(), "ConsumerGroups/DescribeGroup", group)
        .await
        .accepted();
    assert!(
        !described.contains("bravo") && !described.contains("shared"),
        "{described}"
    );

    // A new leader of the coordinator learns the caller from its heartbeats.
    teams.guarded.cluster.kill_all();
    // For the next phase. The harness turns it off.
    let node = teams.guarded.cluster.node_mut(NodeId::new(1));
    node.add_environment("FLOTILLA_AUDIT_ENABLED", "on");
    teams.guarded.cluster.start_all().await;
    change_rule(teams, "grant", "key:alpha consume topic:shared.prices").await;
    let assigned = teams
        .call_until(&teams.alpha, HEARTBEAT, member, "shared.prices")
        .await;
    assert!(
        !assigned.contains("bravo") && !assigned.contains("revoked"),
        "{assigned}"
    );
    change_rule(teams, "revoke", "key:alpha consume topic:shared.prices").await;
    teams
        .call_until(&teams.alpha, HEARTBEAT, member, "revoked")
        .await;
}

async fn audit_log(teams: &Teams) {
    let auditor = teams.key("auditor", &["consume topic:*"]).await;
    // librdkafka fetches by the id of the topic.
    let mut connection = teams.kafka(&auditor).await;
    let audit = MetadataRequestTopic::default().with_name(Some(topic_name("_flotilla.audit")));
    let request = wire::MetadataRequest::default().with_topics(Some(vec![audit]));
    let audit = connection.ask(12, &request).await.topics.remove(0);
    let fetched = ask(&mut connection, 13, fetch(&audit, 13, 0))
        .await
        .accepted();
    assert!(fetched.contains("ChangeRules"), "{fetched}");
}
