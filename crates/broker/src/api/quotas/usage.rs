//! The calls that say what a principal uses.

use flotilla_config::{QuotaKind, QuotaLimits, QuotaSubject};
use flotilla_protocol::internal::v1::ReportUsageRequest;
use flotilla_protocol::{ApiError, v1};
use flotilla_state::access::Resource;
use flotilla_types::Principal;

use super::QuotaService;
use crate::core::access::is_same;
use crate::core::call::{Access, Audit, Call, Local, LocalCall};
use crate::core::node::Node;
use crate::core::origin::Origin;
use crate::core::quotas::reports::{Reports, own_report};
use crate::core::quotas::{billing, is_exempt, limits_of, partitions};
use crate::core::usage::{Item, Pool, Stored};
use crate::core::{errors, majority};

const STORED_ITEMS_MAX: usize = 20;

impl Call for v1::DescribeQuotaUsageRequest {
    type Service = QuotaService;
    type Route = Local;

    const COUNTS_AS_REQUEST: bool = false;

    /// `Describe` on access, unless the request is about the caller.
    fn access(&self) -> Access<'_> {
        Access::AfterLookup
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for v1::DescribeQuotaUsageRequest {
    async fn handle(
        self,
        service: &QuotaService,
        origin: Origin,
    ) -> Result<Self::Response, ApiError> {
        let node = &service.node;
        let caller = match node.authenticator {
            Some(_) => origin.caller().clone(),
            None => Principal::anonymous(),
        };
        let named = self.principal.as_deref().map(read_principal).transpose()?;
        let other = named.filter(|named| !is_same(named, &caller));
        if other.is_some() {
            node.allow_reading_settings(&origin, Resource::Access)?;
        }
        let _turn = match is_exempt(node, &caller) {
            true => None,
            false => service.describing.acquire().await.ok(),
        };
        majority::catch_up_to_read(node, &origin).await?;
        let principal = other.map_or(caller, |other| with_known_facts(node, other));
        Ok(describe(node, &origin, &principal).await)
    }
}

/// Access rules can depend on the scopes and claims of a token. They are known if the principal has called this node.
fn with_known_facts(node: &Node, principal: Principal) -> Principal {
    let accounts = node.usage.accounts.of(&principal);
    accounts
        .first()
        .map_or(principal, |account| account.principal().clone())
}

async fn describe(
    node: &Node,
    origin: &Origin,
    principal: &Principal,
) -> v1::DescribeQuotaUsageResponse {
    let Reports {
        sizes,
        mut used,
        missing,
    } = Reports::collect(node, Some(principal)).await;
    let state = node.state();
    let measured = node.usage.storage.measurement_with(&state, sizes);
    let bill = billing::bill_of(node, &state, principal, &measured);
    used.extend([
        (
            QuotaKind::Partitions,
            partitions::used_by(node, &state, principal),
        ),
        (QuotaKind::StoredBytes, bill.used()),
    ]);
    let is_administrator = is_exempt(node, principal);
    let limits = match is_administrator {
        true => QuotaLimits::default(),
        false => limits_of(node, principal),
    };
    let subjects = QuotaSubject::all_of(principal);
    let uses = QuotaKind::ALL.iter().map(|kind| {
        let sets = |subject: &&QuotaSubject| state.quotas().get(subject).get(*kind).is_some();
        let limit = limits.get(*kind);
        v1::QuotaUse {
            key: kind.to_string(),
            limit,
            set_by: limit
                .and_then(|_| subjects.iter().find(sets))
                .map(ToString::to_string),
            used: used.get(kind).copied().unwrap_or_default(),
        }
    });
    let stored = bill
        .items()
        .into_iter()
        .filter_map(|item| item_message(node, origin, item));
    v1::DescribeQuotaUsageResponse {
        stored: stored.take(STORED_ITEMS_MAX).collect(),
        principal: principal.to_string(),
        is_administrator,
        uses: uses.collect(),
        missing_node_ids: missing.iter().map(|node| node.get()).collect(),
    }
}

/// `None` if the caller may not describe the item.
fn item_message(node: &Node, origin: &Origin, item: &Item) -> Option<v1::StoredItem> {
    let (kind, resource) = match &item.stored {
        Stored::Topic(name) | Stored::OfService(name) => {
            ("topic", Some(Resource::Topic(name.as_str())))
        }
        Stored::HeldBy(name) => ("subscription", Some(Resource::Group(name.as_str()))),
        Stored::Scheduled => ("scheduled", None),
        Stored::FailedScheduled => ("failed-scheduled", None),
    };
    let is_visible = resource.is_none_or(|resource| node.sees(origin, resource));
    is_visible.then(|| v1::StoredItem {
        kind: kind.to_owned(),
        name: resource.map_or("", Resource::name).to_owned(),
        bytes: item.bytes,
        is_shared: item.pool != Pool::Private,
    })
}

impl Call for ReportUsageRequest {
    type Service = QuotaService;
    type Route = Local;

    fn access(&self) -> Access<'_> {
        Access::PeerPort
    }

    fn audit(&self) -> Audit {
        Audit::NotAudited
    }
}

impl LocalCall for ReportUsageRequest {
    async fn handle(self, service: &QuotaService, _: Origin) -> Result<Self::Response, ApiError> {
        let principal = self.principal.and_then(|text| Principal::parse(&text).ok());
        Ok(own_report(&service.node, principal.as_ref()))
    }
}

fn read_principal(text: &str) -> Result<Principal, ApiError> {
    match QuotaSubject::parse(text).map_err(|error| errors::invalid(error.to_string()))? {
        QuotaSubject::One(principal) => Ok(principal),
        default => Err(errors::invalid(format!(
            "{default} is a default, and each principal has a use of its own: name one, such as key:shop"
        ))),
    }
}
