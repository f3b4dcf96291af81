//! Variables in the properties of connectors.

use flotilla_cdc_config::{Placeholder, PlaceholderSource, Properties, placeholders, substitute};

use crate::notation::Variables;

/// Inserts the variables of this process. The nodes insert the others, and the contents of files.
pub(crate) fn with_variables(properties: Properties, variables: Variables<'_>) -> Properties {
    let resolve = |placeholder: &Placeholder| match &placeholder.source {
        PlaceholderSource::Variable { name } => {
            variables(name).ok_or_else(|| "it is not set".to_owned())
        }
        PlaceholderSource::File { .. } => Err("the nodes read it".to_owned()),
    };
    let mut complete = Properties::new();
    for (property, value) in properties {
        let is_known = placeholders(&value)
            .iter()
            .all(|placeholder| resolve(placeholder).is_ok());
        let written = Properties::from([(property, value)]);
        complete.extend(match substitute(&written, resolve) {
            // With a default, there is a value even if the variable is not set here.
            Ok(inserted) if is_known => inserted,
            _ => written,
        });
    }
    complete
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_placeholders_are_left_for_the_nodes() {
        let variables = |name: &str| (name == "HOST").then(|| "db".to_owned());
        for (written, expected) in [
            ("${HOST:-localhost}", "db"),
            ("${PORT:-5432}", "${PORT:-5432}"),
            ("${HOST}:${PORT}", "${HOST}:${PORT}"),
            ("${file:password}", "${file:password}"),
            ("${routedByValue}", "${routedByValue}"),
        ] {
            let properties = |value: &str| Properties::from([("a".to_owned(), value.to_owned())]);
            let inserted = with_variables(properties(written), &variables);
            assert_eq!(inserted, properties(expected), "{written}");
        }
    }
}
