//! Transformations, converters and unusual values, from a real database to the topics.

mod properties;
mod reference;

use flotilla_client::{Client, ConsumerRecord, WorkName};
use flotilla_harness::condition::until;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use flotilla_postgres::Session;
use serde_json::{Value, json};

use super::changes::{TIMEOUT, json};
use crate::push::delivery::{read, start_cluster};
use crate::support::topics::name;

const SCHEMA: &str = r#"
    CREATE TABLE users_1 (id int PRIMARY KEY, pin text, phone text, age text, price numeric(6,2));
    CREATE TABLE skipped (id int PRIMARY KEY);
    CREATE TABLE outbox (id int PRIMARY KEY, aggregateid text, aggregatetype text, payload jsonb, pin int);
    CREATE TABLE "订单" (id int PRIMARY KEY, doc jsonb);
    CREATE TABLE "用户" (id int PRIMARY KEY, doc jsonb);
    INSERT INTO "订单" VALUES (1, '{"a": {"b": 1.50}}');
    INSERT INTO "用户" VALUES (1, NULL);

    CREATE TYPE word;
    CREATE FUNCTION word_in(cstring) RETURNS word LANGUAGE internal STRICT IMMUTABLE AS 'textin';
    CREATE FUNCTION word_out(word) RETURNS cstring LANGUAGE internal STRICT IMMUTABLE AS 'textout';
    CREATE TYPE word (INPUT = word_in, OUTPUT = word_out, LIKE = text, DELIMITER = ':');
    CREATE TABLE words (id int PRIMARY KEY, list word[]);
    INSERT INTO words VALUES (1, '{a,b:c}');

    CREATE TYPE mood AS ENUM ('calm');
    CREATE TABLE late (id int PRIMARY KEY, amount int, mood mood);
    CREATE TABLE late_name (id int PRIMARY KEY);
    ALTER TABLE late_name REPLICA IDENTITY FULL;
    CREATE TABLE odd (id int PRIMARY KEY, email text NOT NULL UNIQUE, cash money, list word[], score numeric(4,1) DEFAULT 1);
    ALTER TABLE odd REPLICA IDENTITY USING INDEX odd_email_key;
"#;

const DEBEZIUM: &str = "
    connector.class=io.debezium.connector.postgresql.PostgresConnector
    publication.autocreate.mode=filtered
    key.converter.schemas.enable=false
    value.converter.schemas.enable=false
    errors.tolerance=all";

const ROWS: &str = r"
    table.include.list=public\.(?!odd|late|words)[a-z_0-9]+
    outbox.tables=public.outbox
    transforms=skip,mark,outbox,shards,unwrap,drop,mask,cast,key,origin
    transforms.skip.type=org.apache.kafka.connect.transforms.Filter
    transforms.skip.predicate=skipped
    transforms.mark.type=org.apache.kafka.connect.transforms.HeaderFrom$Value
    transforms.mark.fields=op
    transforms.mark.headers=op
    transforms.mark.operation=copy
    transforms.mark.predicate=tombstone
    transforms.mark.negate=true
    transforms.outbox.type=io.debezium.transforms.outbox.EventRouter
    transforms.outbox.table.fields.additional.placement=pin:header
    column.mask.with.3.chars=public.outbox.pin
    transforms.outbox.table.expand.json.payload=true
    transforms.shards.type=io.debezium.transforms.ByLogicalTableRouter
    transforms.shards.topic.regex=rows\.public\.(.*)_[0-9]
    transforms.shards.topic.replacement=$1
    transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
    transforms.unwrap.delete.tombstone.handling.mode=rewrite
    transforms.drop.type=org.apache.kafka.connect.transforms.ReplaceField$Value
    transforms.drop.exclude=pin
    transforms.mask.type=org.apache.kafka.connect.transforms.MaskField$Value
    transforms.mask.fields=phone
    transforms.cast.type=org.apache.kafka.connect.transforms.Cast$Value
    transforms.cast.spec=age:int32,price:string
    transforms.key.type=org.apache.kafka.connect.transforms.ExtractField$Key
    transforms.key.field=id
    transforms.key.predicate=users
    transforms.origin.type=org.apache.kafka.connect.transforms.InsertField$Value
    transforms.origin.topic.field=topic
    predicates=skipped,tombstone,users
    predicates.skipped.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches
    predicates.skipped.pattern=.*skipped
    predicates.tombstone.type=org.apache.kafka.connect.transforms.predicates.RecordIsTombstone
    predicates.users.type=org.apache.kafka.connect.transforms.predicates.TopicNameMatches
    predicates.users.pattern=users
    key.converter=org.apache.kafka.connect.storage.StringConverter";

