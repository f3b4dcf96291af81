//! Subjects, imports, and encoded records on the command line.

use std::sync::Arc;

use flotilla_harness::cluster::{Cluster, ClusterOptions, CommandOutcome, flotilla};
use flotilla_harness::endpoint::{Handler, Reaction, Reply, Request, serve};
use flotilla_harness::http::get;
use flotilla_harness::phase::phase;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const MONEY: &str = r#"{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}"#;
const ORDER: &str =
    r#"{"type":"record","name":"Order","fields":[{"name":"total","type":"Money"}]}"#;
const NOTED_ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"total","type":"Money"},
    {"name":"note","type":"string","default":""}]}"#;
const OTHER_ORDER: &str =
    r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}"#;

/// Runs commands against a cluster of its own, with a directory for files.
pub(super) struct Shell {
    pub(super) cluster: Cluster,
    directory: TempDir,
}

impl Shell {
    pub(super) async fn start() -> Self {
        let options = ClusterOptions {
            node_count: 1,
            settings: vec![("listen.registry", String::new())],
        };
        Self {
            cluster: Cluster::start_with(options).await,
            directory: TempDir::with_prefix("flotilla-subjects-").unwrap(),
        }
    }

    pub(super) fn file(&self, name: &str, content: impl AsRef<[u8]>) -> String {
        let path = self.directory.path().join(name);
        std::fs::write(&path, content).unwrap();
        path.display().to_string()
    }

    pub(super) fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// Spaces separate the arguments. The command must end with this exit code.
    pub(super) async fn feed(&self, line: &str, input: &str, code: i32) -> CommandOutcome {
        let bootstrap = self.cluster.bootstrap_argument();
        let arguments: Vec<_> = line.split(' ').chain([&*bootstrap]).collect();
        let outcome = flotilla(&arguments, input).await;
        assert_eq!(outcome.code, Some(code), "{line}: {outcome:?}");
        outcome
    }

    pub(super) async fn ends(&self, line: &str, code: i32) -> CommandOutcome {
        self.feed(line, "", code).await
    }

    pub(super) async fn json(&self, line: &str, code: i32) -> Value {
        serde_json::from_str(&self.ends(&format!("{line} -o json"), code).await.stdout).unwrap()
    }

    /// `arguments` begin with the subject.
    pub(super) async fn register(&self, arguments: &str, avro: &str) {
        self.feed(
            &format!("subject register {arguments} --type avro -f -"),
            avro,
            0,
        )
        .await;
    }

    /// The ids are 1 for the money, and 2 and 3 for the orders.
    async fn register_orders(&self) {
        self.register("shop/money", MONEY).await;
        for order in [ORDER, NOTED_ORDER] {
            self.register("orders-value --reference Money=shop/money", order)
                .await;
        }
    }
}

