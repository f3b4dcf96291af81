//! A connector whose owner may write its topics, but not read them.

use flotilla_client::admin::{
    ConnectorOffset, ConnectorPhase, NewConnector, VerificationOutcome, VerifyOptions,
};
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;

use super::owners::{Shared, pairs};
use crate::capture::changes::{connect, shop, wait_for_phase};
use crate::capture::verify::verification;

/// Goal: the owner learns nothing about a topic through a verification, and keeps its slot when a takeover fails.
#[tokio::test(flavor = "multi_thread")]
async fn a_connector_reads_no_topic_that_its_owner_may_not_consume() {
    let (shared, postgres) = tokio::join!(Shared::start(None), Postgres::start());
    let table = "CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)";
    postgres.session().await.execute(table).await.unwrap();
    let rights = ["all connector:shop", "create topic:*", "publish topic:*"];
    let (team, keeps) = (
        shared.key("a", &rights).await,
        ("slot.drop.on.stop", "false"),
    );
    connect(&team, &postgres, &[keeps]).await;
    wait_for_phase(&team, ConnectorPhase::Streaming).await;
    let result = verification(&team, &VerifyOptions::default()).await;
    assert_eq!(
        (result.outcome, result.counts.records),
        (VerificationOutcome::Incomplete, 0)
    );
    assert!(result.tables[0].notes[0].contains("consume topic:orders"));

    phase("an offset of the administrator is refused");
    team.admin().delete_connector(&shop(), false).await.unwrap();
    let mut new = NewConnector::new(shop(), pairs(&[("database.url", &postgres.url()), keeps]));
    new.offset = Some(ConnectorOffset::new(1));
    let refused = shared.admin.admin().create_connector_with(new).await;
    let error = refused.unwrap_err().to_string();
    assert!(error.contains("is not created"), "{error}");
    connect(&team, &postgres, &[keeps]).await;
}