const EXACT: &str = "
    table.include.list=public.订单,public.用户,public.words
    topic.name.template=${table}
    transforms=flat
    transforms.flat.type=org.apache.kafka.connect.transforms.Flatten$Value";

const VALUES: &str = "
    table.include.list=public.odd,public.late.*
    include.unknown.datatypes=true
    binary.handling.mode=hex";

async fn create(client: &Client, postgres: &Postgres, connector: &str, lines: &[&str]) {
    let names = ["topic.prefix", "slot.name", "publication.name"].map(|name| (name, connector));
    let url = postgres.url();
    let common = [
        ("database.url", url.as_str()),
        ("topic.creation.default.partitions", "1"),
    ];
    let given = lines.iter().flat_map(|lines| lines.lines());
    let given = given.filter_map(|line| line.trim().split_once('='));
    let properties = names.into_iter().chain(common).chain(given);
    let properties = properties.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let (admin, name) = (client.admin(), WorkName::parse(connector).unwrap());
    admin
        .create_connector(&name, properties.collect(), false)
        .await
        .unwrap();
}

/// Waits until the connector streams with this text in its state.
async fn streams(client: &Client, connector: &str, text: &str) {
    let name = WorkName::parse(connector).unwrap();
    let goal = format!("{connector} streams and says {text:?}");
    until(&goal, TIMEOUT, async || {
        let state = client
            .admin()
            .describe_connector(&name)
            .await
            .unwrap()
            .state?;
        (state.phase.as_str() == "streaming" && state.detail.contains(text)).then_some(())
    })
    .await;
}

async fn records(client: &Client, topic: &str, count: usize) -> Vec<ConsumerRecord> {
    until(
        &format!("{topic} has {count} records"),
        TIMEOUT,
        async || {
            client.admin().describe_topic(&name(topic)).await.ok()?;
            Some(read(client, &name(topic)).await).filter(|records| records.len() >= count)
        },
    )
    .await
}

fn value(record: &ConsumerRecord) -> Value {
    json(record.value.as_deref())
}

fn header<'a>(record: &'a ConsumerRecord, name: &str) -> &'a str {
    let header = record.headers.iter().find(|header| header.key == name);
    std::str::from_utf8(
        header
            .and_then(|header| header.value.as_deref())
            .unwrap_or_default(),
    )
    .unwrap()
}

