//! Checks changes of work against their caller, who becomes the owner.

use std::collections::BTreeMap;
use std::sync::Arc;

use flotilla_cdc_config::{HIDDEN, Properties, holds_secret};
use flotilla_config::{SubscriptionSecret, SubscriptionSettings};
use flotilla_protocol::{ApiError, dead_letter_topic};
use flotilla_secrets::is_sealed;
use flotilla_state::metadata::{
    MetadataRejection, MetadataState, Work, WorkCommand, WorkId, WorkKind, WorkOwner,
};
use flotilla_types::{ErrorCode, Principal};

use super::needs::{Need, needs};
use super::rights::Rights;
use super::signing_secrets;
use crate::api::stored_work::{is_deleted, is_property, queues_of, share_group_of, topic_of};
use crate::core::errors;
use crate::core::metadata::OWNERS_LEVEL;
use crate::core::node::Node;
use crate::core::origin::Origin;

/// The keys of a subscription that decide who receives its secrets.
const RECIPIENT_KEYS: [&str; 3] = ["endpoint", "oauth_token_url", "tls_ca"];
/// With the secrets and the keys above, these decide which data is sent, and with which authority.
const CONTENT_KEYS: [&str; 9] = [
    "basic_user",
    "decode",
    "filter",
    "oauth_audience",
    "oauth_client_auth",
    "oauth_client_id",
    "oauth_resource",
    "oauth_scope",
    "share_group",
];

/// The secrets in a configuration as its caller has written it, apart from references.
#[derive(Clone, Debug, Default)]
pub(crate) struct WrittenSecrets {
    /// A key whose stored secret is kept, without proof that the caller knows it.
    kept: Option<String>,
    /// Whether the caller has written a secret itself.
    has_plain: bool,
}

impl WrittenSecrets {
    pub(crate) fn of_subscription(config: &SubscriptionSettings) -> Self {
        let mut written = Self::default();
        for (key, secret) in config.clone().secrets_mut() {
            match secret {
                SubscriptionSecret::Hidden | SubscriptionSecret::Sealed(_) => {
                    written.kept = Some(key.to_owned())
                }
                SubscriptionSecret::Plain(_) => written.has_plain = true,
                SubscriptionSecret::File(_) | SubscriptionSecret::Variable(_) => {}
            }
        }
        written
    }

    pub(crate) fn of_connector(properties: &Properties, present: Option<&Work>) -> Self {
        let mut written = Self::default();
        let secrets = properties
            .iter()
            .filter(|(key, value)| is_sealed(value) || holds_secret(key, value));
        for (key, value) in secrets {
            let stored = present.and_then(|present| present.config.get(key));
            if value == HIDDEN || stored == Some(value) {
                written.kept = Some(key.clone());
            } else {
                written.has_plain = true;
            }
        }
        written
    }
}

/// Checks a command that creates work, or that redirects its data, against the caller, and adds the caller as the owner.
/// `state` is the one before the command. Other commands are left as they are.
pub(crate) fn authorize(
    node: &Node,
    state: &MetadataState,
    origin: &Origin,
    command: &mut WorkCommand,
    written: &WrittenSecrets,
) -> Result<(), ApiError> {
    let caller = caller_as_owner(node, origin);
    let (id, draft, owner) = match command {
        WorkCommand::Create {
            id,
            config,
            creator,
            now,
            owner,
        } => {
            let draft = Work {
                config: Arc::new(config.clone()),
                version: 0,
                creator: creator.clone(),
                owner: Some(WorkOwner {
                    principal: caller.clone(),
                    secrets_author: Some(caller.to_string()),
                    has_created_dead_letters: id.kind == WorkKind::Subscription
                        && state.topic_named(&dead_letter_topic(&id.name)).is_none(),
                }),
                created_at: *now,
                requests: BTreeMap::new(),
            };
            (id, draft, owner)
        }
        WorkCommand::Configure {
            id, config, owner, ..
        } => {
            let present = find(state, id)?;
            if is_deleted(present) {
                require_same_owner(node, id, present, &caller)?;
            }
            let Some(draft) = redirected(node, id.kind, present, config, &caller, written)? else {
                return Ok(());
            };
            (id, draft, owner)
        }
        _ => return Ok(()),
    };
    Rights::of(node, &caller).require(needs(node, state, id, &draft))?;
    if id.kind == WorkKind::Subscription {
        refuse_second_queue(state, id, &draft)?;
        signing_secrets::check_references(
            &draft,
            state.work().get(id),
            &node.config.secrets_directory,
        )?;
    }
    if node.state().format_level() >= OWNERS_LEVEL {
        *owner = draft.owner;
    } else if state.work().get(id).is_none() {
        require_rights_by_name(node, state, id, draft, &caller)?;
    }
    Ok(())
}

