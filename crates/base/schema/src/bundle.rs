//! Joins a schema of the registry and the schemas that it refers to into one document.
//!
//! The referenced schemas become members of the key [`DOCUMENTS`] of the root, under the names of their references. The
//! limits of a single schema then hold for the whole.

use serde_json::{Map, Value};

use crate::SchemaError;
use crate::draft::Draft;
use crate::pointer::join;
use crate::references::DOCUMENTS;

/// Schemas of the registry that name no draft have the one that Confluent's serializers assume.
const DEFAULT_DRAFT: Draft = Draft::Draft7;
/// The value of `$schema` that stands for no particular draft.
const ANY_DRAFT: &str = "json-schema.org/schema";

/// Returns the joined document and its draft. Of several references with the same name, the last one counts.
pub(crate) fn join_documents(
    mut root: Value,
    mut documents: Map<String, Value>,
) -> Result<(Value, Draft), SchemaError> {
    remove_any_draft(&mut root);
    documents.values_mut().for_each(remove_any_draft);
    let mut schemas = std::iter::once(&root).chain(documents.values());
    let draft = match schemas.find(|schema| schema.get("$schema").is_some()) {
        Some(schema) => Draft::of(schema).map_err(SchemaError::unknown_draft)?,
        None => DEFAULT_DRAFT,
    };
    if let Value::Object(keywords) = &mut root {
        if keywords.contains_key(DOCUMENTS) {
            return Err(SchemaError::NotASchema {
                pointer: join("", DOCUMENTS),
                message: "this key cannot be used".to_owned(),
            });
        }
        keywords.insert(DOCUMENTS.to_owned(), Value::Object(documents));
    }
    Ok((root, draft))
}

fn remove_any_draft(schema: &mut Value) {
    let uri = schema.get("$schema").and_then(Value::as_str);
    let is_any = uri.is_some_and(|uri| uri.trim_end_matches('#').ends_with(ANY_DRAFT));
    if is_any && let Value::Object(keywords) = schema {
        keywords.remove("$schema");
    }
}

#[cfg(test)]
mod tests {
    use crate::{Schema, SchemaError, check_reads};

    const MONEY: &str = r##"{"$id":"https://example.com/money.json","type":"object",
        "properties":{"cents":{"$ref":"#/definitions/cents"}},"definitions":{"cents":{"type":"integer"}}}"##;

    fn order(reference: &str) -> String {
        format!(r#"{{"title":"Order","properties":{{"total":{{"$ref":"{reference}"}}}}}}"#)
    }

    #[test]
    fn reference_is_resolved_by_its_name_or_by_the_id_of_its_schema() {
        for reference in ["money", "./money", "https://example.com/money.json"] {
            let schema = Schema::parse_with(&order(reference), &[("money", MONEY)]).unwrap();
            assert_eq!(schema.validate(br#"{"total":{"cents":1}}"#), Ok(()));
            let refused = schema.validate(br#"{"total":{"cents":"1"}}"#).unwrap_err();
            assert_eq!(refused.0[0].pointer, "/total/cents");
        }
    }

    #[test]
    fn references_of_references_and_fragments_are_resolved() {
        let price = r#"{"$id":"https://other.example/price","$schema":"http://json-schema.org/schema#",
            "items":{"$ref":"a/money.json#/definitions/cents"}}"#;
        let references = [("a/money.json", MONEY), ("price", price)];
        let schema = Schema::parse_with(&order("price"), &references).unwrap();
        assert_eq!(schema.validate(br#"{"total":[1]}"#), Ok(()));
        assert!(schema.validate(br#"{"total":["1"]}"#).is_err());
    }

    #[test]
    fn undeclared_references_and_loops_are_refused() {
        let undeclared = Schema::parse_with(&order("other"), &[("money", MONEY)]);
        assert!(matches!(
            undeclared,
            Err(SchemaError::UndeclaredReference { .. })
        ));
        let circle = [("a", r#"{"$ref":"b"}"#), ("b", r#"{"$ref":"a"}"#)];
        let looping = Schema::parse_with(&order("a"), &circle);
        assert!(matches!(looping, Err(SchemaError::ReferenceLoop { .. })));
    }

    #[test]
    fn schema_of_a_topic_has_no_other_documents() {
        let text = r#"{"$ref":"money","$references":{"money":{}}}"#;
        assert!(matches!(
            Schema::parse(text),
            Err(SchemaError::RemoteReference { .. })
        ));
    }

    #[test]
    fn change_of_a_referenced_schema_is_compared() {
        let text = order("money");
        let writer = Schema::parse_with(&text, &[("money", MONEY)]).unwrap();
        let changed = MONEY.replace("integer", "string");
        let reader = Schema::parse_with(&text, &[("money", &changed)]).unwrap();
        assert_eq!(check_reads(&writer, &writer), Ok(()));
        let found = check_reads(&reader, &writer).unwrap_err().to_string();
        assert!(found.contains("writer's"), "{found}");
    }
}
