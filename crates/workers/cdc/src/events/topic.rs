//! Names of the topics of tables.

use flotilla_cdc_config::{Renaming, valid_topic_name};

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
            expression: Regex::new(&format!("^(?:{expression})$")).unwrap().into(),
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
