//! The health of a service in this process, as its last check has found it.

use tokio_util::sync::CancellationToken;

/// `Err` says why a service is unhealthy.
pub(crate) type Health = Result<(), String>;

/// The result of the last check.
#[derive(Clone, Debug, Default)]
pub(crate) enum HealthState {
    #[default]
    Unchecked,
    /// The token is cancelled by the next check that fails.
    Healthy(CancellationToken),
    Unhealthy(String),
}

impl HealthState {
    /// `None` before the first check.
    pub(crate) fn result(&self) -> Option<Health> {
        match self {
            Self::Unchecked => None,
            Self::Healthy(_) => Some(Ok(())),
            Self::Unhealthy(error) => Some(Err(error.clone())),
        }
    }

    /// Returns whether the state has changed.
    pub(crate) fn update(&mut self, health: &Health) -> bool {
        if self.result().as_ref() == Some(health) {
            return false;
        }
        if let Self::Healthy(period) = self {
            period.cancel();
        }
        *self = match health {
            Ok(()) => Self::Healthy(CancellationToken::new()),
            Err(error) => Self::Unhealthy(error.clone()),
        };
        true
    }
}
