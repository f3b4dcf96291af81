//! The state of a cluster at one time.

use flotilla_client::admin::{
    ArchiveDescription, ClusterSurvey, NodeReport, Quota, QuotaUsage, Surveyor, TransactionSummary,
};
use flotilla_client::internal::SCHEDULED_TOPIC;
use flotilla_client::{Admin, ClientError, ErrorCode, Timestamp};

use crate::decoding::{self, UndecodedKeys};
use crate::filters::{self, SchemaChecks};
use crate::findings::{Finding, Findings, Severity};
use crate::idle_settings::{self, IdleSettings};
use crate::share_groups::{self, SecondQueues};
use crate::unmatched_rules::{self, PossibleCallers};
use crate::unusable_schemas::{self, UnusableSchema};
use crate::validating_topics::ValidatingTopics;
use crate::validation::{self, DeletedSubject};
use crate::{
    access_rules, conditions, nodes, placement, recoveries, takeover, topics, transactions,
    visibility, work,
};

#[derive(Debug)]
pub struct Examination {
    pub survey: ClusterSurvey,
    pub nodes: Result<Vec<NodeReport>, ClientError>,
    /// Empty if the caller may not list them.
    rules: Result<Vec<String>, ClientError>,
    /// The names of API keys and users. `None` if no rule needs them.
    keys: Option<Result<Vec<String>, ClientError>>,
    transactions: Result<Vec<TransactionSummary>, ClientError>,
    undecoded_keys: Result<UndecodedKeys, ClientError>,
    mismatches: Result<SchemaChecks, ClientError>,
    second_queues: Result<SecondQueues, ClientError>,
    deleted_subjects: Result<Vec<DeletedSubject>, ClientError>,
    unusable_schemas: Result<Vec<UnusableSchema>, ClientError>,
    idle_settings: Result<IdleSettings, ClientError>,
    /// `None` if the caller may not describe the cluster.
    archive: Option<Result<ArchiveDescription, ClientError>>,
    /// The kinds of things of which the caller may not describe all.
    partly_hidden: Vec<&'static str>,
    /// Of the caller. `None` if the conditions of the nodes show all quotas.
    quota: Option<Result<QuotaUsage, ClientError>>,
    /// Empty unless the whole cluster is examined.
    all_quotas: Result<Vec<Quota>, ClientError>,
    scope: Scope,
}

/// What is examined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Scope {
    Cluster,
    /// Only the topics, groups, subscriptions, connectors and services that the caller may describe.
    Visible,
}

impl Examination {
    /// Takes a survey while the nodes describe themselves.
    pub async fn take(
        admin: &Admin,
        surveyor: &mut Surveyor,
        nodes: impl Future<Output = Result<Vec<NodeReport>, ClientError>>,
        now: Timestamp,
    ) -> Result<Self, ClientError> {
        let (survey, archive, nodes, rules, transactions, partly_hidden) = tokio::join!(
            Box::pin(surveyor.survey(now)),
            Box::pin(admin.describe_archive(None)),
            nodes,
            admin.list_access_rules(),
            Box::pin(admin.list_transactions()),
            Box::pin(visibility::partly_hidden(admin))
        );
        let rules = match rules {
            Err(error) if error.code() == ErrorCode::PermissionDenied => Ok(Vec::new()),
            rules => rules,
        };
        let keys = match &rules {
            Ok(rules) if !rules.is_empty() => Some(Box::pin(key_names(admin)).await),
            _ => None,
        };
        let survey = survey?;
        let (deleted_subjects, unusable_schemas) = Box::pin(check_subjects(admin)).await;
        Ok(Self {
            deleted_subjects,
            unusable_schemas,
            idle_settings: Box::pin(idle_settings::find(admin, &survey)).await,
            second_queues: Box::pin(share_groups::find(admin, &survey)).await,
            undecoded_keys: Box::pin(decoding::find(admin, &survey)).await,
            mismatches: Box::pin(filters::find(admin, &survey)).await,
            survey,
            nodes,
            rules,
            keys,
            transactions,
            partly_hidden,
            archive: Some(archive),
            quota: None,
            all_quotas: Box::pin(all_quotas(admin)).await,
            scope: Scope::Cluster,
        })
    }

