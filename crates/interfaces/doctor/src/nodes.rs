//! Problems of nodes: availability, disks, clocks, certificates, versions and settings.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_client::NodeDuty;
use flotilla_client::admin::{ClusterDescription, ClusterSurvey, NodeDescription, NodeReport};
use flotilla_types::internal_names::PREFIX;

use crate::command::about;
use crate::conditions::is_about_own_chain;
use crate::duration::roughly;
use crate::findings::{Findings, Severity};
use crate::recoveries;

/// For a group that has no leader, although a majority of its replicas responds.
pub(crate) const ELECTION_ADVICE: &str = "wait for the election; if it takes longer than a minute, look for slow disks, slow links and nodes without processor time";
/// The nodes act on a difference of 10 seconds.
const CLOCK_DIFFERENCE_MS: u64 = 2_000;
const DISK_FREE_PERCENT_MIN: u64 = 15;
const CERTIFICATE_WARNING: Duration = Duration::from_secs(14 * 86_400);
const CERTIFICATE_CRITICAL: Duration = Duration::from_secs(86_400);
/// Clients would be treated differently by each node if these differed.
const SHARED_SETTINGS: [&str; 13] = [
    "audit.",
    "console.",
    "auth.",
    "outbound.",
    "broker.group_expiry_ms",
    "broker.group_expiry_policy",
    "broker.transactional_id_expiry_ms",
    "broker.transaction_timeout_ms_max",
    "http.allowed_origins",
    "kafka.create_topics",
    "kafka.default_partitions",
    "kafka.external_tls",
    "text.create_topics",
];

pub(crate) fn examine(findings: &mut Findings, survey: &ClusterSurvey, reports: &[NodeReport]) {
    let cluster = &survey.cluster;
    if cluster.metadata_leader.is_none() {
        examine_outage(findings, cluster);
    }
    let has_majority = cluster.metadata_leader.is_some();
    let conditions = survey.conditions.as_deref().unwrap_or_default();
    for node in &cluster.nodes {
        // The finding about the link says that the node runs.
        let is_running = conditions
            .iter()
            .any(|one| one.kind == "link-broken" && one.subject == format!("node {}", node.id));
        if is_running {
            continue;
        }
        findings.about("node", node.id, |findings| {
            examine_membership(findings, node, reports, has_majority)
        });
    }
    for report in reports {
        findings.about("node", report.node, |findings| {
            examine_disk(findings, survey, report);
            examine_node(findings, survey, report);
            examine_clock(findings, report, reports);
        });
    }
    compare(findings, reports);
    compare_kafka_ports(findings, reports);
}

/// Kafka's clients must reach the leader of a partition, and cannot go through another node.
fn compare_kafka_ports(findings: &mut Findings, reports: &[NodeReport]) {
    for setting in ["listen.kafka", "listen.kafka_external"] {
        let is_off = |report: &&NodeReport| {
            report
                .settings
                .get(setting)
                .is_none_or(|address| address == "off")
        };
        let without: Vec<_> = reports
            .iter()
            .filter(is_off)
            .map(|report| report.node.to_string())
            .collect();
        if without.is_empty() || without.len() == reports.len() {
            continue;
        }
        let problem = format!(
            "node {} has no {setting}, unlike the others: Kafka's clients cannot use the partitions and groups that it leads",
            without.join(", ")
        );
        findings.add(Severity::Warning, "kafka-port-missing", problem).remedy(
            format!("set {setting} on all nodes or on none; with auto, the log of the node says why its port is off"),
            "",
        );
    }
}

