//! Names of the topics of tables.

use flotilla_cdc_config::{ConnectorSettings, Renaming, valid_topic_name};

use crate::change::Table;

/// The name that the template gives, before transformations rename it.
pub(super) fn table_topic(settings: &ConnectorSettings, table: &Table) -> String {
    let topics = &settings.topics;
    let values = [
        ("${product}", &topics.prefix),
        ("${database}", &settings.database.name),
        ("${schema}", &table.schema),
        ("${table}", &table.name),
    ];
    let (mut name, mut rest) = (String::new(), topics.template.as_str());
    // Names can contain `${` themselves, so the template is read only once.
    while let Some(place) = rest.find("${") {
        name.push_str(&rest[..place]);
        rest = &rest[place..];
        let known = values
            .iter()
            .find(|(variable, _)| rest.starts_with(variable));
        let (length, value) = known.map_or((2, "${"), |(variable, value)| (variable.len(), value));
        name.push_str(value);
        rest = &rest[length..];
    }
    name.push_str(rest);
    valid_topic_name(&name)
}

/// The name after all transformations.
pub(super) fn renamed(renaming: &[Renaming], topic: &str) -> String {
    valid_topic_name(&Renaming::apply_all(renaming, topic))
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;

    fn rename(expression: &str, replacement: &str, topic: &str) -> String {
        let renaming = Renaming {
            // As the settings compile it.
            expression: Regex::new(&format!("^(?:{expression})$")).unwrap(),
            replacement: replacement.to_owned(),
        };
        renamed(&[renaming], topic)
    }

    #[test]
    fn topics_are_renamed_if_their_whole_name_matches() {
        let expression = r"shop\.(?<schema>\w+)\.(\w+)";
        assert_eq!(
            rename(expression, "${2}_${schema}", "shop.public.orders"),
            "orders_public"
        );
        assert_eq!(
            rename("shop", "x", "shop.public.orders"),
            "shop.public.orders"
        );
        assert_eq!(rename("shop", "$$x", "shop"), "_x");
    }
}