pub(super) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn subjects_are_registered_compared_configured_and_deleted() {
    let shell = Shell::start().await;
    shell.register_orders().await;

    phase("a shown schema is the same after an editor has saved it as UTF-16");
    let shown = shell.ends("subject show orders-value --version 1", 0).await;
    assert_has(&shown.stderr, "reference: Money=shop/money:1");
    let saved = format!("\u{feff}{}", shown.stdout.replace('\n', "\r\n"));
    let file = shell.file(
        "order.json",
        Vec::from_iter(saved.encode_utf16().flat_map(u16::to_le_bytes)),
    );
    let again = shell
        .json(
            &format!("subject register orders-value -f {file} --reference Money=shop/money:1"),
            0,
        )
        .await;
    assert_eq!(
        (&again["id"], &again["created"]),
        (&json!(2), &json!(false))
    );
    let unknown = shell
        .feed("subject register orders-value -f -", ORDER, 2)
        .await;
    assert_has(&unknown.stderr, "--type");

    phase("differences and incompatibilities");
    let diff = shell.ends("subject diff orders-value", 0).await.stdout;
    assert_has(&diff, "+      \"name\": \"note\"");
    let other = shell.file("other.avsc", OTHER_ORDER);
    let check = format!("subject check orders-value -f {other}");
    assert_eq!(shell.json(&check, 5).await["compatible"], false);
    shell
        .ends(&format!("subject register orders-value -f {other}"), 5)
        .await;
    shell
        .ends("subject config orders-value --compatibility none", 0)
        .await;
    shell.ends(&check, 0).await;

    phase("deletion is soft first");
    shell
        .ends("subject delete orders-value --version 2 --permanent", 4)
        .await;
    shell
        .ends("subject delete orders-value --version 2", 0)
        .await;
    assert_eq!(
        shell.json("subject list", 0).await["subjects"][0]["latest"]["version"],
        1
    );
    shell.ends("subject show --id 3", 0).await;
    shell
        .ends("subject delete orders-value --version 2 --permanent", 0)
        .await;
    shell.ends("subject show --id 3", 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn encoded_records_are_decoded_and_others_are_shown_with_the_reason() {
    let shell = Shell::start().await;
    shell.ends("topic create orders --partitions 1", 0).await;
    assert_has(
        &shell.feed("produce orders --encode", "{}", 4).await.stderr,
        "orders-value",
    );
    shell.register_orders().await;
    shell.register("orders-key", r#""string""#).await;
    let order = r#"{"total":{"cents":9007199254740993},"note":"Zoë"}"#;
    let produce = "produce orders --encode --key-separator = --tombstones";
    shell
        .feed(produce, &format!("7={order}\r\n\r\n7=\r\n"), 0)
        .await;
    let refused = shell.feed(produce, r#"7={"total":"much"}"#, 1).await;
    assert_has(&refused.stderr, "line 1");
    shell
        .feed("produce orders", "\0\0\0\0\x63unknown\nplain\n", 0)
        .await;

    let stored = shell.ends("consume orders -o json", 0).await;
    assert_eq!(stored.stderr.matches("--decode").count(), 1, "{stored:?}");
    let decoded = shell
        .ends(r"consume orders --decode --format %k=%v\n", 0)
        .await;
    assert_eq!(
        decoded.stdout,
        format!("\"7\"={order}\n\"7\"=\n=\0\0\0\0\x63unknown\n=plain\n")
    );
    assert_has(&decoded.stderr, "orders/0/2");
    assert_has(&decoded.stderr, "no schema 99");

    phase("decoded lines are encoded to the same bytes");
    let lines = shell
        .ends("consume orders --decode --count 2 -o json", 0)
        .await
        .stdout;
    assert_has(&lines, &format!(r#""value":{order},"value_schema_id":3"#));
    shell
        .feed("produce orders --encode --format jsonl", &lines, 0)
        .await;
    let original = shell.json("consume orders --count 1", 0).await;
    let mut copy = shell.json("consume orders --from 4 --count 1", 0).await;
    copy["offset"] = json!(0);
    assert_eq!(copy, original);
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_file_declares_subjects() {
    const SUBJECTS: &str = "topics: [{name: orders, value_validation: full}]
subjects:
  - {name: orders-value, schema_file: order.avsc, references: [Money=shop/money], compatibility: full}
  - {name: shop/money, schema_file: money.avsc}";
    let shell = Shell::start().await;
    let money = shell.file("money.avsc", MONEY);
    shell.file("order.avsc", ORDER);
    let file = shell.file("topics.yaml", SUBJECTS);
    let (apply, diff) = (
        format!("apply -f {file} --prune"),
        format!("diff -f {file} --exit-code"),
    );
    assert_eq!(shell.json(&apply, 0).await["created"], 3);
    assert_eq!(shell.json(&diff, 0).await["unchanged"], 3);
    shell
        .feed("produce orders --encode", r#"{"total":{"cents":1}}"#, 0)
        .await;

    phase("a compatible change is a new version, and another one changes nothing");
    shell.file("order.avsc", NOTED_ORDER);
    assert_has(
        &shell.ends(&diff, 9).await.stdout,
        "schema: version 1 -> version 2",
    );
    shell.ends(&apply, 0).await;
    shell.file("order.avsc", OTHER_ORDER);
    shell.file(
        "topics.yaml",
        SUBJECTS.replace("topics: [", "topics: [{name: other}, "),
    );
    assert_has(&shell.ends(&apply, 5).await.stderr, "incompatible");
    shell.ends("topic describe other", 4).await;

    phase("a file without subjects leaves them");
    shell.file(
        "topics.yaml",
        "topics: [{name: orders, value_validation: full}]",
    );
    shell.ends(&apply, 0).await;
    shell.ends("subject show orders-value --version 2", 0).await;

    phase("doctor finds a deleted subject");
    shell.ends("subject delete orders-value --yes", 0).await;
    let doctor = flotilla(
        &["doctor", "-o", "json", &shell.cluster.bootstrap_argument()],
        "",
    )
    .await;
    assert_has(&doctor.stdout, "validation-subject-deleted");

    phase("mistakes name the right way");
    for (topic, advice) in [
        ("schema_file: money.avsc", "flotilla subject register"),
        (
            "confluent.value.schema.validation: true",
            "value_validation=id",
        ),
    ] {
        shell.file(
            "topics.yaml",
            format!("topics: [{{name: orders, {topic}}}]"),
        );
        assert_has(
            &flotilla(&["validate", "-f", &file], "").await.stderr,
            advice,
        );
    }
    let refused = flotilla(&["schema", "create", "orders", "-f", &money], "").await;
    assert_has(&refused.stderr, "flotilla subject register orders-value");
}

#[tokio::test(flavor = "multi_thread")]
async fn import_keeps_ids_can_be_repeated_and_writes_nothing_after_a_conflict() {
    let (source, target) = tokio::join!(Shell::start(), Shell::start());
    source.register_orders().await;
    source
        .ends("subject delete orders-value --version 1", 0)
        .await;
    source
        .ends("subject config orders-value --compatibility full", 0)
        .await;
    source
        .ends("subject config --compatibility forward", 0)
        .await;
    let import = format!(
        "schema import http://{}",
        source.cluster.nodes()[0].registry_address()
    );

    assert_eq!(
        target.json(&format!("{import} --dry-run"), 0).await["versions_added"],
        3
    );
    assert_eq!(
        target.json("subject list --deleted", 0).await["subjects"],
        json!([])
    );
    target.ends(&import, 0).await;
    for line in [
        "subject show --id 2",
        "subject show orders-value",
        "subject config orders-value",
        "subject config",
    ] {
        let [mut theirs, mut ours] = [source.json(line, 0).await, target.json(line, 0).await];
        for shown in [&mut theirs, &mut ours] {
            shown.pointer_mut("/versions/0/created_at").map(Value::take);
        }
        assert_eq!(ours, theirs, "{line}");
    }

    phase("a second run adds what is new");
    source.register("colours", r#""string""#).await;
    source
        .ends("subject delete orders-value --version 2", 0)
        .await;
    let second = target.json(&import, 0).await;
    let counts = [
        "versions_added",
        "versions_deleted",
        "versions_present",
        "settings_changed",
    ];
    assert_eq!(
        counts.map(|count| second[count].as_u64().unwrap()),
        [1, 1, 2, 0]
    );

    phase("a conflict of the last subject prevents the first one");
    source.register("a", r#""int""#).await;
    source.register("z", r#""long""#).await;
    target.register("z", r#""bytes""#).await;
    assert_has(
        &target.ends(&import, 5).await.stderr,
        "version 1 of subject z",
    );
    target.ends("subject show a", 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn import_over_a_permanently_deleted_id_names_what_it_lacks_and_imports_the_rest() {
    let (source, target) = tokio::join!(Shell::start(), Shell::start());
    source.register_orders().await;
    source.register("colours", r#""string""#).await;
    target.register("old", r#""int""#).await;
    target.ends("subject delete old --version 1", 0).await;
    target
        .ends("subject delete old --version 1 --permanent", 0)
        .await;
    let import = format!(
        "schema import http://{}",
        source.cluster.nodes()[0].registry_address()
    );

    let first = target.json(&import, 6).await;
    assert_eq!(first["versions_added"], 1);
    assert_eq!(first["conflicts"].as_array().unwrap().len(), 3);
    assert_eq!(target.json("subject show colours", 0).await["id"], 4);
    target.ends("subject show --id 1", 4).await;
    let second = target.ends(&import, 6).await.stderr;
    assert_has(&second, "the id 1 has or had another schema");
    assert_has(&second, "the import lacks 3 versions");
}

/// A registry with features that Flotilla does not have, for the login `ann:secret`.
struct ForeignRegistry;

impl Handler for ForeignRegistry {
    fn handle(&self, request: Request) -> Reaction {
        if request
            .headers
            .get("authorization")
            .is_none_or(|login| login != "Basic YW5uOnNlY3JldA==")
        {
            return Reaction::new(Reply::Status(401));
        }
        let path = request.path.split('?').next().unwrap();
        let body = match path.split('/').skip(1).collect::<Vec<_>>()[..] {
            ["subjects"] => json!([":.eu:orders", "plain", "encrypted"]),
            ["config"] => json!({ "compatibilityLevel": "BACKWARD" }),
            ["subjects", _, "versions"] => json!([4]),
            ["subjects", "plain", "versions", "4"] => {
                json!({ "id": 1, "schema": MONEY, "ruleSet": null, "metadata": { "properties": { "owner": "shop" } } })
            }
            ["subjects", "encrypted", "versions", "4"] => {
                json!({ "id": 2, "schema": OTHER_ORDER, "ruleSet": { "domainRules": [{ "type": "ENCRYPT" }] } })
            }
            _ => return Reaction::new(Reply::Status(404)),
        };
        Reaction::new(Reply::Body(body.to_string()))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn import_names_what_is_unsupported_and_refuses_ids_with_another_meaning() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let anonymous = format!("schema import http://{}", listener.local_addr().unwrap());
    let mut serving = JoinSet::new();
    serving.spawn(serve(listener, Arc::new(ForeignRegistry)));
    let (empty, used) = tokio::join!(Shell::start(), Shell::start());
    empty.ends(&anonymous, 7).await;
    let import = format!(
        "{anonymous} --source-login-file {}",
        empty.file("login", "ann:secret\r\n")
    );

    let refused = empty.ends(&import, 1).await.stderr;
    assert_has(&refused, "subject :.eu:orders: contexts");
    assert_has(
        &refused,
        "version 4 of subject encrypted: it has a rule set",
    );
    empty.ends("subject show plain", 4).await;
    let import = format!("{import} --skip-unsupported");
    empty.ends(&import, 6).await;
    assert_eq!(
        empty.json("subject show plain --version 4", 0).await["id"],
        1
    );
    empty.ends("subject show encrypted", 4).await;
    empty.ends(&import, 6).await;
    let registry = empty.cluster.nodes()[0].registry_address();
    let found = get(&registry, "/subjects/plain/metadata?key=owner&value=shop").await;
    assert_eq!(found.unwrap().json()["version"], 4);

    used.register("own", r#""int""#).await;
    assert_has(
        &used.ends(&import, 5).await.stderr,
        "the id 1 has another schema",
    );
}
