//! Authorization. Each call declares its rule in [`Call::access`](crate::core::call::Call::access).
//!
//! Rules are replicated with the metadata. They are checked on the node that receives a call, and again on the
//! node that processes it. If `auth.enabled` is off, everything is allowed.

use flotilla_config::{TopicConfig, TopicSubjects};
use flotilla_protocol::services::{service_of_dead_letters, service_of_group, service_of_inbox};
use flotilla_protocol::{ApiError, ErrorReason, group_names};
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{MetadataCommand, MetadataState, ReplicaCommand, Topic, Work};
use flotilla_types::kafka_acl::{AclPurpose, CallContext};
use flotilla_types::{
    ErrorCode, KeyName, Principal, PrincipalKind, RaftGroupId, SubjectName, TopicName,
};

use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{errors, internal_access, majority};

impl Node {
    /// Fails if no rule allows the operation, or if the caller's credentials are no longer valid.
    pub(crate) fn allow(
        &self,
        origin: &Origin,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> Result<(), ApiError> {
        let caller = origin.caller();
        self.require_valid_credentials(origin)?;
        if self.may(caller, action, resource) {
            return Ok(());
        }
        let why = self.denial_reason(caller, action, resource);
        let message = format!("{caller} is not allowed to {action} {resource}: {why}");
        Err(ApiError::new(ErrorCode::PermissionDenied, message))
    }

    pub(crate) fn require_administrator(&self, origin: &Origin) -> Result<(), ApiError> {
        let caller = origin.caller();
        self.require_valid_credentials(origin)?;
        if self.may_everything(caller) {
            return Ok(());
        }
        let message =
            format!("{caller} is not allowed to make this call: only an administrator can do that");
        Err(ApiError::new(ErrorCode::PermissionDenied, message)
            .with_reason(ErrorReason::AdministratorOnly))
    }

    /// Fails for a caller to whom no rule applies. For costly calls whose results depend on the caller.
    pub(crate) fn require_some_rule(&self, origin: &Origin) -> Result<(), ApiError> {
        let caller = origin.caller();
        self.require_valid_credentials(origin)?;
        if self.may_everything(caller) || self.state().access_rules().mention(caller) {
            return Ok(());
        }
        let message =
            format!("{caller} is not allowed to describe anything: no access rule applies to it");
        Err(ApiError::new(ErrorCode::PermissionDenied, message))
    }

    /// A node that starts passes through earlier versions of the metadata, with rules and keys that were removed since. Only
    /// a node that has data, and no majority to ask, decides from what it has.
    pub(crate) fn has_current_rules(&self) -> bool {
        *self.registered.borrow()
            || (majority::missing(self, RaftGroupId::METADATA).is_some()
                && !self.raft.stored_groups().is_empty())
    }

    pub(crate) fn require_current_rules(&self, origin: &Origin) -> Result<(), ApiError> {
        if self.may_everything(origin.caller()) || self.has_current_rules() {
            return Ok(());
        }
        let message = format!(
            "node {} is starting, and does not have the current access rules yet: retry, or use another node",
            self.id
        );
        Err(ApiError::new(ErrorCode::LeaderNotAvailable, message))
    }

    /// A call may last longer than the token, certificate or API key with which it was started.
    fn require_valid_credentials(&self, origin: &Origin) -> Result<(), ApiError> {
        let Some(authenticator) = &self.authenticator else {
            return Ok(());
        };
        origin.valid_until().check(self.now())?;
        if let Some(secret) = origin.valid_until().secret() {
            if authenticator.accepts_secret(origin.caller(), &secret) {
                return Ok(());
            }
            let message = "the API key was deleted or rotated: use another one";
            return Err(ApiError::new(ErrorCode::Unauthenticated, message));
        }
        // The node that authenticated the caller decides. Other nodes may not know a new key yet.
        if !origin.is_node() && authenticator.has_lost_key(origin.caller()) {
            Err(ApiError::new(
                ErrorCode::Unauthenticated,
                "the API key was deleted: use another one",
            ))
        } else {
            Ok(())
        }
    }

    /// Whether the caller may perform an operation. Everything is allowed if authentication is off.
    pub(crate) fn may(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> bool {
        if internal_access::refusal(self, caller, action, resource).is_some() {
            return false;
        }
        if self.may_everything(caller) {
            return true;
        }
        let state = self.state();
        let rules = state.access_rules();
        // A denial also overrides the rights that follow from others.
        if rules.denial(caller, action, resource).is_some() {
            return false;
        }
        (self.missing_scope(caller, action).is_none() && rules.allows(caller, action, resource))
            || self.owned_service(caller, action, resource).is_some()
            || self.deletable_service(caller, action, resource).is_some()
            || internal_access::is_shown_with_cluster(self, caller, action, resource)
            || self.is_shown_as_job(caller, action, resource)
            || self
                .allowed_topic_of_subject(caller, action, resource)
                .is_some()
    }

    /// The topic from whose rules the caller has this right to a subject. A topic that only lists the subject lets it be read.
    pub(crate) fn allowed_topic_of_subject(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> Option<TopicName> {
        let subject = subject_of(resource).filter(|_| resource.kind().takes(action))?;
        // A subject shows no settings of its topic, so a denial of `DescribeConfigs` does not hide it.
        let caller = &match caller.context() {
            Some(context) => {
                caller.in_context(CallContext::new(context.address, AclPurpose::Plain))
            }
            None => caller.clone(),
        };
        let is_allowed =
            |topic: &TopicName| self.may(caller, action, Resource::Topic(topic.as_str()));
        let state = self.state();
        let governing = state.topic_governing(&subject).filter(is_allowed);
        if governing.is_some() || action != AccessAction::Describe {
            return governing;
        }
        let mut listing = state
            .topics_listing(&subject)
            .map(|topic| topic.name.clone());
        listing.find(is_allowed)
    }

    /// Checks what the settings in a command need besides the right to create or alter their topic. The caller must be allowed to
    /// read the subjects that they list, because the right to the topic will include that.
    pub(crate) fn allow_topic_settings(
        &self,
        origin: &Origin,
        command: &MetadataCommand,
    ) -> Result<(), ApiError> {
        if let MetadataCommand::CreateTopic {
            name, config: set, ..
        }
        | MetadataCommand::Replicas(ReplicaCommand::CreateTopic {
            name, config: set, ..
        })
        | MetadataCommand::AlterTopic { name, set, .. } = command
        {
            let subjects = TopicSubjects::default().changed(set, &[])?;
            subjects.check(name)?;
            for listed in subjects.names() {
                let escaped = group_names::escape(listed.as_str());
                self.allow(origin, AccessAction::Describe, Resource::Subject(&escaped))?;
            }
            if let Some(pattern) = subjects.pattern() {
                self.allow_subject_pattern(origin, name, pattern)?;
            }
        }
        self.allow_retention_change(origin, command)
    }

    /// The pattern extends the rules of the topic to more subjects. Only a caller that has all rights to them can pass them on.
    fn allow_subject_pattern(
        &self,
        origin: &Origin,
        topic: &TopicName,
        pattern: &SubjectName,
    ) -> Result<(), ApiError> {
        let state = self.state();
        let present = state.topic_named(topic);
        if present.is_some_and(|topic| topic.subjects.pattern().is_some()) {
            return Ok(());
        }
        for action in [AccessAction::Alter, AccessAction::Publish] {
            self.allow(origin, action, Resource::Subject(pattern.as_str()))?;
        }
        Ok(())
    }

    /// Earlier releases have named a connector `job:NAME`, and rules with that name still show it.
    pub(crate) fn is_shown_as_job(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> bool {
        matches!((action, resource), (AccessAction::Describe, Resource::Connector(name))
            if self.may(caller, action, Resource::Job(name)))
    }

    /// The caller's own service, if its instances need this access for their inbox.
    pub(crate) fn owned_service<'a>(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'a>,
    ) -> Option<&'a str> {
        let may_own = |service: &&str| {
            self.state().access_rules().allows(
                caller,
                AccessAction::Own,
                Resource::Service(service),
            )
        };
        owner_of(action, resource).filter(may_own)
    }

    /// The service whose messages this would delete, if the caller may delete the whole service.
    pub(crate) fn deletable_service<'a>(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'a>,
    ) -> Option<&'a str> {
        let (AccessAction::Delete, Resource::Topic(topic)) = (action, resource) else {
            return None;
        };
        let service = service_of_inbox(topic).or_else(|| service_of_dead_letters(topic))?;
        self.may(caller, action, Resource::Service(service))
            .then_some(service)
    }

