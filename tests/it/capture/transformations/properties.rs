//! The properties of transformations, and the topics that follow from them.

use flotilla_cdc_config::{ConnectorSettings, Parsed, PropertyErrors, TopicPatterns};

const DEBEZIUM: &str = "connector.class=PostgresConnector topic.prefix=shop";

/// The properties have spaces between them, and `t.` stands for `transforms.t.`.
fn parse(properties: &str) -> Result<Parsed, PropertyErrors> {
    let all = format!("database.url=postgres://user@host/db {properties}");
    let all = all.replace(" t.", " transforms.t.");
    let pairs = all
        .split_whitespace()
        .filter_map(|pair| pair.split_once('='));
    let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
    ConnectorSettings::parse("shop", &pairs.collect())
}

#[test]
fn wrong_options_are_refused_by_name() {
    for (options, expected) in [
        ("t.type=ExtractField", "needs `$Key` or `$Value`"),
        ("t.type=io.debezium.transforms.Filter", "is not supported"),
        ("t.type=ExtractField$Key", "t.field: is required"),
        (
            "t.type=Cast$Value t.spec=id:decimal",
            "`decimal` is none of",
        ),
        (
            "t.type=Cast$Value t.spec=string,id:int8",
            "one type for the whole",
        ),
        ("t.type=ReplaceField$Value t.renames=a", "`old:new`"),
        ("t.type=InsertField$Value t.offset.field=o", "only for sink"),
        (
            "t.type=InsertField$Value t.static.field=a",
            "static.value: is required",
        ),
        (
            "t.type=HeaderFrom$Key t.fields=a,b t.headers=a t.operation=copy",
            "`fields` has 2",
        ),
        (
            "t.type=ValueToKey t.fields=`a t.field.syntax.version=V2",
            "backtick",
        ),
        ("t.type=Filter t.predicate=p", "does not contain `p`"),
        ("t.type=Filter t.negate=true", "needs a `predicate`"),
        (
            "t.type=Filter t.predicate=p predicates=p predicates.p.type=Other",
            "`Other` is not supported",
        ),
        (
            r"t.type=ByLogicalTableRouter t.topic.regex=(\w{99}){99} t.topic.replacement=a",
            "32 MiB",
        ),
        (
            "t.type=Flatten$Key value.converter=io.apicurio.registry.utils.converter.AvroConverter",
            "AvroConverter` is not supported",
        ),
    ] {
        let error = parse(&format!("transforms=t {options}"))
            .unwrap_err()
            .to_string();
        assert!(error.contains(expected), "{options}: {error}");
    }
}

#[test]
fn options_that_miss_their_purpose_have_a_warning() {
    for (options, expected) in [
        ("t.type=MaskField$Value t.fields=pin", "no column is hidden"),
        (
            "t.type=ReplaceField$Value t.exlude=op",
            "did you mean `exclude`?",
        ),
        ("t.type=Filter", "drops all events"),
        (
            "t.type=Flatten$Key value.converter=ByteArrayConverter",
            "every event fails",
        ),
    ] {
        let warnings = parse(&format!("{DEBEZIUM} transforms=t {options}"))
            .unwrap()
            .warnings;
        let is_expected = matches!(warnings.as_slice(), [only] if only.message.contains(expected));
        assert!(is_expected, "{options}: {warnings:?}");
    }
}

#[test]
fn topics_of_routers_count_for_the_rights_of_the_owner() {
    let router = "transforms=t t.type=ByLogicalTableRouter t.topic.regex=.*_[0-9] t.topic.replacement=other.all";
    let settings = parse(&format!("{DEBEZIUM} {router}")).unwrap().settings;
    assert_eq!(TopicPatterns::prefixes(&settings), ["other.all", "shop."]);
    assert_eq!(settings.table_topic("public", "a_1").unwrap(), "other.all");
}

#[test]
fn negated_predicate_keeps_tables_from_the_event_router() {
    let router = "table.include.list=public.events,public.orders transforms=t t.type=EventRouter t.predicate=p t.negate=true \
                  predicates=p predicates.p.type=TopicNameMatches predicates.p.pattern=.*orders";
    let settings = parse(&format!("{DEBEZIUM} {router}")).unwrap().settings;
    assert!(settings.is_outbox("public.events") && !settings.is_outbox("public.orders"));
}

#[test]
fn altered_names_end_with_a_hash() {
    let topics = |properties: &str| {
        let settings = parse(properties).unwrap().settings;
        ["a_b", "a b", "aüb"].map(|table| settings.table_topic("s", table).unwrap())
    };
    let own = topics("topic.name.template=${table}");
    assert_eq!(own, ["a_b", "a_b_684f6b27", "a_b_891f0678"]);
    assert_eq!(
        topics(DEBEZIUM),
        ["shop.s.a_b", "shop.s.a_b", "shop.s.a_b_891f0678"]
    );
    let plain = topics(&format!("{DEBEZIUM} topic.name.adjustment.mode=underscore"));
    assert_eq!(plain, ["shop.s.a_b"; 3]);
}
