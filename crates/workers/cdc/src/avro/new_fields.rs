//! Explains a refused schema in terms of columns. The registry advises to give a field a default, which its column may have.

use std::collections::BTreeSet;

use flotilla_avro::{IncompatibilityKind, Schema};

/// `None` unless new fields without a default are all that keeps `new` from reading `latest`, and `refusal` is about them. At
/// other levels of compatibility, the registry has other reasons.
pub(crate) fn explain_new_fields(new: &Schema, latest: &Schema, refusal: &str) -> Option<String> {
    let findings = new.incompatibilities(latest);
    if !refusal.contains(&findings.first()?.to_string()) {
        return None;
    }
    let mut names = BTreeSet::new();
    for finding in findings {
        if finding.kind != IncompatibilityKind::MissingDefault {
            return None;
        }
        let path = finding.path.to_string();
        names.insert(format!("`{}`", path.rsplit('.').next()?));
    }
    Some(format!(
        "it cannot read older records, which lack {}. A new or renamed NOT NULL column has this effect if it has no default, or if \
         its default cannot be expressed in the schema, as for an array, a numeric without a precision, or an expression such as 1+1",
        Vec::from_iter(names).join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn envelope(columns: &Value) -> Schema {
        let row = json!({"type": "record", "name": "Value", "fields": columns});
        let fields = json!([{"name": "before", "type": ["null", row]}, {"name": "after", "type": ["null", "Value"]}]);
        let text = json!({"type": "record", "name": "Envelope", "fields": fields}).to_string();
        Schema::parse(&text, &[]).unwrap()
    }

    #[test]
    fn new_required_column_is_named_without_the_advice_to_give_it_a_default() {
        let id = json!({"name": "id", "type": "int"});
        let tags = json!({"name": "tags", "type": {"type": "array", "items": "string"}});
        let latest = envelope(&json!([id]));
        let refusal = |new: &Schema| new.incompatibilities(&latest)[0].to_string();

        let added = envelope(&json!([id, tags]));
        let reason = explain_new_fields(&added, &latest, &refusal(&added)).unwrap();
        assert!(reason.contains("lack `tags`. "), "{reason}");
        assert!(reason.contains("cannot be expressed"), "{reason}");
        assert!(!reason.contains("give the field"), "{reason}");

        assert_eq!(explain_new_fields(&added, &latest, "another reason"), None);
        let retyped = envelope(&json!([tags, {"name": "id", "type": "string"}]));
        assert_eq!(
            explain_new_fields(&retyped, &latest, &refusal(&retyped)),
            None
        );
    }
}
