//! The problems that nodes report about themselves.

use flotilla_client::admin::NodeCondition;

use crate::findings::{Finding, Findings, Severity};
use crate::takeover::is_about_takeover;

/// How the conditions of one kind are shown.
struct Kind {
    /// The kind of the condition, and the code of the finding.
    code: &'static str,
    severity: Severity,
    advice: &'static str,
    command: &'static str,
}

const KINDS: &[Kind] = &[
    Kind {
        code: "archive-behind",
        severity: Severity::Critical,
        advice: "make the bucket reachable and writable, because newer records have no backup: see \"Archive\" in the runbooks",
        command: "flotilla archive status",
    },
    Kind {
        code: "archive-incomplete",
        severity: Severity::Warning,
        advice: "repair what the archive cannot copy, and the next recovery point includes it: see \"Archive\" in the runbooks",
        command: "flotilla archive status",
    },
    Kind {
        code: "archive-unreadable",
        severity: Severity::Critical,
        advice: "make the bucket reachable, or put the missing or damaged object back: see \"Archive\" in the runbooks",
        command: "flotilla archive status",
    },
    Kind {
        code: "cluster-retired",
        severity: Severity::Critical,
        advice: "move the clients to the cluster that has taken the archive over: see \"Archive\" in the runbooks",
        command: "flotilla archive status",
    },
    Kind {
        code: "standby-gone",
        severity: Severity::Warning,
        advice: "start the standby, and let it reach the archive; if it was removed on purpose, run `flotilla archive acknowledge`",
        command: "flotilla archive status",
    },
    Kind {
        code: "replica-damaged",
        severity: Severity::Warning,
        advice: "the cluster repairs it; check the disk, and see \"Damaged replicas\" in the runbooks if the finding stays",
        command: "",
    },
    Kind {
        code: "records-unreadable",
        severity: Severity::Critical,
        advice: "bring a copy back, or give the records up; all others can be read: see \"Damaged replicas\" in the runbooks",
        command: "",
    },
    Kind {
        code: "standby-in-use",
        severity: Severity::Warning,
        advice: "turn archive.standby off on a primary; for a standby, empty the disks of all nodes, and turn it on for all of them",
        command: "flotilla archive status",
    },
    Kind {
        code: "tiering-stopped",
        severity: Severity::Warning,
        advice: "remove the cause before the disks fill, because records stay local until they are archived: see \"Archive\" in the runbooks",
        command: "flotilla archive status",
    },
    Kind {
        code: "restore-unfinished",
        severity: Severity::Warning,
        advice: "wait if the restore still runs; otherwise run the same `flotilla restore` again, or `flotilla restore --cancel`",
        command: "",
    },
    Kind {
        code: "certificate-refused",
        severity: Severity::Warning,
        advice: "correct the files before the node restarts, and let it read them",
        command: "sudo systemctl reload flotilla",
    },
    Kind {
        code: "certificate-expires",
        severity: Severity::Warning,
        advice: "renew it, or remove it if it is no longer used: see \"Certificates\" in the runbooks",
        command: "",
    },
    Kind {
        code: "clock-jumped",
        severity: Severity::Warning,
        advice: "correct the clocks if they are wrong; only if they are right, confirm them, which deletes the records that are too old by now",
        command: "flotilla cluster confirm-clock",
    },
    Kind {
        code: "link-broken",
        severity: Severity::Critical,
        advice: "repair the network between the peer ports of the two nodes: see \"Broken links\" in the runbooks",
        command: "",
    },
    Kind {
        code: "move-blocked",
        severity: Severity::Warning,
        advice: "enlarge the volume of that node, or drain it, which also ends the moves to it",
        command: "flotilla cluster moves",
    },
    Kind {
        code: "dead-space",
        severity: Severity::Warning,
        advice: "the node rewrites these files by itself; if the amount does not fall, see its log and \"Disk space\" in the runbooks",
        command: "",
    },
    Kind {
        code: "erasure-overdue",
        severity: Severity::Warning,
        advice: "erasure needs free disk space, undamaged replicas and time: see the log of the node and \"Disk space\" in the runbooks",
        command: "",
    },
    Kind {
        code: "data-unreadable",
        severity: Severity::Warning,
        advice: "see the errors in the log of the node, and replace it if its disk fails: see \"Slow or failing disks\" in the runbooks",
        command: "",
    },
    CONNECTIONS_EXHAUSTED,
    Kind {
        code: "kafka-version-refused",
        severity: Severity::Warning,
        advice: "upgrade the client, or set its version of Kafka to one from 0.11 to 4.4: see \"Refused Kafka clients\" in the runbooks",
        command: "",
    },
    Kind {
        code: "kafka-setting-ignored",
        severity: Severity::Note,
        advice: "leave it out: a node has neither Kafka's pools of threads nor Kerberos",
        command: "",
    },
    Kind {
        code: "memory-exhausted",
        severity: Severity::Warning,
        advice: "find the clients that read or send slowly, which the log of the node names, or give the node more memory: see \"Sizing\" in the documentation",
        command: "",
    },
    Kind {
        code: "memory-near-limit",
        severity: Severity::Warning,
        advice: "give the node more memory, or fewer replicas and connections: see \"Sizing\" in the documentation",
        command: "",
    },
    Kind {
        code: "near-limit",
        severity: Severity::Warning,
        advice: "make room before the cluster refuses more: see \"Limits\" in the runbooks",
        command: "",
    },
    Kind {
        code: "deduplication-nearly-full",
        severity: Severity::Warning,
        advice: "shorten deduplication_window_ms of the topic, reuse producers, or add memory or partitions: see \"Deduplication\" in the runbooks",
        command: "",
    },
    Kind {
        code: "deduplication-full",
        severity: Severity::Critical,
        advice: "shorten deduplication_window_ms of the topic, reuse producers, or add memory or partitions: see \"Deduplication\" in the runbooks",
        command: "",
    },
    Kind {
        code: "quota-exhausted",
        severity: Severity::Warning,
        advice: "its writes are refused: see what uses the space and remove that, or raise its quota",
        command: "flotilla quota describe PRINCIPAL",
    },
    Kind {
        code: "quota-unmeasured",
        severity: Severity::Warning,
        advice: "check that each job of the scheduler has an owner, and see the log of that node",
        command: "flotilla job list",
    },
    Kind {
        code: "peer-refused",
        severity: Severity::Critical,
        advice: "correct the address or the cluster name, or decide which data to keep: see \"Two clusters\" in the runbooks",
        command: "",
    },
    Kind {
        code: "peer-not-trusted",
        severity: Severity::Critical,
        advice: "give both nodes valid certificates of an authority that both trust, and let them read the files",
        command: "sudo systemctl reload flotilla",
    },
];

