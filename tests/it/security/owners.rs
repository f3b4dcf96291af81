//! Subscriptions and connectors work with the rights of their owners.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs;

use flotilla_client::admin::{
    AccessChange, ApplyOptions, ConnectorChange, ConnectorPhase, Manifest, NewOwner,
    RedriveOptions, SubscriptionPhase, SubscriptionRequest, SubscriptionSpec,
};
use flotilla_client::{Client, ClientError, ErrorCode, ProducerRecord, Timestamp};
use flotilla_harness::cluster::{Certificates, Cluster, ClusterOptions, CommandOutcome, flotilla};
use flotilla_harness::condition::until;
use flotilla_harness::endpoint::Endpoint;
use flotilla_harness::http::{HttpRequest, ask};
use flotilla_harness::issuer::Issuer;
use flotilla_harness::phase::phase;
use flotilla_harness::postgres::Postgres;
use tempfile::TempDir;

use super::tokens::client;
use crate::capture::changes::{shop, wait_for_phase};
use crate::push::delivery::{TIMEOUT, describe, publish, read, subscription, wait_for_state, work};
use crate::support::topics::{create, name};

/// A node with the secrets `a-token` and `b-token`, whose administrator is `token:ops`.
pub(super) struct Shared {
    cluster: Cluster,
    issuer: Issuer,
    pub(super) admin: Client,
    directory: TempDir,
}

impl Shared {
    /// If there is an `earlier` endpoint, it gets the subscription `early` before authentication is turned on.
    pub(super) async fn start(earlier: Option<&Endpoint>) -> Self {
        let directory = TempDir::with_prefix("flotilla-owners-").unwrap();
        let path = |file: &str| directory.path().join(file);
        let certificates = Certificates::make(directory.path(), 1, &[]).await;
        let issuer = Issuer::start(&certificates).await;
        fs::create_dir(path("secrets")).unwrap();
        for file in ["secrets/a-token", "secrets/b-token", "key"] {
            fs::write(path(file), format!("the-content-of-the-file-named-{file}")).unwrap();
        }
        fs::write(path("ops"), issuer.token("ops", "")).unwrap();
        let (address, authority) = (issuer.address(), certificates.authority());
        let mut settings = vec![
            ("outbound.allowed_networks", "\"127.0.0.0/8\"".to_owned()),
            ("secrets.directory", format!("{:?}", path("secrets"))),
            ("secrets.key_file", format!("{:?}", path("key"))),
        ];
        let open = settings.clone();
        settings.extend([
            ("auth.enabled", "true".to_owned()),
            (
                "auth.issuers",
                format!("[{{ issuer = {address:?}, ca_file = {authority:?} }}]"),
            ),
            ("auth.administrators", "\"token:ops\"".to_owned()),
        ]);
        let mut cluster = Cluster::start_with(ClusterOptions {
            node_count: 1,
            settings: if earlier.is_some() {
                open
            } else {
                settings.clone()
            },
        })
        .await;
        if let Some(endpoint) = earlier {
            create(&cluster.client().await, &name("news"), 1, 1).await;
            let body = serde_json::json!({ "name": "early", "topic": "news", "endpoint": endpoint.url(), "start": "earliest" });
            let request = HttpRequest::post("/v1/subscriptions", body.to_string());
            let node = &cluster.nodes()[0];
            assert_eq!(
                ask(&node.http_address(), &request).await.unwrap().status,
                201
            );
            let id = node.id();
            cluster.node_mut(id).stop().await;
            cluster.configure(&settings);
            cluster.start_all().await;
        }
        let admin = client(&cluster, &issuer.token("ops", "")).await;
        Self {
            cluster,
            issuer,
            admin,
            directory,
        }
    }

    /// A client with a new key that has these actions and resources.
    pub(super) async fn key(&self, name: &str, rights: &[&str]) -> Client {
        let key = self.admin.admin().create_key(name).await.unwrap();
        let rules = rights.iter().map(|right| format!("key:{name} {right}"));
        let admin = self.admin.admin();
        admin
            .change_access_rules(rules.collect(), Vec::new())
            .await
            .unwrap();
        client(&self.cluster, &key).await
    }

    /// Runs a command as the administrator.
    async fn run(&self, command: &str) -> CommandOutcome {
        let bootstrap = self.cluster.bootstrap_argument();
        let token = format!(
            "--token-file={}",
            self.directory.path().join("ops").display()
        );
        let words = [bootstrap.as_str(), &token]
            .into_iter()
            .chain(command.split(' '));
        flotilla(&words.collect::<Vec<_>>(), "").await
    }

