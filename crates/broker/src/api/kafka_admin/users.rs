//! Users of Kafka's clients. A user is stored like an API key, but it has passwords for SCRAM instead of a secret.

use std::collections::BTreeMap;

use flotilla_identity::{ApiKey, ScramMechanism, ScramVerifier};
use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_state::access::{
    AccessAction, AccessKey, AccessRule, KeyHash, KeyId, Resource, ScramDigests,
};
use flotilla_state::metadata::KafkaAdminCommand;
use flotilla_types::{KeyName, PrincipalKind, kafka_user};

use super::service::KafkaAdminService;
use crate::core::audit::Change;
use crate::core::auth::{BOOTSTRAP, scram_key_of};
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::{errors, kafka_acls};

/// No secret is known to have this hash, so a user cannot authenticate as an API key.
const NO_SECRET: KeyHash = KeyHash::new([0; 32]);

impl Call for internal::ListScramUsersRequest {
    type Service = KafkaAdminService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Describe, Resource::Access)
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for internal::ListScramUsersRequest {
    async fn handle(
        self,
        service: &KafkaAdminService,
        _: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.try_to_catch_up().await;
        let state = service.node.state();
        let users = state.access_keys().iter().filter_map(user_message);
        Ok(internal::ListScramUsersResponse {
            users: users.collect(),
        })
    }
}

impl Call for internal::ChangePasswordRequest {
    type Service = KafkaAdminService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Access)
    }

    fn audit(&self) -> Audit {
        let action = match self.password {
            Some(_) => "SetPassword",
            None => "RemovePassword",
        };
        let mechanism = ScramMechanism::with_number(self.mechanism).map(ScramMechanism::name);
        let change = Change::new(action, Resource::Access).with("name", &self.user);
        Audit::Entry(change.with_some("mechanism", mechanism))
    }

    fn amend_audit(change: Change, response: &Self::Response) -> Option<Change> {
        (!response.is_missing).then_some(change)
    }
}

impl LocalCall for internal::ChangePasswordRequest {
    async fn handle(
        self,
        service: &KafkaAdminService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let name =
            KeyName::parse_user(&self.user).map_err(|error| errors::invalid(error.to_string()))?;
        let mechanism = ScramMechanism::with_number(self.mechanism);
        let mechanism = mechanism.ok_or_else(|| errors::invalid("unknown SCRAM mechanism"))?;
        node.allow_credentials_for(&origin, &name)?;
        node.catch_up().await?;
        let state = node.state();
        let known = state.access_keys().named(&name);
        if name.as_str() == BOOTSTRAP || known.is_some_and(|key| key.passwords.is_empty()) {
            return Err(errors::invalid(format!(
                "{name} is an API key: use another name, or delete the key with `flotilla key delete`"
            )));
        }
        if known.is_none() && name.is_only_for_users() {
            refuse_beside_translated_acls(node, &name)?;
        }
        let command = match &self.password {
            Some(password) => KafkaAdminCommand::SetPasswords {
                user: new_user(node, name, mechanism, password)?,
            },
            None if known.is_some_and(|user| user.passwords.contains_key(&mechanism.number())) => {
                let mechanism = mechanism.number();
                KafkaAdminCommand::RemovePassword { name, mechanism }
            }
            None => return Ok(internal::ChangePasswordResponse { is_missing: true }),
        };
        let removes_last =
            self.password.is_none() && known.is_some_and(|user| user.passwords.len() == 1);
        service.change(command).await?;
        if removes_last {
            // Kafka's response has no field for a warning.
            tracing::warn!(user = %self.user, by = %origin.caller(), "the last password of a user was removed: any subscriptions and connectors that it owns stop");
        }
        tracing::info!(user = %self.user, by = %origin.caller(), "password of a user changed");
        Ok(internal::ChangePasswordResponse { is_missing: false })
    }
}

/// A translated ACL takes a name that no key can have for that of a token or a certificate, so it would not deny this user.
fn refuse_beside_translated_acls(node: &Node, name: &KeyName) -> Result<(), ApiError> {
    if !kafka_acls::is_on(node) {
        return Err(errors::invalid(format!(
            "the user {name} has other characters than A-Z a-z 0-9 . _ -, which needs auth.kafka_acls=on on all nodes"
        )));
    }
    let translated = kafka_user::to_rule_principal(PrincipalKind::Token, name.as_str());
    let state = node.state();
    let mut rules = state.access_rules().iter().filter_map(AccessRule::native);
    match rules.find(|rule| rule.is_denial() && rule.principal().to_string() == translated) {
        Some(rule) => Err(errors::invalid(format!(
            "the rule `{rule}` would not deny the user {name}: first delete its ACL, and add it again"
        ))),
        None => Ok(()),
    }
}

fn new_user(
    node: &Node,
    name: KeyName,
    mechanism: ScramMechanism,
    password: &internal::SaltedPassword,
) -> Result<AccessKey, ApiError> {
    let verifier = ScramVerifier::new(
        mechanism,
        password.iterations,
        &password.salt,
        &password.hash,
    );
    let verifier = verifier.map_err(|error| errors::invalid(error.to_string()))?;
    let id = KeyId::parse(ApiKey::generate().0.id().as_str());
    Ok(AccessKey {
        name,
        id: id.expect("invariant: the id of a key that was made here is one"),
        hash: NO_SECRET,
        scram: None,
        passwords: BTreeMap::from([(mechanism.number(), ScramDigests::new(&verifier.to_bytes()))]),
        created_at: node.now(),
        old_secret: None,
    })
}

fn user_message(key: &AccessKey) -> Option<internal::ScramUser> {
    let scram = scram_key_of(key)?;
    let verifiers = scram.verifiers().iter();
    let iterations = verifiers.map(|one| (u32::from(one.mechanism().number()), one.iterations()));
    Some(internal::ScramUser {
        name: key.name.to_string(),
        iterations: iterations.collect(),
    })
}
