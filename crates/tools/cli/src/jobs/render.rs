//! Jobs as a table and as JSON.

use flotilla_client::{JobDescription, JobOwner};
use serde::Serialize;

use crate::Output;
use crate::error::CommandError;
use crate::output::{OutputFormat, Table, or_dash, time_text_in_seconds};

#[derive(Serialize)]
struct JobJson<'a> {
    job: &'a str,
    token: u64,
    owner: Option<OwnerJson<'a>>,
}

#[derive(Serialize)]
struct OwnerJson<'a> {
    id: &'a str,
    client_name: &'a str,
    session_timeout_ms: u64,
    acquired_at_ms: i64,
}

pub(super) fn jobs(
    jobs: &[JobDescription],
    format: OutputFormat,
    output: &mut Output,
) -> Result<(), CommandError> {
    match format {
        OutputFormat::Table => {
            let mut table = Table::new(["JOB", "OWNER", "TOKEN", "SINCE"]);
            for job in jobs {
                let owner = job.owner.as_ref();
                table.row([
                    job.job.to_string(),
                    or_dash(owner.map(owner_text)),
                    job.token.to_string(),
                    or_dash(owner.and_then(|owner| time_text_in_seconds(owner.acquired_at))),
                ]);
            }
            output.line(table)
        }
        OutputFormat::Json => {
            let jobs: Vec<_> = jobs.iter().map(job_json).collect();
            output.json(&serde_json::json!({ "jobs": jobs }))
        }
    }
}

/// The name of the program comes first, because users know it.
fn owner_text(owner: &JobOwner) -> String {
    if owner.client_name.is_empty() {
        owner.id.to_string()
    } else {
        format!("{} ({})", owner.client_name, owner.id)
    }
}

fn job_json(job: &JobDescription) -> JobJson<'_> {
    JobJson {
        job: job.job.as_str(),
        token: job.token.get(),
        owner: job.owner.as_ref().map(|owner| OwnerJson {
            id: owner.id.as_str(),
            client_name: &owner.client_name,
            session_timeout_ms: owner.session_timeout.as_millis() as u64,
            acquired_at_ms: owner.acquired_at.as_millis(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use flotilla_client::{FencingToken, JobName, MemberId, Timestamp};

    use super::*;
    use crate::output::Captured;

    fn job(name: &str, token: u64, client_name: Option<&str>) -> JobDescription {
        JobDescription {
            job: JobName::parse(name).unwrap(),
            token: FencingToken::new(token),
            owner: client_name.map(|client_name| JobOwner {
                id: MemberId::parse("4f2a").unwrap(),
                client_name: client_name.to_owned(),
                session_timeout: Duration::from_secs(10),
                acquired_at: Timestamp::from_millis(1_714_564_800_500),
            }),
            report: None,
        }
    }

    #[test]
    fn list_has_one_line_per_job() {
        let all = [
            job("clean-up", 7, None),
            job("export", 12, Some("exporter")),
            job("import", 3, Some("")),
        ];
        let (mut output, captured) = Captured::new();
        jobs(&all, OutputFormat::Table, &mut output).unwrap();
        assert_eq!(
            captured.data(),
            "JOB       OWNER            TOKEN  SINCE\n\
             clean-up  -                    7  -\n\
             export    exporter (4f2a)     12  2024-05-01T12:00:00Z\n\
             import    4f2a                 3  2024-05-01T12:00:00Z\n"
        );
    }

    #[test]
    fn job_without_owner_has_null_owner_in_json() {
        let all = [job("clean-up", 7, None), job("export", 12, Some("x"))];
        let (mut output, captured) = Captured::new();
        jobs(&all, OutputFormat::Json, &mut output).unwrap();
        let printed: serde_json::Value = serde_json::from_str(&captured.data()).unwrap();
        assert_eq!(printed["jobs"][0]["owner"], serde_json::Value::Null);
        assert_eq!(printed["jobs"][1]["token"], 12);
        assert_eq!(printed["jobs"][1]["owner"]["id"], "4f2a");
        assert_eq!(printed["jobs"][1]["owner"]["session_timeout_ms"], 10_000);
    }
}
