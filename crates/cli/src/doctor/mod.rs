//! `doctor` and `support-bundle`.

mod bundle;
mod findings;
mod nodes;
mod topics;
mod work;

use std::time::Duration;

use flotilla_client::admin::{ClusterSurvey, NodeReport};
use flotilla_client::{Admin, ClientError};

pub(crate) use bundle::{BundleArgs, write as write_bundle};

use self::findings::{Findings, Severity};
use crate::failure::Failure;
use crate::{Exit, GlobalOptions, Io};

/// What is known about a cluster.
struct Examination {
    survey: ClusterSurvey,
    nodes: Result<Vec<NodeReport>, ClientError>,
}

pub(crate) async fn run(global: &GlobalOptions, io: &mut Io) -> Result<Exit, Failure> {
    let Io {
        output, interrupt, ..
    } = io;
    let work = async {
        let admin = global.admin().await?;
        let examination = Examination::take(&admin, admin.describe_nodes(), global).await?;
        let findings = examination.findings();
        findings.print(&examination.survey, global.output, output)?;
        match findings.count(Severity::Critical) {
            0 => Ok(Exit::Done),
            _ => Err(Failure::Check {
                message: "the cluster has a critical problem".to_owned(),
            }),
        }
    };
    interrupt.unless_raised(work).await
}

impl Examination {
    async fn take(
        admin: &Admin,
        nodes: impl Future<Output = Result<Vec<NodeReport>, ClientError>>,
        global: &GlobalOptions,
    ) -> Result<Self, Failure> {
        let mut surveyor = admin.surveyor();
        let (survey, nodes) = tokio::join!(Box::pin(surveyor.survey(global.now())), nodes);
        Ok(Self {
            survey: survey.map_err(Failure::cluster("examine the cluster"))?,
            nodes,
        })
    }

    fn findings(&self) -> Findings {
        let (mut findings, survey) = (Findings::default(), &self.survey);
        nodes::examine(
            &mut findings,
            survey,
            self.nodes.as_deref().unwrap_or_default(),
        );
        topics::examine(&mut findings, survey);
        work::examine(&mut findings, survey);
        for (part, error) in [
            ("nodes", self.nodes.as_ref().err()),
            ("consumer groups", survey.lags.as_ref().err()),
            ("subscriptions", survey.subscriptions.as_ref().err()),
            ("connectors", survey.connectors.as_ref().err()),
            ("services", survey.services.as_ref().err()),
        ] {
            if let Some(error) = error {
                let problem = format!(
                    "the {part} were not examined: {}",
                    flotilla_types::ErrorChain(error)
                );
                findings
                    .add(Severity::Warning, "not-examined", problem)
                    .remedy(
                        "solve the other problems, then look again",
                        "flotilla doctor",
                    );
            }
        }
        findings.sorted()
    }
}

/// A duration in its largest unit, as in `3 h`.
fn roughly(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}