    async fn send(&self, topic: &str, value: &'static str) {
        publish(&self.admin, vec![ProducerRecord::new(name(topic), value)]).await;
    }
}

pub(super) fn pairs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

#[track_caller]
pub(super) fn assert_denied<T: Debug>(result: Result<T, ClientError>, reason: &str) {
    let error = result.unwrap_err();
    assert_eq!(error.code(), ErrorCode::PermissionDenied, "{error}");
    assert!(error.to_string().contains(reason), "{error}");
}

async fn wait_for_message(endpoint: &Endpoint, value: &str) {
    until(&format!("{value} is delivered"), TIMEOUT, async || {
        endpoint.accepted().get(value).copied()
    })
    .await;
}

/// Goal: a subscription gives nobody a record or a secret that no rule gives it, and says so when it loses a right.
#[tokio::test(flavor = "multi_thread")]
async fn subscriptions_work_with_the_rights_of_their_owners() {
    let endpoint = Endpoint::accepting().await;
    let shared = Shared::start(Some(&endpoint)).await;
    for topic in ["a.orders", "a.taken_errors"] {
        create(&shared.admin, &name(topic), 1, 1).await;
    }
    let rights = ["consume topic:a.orders", "all group:*", "use secret:a-*"];
    let team = shared.key("a", &rights).await;
    shared.run("acl deny key:a create topic:a.sealed*").await;
    shared.run("acl deny key:a publish topic:a.ledger*").await;

    phase("a token creates a subscription by its scope and a claim");
    shared
        .run("acl grant scope:read consume topic:{claim:client_id}")
        .await;
    shared.run("acl grant token:* alter group:scoped").await;
    let by_token = Endpoint::accepting().await;
    let token = client(&shared.cluster, &shared.issuer.token("news", "read")).await;
    let new = subscription("scoped", &name("news"), &by_token, &[]);
    token.admin().create_subscription(new).await.unwrap();

    refuse_foreign_secrets_and_topics(&team, &endpoint).await;
    refuse_redirections(&shared, &team).await;

    phase("the subscriptions of the token, and from before authentication, deliver");
    shared.send("news", "first").await;
    wait_for_message(&endpoint, "first").await;
    wait_for_message(&by_token, "first").await;

    stop_and_continue(&shared, &by_token).await;
}

async fn refuse_foreign_secrets_and_topics(team: &Client, endpoint: &Endpoint) {
    phase("secrets and dead-letter topics of others are refused");
    let (admin, orders) = (team.admin(), name("a.orders"));
    for (subscription_name, key, value, reason) in [
        ("a.hook", "bearer_token", "file:b-token", "secret:b-token"),
        ("a.hook", "tls_ca", "file:a-x/../b-token", "contains `..`"),
        (
            "a.hook",
            "signing_secrets",
            "file:a-token,env:FLOTILLA_SECRET_B",
            "secret:FLOTILLA_SECRET_B",
        ),
        ("a.taken", "paused", "false", "topic:a.taken_errors"),
        (
            "a.sealed",
            "paused",
            "false",
            "create topic:a.sealed_errors",
        ),
        (
            "a.ledger",
            "paused",
            "false",
            "publish topic:a.ledger_errors",
        ),
        ("scheduled", "paused", "false", "topic:scheduled_errors"),
    ] {
        let new = subscription(subscription_name, &orders, endpoint, &[(key, value)]);
        let spec = SubscriptionSpec {
            name: new.name.clone(),
            topic: orders.clone(),
            config: new.config.clone(),
        };
        assert_denied(admin.create_subscription(new).await, reason);
        let manifest = Manifest {
            subscriptions: Some(vec![spec]),
            ..Manifest::default()
        };
        assert_denied(
            admin
                .apply_manifest(&manifest, &ApplyOptions::default())
                .await,
            reason,
        );
    }
}

