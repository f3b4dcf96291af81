//! Finds what would not carry over or fit. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use flotilla_client::ErrorCode;
use flotilla_client::admin::QuotaUpdate;
use flotilla_client::internal::backups::{BeginImportRequest, ImportedTopic};
use flotilla_types::ErrorChain;
use flotilla_types::kafka_acl::{ANONYMOUS_USER, Acl, AclOperation, AclResourceType};
use flotilla_types::limits::{ACCESS_RULES_MAX, OFFSET_METADATA_BYTES_MAX};
use serde::Serialize;

use crate::error::ImportError;
use crate::finding::{Finding, Level, count, listed};
use crate::groups::{Groups, by_group};
use crate::partition::Partition;
use crate::plan::{acls, quotas, settings};
use crate::request::ImportRequest;
use crate::selection::{Selection, matches};
use crate::source::{Metadata, OFFSETS_TOPIC, Source, SourceError, retry};
use crate::target::Target;

const SCHEMAS_TOPIC: &str = "_schemas";
const SETTINGS_NOT_COPIED: &str = "ACLs are copied, but not these settings of the brokers: super.users, \
     allow.everyone.if.no.acl.found and ssl.principal.mapping.rules. If you use them, see docs/moving-from-kafka.md";

#[derive(Clone, Debug, Default, Serialize)]
pub struct CheckReport {
    pub topics: Vec<String>,
    pub partitions: u64,
    /// Of one replica. 0 if Kafka does not tell.
    pub bytes: u64,
    pub groups: usize,
    pub access_rules: usize,
    pub quotas: usize,
    pub findings: Vec<Finding>,
}

/// What a new import begins with.
pub(crate) struct Survey {
    pub(crate) metadata: Metadata,
    pub(crate) topics: Vec<ImportedTopic>,
    pub(crate) report: CheckReport,
}

/// What `finish` adds to the cluster.
#[derive(Default)]
pub(crate) struct Access {
    pub(crate) rules: Vec<String>,
    pub(crate) quotas: Vec<QuotaUpdate>,
    pub(crate) findings: Vec<Finding>,
}

pub async fn check(request: &ImportRequest, target: &Target) -> Result<CheckReport, ImportError> {
    let source = request.source()?;
    Ok(survey(request, &source, target).await?.report)
}

pub(crate) async fn survey(
    request: &ImportRequest,
    source: &Source,
    target: &Target,
) -> Result<Survey, ImportError> {
    // A wrong address fails at once.
    let metadata = source.metadata(None).await?;
    let names = selected_topics(&metadata, &request.selection);
    let mut findings = selection_findings(&metadata, &request.selection, &names);
    let mut settings = settings::plan(&retry(|| source.settings(&names)).await?);
    findings.append(&mut settings.findings);

    let sizes = source.sizes(&metadata).await;
    let sizes = sizes.unwrap_or_else(|error| {
        findings.push(Level::Warning.finding(format!(
            "the sizes of topics cannot be read: {}",
            ErrorChain(&error)
        )));
        BTreeMap::new()
    });
    if sizes.is_empty() && !names.is_empty() {
        findings.push(Level::Warning.finding("free space is not checked, because Kafka shows no sizes: allow the user Describe on the cluster"));
    }
    let mut topics = Vec::new();
    for (name, config) in settings.configs {
        let partitions = metadata.topics[&name].leaders.len() as u32;
        let bytes = (0..partitions).filter_map(|index| sizes.get(&Partition::new(&name, index)));
        topics.push(ImportedTopic {
            bytes: bytes.fold(0, |sum, bytes| sum.saturating_add(*bytes)),
            name,
            partitions,
            config,
        });
    }
    let is_valid = count(&findings, Level::Error) == 0;
    if is_valid {
        findings.extend(refusal_of_target(target, &topics, request.replication_factor).await?);
    }

    let groups = Groups::read(source, &names, &request.selection).await?;
    findings.extend(group_findings(&groups));
    if !groups.offsets.is_empty() && !metadata.topics.contains_key(OFFSETS_TOPIC) {
        findings.push(Level::Warning.finding(format!(
            "groups whose coordinator is offline would be missed: allow the user Describe on the topic {OFFSETS_TOPIC}"
        )));
    }
    let mut access = Access::default();
    access.add_acls(source, target, &metadata, &names).await?;
    access.add_quotas(source, target).await?;
    findings.append(&mut access.findings);
    findings.sort();
    let report = CheckReport {
        topics: names,
        partitions: topics.iter().map(|topic| u64::from(topic.partitions)).sum(),
        bytes: topics
            .iter()
            .fold(0, |sum, topic| sum.saturating_add(topic.bytes)),
        groups: by_group(&groups.offsets).len(),
        access_rules: access.rules.len(),
        quotas: access.quotas.len(),
        findings,
    };
    Ok(Survey {
        metadata,
        topics,
        report,
    })
}

