//! `doctor` and `support-bundle`.

mod bundle;
mod render;

use flotilla_client::admin::NodeReport;
use flotilla_client::{Admin, ClientError};
use flotilla_doctor::{Examination, Severity};

pub(crate) use bundle::{BundleArgs, write as write_bundle};

use crate::error::CommandError;
use crate::{Exit, GlobalOptions, Io};

pub(crate) async fn run(global: &GlobalOptions, io: &mut Io) -> Result<Exit, CommandError> {
    let Io {
        output, interrupt, ..
    } = io;
    let work = async {
        let admin = global.admin().await?;
        let examination = examine(&admin, admin.describe_nodes(), global).await?;
        let findings = examination.findings();
        render::findings(&findings, &examination.survey, global.output, output)?;
        if findings
            .iter()
            .any(|one| one.severity == Severity::Critical)
        {
            let message = "the cluster has a critical problem".to_owned();
            return Err(CommandError::Check { message });
        }
        Ok(Exit::Done)
    };
    interrupt.unless_raised(work).await
}

async fn examine(
    admin: &Admin,
    nodes: impl Future<Output = Result<Vec<NodeReport>, ClientError>>,
    global: &GlobalOptions,
) -> Result<Examination, CommandError> {
    let examination = Examination::take(&mut admin.surveyor(), nodes, global.now()).await;
    examination.map_err(CommandError::cluster("examine the cluster"))
}