/// A node without a majority cannot tell whether the others are down, or it is cut off from them.
fn examine_outage(findings: &mut Findings, cluster: &ClusterDescription) {
    let down = cluster.nodes.iter().filter(|node| !node.alive);
    let down: Vec<_> = down.map(|node| node.id.to_string()).collect();
    let node = cluster.answered_by;
    if 2 * down.len() < cluster.nodes.len() && !cluster.nodes.is_empty() {
        let problem = format!(
            "node {node} knows no leader of the metadata, although most nodes respond; topics cannot be changed through it"
        );
        findings
            .add(Severity::Critical, "no-majority", problem)
            .remedy(ELECTION_ADVICE, "flotilla cluster status");
        return;
    }
    let effect = if cluster.partitions.iter().all(|one| one.leader.is_none()) {
        "nothing can be written through it, and its reads may be behind"
    } else {
        "it cannot change topics, and writes only to partitions with a leader"
    };
    let missing = match down.as_slice() {
        [] => String::new(),
        all => format!(" (missing: {})", all.join(", ")),
    };
    let problem = format!(
        "outage, unless only this node is cut off: node {node} reaches no majority of the nodes{missing}; {effect}"
    );
    findings
        .add(Severity::Critical, "no-majority", problem)
        .remedy(
            "ask the other nodes, which may be working",
            "flotilla doctor --bootstrap OTHER_NODE",
        )
        .remedy(
            "start the nodes that are down, or repair the network between them",
            "",
        )
        .remedy(recoveries::ADVICE, recoveries::COMMAND);
}

fn examine_membership(
    findings: &mut Findings,
    node: &NodeDescription,
    reports: &[NodeReport],
    has_majority: bool,
) {
    let id = node.id;
    if !node.alive && !node.is_drained {
        let finding = findings
            .add(
                Severity::Critical,
                "node-down",
                format!("node {id} at {} does not answer", node.addresses.client),
            )
            .remedy(
                "start it on its machine; it catches up by itself, even with a new, empty disk",
                "sudo systemctl start flotilla",
            );
        // A replacement needs a majority.
        if has_majority {
            finding.remedy(
                "only if its machine is lost, start a new node and let it take over",
                format!("flotilla cluster replace {id} --with NEW_ID --wait"),
            );
        }
    } else if node.duty == NodeDuty::Spare {
        let problem = format!("node {id} has joined, but has no replicas");
        findings.add(Severity::Note, "node-spare", problem).remedy(
            "give it its share",
            format!("flotilla cluster add-node {id} --wait"),
        );
    } else if node.alive && !reports.is_empty() && reports.iter().all(|report| report.node != id) {
        let problem = format!(
            "node {id} has not described itself: it is overloaded, or runs an earlier release"
        );
        findings
            .add(Severity::Note, "node-not-examined", problem)
            .remedy("see its port for HTTP", "curl http://HOST:7402/health");
    }
}

fn examine_disk(findings: &mut Findings, survey: &ClusterSurvey, report: &NodeReport) {
    let (node, free_mib) = (report.node, report.disk_free_bytes >> 20);
    let free_percent = report
        .disk_free_bytes
        .saturating_mul(100)
        .checked_div(report.disk_bytes)
        .unwrap_or(100);
    let finding = match report.failed_checks.get("disk") {
        Some(detail) => findings.add(
            Severity::Critical,
            "disk-full",
            format!("node {node}: {detail}"),
        ),
        None if free_percent < DISK_FREE_PERCENT_MIN => findings.add(
            Severity::Warning,
            "disk-filling",
            format!("the disk of node {node} has {free_percent} % free, {free_mib} MiB"),
        ),
        None => return,
    };
    let mut stored: BTreeMap<_, u64> = BTreeMap::new();
    for partition in survey.cluster.partitions.iter().filter(|partition| {
        partition
            .replicas
            .iter()
            .any(|replica| replica.node == node)
    }) {
        *stored.entry(&partition.topic).or_default() += partition.stored_bytes.unwrap_or(0);
    }
    let (own, used) = (
        stored.values().sum::<u64>(),
        report.disk_bytes.saturating_sub(report.disk_free_bytes),
    );
    finding.remedy(
        format!(
            "enlarge the volume, or delete other files on it: topics have {} of the {} MiB in use",
            own >> 20,
            used >> 20
        ),
        "",
    );
    // A retention would delete what the cluster still needs, such as scheduled messages that wait.
    stored.retain(|topic, _| !topic.as_str().starts_with(PREFIX));
    if let Some((topic, bytes)) = stored
        .into_iter()
        .max_by_key(|(_, bytes)| *bytes)
        // Half of a small topic would not help.
        .filter(|(_, bytes)| *bytes >= (used / 10).max(1 << 20))
    {
        let advice = format!(
            "or delete the older half of the largest topic, which has {} MiB",
            bytes >> 20
        );
        let age = survey
            .topics
            .get(topic)
            .and_then(|topic| topic.age)
            .unwrap_or(Duration::from_secs(2 * 86_400));
        finding.remedy(
            advice,
            about(
                "topic alter",
                topic,
                &format!("--config retention_ms={}", (age.as_millis() / 2).max(1_000)),
            ),
        );
    }
}

