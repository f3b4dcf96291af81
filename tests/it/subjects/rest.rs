//! The REST interface of the schema registry. `make test-registry` tests it with Confluent's own clients.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flotilla_client::admin::{QuotaOptions, QuotaUpdate};
use flotilla_client::{QuotaKind, QuotaLimits};
use flotilla_harness::cluster::{Cluster, ClusterOptions};
use flotilla_harness::condition::until;
use flotilla_harness::http::{HttpConnection, HttpRequest, HttpResponse, ask, ask_with};
use flotilla_harness::phase::phase;
use serde_json::{Value, json};

use crate::security::access::Guarded;

const TIMEOUT: Duration = Duration::from_secs(20);
const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";
const ITEM: &str = r#"syntax = "proto3"; message Item { string name = 1; }"#;
const ORDER: &str =
    r#"syntax = "proto3"; import "shop/item.proto"; message Order { Item item = 1; }"#;

/// The port of one node.
struct Registry {
    address: String,
    authorization: Option<String>,
}

impl Registry {
    fn of(cluster: &Cluster, index: usize) -> Self {
        Self {
            address: cluster.nodes()[index].registry_address(),
            authorization: None,
        }
    }

    /// `line` is the method and the path. Null is no body.
    async fn send(&self, line: &str, body: &Value) -> HttpResponse {
        let (named, path) = line.split_once(' ').unwrap();
        let mut methods = ["GET", "POST", "PUT", "DELETE"].into_iter();
        let mut request = HttpRequest::new(methods.find(|method| *method == named).unwrap(), path);
        if !body.is_null() {
            request = request
                .header("content-type", MEDIA_TYPE)
                .body(body.to_string());
        }
        if let Some(authorization) = &self.authorization {
            request = request.header("authorization", authorization);
        }
        let response = ask(&self.address, &request).await.unwrap();
        assert_eq!(response.header("content-type"), Some(MEDIA_TYPE), "{line}");
        response
    }

    async fn accept(&self, line: &str, body: &Value) -> Value {
        let response = self.send(line, body).await;
        assert_eq!(response.status, 200, "{line}: {}", response.text());
        response.json()
    }

    /// Returns the message.
    async fn refuse(&self, line: &str, body: &Value, number: u16) -> String {
        let response = self.send(line, body).await;
        assert_error(&response, number, line);
        response.json()["message"].as_str().unwrap().to_owned()
    }

    /// Sends requests without bodies in this order. A number from 400 stands for an error.
    async fn expect(&self, steps: &[(&str, Value)]) {
        for (line, expected) in steps {
            match expected.as_u64() {
                Some(number @ 400..) => drop(
                    self.refuse(line, &Value::Null, number.try_into().unwrap())
                        .await,
                ),
                _ => assert_eq!(&self.accept(line, &Value::Null).await, expected, "{line}"),
            }
        }
    }

    async fn get(&self, path: &str) -> Value {
        self.accept(&format!("GET {path}"), &Value::Null).await
    }
}

#[track_caller]
fn assert_error(response: &HttpResponse, number: u16, what: &str) {
    let status = if number < 1_000 { number } else { number / 100 };
    let found = (response.status, &response.json()["error_code"]);
    assert_eq!(
        found,
        (status, &json!(number)),
        "{what}: {}",
        response.text()
    );
}

fn options(node_count: u64) -> ClusterOptions {
    ClusterOptions {
        node_count,
        settings: vec![("listen.registry", String::new())],
    }
}

/// The body with a record whose fields have these names. Those that begin with `optional` have a default.
fn avro(names: &[&str]) -> Value {
    let fields = names.iter().map(|name| {
        let mut field = json!({ "name": name, "type": "long" });
        if name.starts_with("optional") {
            field["default"] = json!(0);
        }
        field
    });
    let record = json!({ "type": "record", "name": "Order", "fields": fields.collect::<Value>() });
    json!({ "schema": record.to_string() })
}