/// Checks a request that repeats data against the caller. Returns the command that stores it and makes the caller the owner,
/// or `None` before owners can be stored.
pub(crate) fn authorize_request(
    node: &Node,
    id: &WorkId,
    request: &str,
    origin: &Origin,
) -> Result<Option<WorkCommand>, ApiError> {
    let state = node.state();
    let present = find(&state, id)?;
    let caller = caller_as_owner(node, origin);
    let owner = successor(present, caller.clone());
    let mut draft = Work {
        owner: Some(owner.clone()),
        ..present.clone()
    };
    draft.requests.insert(u64::MAX, request.into());
    Rights::of(node, &caller).require(needs(node, &state, id, &draft))?;
    Ok(
        (state.format_level() >= OWNERS_LEVEL).then(|| WorkCommand::Transfer {
            id: id.clone(),
            version: present.version,
            owner,
            request: Some(request.into()),
        }),
    )
}

/// Like [`authorize_request`], for a request that is not stored. Returns no command if the caller is the owner already.
pub(crate) fn authorize_repetition(
    node: &Node,
    id: &WorkId,
    origin: &Origin,
) -> Result<Option<WorkCommand>, ApiError> {
    let Some(WorkCommand::Transfer {
        id, version, owner, ..
    }) = authorize_request(node, id, "", origin)?
    else {
        return Ok(None);
    };
    let is_new = find(&node.state(), &id)?.owner.as_ref() != Some(&owner);
    Ok(is_new.then_some(WorkCommand::Transfer {
        id,
        version,
        owner,
        request: None,
    }))
}

/// For tests and diagnoses, which use the secrets of work and show the response to the caller.
pub(crate) fn allow_secrets(node: &Node, id: &WorkId, origin: &Origin) -> Result<(), ApiError> {
    let state = node.state();
    let needs = state
        .work()
        .get(id)
        .map(|work| needs(node, &state, id, work));
    Rights::of(node, origin.caller()).require(needs.into_iter().flatten().filter(Need::is_secret))
}

/// Without authentication, callers act for the administrators.
pub(super) fn caller_as_owner(node: &Node, origin: &Origin) -> Principal {
    match node.authenticator {
        Some(_) => origin.caller().clone(),
        None => Principal::node(),
    }
}

/// The owner of work that `principal` takes over.
pub(super) fn successor(work: &Work, principal: Principal) -> WorkOwner {
    match work.owner.clone() {
        Some(owner) => WorkOwner { principal, ..owner },
        None => WorkOwner {
            principal,
            secrets_author: Some(work.creator.clone()),
            has_created_dead_letters: false,
        },
    }
}

pub(super) fn find<'a>(state: &'a MetadataState, id: &WorkId) -> Result<&'a Work, ApiError> {
    let unknown =
        || errors::from_metadata_rejection(&MetadataRejection::UnknownWork { id: id.clone() });
    state.work().get(id).ok_or_else(unknown)
}