const CONNECTIONS_EXHAUSTED: Kind = Kind {
    code: "connections-exhausted",
    severity: Severity::Warning,
    advice: "stop the client that holds the connections, which the log of the node names, or raise the limit that the finding names",
    command: "",
};

/// A kind of a later release.
const UNKNOWN: Kind = Kind {
    code: "node-condition",
    severity: Severity::Warning,
    advice: "see the log of the node",
    command: "journalctl --unit flotilla",
};

pub(crate) fn examine(findings: &mut Findings, conditions: &[NodeCondition]) {
    for condition in conditions
        .iter()
        .filter(|condition| !is_about_own_chain(condition) && !is_about_takeover(condition))
    {
        let known = KINDS.iter().find(|kind| kind.code == condition.kind);
        let kind = known.unwrap_or(&UNKNOWN);
        let problem = format!("node {}: {}", condition.node, condition.message);
        findings.about("node", condition.node, |findings| {
            findings
                .add(kind.severity, kind.code, problem)
                .remedy(kind.advice, kind.command);
        });
    }
}

/// Whether it names a certificate that its node presents. The finding `certificate` shows it.
pub(crate) fn is_about_own_chain(condition: &NodeCondition) -> bool {
    condition.kind == "certificate-expires"
        && matches!(condition.subject.as_str(), "node" | "public")
}

/// The findings that follow from an error, with its causes, that has prevented the examination. Empty if there are none.
pub fn findings_of_failure(error: &str) -> Vec<Finding> {
    let mut findings = Findings::default();
    // A node refuses a connection before any call, so there is no error code.
    if error.contains("connections, which is the limit") {
        let kind = CONNECTIONS_EXHAUSTED;
        findings
            .add(Severity::Critical, kind.code, error.to_owned())
            .remedy(kind.advice, kind.command);
    }
    findings.sorted()
}
