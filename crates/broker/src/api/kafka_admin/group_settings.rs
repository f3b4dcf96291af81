//! The settings of groups with Kafka's consumer protocol, and of share groups. They are part of the metadata, because tools set them before a
//! group exists, and they outlast it.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1 as internal;
use flotilla_state::access::{AccessAction, Resource};
use flotilla_state::metadata::{KafkaAdminCommand, MetadataState};
use flotilla_types::{ErrorCode, GroupId};

use super::service::KafkaAdminService;
use crate::api::share_settings::{
    SHARE_SETTINGS, apply_settings, effective_settings, require_support,
};
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::errors;
use crate::core::origin::Origin;

const SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";
const HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";
/// Every session is long enough for three heartbeats, so members survive any change.
const RANGES: [(&str, RangeInclusive<u32>); 2] = [
    (SESSION_TIMEOUT, 45_000..=60_000),
    (HEARTBEAT_INTERVAL, 1_000..=15_000),
];

pub(crate) fn session_timeout_ms(state: &MetadataState, group: &GroupId) -> Option<u32> {
    state
        .group_settings()
        .get(group)?
        .get(SESSION_TIMEOUT)
        .copied()
}

pub(crate) fn heartbeat_interval_ms(state: &MetadataState, group: &GroupId) -> Option<u32> {
    state
        .group_settings()
        .get(group)?
        .get(HEARTBEAT_INTERVAL)
        .copied()
}

impl Call for internal::ListGroupSettingsRequest {
    type Service = KafkaAdminService;
    type Route = Local;

    /// `Describe` on each group.
    fn access(&self) -> Access<'_> {
        match &self.group_id {
            Some(group) => Access::Needs(AccessAction::Describe, Resource::Group(group)),
            None => Access::PerItem,
        }
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for internal::ListGroupSettingsRequest {
    async fn handle(
        self,
        service: &KafkaAdminService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        service.try_to_catch_up().await;
        let node = &service.node;
        let state = node.state();
        let mut groups = match &self.group_id {
            Some(group) => vec![GroupId::parse(group)?],
            None => state.group_settings().keys().cloned().collect(),
        };
        groups.retain(|group| node.sees_settings(&origin, Resource::Group(group.as_str())));
        let groups = groups.iter().map(|group| internal::ConfiguredGroup {
            group_id: group.to_string(),
            settings: effective_settings(&state, group),
        });
        Ok(internal::ListGroupSettingsResponse {
            groups: groups.collect(),
        })
    }
}

impl Call for internal::ConfigureGroupRequest {
    type Service = KafkaAdminService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::Needs(AccessAction::Alter, Resource::Group(&self.group_id))
    }

    fn audit(&self) -> Audit {
        let change = Change::new("ConfigureGroup", Resource::Group(&self.group_id))
            .with_all(&self.set)
            .with_list("reset", &self.reset);
        (!self.dry_run).then_some(change).into()
    }
}

impl LocalCall for internal::ConfigureGroupRequest {
    async fn handle(
        self,
        service: &KafkaAdminService,
        _: Origin,
    ) -> Result<Self::Response, ApiError> {
        let group =
            GroupId::parse(&self.group_id).map_err(|error| errors::invalid(error.to_string()))?;
        let reset = self.reset.into_iter().map(|name| (name, None));
        let mut changes: BTreeMap<String, Option<u32>> = reset.collect();
        changes.extend(
            self.set
                .into_iter()
                .map(|(name, value)| (name, Some(value))),
        );
        for (name, value) in &changes {
            check(name, *value)?;
        }
        require_support(&service.node, &changes).await?;
        if !self.dry_run {
            apply_settings(&service.node, &group, &changes).await?;
            let command = KafkaAdminCommand::ConfigureGroup { group, changes };
            service.change(command).await?;
        }
        Ok(internal::ConfigureGroupResponse {})
    }
}

fn check(name: &str, value: Option<u32>) -> Result<(), ApiError> {
    let settings = || RANGES.into_iter().chain(SHARE_SETTINGS);
    let message = match settings().find(|(known, _)| *known == name) {
        Some((_, range)) if value.is_none_or(|value| range.contains(&value)) => return Ok(()),
        Some((_, range)) => format!("{name} must be {} to {}", range.start(), range.end()),
        None => {
            let names: Vec<_> = settings().map(|(known, _)| known).collect();
            format!("unknown setting {name}: a group has {}", names.join(", "))
        }
    };
    Err(ApiError::new(ErrorCode::ConfigInvalid, message))
}