fn with(mut body: Value, name: &str, value: Value) -> Value {
    body[name] = value;
    body
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_are_registered_read_and_deleted_through_any_node() {
    const REGISTER: &str = "POST /subjects/orders-value/versions";
    let cluster = Cluster::start_with(options(3)).await;
    let writer = Registry::of(&cluster, 0);
    let reader = Registry::of(&cluster, 2);
    let first = writer.accept(REGISTER, &avro(&["id"])).await;
    let second = writer.accept(REGISTER, &avro(&["id", "optional"])).await;
    assert_eq!((&first["id"], &second["id"]), (&json!(1), &json!(2)));
    assert_eq!(reader.accept(REGISTER, &avro(&["id"])).await, first);
    assert_eq!(
        reader
            .accept("POST /subjects/orders-value", &avro(&["id"]))
            .await,
        first
    );
    reader
        .accept("POST /subjects/returns/versions/", &avro(&["id"]))
        .await;

    phase("every path reads them");
    let by_id = json!({ "guid": first["guid"], "schema": first["schema"] });
    let by_guid = format!("GET /schemas/guids/{}", first["guid"].as_str().unwrap());
    let schema: Value = serde_json::from_str(first["schema"].as_str().unwrap()).unwrap();
    reader
        .expect(&[
            ("GET /subjects", json!(["orders-value", "returns"])),
            ("GET /subjects?subjectPrefix=:*:ret", json!(["returns"])),
            ("GET /subjects?offset=1&limit=-1", json!(["returns"])),
            ("GET /subjects/orders-value/versions?limit=1", json!([1])),
            ("GET /subjects/orders-value/versions/-1", second.clone()),
            ("GET /subjects/:.:orders-value/versions/1", first.clone()),
            (
                "GET /subjects/orders-value/versions/1/schema",
                schema.clone(),
            ),
            (
                "GET /schemas?subjectPrefix=orders&latestOnly=True",
                json!([second]),
            ),
            ("GET /schemas/ids/1?subject=other", by_id.clone()),
            (
                "GET /schemas/ids/1?fetchMaxId=true",
                with(by_id.clone(), "maxId", json!(2)),
            ),
            (
                "GET /schemas/ids/1?includeSubjects=true",
                with(
                    by_id.clone(),
                    "subjects",
                    json!(["orders-value", "returns"]),
                ),
            ),
            ("GET /schemas/ids/1/schema", schema),
            (
                "GET /schemas/ids/1/subjects",
                json!(["orders-value", "returns"]),
            ),
            (
                "GET /schemas/ids/2/versions",
                json!([{ "subject": "orders-value", "version": 2 }]),
            ),
            (&by_guid, by_id.clone()),
            (
                &format!("{by_guid}/ids"),
                json!([{ "context": ".", "id": 1 }]),
            ),
            ("GET /subjects/other/versions", json!(40401)),
            ("GET /subjects/orders-value/versions/3", json!(40402)),
            ("GET /subjects/orders-value/versions/0", json!(42202)),
            ("GET /schemas/ids/3", json!(40403)),
            ("GET /schemas/guids/1", json!(40403)),
        ])
        .await;
    reader
        .refuse("POST /subjects/orders-value", &avro(&[]), 40403)
        .await;
    delete_versions(&writer, second, by_id).await;
}

/// `second` is version 2, and `by_id` the schema that two subjects have.
async fn delete_versions(writer: &Registry, second: Value, by_id: Value) {
    phase("a deletion is soft before it is permanent");
    writer
        .expect(&[
            (
                "DELETE /subjects/orders-value/versions/2?permanent=true",
                json!(40407),
            ),
            ("DELETE /subjects/orders-value/versions/latest", json!(2)),
            ("DELETE /subjects/orders-value/versions/2", json!(40406)),
            (
                "GET /subjects/orders-value/versions?deletedOnly=true",
                json!([2]),
            ),
            (
                "GET /subjects/orders-value/versions?deletedAsNegative=true",
                json!([1, -2]),
            ),
            (
                "GET /subjects/orders-value/versions/2?deleted=true",
                with(second, "deleted", json!(true)),
            ),
            ("DELETE /subjects/orders-value?permanent=true", json!(40405)),
            ("DELETE /subjects/orders-value", json!([1])),
            ("DELETE /subjects/orders-value", json!(40404)),
            ("GET /subjects", json!(["returns"])),
            ("GET /subjects?deletedOnly=true", json!(["orders-value"])),
            ("GET /schemas/ids/2/subjects", json!([])),
            (
                "DELETE /subjects/orders-value?permanent=true",
                json!([1, 2]),
            ),
            ("GET /schemas/ids/1", by_id),
            ("GET /schemas/ids/2", json!(40403)),
        ])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn levels_and_modes_decide_what_is_registered() {
    const REGISTER: &str = "POST /subjects/orders/versions";
    const CHECK: &str = "POST /compatibility/subjects/orders/versions";
    let cluster = Cluster::start_with(options(1)).await;
    let registry = Registry::of(&cluster, 0);
    let wider = avro(&["id", "total"]);
    registry.accept(REGISTER, &avro(&["id"])).await;
    assert!(
        registry
            .refuse(REGISTER, &wider, 409)
            .await
            .contains("total")
    );
    assert_eq!(
        registry.accept(CHECK, &wider).await,
        json!({ "is_compatible": false })
    );
    let verdict = registry
        .accept(&format!("{CHECK}/latest?verbose=true"), &wider)
        .await;
    assert!(verdict["messages"][0].as_str().unwrap().contains("total"));
    registry.refuse(&format!("{CHECK}/2"), &wider, 40402).await;
    registry
        .refuse(CHECK, &json!({ "schema": "{" }), 42201)
        .await;

    phase("a subject has its own level");
    registry
        .refuse("PUT /config", &json!({ "compatibility": "SOME" }), 42203)
        .await;
    let forward = json!({ "compatibility": "FORWARD" });
    assert_eq!(
        registry.accept("PUT /config/orders", &forward).await,
        forward
    );
    registry
        .refuse(REGISTER, &with(wider.clone(), "version", json!(3)), 42201)
        .await;
    registry
        .accept(REGISTER, &with(wider, "version", json!(2)))
        .await;
    registry
        .expect(&[
            ("GET /config", json!({ "compatibilityLevel": "BACKWARD" })),
            (
                "DELETE /config/orders",
                json!({ "compatibilityLevel": "FORWARD" }),
            ),
            ("DELETE /config/orders", json!(40401)),
            ("GET /config/orders", json!(40408)),
            (
                "GET /config/orders?defaultToGlobal=true",
                json!({ "compatibilityLevel": "BACKWARD" }),
            ),
            ("GET /mode/orders", json!(40409)),
            (
                "GET /mode/orders?defaultToGlobal=true",
                json!({ "mode": "READWRITE" }),
            ),
        ])
        .await;

    phase("only the mode IMPORT accepts ids");
    let imported = json!({ "schema": "\"int\"", "id": 700, "version": 5, "guid": "00112233-4455-6677-8899-aabbccddeeff" });
    let import = json!({ "mode": "IMPORT" });
    registry.refuse(REGISTER, &imported, 42205).await;
    registry
        .refuse("PUT /mode/orders", &json!({ "mode": "SOME" }), 42204)
        .await;
    registry.refuse("PUT /mode/orders", &import, 42205).await;
    registry
        .accept("PUT /mode/orders?force=true", &import)
        .await;
    let version = registry.accept(REGISTER, &imported).await;
    for field in ["schema", "id", "version", "guid"] {
        assert_eq!(version[field], imported[field]);
    }
    registry
        .refuse(REGISTER, &with(avro(&[]), "id", json!(700)), 42205)
        .await;
    registry.refuse(REGISTER, &avro(&[]), 42205).await;
    registry
        .accept("PUT /mode", &json!({ "mode": "READONLY" }))
        .await;
    registry
        .expect(&[
            ("DELETE /mode/orders", import),
            ("DELETE /subjects/orders", json!(42205)),
            ("DELETE /mode", json!({ "mode": "READONLY" })),
            ("DELETE /subjects/orders", json!([1, 2, 5])),
        ])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn protobuf_is_the_same_schema_as_text_and_as_descriptor() {
    let cluster = Cluster::start_with(options(1)).await;
    let registry = Registry::of(&cluster, 0);
    let references = |version: i32| json!([{ "name": "shop/item.proto", "subject": "shop/item.proto", "version": version }]);
    let item = json!({ "schemaType": "PROTOBUF", "schema": ITEM });
    let order = json!({ "schemaType": "PROTOBUF", "schema": ORDER, "references": references(-1) });
    registry
        .refuse("POST /subjects/orders/versions", &order, 42201)
        .await;
    registry
        .accept("POST /subjects/shop%2Fitem.proto/versions", &item)
        .await;
    let registered = registry
        .accept("POST /subjects/orders/versions", &order)
        .await;
    assert_eq!(registered["references"], references(1));

    let serialized = registry.get("/schemas/ids/2?format=serialized").await;
    assert!(
        STANDARD
            .decode(serialized["schema"].as_str().unwrap())
            .is_ok()
    );
    assert_eq!(
        registry
            .accept("POST /subjects/orders/versions", &serialized)
            .await,
        registered
    );
    let text = registry
        .send("GET /schemas/ids/2/schema", &Value::Null)
        .await
        .text();
    assert_eq!(text, registered["schema"]);
    registry
        .expect(&[
            (
                "GET /subjects/shop%2Fitem.proto/versions/1/referencedby",
                json!([2]),
            ),
            ("DELETE /subjects/shop%2Fitem.proto", json!(42206)),
        ])
        .await;
    let delete = "DELETE /subjects/shop%2Fitem.proto/versions/1";
    assert_eq!(
        registry.refuse(delete, &Value::Null, 42206).await,
        "One or more references exist to the schema {magic=1,keytype=SCHEMA,subject=shop/item.proto,version=1}."
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_registration_gets_the_version_that_many_name() {
    const REGISTER: &str = "POST /subjects/orders/versions";
    let cluster = Cluster::start_with(options(1)).await;
    let registry = Registry::of(&cluster, 0);
    let names = ["optional_a", "optional_b", "optional_c", "optional_d"];
    let bodies = names.map(|name| with(avro(&[name]), "version", json!(1)));
    let requests = bodies.iter().map(|body| registry.send(REGISTER, body));
    let responses = futures::future::join_all(requests).await;
    let mut statuses: Vec<_> = responses.iter().map(|response| response.status).collect();
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 422, 422, 422]);
    assert_eq!(registry.get("/subjects/orders/versions").await, json!([1]));
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_is_part_of_a_schema_and_is_inherited() {
    const REGISTER: &str = "POST /subjects/orders/versions";
    let cluster = Cluster::start_with(options(1)).await;
    let registry = Registry::of(&cluster, 0);
    let properties = |properties: Value| json!({ "properties": properties });
    let metadata = json!({ "tags": { "Order.id": ["PII"] }, "properties": { "major": "1" } });
    let plain = registry.accept(REGISTER, &avro(&["id"])).await;
    let first = registry
        .accept(REGISTER, &json!({ "metadata": metadata }))
        .await;
    assert_eq!(
        (&first["id"], &first["schema"]),
        (&json!(2), &plain["schema"])
    );
    let by_id = registry.get("/schemas/ids/2?subject=orders").await;
    assert_eq!(
        [&by_id["metadata"], &by_id["subject"], &by_id["version"]],
        [&metadata, &json!("orders"), &json!(2)]
    );
    assert_eq!(registry.accept(REGISTER, &avro(&["id"])).await, plain);
    let tagged = with(avro(&["id"]), "metadata", metadata.clone());
    assert_eq!(
        registry.accept("POST /subjects/orders", &tagged).await,
        first
    );

    phase("a serializer sends no metadata");
    let next = avro(&["id", "optional"]);
    let third = registry.accept(REGISTER, &next).await;
    assert_eq!(third["metadata"], metadata);
    assert_eq!(registry.accept(REGISTER, &next).await, third);
    assert_eq!(registry.accept("POST /subjects/orders", &next).await, third);

    phase("the settings add to it");
    let config = json!({
        "defaultMetadata": properties(json!({ "owner": "shop", "major": "0" })),
        "overrideMetadata": properties(json!({ "confluent:version": "0" })),
    });
    assert_eq!(registry.accept("PUT /config/orders", &config).await, config);
    assert_eq!(
        registry.get("/config/orders").await["defaultMetadata"],
        config["defaultMetadata"]
    );
    let major = with(next, "metadata", properties(json!({ "major": 2 })));
    let fourth = registry.accept(REGISTER, &major).await;
    let merged = json!({ "confluent:version": "4", "major": "2", "owner": "shop" });
    assert_eq!(fourth["metadata"], properties(merged));
    assert_eq!(registry.accept(REGISTER, &major).await, fourth);
    registry
        .expect(&[
            ("GET /subjects/orders/metadata?key=major&value=1", third),
            (
                "GET /subjects/orders/metadata?key=major&value=2&key=owner&value=shop",
                fourth,
            ),
            (
                "GET /subjects/orders/metadata?key=major&value=3",
                json!(40403),
            ),
            (
                "GET /subjects/other/metadata?key=major&value=1",
                json!(40401),
            ),
        ])
        .await;

    let id = registry.get("/v1/metadata/id").await;
    assert!(id["scope"]["clusters"]["kafka-cluster"].is_string(), "{id}");
    assert!(registry.get("/v1/metadata/version").await["version"].is_string());
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_features_and_bad_requests_are_refused_by_name() {
    const REGISTER: &str = "POST /subjects/orders/versions";
    let cluster = Cluster::start_with(options(1)).await;
    let registry = Registry::of(&cluster, 0);
    let rules = json!({ "domainRules": [{ "name": "encrypt" }] });
    let metadata = json!({ "properties": { "owner": "x".repeat(70_000) } });
    let config = |name, value| with(json!({ "compatibility": "NONE" }), name, value);
    for (line, body, number, words) in [
        (
            REGISTER,
            with(avro(&[]), "ruleSet", rules.clone()),
            42205,
            "rule sets",
        ),
        (
            REGISTER,
            with(avro(&[]), "metadata", metadata),
            42201,
            "metadata",
        ),
        (
            REGISTER,
            with(avro(&[]), "schemaType", json!("XML")),
            42201,
            "XML",
        ),
        (REGISTER, json!({}), 42201, "Empty"),
        (REGISTER, json!([]), 400, "object"),
        (
            "POST /subjects/orders/versions?force=true",
            avro(&[]),
            42205,
            "force",
        ),
        (
            "POST /subjects/:.eu:orders/versions",
            avro(&[]),
            42208,
            "contexts",
        ),
        (
            "PUT /config",
            config("overrideRuleSet", rules),
            42205,
            "rule sets",
        ),
        (
            "PUT /config/a",
            config("alias", json!("b")),
            42205,
            "aliases",
        ),
        (
            "PUT /config",
            config("compatibilityGroup", json!("major")),
            42205,
            "compatibility groups",
        ),
        (
            "GET /subjects?subjectPrefix=:.eu:",
            Value::Null,
            42208,
            "contexts",
        ),
        ("GET /subjects?deleted=maybe", Value::Null, 400, "deleted"),
        (
            "GET /schemas/ids/1?format=resolved",
            Value::Null,
            42205,
            "resolved",
        ),
        ("GET /exporters", Value::Null, 404, "exporters"),
        (
            "GET /associations/resources/-/orders",
            Value::Null,
            404,
            "associations",
        ),
        ("PUT /subjects", Value::Null, 405, "PUT"),
    ] {
        let message = registry.refuse(line, &body, number).await;
        assert!(message.contains(words), "{line}: {message}");
    }
    assert_eq!(registry.get("/subjects").await, json!([]));
    assert_eq!(
        registry.get("/config").await["compatibilityLevel"],
        "BACKWARD"
    );
    let empty = with(
        avro(&[]),
        "metadata",
        json!({ "tags": {}, "sensitive": null }),
    );
    registry.accept(REGISTER, &empty).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_of_other_sites_and_large_bodies_are_refused() {
    const PATH: &str = "/subjects/orders/versions";
    let cluster = Cluster::start_with(options(1)).await;
    let registry = Registry::of(&cluster, 0);
    let post = HttpRequest::post(PATH, avro(&[]).to_string());
    for (name, value, number) in [
        ("origin", "https://shop.example", 403),
        ("content-type", "text/plain", 415),
        ("accept", "text/html", 406),
    ] {
        let response = ask(&registry.address, &post.clone().header(name, value)).await;
        assert_error(&response.unwrap(), number, name);
    }
    for (headers, number) in [
        ("Host: shop.example", 403),
        ("Host: localhost\r\nContent-Length: 900000000", 413),
    ] {
        let mut connection = HttpConnection::open(&registry.address).await.unwrap();
        let head = format!("POST {PATH} HTTP/1.1\r\n{headers}\r\n\r\n");
        connection.write(head.as_bytes()).await.unwrap();
        assert_error(&connection.answer().await.unwrap(), number, headers);
    }
    assert_eq!(registry.get("/subjects").await, json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_have_the_rights_of_their_topics_and_their_quotas() {
    let guarded = Guarded::start_with(1, &[("listen.registry", "")]).await;
    let admin = guarded
        .client(&guarded.administrator)
        .await
        .unwrap()
        .admin();
    let key = admin.create_key("shop").await.unwrap();
    let rules = vec!["key:shop publish topic:orders".to_owned()];
    admin.change_access_rules(rules, Vec::new()).await.unwrap();
    let mut registry = Registry::of(&guarded.cluster, 0);
    let response = registry.send("GET /subjects", &Value::Null).await;
    assert_error(&response, 401, "without a key");
    assert!(
        response
            .headers
            .iter()
            .any(|(_, value)| value.starts_with("Basic realm"))
    );

    registry.authorization = Some(format!("Basic {}", STANDARD.encode(format!("any:{key}"))));
    registry
        .accept("POST /subjects/orders-value/versions", &avro(&[]))
        .await;
    registry
        .refuse("POST /subjects/returns-value/versions", &avro(&[]), 40301)
        .await;
    registry.authorization = Some(format!("Bearer {key}"));
    registry.get("/schemas/ids/1").await;
    registry
        .expect(&[("DELETE /subjects/orders-value", json!(40301))])
        .await;

    phase("requests count against the quota");
    let mut update = QuotaUpdate::delete("key:shop");
    update.set = QuotaLimits::default()
        .with(QuotaKind::RequestRate, 1)
        .unwrap();
    update.unset.clear();
    admin
        .change_quotas(&[update], QuotaOptions::default())
        .await
        .unwrap();
    let refusal = until("a request is refused", TIMEOUT, async || {
        let reads = (0..8).map(|_| registry.send("GET /schemas/ids/1", &Value::Null));
        let responses = futures::future::join_all(reads).await;
        responses
            .into_iter()
            .find(|response| response.status != 200)
    })
    .await;
    assert_error(&refusal, 429, "above the quota");
    assert!(refusal.header("retry-after").is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn port_needs_tls_if_the_node_has_a_certificate() {
    let cluster = Cluster::start_encrypted(options(1), &[]).await;
    let address = cluster.nodes()[0].registry_address();
    let request = HttpRequest::get("/contexts");
    let encrypted = ask_with(&address, cluster.tls(), &request).await.unwrap();
    assert_eq!(encrypted.json(), json!(["."]));
    assert_eq!(ask(&address, &request).await.unwrap().status, 400);
}