    /// Fails if the command lets retention or compaction delete more records, and a rule denies their deletion to the caller.
    fn allow_retention_change(
        &self,
        origin: &Origin,
        command: &MetadataCommand,
    ) -> Result<(), ApiError> {
        let MetadataCommand::AlterTopic { name, .. } = command else {
            return Ok(());
        };
        let before = self.state();
        let Some(old) = before.topic_named(name) else {
            return Ok(());
        };
        let resource = Resource::Topic(name.as_str());
        let rules = before.access_rules();
        if rules
            .denial(origin.caller(), AccessAction::Delete, resource)
            .is_none()
        {
            return Ok(());
        }
        let mut after = MetadataState::clone(&before);
        drop(after.apply(command));
        let new = after.topic_named(name).unwrap_or(old);
        self.allow_new_retention(origin, old, &new.config)
    }

    /// The same for a topic that is to get the configuration `new`.
    pub(crate) fn allow_new_retention(
        &self,
        origin: &Origin,
        topic: &Topic,
        new: &TopicConfig,
    ) -> Result<(), ApiError> {
        let (caller, name) = (origin.caller(), &topic.name);
        if self.may_everything(caller) || !deletes_more(&topic.config, new) {
            return Ok(());
        }
        let state = self.state();
        let resource = Resource::Topic(name.as_str());
        let Some(rule) = state
            .access_rules()
            .denial(caller, AccessAction::Delete, resource)
        else {
            return Ok(());
        };
        let message = format!(
            "{caller} is not allowed to shorten the retention of topic:{name}, or to compact it: that deletes records, and the \
             rule `{rule}` denies it"
        );
        Err(ApiError::new(ErrorCode::PermissionDenied, message))
    }

