//! Names and numbers of topics.

use crate::property::Defaults;
use crate::reader::Reader;
use crate::{TopicNames, placeholders, transforms};

const TOPIC_NAME_BYTES_MAX: usize = 249;
/// Names that a template may contain.
const VARIABLES: [&str; 5] = ["connector", "database", "product", "schema", "table"];

pub(crate) fn read(reader: &mut Reader, connector: &str) -> TopicNames {
    TopicNames {
        // Only the parser knows the name of the connector.
        template: read_template(reader).replace("${connector}", &valid(connector)),
        prefix: read_prefix(reader, connector),
        transaction: reader.text("topic.transaction").unwrap_or_default(),
        renaming: transforms::read_renaming(reader, None),
    }
}

fn read_prefix(reader: &mut Reader, connector: &str) -> String {
    const NAME: &str = "topic.prefix";
    let Some(prefix) = reader.text(NAME) else {
        if reader.defaults == Defaults::Debezium {
            reader.error(NAME, "is required");
        }
        return valid(connector);
    };
    if placeholders(&prefix).is_empty() && valid(&prefix) != prefix {
        let message =
            format!("`{prefix}` contains other characters than letters, digits, `.`, `_` and `-`");
        reader.error(NAME, message);
    }
    prefix
}

fn read_template(reader: &mut Reader) -> String {
    const NAME: &str = "topic.name.template";
    let template = reader.text(NAME).unwrap_or_default();
    let Some(written) = reader.known(NAME).map(str::to_owned) else {
        return match reader.known("topic.delimiter") {
            Some(delimiter) if reader.defaults == Defaults::Debezium => {
                template.replace('.', delimiter)
            }
            _ => template,
        };
    };
    for part in written.split("${").skip(1) {
        let name = part.split('}').next().unwrap_or_default();
        if !VARIABLES.contains(&name) {
            reader.error(
                NAME,
                format!("`${{{name}}}` is none of {}", VARIABLES.join(", ")),
            );
        }
    }
    template
}

/// A number from 1, or -1 for the default of the cluster.
pub(crate) fn read_count(reader: &mut Reader, name: &str) -> Option<u32> {
    let count = reader.number(name, -1_i32)?;
    if count == 0 {
        reader.error(name, "must not be 0");
    }
    u32::try_from(count).ok()
}

pub(crate) fn read_policy(reader: &mut Reader) -> Option<&'static str> {
    let policy = reader.choice("topic.creation.default.cleanup.policy");
    Some(policy).filter(|policy| *policy != "delete")
}

pub(crate) fn read_dead_letter(reader: &mut Reader, connector: &str) -> String {
    let topic = reader.text("errors.deadletterqueue.topic.name");
    topic.unwrap_or_else(|| format!("{}_errors", valid(connector)))
}

/// Replaces characters that names of topics cannot have, and cuts names that are too long.
pub fn valid(name: &str) -> String {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let characters = name.chars().map(|c| if is_valid(c) { c } else { '_' });
    let name: String = characters.take(TOPIC_NAME_BYTES_MAX).collect();
    match name.as_str() {
        "." => "_".to_owned(),
        ".." => "__".to_owned(),
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_only_valid_characters() {
        assert_eq!(valid("shop.público.a b"), "shop.p_blico.a_b");
        assert_eq!(valid(".."), "__");
        assert_eq!(valid(&"x".repeat(300)).len(), 249);
    }
}
