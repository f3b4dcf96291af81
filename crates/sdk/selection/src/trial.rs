//! Tries the filter of a subscription on the recent records of its topic, and compares it with the live schemas.

use std::sync::Arc;
use std::time::Duration;

use flotilla_client::admin::DetailedSubscription;
use flotilla_client::{
    ApiError, Client, ClientError, ConsumerRecord, Decoding, DeliveryOptions, ErrorCode,
    FetchOptions, Offset, OffsetSpec, PartitionIndex, TopicName, dead_letter_topic,
};
use flotilla_filter::Filter;
use flotilla_types::ErrorChain;
use futures::future::try_join;
use tokio::time::timeout;

use crate::limits::{FILTER_TRIAL_MS_MAX, FILTER_TRIAL_RECORDS_MAX};
use crate::{Decider, Decision, Rules, SchemaCheck, SchemaChecker, parse_filter, redrive_decoding};

/// The records come from at most this many partitions.
const PARTITIONS_MAX: usize = 20;

#[derive(Debug)]
pub struct Trial {
    pub records: RecordCounts,
    /// The last record that is undecided or undecodable.
    failure: Option<TrialFailure>,
    interruption: Option<ClientError>,
    schemas: Result<SchemaCheck, ClientError>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordCounts {
    pub selected: u64,
    pub filtered: u64,
    /// The filter has failed.
    pub undecided: u64,
    /// They cannot be decoded, or exceed the filter's budget.
    pub unreadable: u64,
}

#[derive(Clone, Debug)]
struct TrialFailure {
    partition: PartitionIndex,
    offset: Offset,
    error: String,
}

impl Trial {
    /// Reads with the rights of `client`. `None` if the subscription has no filter that this release accepts.
    pub async fn run(client: &Client, subscription: &DetailedSubscription) -> Option<Self> {
        let filter = parse_filter(client, &subscription.work).await?;
        let topic = &subscription.work.topic;
        Some(Self::on_topic(client, topic, filter, subscription.details.delivery.decode).await)
    }

    /// Tries the filter of a redrive on the latest dead letters of the subscription. `None` if the filter is invalid.
    pub async fn on_dead_letters(
        client: &Client,
        subscription: &DetailedSubscription,
        filter: &str,
    ) -> Option<Self> {
        let filter = Arc::new(Filter::parse(filter).ok()?);
        let topic = dead_letter_topic(&subscription.work.name);
        let decoding = redrive_decoding(subscription.details.delivery.decode);
        Some(Self::on_topic(client, &topic, filter, decoding).await)
    }

    async fn on_topic(
        client: &Client,
        topic: &TopicName,
        filter: Arc<Filter>,
        decoding: Decoding,
    ) -> Self {
        let rules = Rules {
            filter: Some(Arc::clone(&filter)),
            decoding,
            ..Rules::default()
        };
        let decider = Decider::new(client, topic);
        let mut trial = Self {
            records: RecordCounts::default(),
            failure: None,
            interruption: None,
            schemas: Ok(SchemaCheck::default()),
        };
        let trying = trial.try_records(client, topic, &decider, &rules);
        trial.interruption = match timeout(Duration::from_millis(FILTER_TRIAL_MS_MAX), trying).await
        {
            Ok(tried) => tried.err(),
            Err(_) => Some(ApiError::new(ErrorCode::Timeout, "the time is up").into()),
        };
        let used = decider.recent_schemas();
        trial.schemas = SchemaChecker::new(client)
            .check(topic, &filter, rules.decoding, &used)
            .await;
        trial
    }

    /// Whether a change of this setting can change what the filter selects.
    pub fn is_affected_by(key: &str) -> bool {
        key == "filter" || key == DeliveryOptions::DECODE_KEY
    }

    /// Number of versions of schemas with which the filter was compared.
    pub fn version_count(&self) -> usize {
        self.schemas.as_ref().map_or(0, |check| check.version_count)
    }

    /// An example of a failure, what does not fit the schemas, and what could not be tried.
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(failure) = &self.failure {
            warnings.push(format!(
                "the filter fails for offset {} of partition {}: {}",
                failure.offset, failure.partition, failure.error
            ));
        }
        if let Some(error) = &self.interruption {
            warnings.push(format!(
                "the filter was not tried on all recent records: {}",
                ErrorChain(error)
            ));
        }
        match &self.schemas {
            Ok(check) => {
                warnings.extend(check.mismatches.iter().map(ToString::to_string));
                let omissions = check.omissions.iter();
                warnings.extend(
                    omissions
                        .map(|why| format!("the filter was not compared with all schemas: {why}")),
                );
            }
            Err(error) => {
                warnings.push(format!(
                    "the filter was not compared with the schemas: {}",
                    ErrorChain(error)
                ));
            }
        }
        warnings
    }

    async fn try_records(
        &mut self,
        client: &Client,
        topic: &TopicName,
        decider: &Decider,
        rules: &Rules,
    ) -> Result<(), ClientError> {
        for options in latest_records(client, topic).await? {
            let fetched = client.fetch(options).await?;
            let records: Vec<_> = fetched.records.into_iter().map(Arc::new).collect();
            let mut rest = &records[..];
            while !rest.is_empty() {
                let decisions = decider.decide_first(rules, rest).await;
                let decisions = decisions
                    .map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
                let (decided, later) = rest.split_at(decisions.len());
                for (record, decision) in decided.iter().zip(decisions) {
                    self.count(record, decision);
                }
                rest = later;
            }
        }
        Ok(())
    }

    fn count(&mut self, record: &ConsumerRecord, decision: Decision) {
        let counts = &mut self.records;
        let (count, error) = match decision {
            Decision::Selected { .. } => (&mut counts.selected, None),
            Decision::Unselected => (&mut counts.filtered, None),
            Decision::Undecided(error) => (&mut counts.undecided, Some(error)),
            Decision::OverBudget(error) => (&mut counts.unreadable, Some(error.to_string())),
            Decision::Undecodable(error) | Decision::Held(error) => {
                (&mut counts.unreadable, Some(error.to_string()))
            }
        };
        *count += 1;
        if let Some(error) = error {
            self.failure = Some(TrialFailure {
                partition: record.partition,
                offset: record.offset,
                error,
            });
        }
    }
}

impl RecordCounts {
    pub const fn total(self) -> u64 {
        self.selected + self.filtered + self.undecided + self.unreadable
    }
}

/// One fetch for each of the first partitions that have records.
async fn latest_records(
    client: &Client,
    topic: &TopicName,
) -> Result<Vec<FetchOptions>, ClientError> {
    let admin = client.admin();
    let starts = admin.list_offsets(topic, &[], OffsetSpec::Earliest);
    let ends = admin.list_offsets(topic, &[], OffsetSpec::Latest);
    let (starts, ends) = try_join(starts, ends).await?;
    let mut ranges = Vec::new();
    for (start, end) in starts.into_iter().zip(ends) {
        let range = start.offset?.get()..end.offset?.get();
        if !range.is_empty() && ranges.len() < PARTITIONS_MAX {
            ranges.push((start.partition, range));
        }
    }
    let records_max = FILTER_TRIAL_RECORDS_MAX / ranges.len().max(1);
    let fetches = ranges.into_iter().map(|(partition, range)| {
        let start = range
            .end
            .saturating_sub(records_max as u64)
            .max(range.start);
        let start = OffsetSpec::Offset(Offset::new(start));
        FetchOptions {
            records_max,
            ..FetchOptions::new(topic.clone(), partition, start)
        }
    });
    Ok(fetches.collect())
}