    /// The principal with whose rights the work is done. A node stands for the administrators.
    pub(crate) fn owner_of(&self, work: &Work) -> Principal {
        if let Some(owner) = &work.owner {
            return owner.principal.clone();
        }
        if work.creator == PrincipalKind::Node.as_str() {
            return Principal::node();
        }
        // Without authentication, the HTTP port has named its callers `anonymous`. Where such callers are admitted, the name
        // is ambiguous, and the work gets the lesser rights.
        let admits_anonymous =
            (self.authenticator.as_ref()).is_some_and(|one| one.config.anonymous);
        match Principal::parse(&work.creator) {
            Ok(creator) if creator.kind() == PrincipalKind::Anonymous && !admits_anonymous => {
                Principal::node()
            }
            Ok(creator) => creator,
            Err(_) => Principal::anonymous(),
        }
    }

    /// Whether lists include this resource for the caller.
    pub(crate) fn sees(&self, origin: &Origin, resource: Resource<'_>) -> bool {
        self.may(origin.caller(), AccessAction::Describe, resource)
    }

    /// Whether the caller has full access, independent of the rules.
    pub(crate) fn may_everything(&self, caller: &Principal) -> bool {
        let Some(authenticator) = &self.authenticator else {
            return true;
        };
        let mut administrators = authenticator.config.administrators.iter();
        caller.kind() == PrincipalKind::Node || administrators.any(|one| is_same(one, caller))
    }