/// The members of a share group could not choose between two queues of a topic.
fn refuse_second_queue(state: &MetadataState, id: &WorkId, draft: &Work) -> Result<(), ApiError> {
    let Some(group) = share_group_of(draft) else {
        return Ok(());
    };
    let topic = topic_of(draft);
    let mut queues = queues_of(state, group);
    let Some((other, _)) = queues.find(|(other, work)| *other != id && topic_of(work) == topic)
    else {
        return Ok(());
    };
    let message = format!(
        "share group {group} already receives topic {topic} from queue {0}: stop its members, run \
         `flotilla subscription delete {0}` or `flotilla subscription alter {0} --reset share_group`, and try again",
        other.name
    );
    Err(ApiError::new(ErrorCode::SubscriptionExists, message))
}

/// A new connector continues with the slot of a deleted one. The changes that wait in it belong to the owner of that one.
fn require_same_owner(
    node: &Node,
    WorkId { name, .. }: &WorkId,
    deleted: &Work,
    caller: &Principal,
) -> Result<(), ApiError> {
    if node.owner_of(deleted).to_string() == caller.to_string() || node.may_everything(caller) {
        return Ok(());
    }
    let message = format!(
        "a deleted connector {name} of another owner has left its replication slot: choose another name, or ask its owner \
         to run `flotilla connector drop-slot {name}`, or `flotilla connector set-owner {name}` to hand it over"
    );
    Err(ApiError::new(ErrorCode::ConnectorExists, message))
}

/// The work with the new configuration and the caller as its owner. `None` if the change redirects nothing.
fn redirected(
    node: &Node,
    kind: WorkKind,
    present: &Work,
    config: &BTreeMap<String, String>,
    caller: &Principal,
    written: &WrittenSecrets,
) -> Result<Option<Work>, ApiError> {
    let keys = present.config.keys().chain(config.keys());
    let changed = keys.filter(|key| present.config.get(*key) != config.get(*key));
    let mut changed = changed.map(String::as_str);
    let (moves_secrets, redirects) = match kind {
        WorkKind::Subscription => {
            let moves = changed.clone().any(|key| RECIPIENT_KEYS.contains(&key));
            let is_content =
                |key| CONTENT_KEYS.contains(&key) || SubscriptionSettings::is_secret(key);
            (moves, moves || changed.any(is_content))
        }
        // Most properties decide what is read with the password, or where that is written.
        WorkKind::Connector => {
            let is_changed = is_deleted(present) || changed.any(is_property);
            (is_changed, is_changed)
        }
    };
    if !redirects {
        return Ok(None);
    }
    let mut owner = successor(present, caller.clone());
    let name = caller.to_string();
    let is_author = owner.secrets_author.as_ref() == Some(&name);
    match &written.kept {
        None => owner.secrets_author = Some(name),
        Some(_) if is_author => {}
        Some(key) if moves_secrets && !node.may_everything(caller) => {
            let message = format!(
                "{caller} is not allowed to use the stored {key} with this change, because another principal has \
                 written the secrets of the {kind}: write all of its secrets in the same request, or remove them"
            );
            return Err(ApiError::new(ErrorCode::PermissionDenied, message));
        }
        Some(_) if written.has_plain => owner.secrets_author = None,
        Some(_) => {}
    }
    Ok(Some(Work {
        config: Arc::new(config.clone()),
        owner: Some(owner),
        ..present.clone()
    }))
}

/// Before owners can be stored, work runs without the scopes and claims of its creator.
fn require_rights_by_name(
    node: &Node,
    state: &MetadataState,
    id: &WorkId,
    draft: Work,
    caller: &Principal,
) -> Result<(), ApiError> {
    let (by_name, stored) = (
        caller.with_facts([], []),
        Work {
            owner: None,
            ..draft
        },
    );
    let rights = Rights::of(node, &by_name);
    let mut needs = needs(node, state, id, &stored).into_iter();
    let Some(need) = needs.find(|need| !rights.let_run(&stored, need)) else {
        return Ok(());
    };
    let message = format!(
        "{caller} may {need} only by a scope or a claim, and not all nodes can store these yet: upgrade the nodes of the \
         earlier release, or add a rule that names {caller}"
    );
    Err(ApiError::new(ErrorCode::ConfigInvalid, message))
}
