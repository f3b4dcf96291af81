//! Change capture while the application changes its schema: nothing hidden is shown, and no statement fails.

use flotilla_client::Client;
use flotilla_client::admin::{ConnectorChange, ConnectorPhase, VerificationOutcome, VerifyOptions};
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::{Session, Source};

use crate::capture::changes::{connect, shop, wait_for_phase};
use crate::capture::copies::restart;
use crate::capture::publications::{follow_doctor, wait_for_detail};
use crate::capture::verify::verification;
use crate::push::delivery::{read, start_cluster, text};
use crate::support::topics::name;

const EXCLUDED: &str = "column.exclude.list";

pub(super) async fn set(client: &Client, key: &str, value: &str) {
    let change = ConnectorChange {
        set: [(key.to_owned(), value.to_owned())].into(),
        ..ConnectorChange::default()
    };
    let admin = client.admin();
    admin.alter_connector(&shop(), change).await.unwrap();
}

/// Goal: a repair deletes former keys, and a hidden column is in no event without a warning, whatever name it gets.
#[tokio::test(flavor = "multi_thread")]
async fn renamed_columns_leave_no_keys_and_stay_hidden() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let schema = "CREATE TABLE users (id int PRIMARY KEY, pin text); INSERT INTO users VALUES (1, 'secret'); \
                  CREATE TABLE logins (email text PRIMARY KEY, visits int)";
    session.execute(schema).await.unwrap();
    let properties = [
        (
            "connector.class",
            "io.debezium.connector.postgresql.PostgresConnector",
        ),
        ("topic.prefix", "app"),
        (EXCLUDED, "public.users.pin"),
        ("column.mask.with.3.chars", "public.logins.email"),
    ];
    connect(&client, &postgres, &properties).await;
    let detail = wait_for_phase(&client, ConnectorPhase::Streaming).await;
    assert!(detail.contains("show public.logins.email,"), "{detail}");

    phase("the tombstone of a former key has its bytes and its partition");
    let rename = session.execute("ALTER TABLE users RENAME id TO user_id");
    rename.await.unwrap();
    let mut options = VerifyOptions::default();
    options.repairs = true;
    let repair = verification(&client, &options).await;
    assert_eq!(repair.counts.repaired, 2, "{repair:?}");
    let again = verification(&client, &options).await;
    assert_eq!(again.outcome, VerificationOutcome::Equal, "{again:?}");
    let records = read(&client, &name("users")).await;
    let tombstone = records.iter().find(|one| one.value.is_none()).unwrap();
    let same = records
        .iter()
        .filter(|one| (&one.key, one.partition) == (&tombstone.key, tombstone.partition));
    assert_eq!(same.count(), 3, "the row, the delete and the tombstone");

    for (change, shown) in [
        (
            "ALTER TABLE users RENAME pin TO code; UPDATE users SET code = 'secret'",
            "public.users.code",
        ),
        (
            "ALTER TABLE users RENAME TO people; UPDATE people SET code = 'secret'",
            "public.people.code",
        ),
    ] {
        phase(change);
        session.execute(change).await.unwrap();
        let detail = wait_for_phase(&client, ConnectorPhase::Stopped).await;
        assert!(detail.contains(&format!("show it as {shown}")), "{detail}");
        let findings = client.admin().diagnose_connector(&shop()).await.unwrap();
        assert!(
            findings
                .iter()
                .any(|finding| detail.contains(&finding.message))
        );
        set(
            &client,
            EXCLUDED,
            &format!("public.users.pin,public.users.code,{shown}"),
        )
        .await;
        wait_for_phase(&client, ConnectorPhase::Streaming).await;
    }
    assert_eq!(verification(&client, &options).await.counts.equal, 1);
    for topic in ["users", "people"] {
        let records = read(&client, &name(topic)).await;
        let mut values = records.iter().filter(|one| one.value.is_some());
        assert!(values.all(|one| !text(one).contains("secret")));
    }
}

/// Goal: a hidden column is recognised under a name that no query sees, as with a commit that is not visible yet.
#[tokio::test(flavor = "multi_thread")]
async fn hidden_column_stays_hidden_under_a_name_that_only_the_stream_has() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let schema = "CREATE TABLE users (id int PRIMARY KEY, pin text, city text); INSERT INTO users VALUES (1, 'secret')";
    session.execute(schema).await.unwrap();
    connect(&client, &postgres, &[(EXCLUDED, "public.users.pin")]).await;
    wait_for_phase(&client, ConnectorPhase::Streaming).await;
    let change = "ALTER TABLE users RENAME pin TO code; UPDATE users SET city = 'Oslo'; ALTER TABLE users RENAME code TO pin";
    session.execute(change).await.unwrap();
    let detail = wait_for_phase(&client, ConnectorPhase::Stopped).await;
    assert!(detail.contains("show it as public.users.code"), "{detail}");
    let records = read(&client, &name("users")).await;
    assert!(records.iter().all(|one| !text(one).contains("secret")));
}

/// Goal: a migration can add a virtual column and fill the table, although the connector has set `REPLICA IDENTITY FULL`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL 18: `make capture-databases`"]
async fn virtual_columns_make_no_update_fail() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    let roles = "CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app";
    session.execute(roles).await.unwrap();
    let source = Source {
        user: "app".to_owned(),
        ..postgres.source("postgres")
    };
    let app = Session::connect(&source).await.unwrap();
    let schema = "CREATE TABLE keyed (id int PRIMARY KEY); CREATE TABLE keyless (id int); CREATE TABLE late (id int PRIMARY KEY); \
                  CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF parted DEFAULT; \
                  INSERT INTO parted VALUES (1)";
    app.execute(schema).await.unwrap();
    connect(
        &client,
        &postgres,
        &[("replica.identity.autoset.values", ".*:FULL")],
    )
    .await;
    assert_eq!(wait_for_phase(&client, ConnectorPhase::Streaming).await, "");
    let add =
        |table: &str| format!("ALTER TABLE {table} ADD twice int GENERATED ALWAYS AS (id * 2)");
    let migrate = async |table: &str| {
        let sql = format!("{}; UPDATE {table} SET id = 2", add(table));
        app.execute(&sql).await.unwrap();
    };
    migrate("keyed").await;

    phase("without the trigger, the connector reacts, and the doctor prints the trigger");
    let drop = session.execute("DROP SCHEMA flotilla_identity_guard CASCADE");
    drop.await.unwrap();
    app.execute(&add("late")).await.unwrap();
    wait_for_detail(&client, |detail| {
        detail.contains("set for public.keyed") && detail.contains("public.late")
    })
    .await;
    app.execute("UPDATE late SET id = 2").await.unwrap();
    follow_doctor(&client, &session).await;
    migrate("parted").await;
    migrate("keyless").await;
    restart(&client).await;
    wait_for_detail(&client, |detail| {
        detail.contains("not captured: public.keyless")
    })
    .await;

    let admin = client.admin();
    admin.delete_connector(&shop(), false).await.unwrap();
    let triggers = session.value("SELECT evtname FROM pg_event_trigger");
    assert_eq!(triggers.await.unwrap(), None);
}
