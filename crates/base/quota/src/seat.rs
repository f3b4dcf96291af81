//! The place of a connection in the quota of a principal.

use std::sync::Arc;
use std::time::Duration;

use flotilla_protocol::ApiError;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Account;

/// Time for which a refused connection stays open without a request, so that its client can retry.
const REFUSED_IDLE_MAX: Duration = Duration::from_secs(5);

/// Belongs to one connection, which counts against the principal of its latest request until all clones are dropped. A proxy
/// sends the requests of many principals over the same connections.
#[derive(Clone, Debug, Default)]
pub struct Seat(Arc<Mutex<State>>);

#[derive(Debug, Default)]
enum State {
    #[default]
    Unused,
    /// No request has been accepted. This is the time of the latest one.
    Refused(Instant),
    Taken(Arc<Account>),
}

impl Seat {
    /// Fails with `OVERLOADED` if the principal has no connection left.
    pub fn take(&self, account: &Arc<Account>) -> Result<(), ApiError> {
        let mut state = self.0.lock();
        if matches!(&*state, State::Taken(holder) if Arc::ptr_eq(holder, account)) {
            return Ok(());
        }
        let added = account.add_connection();
        match (&added, &*state) {
            (Ok(()), _) => *state = State::Taken(Arc::clone(account)),
            (Err(_), State::Taken(_)) => {}
            (Err(_), _) => *state = State::Refused(Instant::now()),
        }
        added
    }

    /// Whether the connection is beyond a quota and unused. It should be closed, to leave room on the port for others.
    pub fn is_abandoned(&self) -> bool {
        matches!(*self.0.lock(), State::Refused(at) if at.elapsed() >= REFUSED_IDLE_MAX)
    }
}

impl Drop for State {
    fn drop(&mut self) {
        if let Self::Taken(account) = self {
            account.remove_connection();
        }
    }
}
