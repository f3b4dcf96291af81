//! A setting as Kafka's responses show it.

use flotilla_config::KafkaValues;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    pub(crate) value: String,
    pub(crate) value_type: ValueType,
    pub(crate) source: Source,
    /// The setting of a broker that applies if this one is not set, and its value.
    pub(crate) default: Option<(&'static str, String)>,
    /// The default that the cluster has for that setting of a broker. It precedes `default`.
    pub(crate) cluster_default: Option<String>,
    pub(crate) has_effect: bool,
}

/// Where a value comes from. The numbers are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Topic = 1,
    Cluster = 3,
    Node = 4,
    Default = 5,
    Group = 8,
}

/// The numbers are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueType {
    Boolean = 1,
    String = 2,
    Int = 3,
    Short = 4,
    Long = 5,
    Double = 6,
    List = 7,
}

impl Setting {
    /// The names, values and sources that determine the value, in the order of precedence.
    pub(crate) fn synonyms(&self) -> Vec<(&'static str, &str, Source)> {
        let own = (!matches!(self.source, Source::Default | Source::Cluster)).then_some((
            self.name,
            self.value.as_str(),
            self.source,
        ));
        let default = self
            .default
            .as_ref()
            .map(|(name, value)| (*name, value.as_str(), Source::Default));
        let of_cluster = default.zip(self.cluster_default.as_deref());
        let of_cluster = of_cluster.map(|((name, ..), value)| (name, value, Source::Cluster));
        own.into_iter().chain(of_cluster).chain(default).collect()
    }
}

impl ValueType {
    pub(crate) const fn of(values: KafkaValues) -> Self {
        match values {
            KafkaValues::Boolean => Self::Boolean,
            KafkaValues::Int(..) => Self::Int,
            KafkaValues::Long(_) => Self::Long,
            KafkaValues::Ratio => Self::Double,
            KafkaValues::Word(_) => Self::String,
            KafkaValues::Words(_) | KafkaValues::Replicas => Self::List,
        }
    }
}
