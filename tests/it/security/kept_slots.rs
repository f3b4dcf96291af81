//! The replication slot that a deleted connector has kept belongs to its owner.

use flotilla_client::ErrorCode;
use flotilla_client::admin::ConnectorPhase;
use flotilla_harness::postgres::Postgres;

use super::owners::{Shared, pairs};
use crate::capture::changes::{shop, wait_for_phase};

/// Goal: another team that may use the same name does not get the changes that wait in the slot.
#[tokio::test(flavor = "multi_thread")]
async fn only_its_owner_continues_with_a_kept_slot() {
    let (shared, postgres) = tokio::join!(Shared::start(None), Postgres::start());
    let rights = ["all connector:shop", "all topic:*"];
    let (owner, other) = (
        shared.key("a", &rights).await,
        shared.key("b", &rights).await.admin(),
    );
    let url = postgres.url();
    let properties = pairs(&[("database.url", &url), ("slot.drop.on.stop", "false")]);
    let (admin, shop) = (owner.admin(), shop());
    let created = admin.create_connector(&shop, properties.clone(), false);
    created.await.unwrap();
    wait_for_phase(&owner, ConnectorPhase::Streaming).await;
    let detail = admin.delete_connector(&shop, false).await.unwrap();
    assert!(detail.starts_with("kept the replication slot"), "{detail}");

    let refused = other.create_connector(&shop, properties.clone(), false);
    let error = refused.await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::ConnectorExists, "{error}");
    assert_eq!(other.list_connectors().await.unwrap(), []);
    let continued = admin.create_connector(&shop, properties, false);
    assert_eq!(continued.await.unwrap().creator, "key:a");
}
