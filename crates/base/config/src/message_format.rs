//! How a subscription presents messages to its endpoint.

/// Headers in addition to those that each request has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MessageFormat {
    #[default]
    Plain,
    /// The attributes of CloudEvents, in the binary mode of the HTTP binding.
    CloudEvents,
}

impl MessageFormat {
    const ALL: [Self; 2] = [Self::Plain, Self::CloudEvents];

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::CloudEvents => "cloudevents",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|format| format.as_str() == text)
    }
}
