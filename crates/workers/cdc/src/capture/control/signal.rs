//! A row of the signal table, in Debezium's form.

use flotilla_cdc_config::NamePattern;
use flotilla_cdc_config::limits::SIGNAL_BYTES_MAX;
use serde_json::Value;

pub(super) enum Signal {
    Copy {
        tables: Vec<Selector>,
        /// The first one that matches a table counts.
        conditions: Vec<(Selector, String)>,
    },
    /// Without tables, it stops all copies that signals have started.
    Stop { tables: Vec<Selector> },
    /// It asks nothing of the capture.
    Note,
}

/// A regular expression for tables.
pub(super) struct Selector {
    pub(super) text: String,
    pattern: NamePattern,
}

impl Selector {
    /// A name can have characters that are special in a regular expression.
    pub(super) fn matches(&self, table: &str) -> bool {
        self.text == table || self.pattern.matches(table)
    }
}

impl Signal {
    /// The error says what is wrong with the row.
    pub(super) fn parse(kind: &str, data: Option<&str>) -> Result<Self, String> {
        let is_copy = match kind {
            "execute-snapshot" => true,
            "stop-snapshot" => false,
            // Debezium writes the last two for itself.
            "log" | "snapshot-window-open" | "snapshot-window-close" => return Ok(Self::Note),
            _ => return Err("its type is neither execute-snapshot nor stop-snapshot".to_owned()),
        };
        let data = read_data(data)?;
        let mut names = Vec::new();
        for name in list(&data, "data-collections")? {
            names.push(
                name.as_str()
                    .ok_or("data-collections must contain strings")?,
            );
        }
        if !is_copy {
            let tables = selectors(&names)?;
            return Ok(Self::Stop { tables });
        }
        let (table_count, mut filters) = (names.len(), Vec::new());
        if table_count == 0 {
            return Err("it has no data-collections".to_owned());
        }
        for condition in list(&data, "additional-conditions")? {
            let field = |name| condition.get(name).and_then(Value::as_str);
            let (name, filter) = (field("data-collection").zip(field("filter")))
                .ok_or("each of additional-conditions needs data-collection and filter")?;
            names.push(name);
            filters.push(filter.to_owned());
        }
        // Older versions of Debezium have one condition for all tables.
        if let Some(filter) = data
            .get("additional-condition")
            .filter(|one| !one.is_null())
        {
            let filter = filter
                .as_str()
                .ok_or("additional-condition must be a string")?;
            names.push(".*");
            filters.push(filter.to_owned());
        }
        let mut tables = selectors(&names)?;
        let conditions = tables.split_off(table_count).into_iter().zip(filters);
        Ok(Self::Copy {
            conditions: conditions.collect(),
            tables,
        })
    }
}

fn read_data(data: Option<&str>) -> Result<Value, String> {
    let data = data.filter(|data| !data.trim().is_empty()).unwrap_or("{}");
    if data.len() > SIGNAL_BYTES_MAX {
        return Err(format!("its data has more than {SIGNAL_BYTES_MAX} bytes"));
    }
    let data: Value =
        serde_json::from_str(data).map_err(|error| format!("its data is not JSON: {error}"))?;
    let is_known = |kind: &str| ["incremental", "blocking"].contains(&kind.to_lowercase().as_str());
    match data.get("type") {
        _ if !data.is_object() => Err("its data is not a JSON object".to_owned()),
        Some(kind) if !kind.is_null() && !kind.as_str().is_some_and(is_known) => {
            Err("the type in its data is neither incremental nor blocking".to_owned())
        }
        _ => Ok(data),
    }
}

fn list<'a>(data: &'a Value, name: &str) -> Result<&'a [Value], String> {
    match data.get(name) {
        None | Some(Value::Null) => Ok(&[]),
        Some(Value::Array(items)) => Ok(items),
        Some(_) => Err(format!("{name} must be a list")),
    }
}

/// Names with special characters are in quotes, as in `"public"."My.Table"`.
fn selectors(names: &[&str]) -> Result<Vec<Selector>, String> {
    let texts: Vec<_> = names
        .iter()
        .map(|name| name.trim().replace('"', ""))
        .collect();
    let patterns = NamePattern::compile_each(&texts)?;
    let selectors = texts.into_iter().zip(patterns);
    Ok(selectors
        .map(|(text, pattern)| Selector { text, pattern })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_belong_to_their_tables() {
        let data = r#"{"data-collections": ["\"public\".\"a\"", "public.b{1,2}"], "type": "INCREMENTAL",
            "additional-conditions": [{"data-collection": "public.a", "filter": "id > 1"}]}"#;
        let Ok(Signal::Copy { tables, conditions }) = Signal::parse("execute-snapshot", Some(data))
        else {
            panic!("it is a copy");
        };
        assert!(tables[0].pattern.matches("public.a") && tables[1].pattern.matches("public.bb"));
        let [(selector, filter)] = &conditions[..] else {
            panic!("there is one condition");
        };
        assert_eq!(
            (selector.text.as_str(), filter.as_str()),
            ("public.a", "id > 1")
        );
    }

    #[test]
    fn a_name_with_special_characters_matches_itself() {
        assert!(selectors(&["public.a$b"]).unwrap()[0].matches("public.a$b"));
    }

    #[test]
    fn invalid_signals_are_refused_with_a_reason() {
        for (data, reason) in [
            ("", "no data-collections"),
            ("{", "not JSON"),
            ("[]", "not a JSON object"),
            (r#"{"data-collections": "a"}"#, "must be a list"),
            (r#"{"data-collections": ["("]}"#, "regular expression"),
            (r#"{"data-collections": [""]}"#, "empty"),
            (r#"{"data-collections": ["a"], "type": 1}"#, "neither"),
        ] {
            let error = Signal::parse("execute-snapshot", Some(data)).err().unwrap();
            assert!(error.contains(reason), "{data}: {error}");
        }
    }
}