/// Goal: events are transformed in the configured order, hidden columns are in no topic, and a value that an event cannot have
/// is named instead of made up.
#[tokio::test(flavor = "multi_thread")]
async fn events_are_transformed_and_have_the_right_values() {
    let (cluster, postgres) = tokio::join!(start_cluster(1), Postgres::start());
    let (client, session) = (cluster.client().await, postgres.session().await);
    session.execute(SCHEMA).await.unwrap();
    create(&client, &postgres, "rows", &[DEBEZIUM, ROWS]).await;
    create(&client, &postgres, "exact", &[EXACT]).await;
    create(&client, &postgres, "typed", &[DEBEZIUM, VALUES]).await;

    phase("Tables whose names have no Latin letters have topics of their own.");
    let orders = records(&client, "___2ad284d9", 1).await;
    let flat = String::from_utf8_lossy(orders[0].value.as_deref().unwrap());
    assert!(
        flat.contains(r#""after.id":1,"after.doc.a.b":1.50,"#),
        "{flat}"
    );
    assert_eq!(records(&client, "___8f5050b0", 1).await.len(), 1);
    let words = records(&client, "words", 1).await;
    assert_eq!(value(&words[0])["after.list"], json!(["a,b", "c"]));

    check_chain(&client, &session).await;
    check_values(&client, &session).await;
}

async fn check_chain(client: &Client, session: &Session) {
    phase("Rows and outbox events pass the steps of their topics.");
    streams(client, "rows", "").await;
    let changes = r#"
        INSERT INTO skipped VALUES (1);
        INSERT INTO users_1 VALUES (1, 'secret', 'secret', '30', 1.5), (2, 'secret', 'secret', 'secret', 2);
        DELETE FROM users_1 WHERE id = 1;
        INSERT INTO outbox VALUES (5, 'a', 'user', '{"pin": "secret", "phone": "secret", "name": "Ann"}', 1234);"#;
    session.execute(changes).await.unwrap();
    let users = records(client, "users", 2).await;
    let row = json!({"id": 1, "phone": "", "age": 30, "price": "1.50", "__deleted": "false", "topic": "users"});
    assert_eq!(
        (users[0].key.as_deref(), value(&users[0])),
        (Some(&b"1"[..]), row)
    );
    assert_eq!(
        (header(&users[1], "op"), &value(&users[1])["__deleted"]),
        ("d", &json!("true"))
    );
    let events = records(client, "outbox.event.user", 1).await;
    let payload = json!({"name": "Ann", "phone": "", "topic": "outbox.event.user"});
    assert_eq!(
        (events[0].key.as_deref(), value(&events[0])),
        (Some(&b"a"[..]), payload)
    );
    assert_eq!(
        (header(&events[0], "op"), header(&events[0], "id")),
        ("c", "5")
    );
    assert_eq!(header(&events[0], "pin"), "***");
    let skipped = client
        .admin()
        .describe_topic(&name("rows.public.skipped"))
        .await;
    assert!(skipped.is_err());

    phase("The dead letter of a row that a step refuses has only its key.");
    let letters = records(client, "rows_errors", 1).await;
    assert_eq!(value(&letters[0]), json!({"id": "2"}));
    let reason = "table public.users_1: transformation `cast`: value: field `age`: the value cannot be cast to int32";
    assert_eq!(header(&letters[0], "error"), reason);
}

async fn check_values(client: &Client, session: &Session) {
    phase("A change has the values of its time, whatever the catalog says later.");
    streams(client, "typed", "deletes in public.odd have no key").await;
    let changes = "
        INSERT INTO late VALUES (1, NULL, 'calm');
        UPDATE late SET amount = 5;
        ALTER TABLE late ALTER amount SET NOT NULL, ALTER amount SET DEFAULT 9, DROP mood, DROP CONSTRAINT late_pkey,
            ADD PRIMARY KEY (amount);
        DROP TYPE mood;
        INSERT INTO late_name VALUES (1);
        ALTER TABLE late_name RENAME id TO number;
        INSERT INTO odd VALUES (7, 'a', '-12.34', '{a}', 'NaN');
        DELETE FROM odd;
        INSERT INTO odd (id, email) VALUES (8, 'b');";
    session.execute(changes).await.unwrap();
    let late = records(client, "typed.public.late", 2).await;
    assert_eq!(json(late[0].key.as_deref()), json!({"id": 1}));
    assert_eq!(
        value(&late[0])["after"],
        json!({"id": 1, "amount": null, "mood": "calm"})
    );
    let renamed = records(client, "typed.public.late_name", 1).await;
    assert_eq!(json(renamed[0].key.as_deref()), json!({"id": 1}));

    phase("A value or a key that an event cannot have is not made up.");
    let odd = records(client, "typed.public.odd", 3).await;
    let row = json!({"id": 7, "email": "a", "cash": "+y4=", "list": "7b617d", "score": null});
    assert_eq!(
        (
            &value(&odd[0])["after"],
            header(&odd[0], "__flotilla.altered")
        ),
        (&row, "score")
    );
    assert_eq!(
        (&odd[1].key, &value(&odd[1])["before"]["email"]),
        (&None, &json!("a"))
    );
    assert_eq!(value(&odd[2])["after"]["id"], 8);
    streams(client, "typed", "public.odd.score had NaN").await;
}
