//! Tells the user of `archive load` why the load does not go on.

use std::time::Duration;

use flotilla_client::Admin;
use tokio::time::Instant;

use crate::Output;
use crate::error::CommandError;

/// Nodes report an obstacle for a while after it has ended.
const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(crate) struct LoadObstacle {
    since: Option<Instant>,
}

impl LoadObstacle {
    /// Shows a new obstacle, and fails if one stays.
    pub(crate) async fn check(
        &mut self,
        admin: &Admin,
        output: &mut Output,
    ) -> Result<(), CommandError> {
        let conditions = admin.list_node_conditions().await;
        let conditions =
            conditions.map_err(CommandError::cluster("list the conditions of the nodes"))?;
        let found = conditions
            .into_iter()
            .find(|one| one.kind == "tiering-stopped" && one.subject == "load");
        match (found, self.since) {
            (None, _) => self.since = None,
            (Some(found), None) => {
                output.clear_progress();
                output.note(format_args!("waiting: {}", found.message));
                self.since = Some(Instant::now());
            }
            (Some(found), Some(since)) if since.elapsed() >= PATIENCE => {
                let message = format!("{}. The cluster keeps trying", found.message);
                return Err(CommandError::Check { message });
            }
            (Some(_), Some(_)) => {}
        }
        Ok(())
    }
}