pub(crate) fn selected_topics(metadata: &Metadata, selection: &Selection) -> Vec<String> {
    let topics = metadata.topics.iter();
    let selected = topics.filter(|(name, topic)| !topic.is_internal && selection.has_topic(name));
    selected.map(|(name, _)| name.clone()).collect()
}

fn selection_findings(
    metadata: &Metadata,
    selection: &Selection,
    names: &[String],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for pattern in &selection.topics {
        if !names.iter().any(|name| matches(pattern, name)) {
            let message = format!(
                "--topic {pattern} selects none of the topics that the user may describe in Kafka"
            );
            findings.push(Level::Error.finding(message));
        }
    }
    if names.is_empty() && selection.topics.is_empty() {
        findings
            .push(Level::Error.finding("Kafka has no topic to import that the user may describe"));
    }
    if metadata.topics.contains_key(SCHEMAS_TOPIC) {
        findings.push(Level::Warning.finding(format!(
            "the topic {SCHEMAS_TOPIC} belongs to a schema registry, and a copy of it has no effect: give `finish` its address with --registry"
        )));
    }
    findings
}

/// Tries the first call without an effect.
async fn refusal_of_target(
    target: &Target,
    topics: &[ImportedTopic],
    replication_factor: Option<u32>,
) -> Result<Option<Finding>, ImportError> {
    let existing = target.topic_ids().await?;
    let names = topics.iter().map(|topic| &topic.name);
    let taken: Vec<_> = names.filter(|name| existing.contains_key(*name)).collect();
    if !taken.is_empty() {
        let message = format!(
            "these topics exist here: {}. Delete them, or use --exclude-topic",
            listed(&taken)
        );
        return Ok(Some(Level::Error.finding(message)));
    }
    let request = BeginImportRequest {
        restore_id: rand::random(),
        topics: topics.to_vec(),
        replication_factor,
        dry_run: true,
    };
    match target.begin(&request).await {
        Ok(_) => Ok(None),
        Err(error)
            if error.is_retryable()
                || matches!(
                    error.code(),
                    ErrorCode::PermissionDenied | ErrorCode::Unauthenticated
                ) =>
        {
            Err(ImportError::cluster("check the import")(error))
        }
        Err(error) => Ok(Some(Level::Error.finding(ErrorChain(&error)))),
    }
}

pub(crate) fn group_findings(groups: &Groups) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !groups.share_groups.is_empty() {
        findings.push(Level::Unsupported.finding(format!(
            "the positions of share groups are not copied: {}. Let them finish their work, and use --exclude-group",
            listed(&groups.share_groups)
        )));
    }
    for offset in groups
        .offsets
        .iter()
        .filter(|offset| offset.metadata.len() > OFFSET_METADATA_BYTES_MAX)
    {
        findings.push(Level::Unsupported.finding(format!(
            "the metadata of group {} in partition {}/{} has more than {OFFSET_METADATA_BYTES_MAX} bytes, so only its offset is copied",
            offset.group, offset.topic, offset.partition
        )));
    }
    findings
}

impl Access {
    /// `metadata` has all topics of the source, and `topics` those of the import.
    pub(crate) async fn add_acls(
        &mut self,
        source: &Source,
        target: &Target,
        metadata: &Metadata,
        topics: &[String],
    ) -> Result<(), ImportError> {
        let acls = self.readable("ACLs", retry(|| source.acls()).await)?;
        let users = self.readable("users", retry(|| source.users()).await)?;
        if acls.is_empty() && users.is_empty() {
            return Ok(());
        }
        if target.ignores_rules("anonymous").await? {
            self.findings.push(Level::Unsupported.finding(format!(
                "Kafka has {} ACLs and {} users, but everybody may do everything here: set auth.enabled",
                acls.len(),
                users.len()
            )));
            return Ok(());
        }
        let nodes = target
            .admin
            .describe_nodes()
            .await
            .map_err(ImportError::cluster("read the settings of the nodes"))?;
        let is_set = |key: &str| {
            nodes
                .iter()
                .all(|node| node.settings.get(key).is_some_and(|value| value != "off"))
        };
        if !acls.is_empty() && !is_set("auth.kafka_acls") {
            self.findings.push(Level::Unsupported.finding(format!(
"Kafka has {} ACLs. To give them the same meaning here, set auth.kafka_acls=on on all nodes, and restart them one after another", acls.len())));
            return Ok(());
        }
        let mut other_topics: BTreeSet<_> = metadata.topics.keys().cloned().collect();
        for topic in topics {
            other_topics.remove(topic);
        }
        let mut plan = acls::plan(&acls, &other_topics);
        self.findings.append(&mut plan.findings);
        for principal in plan.denied_principals() {
            if target.ignores_rules(&principal).await? {
                self.findings.push(Level::Unsupported.finding(format!("an ACL denies something to {principal}, but no denial applies to an administrator: remove it from auth.administrators")));
            }
        }
        self.rules = plan.acls.iter().map(Acl::to_string).collect();
        if !self.rules.is_empty() {
            self.findings
                .push(Level::Warning.finding(SETTINGS_NOT_COPIED));
        }
        let is_for_anonymous = |acl: &Acl| !acl.is_denial() && acl.user() == Some(ANONYMOUS_USER);
        if plan.acls.iter().any(is_for_anonymous) && !is_set("auth.anonymous") {
            self.findings.push(Level::Unsupported.finding("Kafka has ACLs for clients without credentials, which are refused here: set auth.anonymous=on"));
        }
        // Only the users of SCRAM surely have a password.
        let level_of_others = if is_set("auth.issuers") {
            Level::Warning
        } else {
            Level::Unsupported
        };
        let others = plan.users_without_certificate().into_iter();
        let mut needed: BTreeMap<_, _> = others.map(|user| (user, level_of_others)).collect();
        needed.extend(users.into_iter().map(|user| (user, Level::Unsupported)));
        self.check_users(target, needed).await?;
        self.check_reach(target, &plan.acls, topics).await
    }

