//! Names and numbers of topics.

use crate::property::Defaults;
use crate::reader::Reader;
use crate::{
    Action, ConnectorSettings, HashedNames, Renaming, TopicNames, names, placeholders, transforms,
};

const TOPIC_NAME_BYTES_MAX: usize = 249;
/// Names that a template may contain.
const VARIABLES: [&str; 5] = ["connector", "database", "product", "schema", "table"];

pub(crate) fn read(reader: &mut Reader, connector: &str) -> TopicNames {
    TopicNames {
        // Only the parser knows the name of the connector.
        template: read_template(reader).replace("${connector}", &valid(connector)),
        has_default_template: reader.given("topic.name.template").is_none(),
        prefix: read_prefix(reader, connector),
        transaction: reader.text("topic.transaction").unwrap_or_default(),
        renaming: transforms::read_renaming(reader, None),
        hashed: read_hashed(reader),
    }
}

impl ConnectorSettings {
    /// Whether the rows of a table, as in `public.outbox`, are events of their own.
    pub fn is_outbox(&self, table: &str) -> bool {
        let Some(outbox) = self
            .outbox
            .as_ref()
            .filter(|outbox| outbox.tables.matches(table))
        else {
            return false;
        };
        let (schema, name) = table.split_once('.').unwrap_or(("", table));
        let others = outbox.other_topics.as_ref();
        !others.is_some_and(|others| others.matches(&self.original_topic(schema, name)))
    }

    /// The topic of the events of a table that is no outbox. `None` if they are dropped, or if it depends on their headers.
    pub fn table_topic(&self, schema: &str, table: &str) -> Option<String> {
        let topic = self.original_topic(schema, table);
        let Some(chain) = &self.chain else {
            return Some(valid(&Renaming::apply_all(&self.topics.renaming, &topic)));
        };
        let (steps, topic) = chain.trace(&topic)?;
        let is_dropped = steps
            .iter()
            .any(|step| matches!(step.action, Action::Filter));
        (!is_dropped).then(|| valid(&topic))
    }

    /// The name that the template gives to the topic of a table, before transformations rename it.
    pub fn original_topic(&self, schema: &str, table: &str) -> String {
        let topics = &self.topics;
        let values = [
            ("${product}", topics.prefix.as_str()),
            ("${database}", self.database.name.as_str()),
            ("${schema}", schema),
            ("${table}", table),
        ];
        let (mut name, mut rest) = (String::new(), topics.template.as_str());
        let mut is_altered = false;
        // Names can contain `${` themselves, so the template is read only once.
        while let Some(place) = rest.find("${") {
            name.push_str(&rest[..place]);
            rest = &rest[place..];
            let mut known = values.iter();
            let known = known.find(|(variable, _)| rest.starts_with(variable));
            let (variable, value) = known.copied().unwrap_or(("${", "${"));
            is_altered |=
                matches!(variable, "${schema}" | "${table}") && topics.hashed.includes(value);
            name.push_str(value);
            rest = &rest[variable.len()..];
        }
        name.push_str(rest);
        let is_cut =
            topics.hashed != HashedNames::None && name.chars().count() > TOPIC_NAME_BYTES_MAX;
        let mut name = valid(&name);
        if is_altered || is_cut {
            let hash = format!("_{:08x}", names::hash(&format!("{schema}\0{table}")));
            name.truncate(TOPIC_NAME_BYTES_MAX - hash.len());
            name.push_str(&hash);
        }
        name
    }
}

impl HashedNames {
    fn includes(self, name: &str) -> bool {
        match self {
            // With a dot in a name, `a.b`.`c` could not be distinguished from `a`.`b.c`.
            Self::Altered => name.contains('.') || valid(name) != name,
            Self::NonAscii => !name.is_ascii(),
            Self::None => false,
        }
    }
}

fn read_hashed(reader: &mut Reader) -> HashedNames {
    const NAME: &str = "topic.name.adjustment.mode";
    let adopts_slot = !reader.is_lenient() && reader.flag("slot.adopt");
    match reader.choice(NAME) {
        // The topics of an adopted slot have Debezium's names.
        _ if adopts_slot && reader.given(NAME).is_none() => HashedNames::None,
        "hash" => HashedNames::Altered,
        "hash-non-ascii" => HashedNames::NonAscii,
        _ => HashedNames::None,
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
