//! Which messages of a subscription wait for one another.

/// The order in which a subscription delivers messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DeliveryOrder {
    /// A message that is being retried does not delay the others.
    #[default]
    None,
    /// Messages with the same key are delivered one after the other.
    Key,
    /// Messages of a partition are delivered one after the other.
    Partition,
}

impl DeliveryOrder {
    const ALL: [Self; 3] = [Self::None, Self::Key, Self::Partition];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Key => "key",
            Self::Partition => "partition",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|order| order.as_str() == text)
    }
}