async fn refuse_redirections(shared: &Shared, team: &Client) {
    phase("who may only alter a subscription can pause it, but gets no data");
    let (hook, endpoint) = (work("a.hook"), Endpoint::accepting().await);
    let config = [
        ("bearer_token", "written-by-a"),
        ("signing_secrets", "file:a-token"),
    ];
    let new = subscription("a.hook", &name("a.orders"), &endpoint, &config);
    team.admin().create_subscription(new).await.unwrap();
    let operator = shared
        .key("operator", &["alter group:a.hook"])
        .await
        .admin();
    let alter = async |set: &[(&str, &str)]| {
        operator
            .alter_subscription(&hook, pairs(set), Vec::new())
            .await
    };
    let elsewhere = format!("{}/elsewhere", endpoint.url());
    let rewind = SubscriptionRequest::RewindToTime(Timestamp::from_millis(0));
    assert_eq!(alter(&[("paused", "true")]).await.unwrap().creator, "key:a");
    assert_denied(alter(&[("filter", "true")]).await, "topic:a.orders");
    assert_denied(
        operator.request_subscription(&hook, &rewind).await,
        "topic:a.orders",
    );
    assert_denied(operator.test_subscription(&hook).await, "secret:a-token");
    assert_denied(
        operator
            .dry_run_redrive(&hook, RedriveOptions::default())
            .await,
        "topic:a.hook_errors",
    );

    phase("a rewind makes its caller the owner, but does not give it the stored secret");
    shared
        .run("acl grant key:operator consume topic:a.orders")
        .await;
    shared
        .run("acl grant key:operator use secret:a-token")
        .await;
    operator.request_subscription(&hook, &rewind).await.unwrap();
    assert_eq!(describe(team, "a.hook").await.creator, "key:operator");
    assert_denied(
        alter(&[("endpoint", &elsewhere)]).await,
        "stored bearer_token",
    );
    let (admin, moved) = (team.admin(), pairs(&[("endpoint", &elsewhere)]));
    let moved = admin.alter_subscription(&hook, moved, Vec::new()).await;
    assert_eq!(moved.unwrap().creator, "key:a");

    phase("a redrive needs the dead letters, and naming an owner the right to alter access");
    let redrive = SubscriptionRequest::Redrive(RedriveOptions::default());
    assert_denied(
        admin.request_subscription(&hook, &redrive).await,
        "topic:a.hook_errors",
    );
    let mut owner = NewOwner::default();
    owner.name = Some("administrators".to_owned());
    assert_denied(
        admin.set_subscription_owner(&hook, owner).await,
        "alter access",
    );

    phase("keys and rules name what they affect");
    let deleted = shared.run("key delete a").await.stderr;
    assert!(
        deleted.contains("subscription a.hook will stop"),
        "{deleted}"
    );
    let created = shared.run("key create a").await.stderr;
    assert!(
        created.contains("a.hook belongs to an earlier key"),
        "{created}"
    );
    let granted = shared.run("acl grant key:a use secret:a-tokn").await.stderr;
    assert!(
        granted.contains("secret a-tokn does not exist"),
        "{granted}"
    );
}

async fn stop_and_continue(shared: &Shared, endpoint: &Endpoint) {
    phase("a rule that denies names the work that it would stop");
    let denied = shared.run("acl deny * consume topic:news --dry-run").await;
    let denied = denied.stdout;
    assert!(denied.contains("subscription scoped will stop"), "{denied}");

    phase("without its rule, a subscription stops, says why and counts its lag");
    let revoked = shared
        .run("acl revoke scope:read consume topic:{claim:client_id}")
        .await
        .stderr;
    assert!(
        revoked.contains("subscription scoped will stop"),
        "{revoked}"
    );
    shared.send("news", "second").await;
    let stopped = wait_for_state(&shared.admin, "scoped", "stopped", |state| {
        state.phase == SubscriptionPhase::Failing && state.lag_messages == 1
    });
    let detail = stopped.await.detail;
    assert!(
        detail.contains("token:news is not allowed to consume topic:news"),
        "{detail}"
    );
    assert!(!endpoint.accepted().contains_key("second"));
    let doctor = shared.run("doctor").await.stdout;
    assert!(
        doctor.contains("flotilla acl grant token:news consume topic:news"),
        "{doctor}"
    );

    phase("it continues with an owner that has the right");
    let refused = shared
        .run("subscription set-owner scoped key:operator")
        .await;
    assert!(refused.stderr.contains("topic:news"), "{}", refused.stderr);
    let changed = shared
        .run("subscription set-owner scoped administrators")
        .await;
    assert_eq!(changed.code, Some(0), "{}", changed.stderr);
    wait_for_message(endpoint, "second").await;
}

