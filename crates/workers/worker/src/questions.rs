//! Receives the questions to the owner of a job.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::{JobOwnership, JobQuestion};
use tokio::sync::mpsc;

const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Receives the questions of the job until the receiver is dropped.
pub async fn receive_questions(ownership: Arc<JobOwnership>, questions: mpsc::Sender<JobQuestion>) {
    loop {
        match ownership.questions().await {
            Ok(taken) => {
                for question in taken {
                    if questions.send(question).await.is_err() {
                        return;
                    }
                }
            }
            Err(error) => {
                tracing::debug!(job = %ownership.job(), %error, "cannot get the questions to this job: trying again");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}
