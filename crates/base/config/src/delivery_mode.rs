//! Whether a subscription sends its messages, or workers ask for them.

/// How the messages of a subscription reach the application.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum DeliveryMode {
    /// A node sends them to an HTTP endpoint.
    #[default]
    Push,
    /// The subscription is a queue, from which workers receive them.
    Pull,
}

impl DeliveryMode {
    const ALL: [Self; 2] = [Self::Push, Self::Pull];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Push => "push",
            Self::Pull => "pull",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mode| mode.as_str() == text)
    }
}