    pub(crate) async fn add_quotas(
        &mut self,
        source: &Source,
        target: &Target,
    ) -> Result<(), ImportError> {
        let quotas = self.readable("quotas", retry(|| source.quotas()).await)?;
        if quotas.is_empty() {
            return Ok(());
        }
        let existing = target
            .admin
            .list_quotas()
            .await
            .map_err(ImportError::cluster("list the quotas"))?;
        let existing = existing
            .into_iter()
            .map(|quota| (quota.principal, quota.limits));
        let mut plan = quotas::plan(&quotas, &existing.collect());
        self.findings.append(&mut plan.findings);
        self.quotas = plan.updates;
        Ok(())
    }

    /// A list that the source does not show counts as unsupported, not as empty.
    fn readable<T>(
        &mut self,
        what: &str,
        list: Result<Vec<T>, SourceError>,
    ) -> Result<Vec<T>, ImportError> {
        match list {
            Err(error @ (SourceError::Refused { .. } | SourceError::Unsupported { .. }))
                if !error.is_transient() =>
            {
                let message = format!("the {what} of Kafka cannot be read: {error}");
                self.findings.push(Level::Unsupported.finding(message));
                Ok(Vec::new())
            }
            list => Ok(list?),
        }
    }

    /// Kafka does not give out passwords.
    async fn check_users(
        &mut self,
        target: &Target,
        mut missing: BTreeMap<String, Level>,
    ) -> Result<(), ImportError> {
        for key in target
            .admin
            .list_keys()
            .await
            .map_err(ImportError::cluster("list the users"))?
        {
            missing.remove(&key.name);
        }
        for (user, level) in missing {
            self.findings.push(level.finding(format!(
                "user {user} does not exist here, and its password cannot be read: create it, unless it is the subject of a token. ACLs must name a certificate by its whole subject"
            )));
        }
        Ok(())
    }

    /// In a cluster that is in use, a wildcard also opens topics that were never in Kafka.
    async fn check_reach(
        &mut self,
        target: &Target,
        acls: &[Acl],
        imported: &[String],
    ) -> Result<(), ImportError> {
        let topics = target
            .admin
            .list_topics()
            .await
            .map_err(ImportError::cluster("list the topics"))?;
        let present = target
            .admin
            .list_access_rules()
            .await
            .map_err(ImportError::cluster("list the access rules"))?;
        let present = BTreeSet::from_iter(present);
        let new: Vec<_> = acls
            .iter()
            .filter(|acl| !present.contains(&acl.to_string()))
            .collect();
        let total = present.len() + new.len();
        if total > ACCESS_RULES_MAX {
            self.rules.clear();
            self.findings.push(Level::Unsupported.finding(format!("no ACL is copied, because the cluster would have {total} access rules, and the limit is {ACCESS_RULES_MAX}: delete unused ACLs, or use prefixes")));
            return Ok(());
        }
        let mut others: BTreeSet<_> = topics.iter().map(|topic| topic.name.as_str()).collect();
        for topic in imported {
            others.remove(topic.as_str());
        }
        for acl in new {
            let reaches = |name: &&str| match acl.resource_type() {
                AclResourceType::Topic => acl.matches_name(name),
                // With these, a user can delete every topic, or give itself every right.
                AclResourceType::Cluster => {
                    !acl.is_denial()
                        && (acl.covers(AclOperation::Delete) || acl.covers(AclOperation::Alter))
                }
                _ => false,
            };
            let reached: Vec<_> = others.iter().copied().filter(reaches).collect();
            if !reached.is_empty() {
                self.findings.push(Level::Warning.finding(format!(
                    "the ACL `{acl}` also applies to topics that exist here: {}",
                    listed(&reached)
                )));
            }
        }
        Ok(())
    }
}