fn examine_node(findings: &mut Findings, survey: &ClusterSurvey, report: &NodeReport) {
    let node = report.node;
    // The other checks have findings of their own.
    for (check, advice) in [
        (
            "journal",
            "check the disk and what else uses it; if it is failing, move the replicas away",
        ),
        (
            "sealing",
            "remove the cause; the node refuses records when its journal is full; if you cannot, move the replicas away",
        ),
        (
            "replicas",
            "the node rebuilds each one whose group has a leader on another node; a partition without other replicas must be \
             restored from a backup; if replicas are damaged again, its disk is failing, so move them away",
        ),
    ] {
        if let Some(detail) = report.failed_checks.get(check) {
            let finding = findings.add(
                Severity::Warning,
                "node-degraded",
                format!("node {node}, {check}: {detail}"),
            );
            finding.remedy(advice, format!("flotilla cluster drain {node} --wait"));
        }
    }
    examine_certificate(findings, survey, report);
    let setting = |key| report.settings.get(key).map_or("", String::as_str);
    let is_private = |address: &str| {
        address.is_empty()
            || address == "off"
            || ["127.", "localhost", "[::1]"]
                .iter()
                .any(|host| address.starts_with(host))
    };
    let external = setting("listen.kafka_external");
    if setting("kafka.external_tls") == "off" && !is_private(external) {
        let problem = format!("node {node} serves Kafka's clients without TLS on {external}");
        findings
            .add(Severity::Note, "kafka-port-without-tls", problem)
            .remedy(
                "remove kafka.external_tls when all its clients can use TLS",
                "",
            );
    }
    let mut ports = [
        "listen.client",
        "listen.http",
        "listen.text",
        "listen.kafka",
        "listen.kafka_external",
        "listen.connect",
        "listen.registry",
    ]
    .into_iter()
    .map(setting);
    if matches!(setting("auth.enabled"), "off" | "false")
        && let Some(address) = ports.find(|address| !is_private(address))
    {
        let problem =
            format!("node {node} gives full access to everyone who can connect to {address}");
        findings
            .add(Severity::Note, "no-authentication", problem)
            .remedy("set auth.enabled, as docs/security.md describes", "");
    }
}

/// Compares with the median, because the clock of the node that was asked may be the wrong one.
fn examine_clock(findings: &mut Findings, report: &NodeReport, reports: &[NodeReport]) {
    let node = report.node;
    let mut all: Vec<_> = reports.iter().map(|one| one.clock_ahead_ms).collect();
    all.sort_unstable();
    let median_ms = if all.len() > 2 { all[all.len() / 2] } else { 0 };
    let ahead_ms = report.clock_ahead_ms.saturating_sub(median_ms);
    let difference_ms = ahead_ms.unsigned_abs();
    if difference_ms >= CLOCK_DIFFERENCE_MS {
        let (by, direction) = (
            roughly(Duration::from_millis(difference_ms)),
            if ahead_ms > 0 { "ahead of" } else { "behind" },
        );
        let problem = match reports.iter().find(|other| other.node != node) {
            Some(other) if reports.len() == 2 => format!(
                "the clock of node {node} is {by} {direction} that of node {}; either may be wrong",
                other.node
            ),
            _ => format!("the clock of node {node} is {by} {direction} those of the other nodes"),
        };
        findings.add(Severity::Warning, "clock", problem).remedy(
            "synchronize the clocks of all machines",
            "sudo timedatectl set-ntp true",
        );
    }
}