    /// Fails if the key or user is an administrator and the caller is not. Its credentials would give more than any rule can.
    pub(crate) fn allow_credentials_for(
        &self,
        origin: &Origin,
        name: &KeyName,
    ) -> Result<(), ApiError> {
        let holder = Principal::named(PrincipalKind::Key, name.as_str());
        let holder = holder.map_err(|error| errors::invalid(error.to_string()))?;
        if self.may_everything(&holder) && !self.may_everything(origin.caller()) {
            let message = format!(
                "{holder} is an administrator: only an administrator can create, rotate or delete its key, or change its passwords"
            );
            return Err(ApiError::new(ErrorCode::PermissionDenied, message));
        }
        Ok(())
    }

    pub(crate) fn denial_reason(
        &self,
        caller: &Principal,
        action: AccessAction,
        resource: Resource<'_>,
    ) -> String {
        if let Some(reason) = internal_access::refusal(self, caller, action, resource) {
            return reason.to_owned();
        }
        if let Some(rule) = self.state().access_rules().denial(caller, action, resource) {
            return format!("the rule `{rule}` denies it");
        }
        match self.missing_scope(caller, action) {
            Some(scope) => format!("its token does not have the scope {scope}"),
            None if !resource.kind().takes(action) => {
                "only an administrator can do that".to_owned()
            }
            None if resource.is_internal() => internal_access::NOT_NAMED.to_owned(),
            None if let Some(topic) =
                subject_of(resource).and_then(|name| self.state().topic_governing(&name)) =>
            {
                format!("no access rule allows it, or to {action} topic:{topic}")
            }
            None => "no access rule allows it".to_owned(),
        }
    }

    /// The scope that is required to publish, if the token of the caller does not have it.
    fn missing_scope(&self, caller: &Principal, action: AccessAction) -> Option<&str> {
        let scope = self
            .authenticator
            .as_ref()?
            .config
            .publish_scope
            .as_deref()?;
        let is_asked = caller.kind() == PrincipalKind::Token && action == AccessAction::Publish;
        (is_asked && !caller.has_scope(scope)).then_some(scope)
    }
}

/// Whether a topic can lose records with the `new` configuration that it keeps with the `old` one.
fn deletes_more(old: &TopicConfig, new: &TopicConfig) -> bool {
    let is_lower = |limit: fn(&TopicConfig) -> Option<u64>| {
        limit(new).unwrap_or(u64::MAX) < limit(old).unwrap_or(u64::MAX)
    };
    let compacts_sooner = !old.cleanup_policy.compacts()
        || new.min_compaction_lag_ms < old.min_compaction_lag_ms
        || new.delete_retention_ms < old.delete_retention_ms;
    is_lower(TopicConfig::retention_ms)
        || is_lower(TopicConfig::retention_bytes)
        || (new.cleanup_policy.compacts() && compacts_sooner)
}

fn subject_of(resource: Resource<'_>) -> Option<SubjectName> {
    let Resource::Subject(escaped) = resource else {
        return None;
    };
    SubjectName::parse(&group_names::unescape(escaped)).ok()
}

/// Compares without scopes and claims.
pub(crate) fn is_same(one: &Principal, other: &Principal) -> bool {
    one.kind() == other.kind() && one.name() == other.name()
}

/// The service whose instances need this access to receive their messages.
fn owner_of(action: AccessAction, resource: Resource<'_>) -> Option<&str> {
    use AccessAction::{Consume, Describe, Publish};
    match (action, resource) {
        (Consume | Describe, Resource::Group(group)) => service_of_group(group),
        (Consume | Describe, Resource::Topic(topic)) => {
            service_of_inbox(topic).or_else(|| service_of_dead_letters(topic))
        }
        (Publish, Resource::Topic(topic)) => service_of_dead_letters(topic),
        _ => None,
    }
}