    /// `surveyor` must come from [`Admin::visible_surveyor`].
    pub async fn take_visible(
        admin: &Admin,
        surveyor: &mut Surveyor,
        now: Timestamp,
    ) -> Result<Self, ClientError> {
        let (survey, transactions, quota) = tokio::join!(
            Box::pin(surveyor.survey(now)),
            Box::pin(admin.list_transactions()),
            Box::pin(admin.describe_quota_usage(None))
        );
        let survey = survey?;
        let (deleted_subjects, unusable_schemas) = Box::pin(check_subjects(admin)).await;
        Ok(Self {
            deleted_subjects,
            unusable_schemas,
            idle_settings: Box::pin(idle_settings::find(admin, &survey)).await,
            second_queues: Box::pin(share_groups::find(admin, &survey)).await,
            undecoded_keys: Box::pin(decoding::find(admin, &survey)).await,
            mismatches: Box::pin(filters::find(admin, &survey)).await,
            survey,
            nodes: Ok(Vec::new()),
            rules: Ok(Vec::new()),
            keys: None,
            transactions,
            partly_hidden: Vec::new(),
            archive: None,
            quota: Some(quota),
            all_quotas: Ok(Vec::new()),
            scope: Scope::Visible,
        })
    }

    /// The worst first.
    pub fn findings(&self) -> Vec<Finding> {
        let (mut findings, survey) = (Findings::default(), &self.survey);
        let node_conditions = survey.conditions.as_deref().unwrap_or_default();
        conditions::examine(&mut findings, node_conditions);
        takeover::examine_nodes(&mut findings, node_conditions);
        if let Some(Ok(archive)) = &self.archive {
            takeover::examine_archive(&mut findings, archive);
        }
        if self.scope == Scope::Cluster {
            let reports = self.nodes.as_deref().unwrap_or_default();
            nodes::examine(&mut findings, survey, reports);
            visibility::examine(&mut findings, survey, &self.partly_hidden);
        }
        if let Some(Ok(usage)) = &self.quota {
            crate::quota::examine(&mut findings, usage);
        }
        crate::quota::examine_idle(
            &mut findings,
            self.all_quotas.as_deref().unwrap_or_default(),
        );
        topics::examine(&mut findings, survey);
        validation::examine(
            &mut findings,
            self.deleted_subjects.as_deref().unwrap_or_default(),
        );
        unusable_schemas::examine(
            &mut findings,
            self.unusable_schemas.as_deref().unwrap_or_default(),
        );
        if let Ok(idle) = &self.idle_settings {
            idle_settings::examine(&mut findings, idle);
        }
        crate::replication::examine(&mut findings, &survey.replication);
        placement::examine(&mut findings, survey);
        work::examine(&mut findings, survey);
        if let Ok(second_queues) = &self.second_queues {
            share_groups::examine(&mut findings, second_queues);
        }
        if let Ok(undecoded) = &self.undecoded_keys {
            decoding::examine(&mut findings, undecoded);
        }
        filters::examine_failures(&mut findings, survey);
        if let Ok(mismatches) = &self.mismatches {
            filters::examine_mismatches(&mut findings, mismatches);
        }
        let unfinished = self.transactions.as_deref().unwrap_or_default();
        transactions::examine(&mut findings, unfinished);
        crate::kept_connectors::examine(&mut findings, survey);
        let recoveries = survey.recoveries.as_deref();
        recoveries::examine(&mut findings, survey, recoveries.unwrap_or_default());
        let has_services = survey.services.iter().any(|list| !list.services.is_empty());
        access_rules::examine(
            &mut findings,
            self.rules.as_deref().unwrap_or_default(),
            has_services,
        );
        self.examine_unmatched_rules(&mut findings);
        if survey
            .topics
            .keys()
            .any(|topic| topic.as_str() == SCHEDULED_TOPIC)
        {
            access_rules::examine_publishers(
                &mut findings,
                self.rules.as_deref().unwrap_or_default(),
            );
        }
        self.examine_omissions(&mut findings);
        findings.sorted()
    }