fn examine_certificate(findings: &mut Findings, survey: &ClusterSurvey, report: &NodeReport) {
    let node = report.node;
    let left_ms = report
        .certificate_expires_at
        .map(|at| at.as_millis().saturating_sub(survey.taken_at.as_millis()));
    let left = left_ms.map(|left_ms| Duration::from_millis(left_ms.try_into().unwrap_or(0)));
    if let Some(left) = left.filter(|left| *left < CERTIFICATE_WARNING) {
        let severity = if left < CERTIFICATE_CRITICAL {
            Severity::Critical
        } else {
            Severity::Warning
        };
        let when = if left.is_zero() {
            "has expired".to_owned()
        } else {
            format!("expires in {}", roughly(left))
        };
        let conditions = survey.conditions.iter().flatten();
        let named: Vec<_> = conditions
            .filter(|condition| condition.node == node && is_about_own_chain(condition))
            .map(|condition| condition.message.as_str())
            .collect();
        // Nodes of earlier releases do not name the certificate.
        let problem = if named.is_empty() {
            format!("a certificate of node {node} {when}")
        } else {
            format!("node {node}: {}", named.join("; "))
        };
        let finding = findings.add(severity, "certificate", problem);
        finding.remedy(
            "replace its files, and let the node read them",
            "sudo systemctl reload flotilla",
        );
    }
}

fn compare(findings: &mut Findings, reports: &[NodeReport]) {
    if let Some(versions) = differences(reports, |report| Some(&report.version)) {
        let finding = findings.add(
            Severity::Warning,
            "versions-differ",
            format!("the nodes have different versions: {versions}"),
        );
        finding.remedy(
            "finish the upgrade, one node after another",
            "sudo apt install ./flotilla_*.deb",
        );
    }
    if let Some(ids) = differences(reports, |report| report.settings.get("bootstrap_key_id")) {
        let problem = format!(
            "the nodes accept different bootstrap keys, so a replaced one may still work: {ids}"
        );
        let finding = findings.add(Severity::Warning, "bootstrap-keys-differ", problem);
        finding.remedy(
            "put the same key into auth.bootstrap_key_file on all nodes, and restart them one after another",
            "sudo systemctl restart flotilla",
        );
    }
    let keys = reports
        .first()
        .into_iter()
        .flat_map(|report| report.settings.keys());
    // Only the first node needs the key of the first administrator.
    for key in keys.filter(|key| {
        SHARED_SETTINGS.iter().any(|shared| key.starts_with(shared)) && !key.ends_with("_file")
    }) {
        if let Some(values) = differences(reports, |report| report.settings.get(key)) {
            let (severity, effect) = match key.as_str() {
                "auth.enabled" => (
                    Severity::Critical,
                    ", so everyone who reaches a node without it has full access",
                ),
                _ => (Severity::Warning, ""),
            };
            let finding = findings.add(
                severity,
                "settings-differ",
                format!("the nodes have different values for {key}{effect}: {values}"),
            );
            finding.remedy(
                "set the same value on all nodes, and restart them one after another",
                "sudo systemctl restart flotilla",
            );
        }
    }
}

/// The value of each node, if they are not all equal. A node of an earlier release may have none.
fn differences(
    reports: &[NodeReport],
    value: impl Fn(&NodeReport) -> Option<&String>,
) -> Option<String> {
    let values: Vec<_> = reports
        .iter()
        .filter_map(|report| Some((value(report)?, report.node)))
        .collect();
    let differs = values.windows(2).any(|pair| pair[0].0 != pair[1].0);
    differs.then(|| {
        values
            .iter()
            .map(|(value, node)| format!("{value} on node {node}"))
            .collect::<Vec<_>>()
            .join("; ")
    })
}
