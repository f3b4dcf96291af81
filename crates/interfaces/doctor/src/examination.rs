//! The state of a cluster at one time.

use flotilla_client::admin::{ClusterSurvey, NodeReport, Surveyor};
use flotilla_client::{ClientError, Timestamp};

use crate::findings::{Finding, Findings, Severity};
use crate::{conditions, nodes, placement, recoveries, topics, work};

#[derive(Debug)]
pub struct Examination {
    pub survey: ClusterSurvey,
    pub nodes: Result<Vec<NodeReport>, ClientError>,
}

impl Examination {
    /// Takes a survey while the nodes describe themselves.
    pub async fn take(
        surveyor: &mut Surveyor,
        nodes: impl Future<Output = Result<Vec<NodeReport>, ClientError>>,
        now: Timestamp,
    ) -> Result<Self, ClientError> {
        let (survey, nodes) = tokio::join!(Box::pin(surveyor.survey(now)), nodes);
        Ok(Self {
            survey: survey?,
            nodes,
        })
    }

    /// The worst first.
    pub fn findings(&self) -> Vec<Finding> {
        let (mut findings, survey) = (Findings::default(), &self.survey);
        conditions::examine(
            &mut findings,
            survey.conditions.as_deref().unwrap_or_default(),
        );
        nodes::examine(
            &mut findings,
            survey,
            self.nodes.as_deref().unwrap_or_default(),
        );
        topics::examine(&mut findings, survey);
        crate::replication::examine(&mut findings, &survey.replication);
        placement::examine(&mut findings, survey);
        work::examine(&mut findings, survey);
        let recoveries = survey.recoveries.as_deref();
        recoveries::examine(&mut findings, survey, recoveries.unwrap_or_default());
        for (part, error) in [
            ("nodes", self.nodes.as_ref().err()),
            ("conditions of the nodes", survey.conditions.as_ref().err()),
            ("replicas", survey.placement.as_ref().err()),
            ("consumer groups", survey.lags.as_ref().err()),
            ("subscriptions", survey.subscriptions.as_ref().err()),
            ("connectors", survey.connectors.as_ref().err()),
            ("services", survey.services.as_ref().err()),
            ("recoveries", recoveries.err()),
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