/// Goal: a team runs its own connector, whose properties and rows reach only its own secrets and topics.
#[tokio::test(flavor = "multi_thread")]
async fn connectors_work_with_the_rights_of_their_owners() {
    let (shared, postgres) = tokio::join!(Shared::start(None), Postgres::start());
    let session = postgres.session().await;
    let table = "CREATE TABLE outbox (id serial PRIMARY KEY, aggregateid text, aggregatetype text, type text, payload jsonb)";
    session.execute(table).await.unwrap();
    let insert = async |topic: &str| {
        let columns = "aggregateid, aggregatetype, type, payload";
        let row = format!("INSERT INTO outbox ({columns}) VALUES ('k', '{topic}', 't', '1')");
        session.execute(&row).await.unwrap();
    };
    create(&shared.admin, &name("b.orders"), 1, 1).await;
    let rights = [
        "all connector:shop",
        "all topic:a.*",
        "all topic:shop_errors",
        "use secret:a-*",
    ];
    let team = shared.key("a", &rights).await;
    let url = postgres.url();
    let own = pairs(&[
        ("database.url", &url),
        ("database.password", "${file:a-token}"),
        ("outbox", "true"),
    ]);
    refuse_foreign_properties(&team, &own).await;

    phase("rows for internal and foreign topics become dead letters");
    team.admin()
        .create_connector(&shop(), own, false)
        .await
        .unwrap();
    wait_for_phase(&team, ConnectorPhase::Streaming).await;
    for topic in ["_flotilla.audit", "b.orders", "a.orders"] {
        insert(topic).await;
    }
    wait_for_records(&shared, "a.orders", 1).await;
    wait_for_records(&shared, "shop_errors", 2).await;
    assert!(read(&shared.admin, &name("b.orders")).await.is_empty());

    phase("without the right to a topic that it has used, the connector stops");
    let mut change = AccessChange::default();
    change.revoke = vec!["key:a all topic:a.*".to_owned()];
    let admin = shared.admin.admin();
    let preview = admin.preview_access_change(change.clone()).await.unwrap();
    assert_eq!(preview.unwrap().stops[0].name, "shop");
    admin
        .change_access_rules(Vec::new(), change.revoke.clone())
        .await
        .unwrap();
    let detail = wait_for_phase(&team, ConnectorPhase::Stopped).await;
    assert!(detail.contains("publish topic:a.orders"), "{detail}");
    insert("a.orders").await;

    phase("it continues with the rule, and has lost no row");
    admin
        .change_access_rules(change.revoke, Vec::new())
        .await
        .unwrap();
    wait_for_records(&shared, "a.orders", 2).await;

    phase("a stored password stays with the principal that has written it");
    let set = |key, value| ConnectorChange {
        set: pairs(&[(key, value)]),
        ..ConnectorChange::default()
    };
    let stored = set("database.password", "written-by-a");
    team.admin().alter_connector(&shop(), stored).await.unwrap();
    let other = shared.key("other", &rights).await.admin();
    let moved = other
        .alter_connector(&shop(), set("database.dbname", "other"))
        .await;
    assert_denied(moved, "stored database.password");
}

async fn refuse_foreign_properties(team: &Client, own: &BTreeMap<String, String>) {
    phase("secrets, files and topics of others are refused, also in a dry run");
    let with_key = format!("{}&password=stored&sslkey=b-token", own["database.url"]);
    for (key, value, reason) in [
        ("database.password", "${file:b-token}", "secret:b-token"),
        (
            "database.password",
            "stored-${B:-x}",
            "secret:FLOTILLA_SECRET_B",
        ),
        ("database.sslkey", "../key", "secrets.directory"),
        ("database.url", &with_key, "secret:b-token"),
        ("outbox", "false", "topic:cdc_shop-postgres_*"),
        (
            "errors.deadletterqueue.topic.name",
            "b.orders",
            "topic:b.orders",
        ),
    ] {
        let mut properties = own.clone();
        properties.insert(key.to_owned(), value.to_owned());
        for is_dry_run in [true, false] {
            let created = team
                .admin()
                .create_connector(&shop(), properties.clone(), is_dry_run)
                .await;
            assert_denied(created, reason);
        }
    }
}

async fn wait_for_records(shared: &Shared, topic: &str, count: usize) {
    until(
        &format!("{topic} has {count} records"),
        TIMEOUT,
        async || {
            shared
                .admin
                .admin()
                .describe_topic(&name(topic))
                .await
                .ok()?;
            (read(&shared.admin, &name(topic)).await.len() == count).then_some(())
        },
    )
    .await;
}