    fn examine_omissions(&self, findings: &mut Findings) {
        let survey = &self.survey;
        for (part, error) in [
            ("nodes", self.nodes.as_ref().err()),
            ("conditions of the nodes", survey.conditions.as_ref().err()),
            ("replicas", survey.placement.as_ref().err()),
            ("consumer groups", survey.lags.as_ref().err()),
            ("transactions", self.transactions.as_ref().err()),
            ("subscriptions", survey.subscriptions.as_ref().err()),
            ("share groups", self.second_queues.as_ref().err()),
            ("filters", self.undecoded_keys.as_ref().err()),
            ("schemas of filters", self.mismatches.as_ref().err()),
            ("connectors", survey.connectors.as_ref().err()),
            ("services", survey.services.as_ref().err()),
            ("recoveries", survey.recoveries.as_ref().err()),
            ("settings of topics", self.idle_settings.as_ref().err()),
            ("subjects", self.deleted_subjects.as_ref().err()),
            ("validated schemas", self.unusable_schemas.as_ref().err()),
            (
                "quotas",
                self.quota.as_ref().and_then(|quota| quota.as_ref().err()),
            ),
            ("quotas", self.all_quotas.as_ref().err()),
            (
                "standbys and the archive",
                self.archive
                    .as_ref()
                    .and_then(|archive| archive.as_ref().err()),
            ),
            ("access rules", self.rules.as_ref().err()),
            (
                "keys",
                self.keys.as_ref().and_then(|keys| keys.as_ref().err()),
            ),
        ] {
            if let Some(error) = error {
                let problem = format!(
                    "the {part} were not examined: {}",
                    flotilla_types::ErrorChain(error)
                );
                findings
                    .add(Severity::Warning, "not-examined", problem)
                    .remedy(
                        "solve the other problems, then look again",
                        "flotilla doctor",
                    );
            }
        }
    }

    fn examine_unmatched_rules(&self, findings: &mut Findings) {
        let keys = self.keys.as_ref().and_then(|keys| keys.as_deref().ok());
        let reports = self.nodes.as_deref().unwrap_or_default();
        let callers = PossibleCallers::new(keys, reports);
        let rules = self.rules.as_deref().unwrap_or_default();
        unmatched_rules::examine(findings, rules, &callers);
        unmatched_rules::examine_administrators(findings, reports);
    }
}

async fn all_quotas(admin: &Admin) -> Result<Vec<Quota>, ClientError> {
    match admin.list_quotas().await {
        // The node is of a release without quotas.
        Err(error) if error.code() == ErrorCode::InvalidArgument => Ok(Vec::new()),
        listed => listed,
    }
}

async fn key_names(admin: &Admin) -> Result<Vec<String>, ClientError> {
    let keys = admin.list_keys().await?;
    Ok(keys.into_iter().map(|key| key.name).collect())
}

/// A failure to read the subjects is reported once, with the deleted ones.
async fn check_subjects(
    admin: &Admin,
) -> (
    Result<Vec<DeletedSubject>, ClientError>,
    Result<Vec<UnusableSchema>, ClientError>,
) {
    match ValidatingTopics::read(admin).await {
        Ok(topics) => (
            Ok(validation::find(&topics)),
            unusable_schemas::find(admin, &topics).await,
        ),
        Err(error) => (Err(error), Ok(Vec::new())),
    }
}
