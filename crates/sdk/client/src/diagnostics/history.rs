//! The lag, the throughput and the health of the last 24 hours, which the cluster keeps in an internal topic.

use std::collections::BTreeMap;
use std::time::Duration;

use flotilla_protocol::internal::v1::{HistoryMetric, HistoryPoint};
use flotilla_protocol::{HISTORY_PERIOD, OffsetSpec, history_topic};
use flotilla_types::{ErrorCode, PartitionIndex, Timestamp};
use futures::future::BoxFuture;

use super::history_filter::HistoryFilter;
use crate::administration::Admin;
use crate::fetch::fetch;
use crate::publish::publish_one;
use crate::{ClientError, FetchOptions, ProducerRecord, Publication};

/// Number of the last steps from which a trend is computed.
const TREND_STEPS: usize = 5;
/// Maximum number of series in a result.
const SERIES_MAX: usize = 2_000;

/// By metric and name. A metric that could not be measured is absent, and a name whose value is zero can be.
pub type HistoryValues = BTreeMap<&'static str, BTreeMap<String, f64>>;

/// Which series to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryQuery {
    /// At most 24 hours.
    pub period: Duration,
    /// The current time, from which the period reaches back. Default: by the clock of the client.
    pub now: Option<Timestamp>,
    /// Such as `group_lag_records`. Default: all.
    pub metric: Option<String>,
    /// Of a topic, a group and so on. Default: all.
    pub name: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct History {
    /// One for each step. There are none while the cluster had no majority.
    pub times: Vec<Timestamp>,
    /// Sorted by metric and name. A series that was always zero is absent.
    pub series: Vec<HistorySeries>,
    /// Whether series are missing, because there are more than 2,000.
    pub is_truncated: bool,
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct HistorySeries {
    pub metric: String,
    /// Empty for a value of the whole cluster.
    pub name: String,
    /// One for each time. `None` if it could not be measured.
    pub values: Vec<Option<f64>>,
}

/// How a value has changed in the last five steps.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Trend {
    pub per_second: f64,
    /// When a lag is caught up at this rate. `None` if it does not fall.
    pub zero_in: Option<Duration>,
}

impl Admin {
    /// With authentication, the caller must be an administrator. Others get their part from `GET /v1/history`.
    pub async fn history(&self, query: &HistoryQuery) -> Result<History, ClientError> {
        self.read_history(query, None).await
    }

    /// With a `viewer`, only the series that its caller may describe are returned.
    pub(crate) fn read_history<'a>(
        &'a self,
        query: &'a HistoryQuery,
        viewer: Option<&'a Self>,
    ) -> BoxFuture<'a, Result<History, ClientError>> {
        Box::pin(async move {
            let mut filter = match viewer {
                Some(viewer) => HistoryFilter::of(viewer).await?,
                None => None,
            };
            if query.period > HISTORY_PERIOD {
                return Err(ClientError::invalid(
                    "the history is kept for 24 hours: use a shorter period",
                ));
            }
            let now = query.now.unwrap_or_else(self.core().config.clock);
            let since = now.minus_millis(query.period.as_millis() as u64);
            let mut options = FetchOptions::new(
                history_topic(),
                PartitionIndex::new(0),
                OffsetSpec::Timestamp(since),
            );
            let mut collected = Collected::default();
            loop {
                let fetched = match fetch(self.core(), options.clone()).await {
                    Err(error) if error.code() == ErrorCode::UnknownTopic => break,
                    fetched => fetched?,
                };
                for record in &fetched.records {
                    let point = record.value.as_deref().and_then(HistoryPoint::from_bytes);
                    let mut point = point.unwrap_or_default();
                    if let Some(filter) = &mut filter {
                        filter.apply(&mut point, query.metric.as_deref()).await?;
                    }
                    collected.add(record.timestamp, point, query);
                }
                if fetched.records.is_empty() || fetched.next >= fetched.high_watermark {
                    break;
                }
                options.start = OffsetSpec::Offset(fetched.next);
            }
            Ok(collected.into_history())
        })
    }

    /// Appends one step. Only for a node.
    #[doc(hidden)]
    pub async fn record_history(
        &self,
        at: Timestamp,
        values: HistoryValues,
    ) -> Result<(), ClientError> {
        let metrics = values.into_iter().map(|(metric, values)| HistoryMetric {
            metric: metric.to_owned(),
            values,
        });
        let record = ProducerRecord::new(
            history_topic(),
            HistoryPoint {
                metrics: metrics.collect(),
            }
            .to_bytes(),
        );
        publish_one(self.core(), Publication::new(record.timestamp(at)))
            .await
            .map(drop)
    }
}

impl History {
    /// `None` if fewer than two of the last values are known.
    pub fn trend(&self, series: &HistorySeries) -> Option<Trend> {
        let last = self
            .times
            .iter()
            .zip(&series.values)
            .rev()
            .take(TREND_STEPS + 1);
        let mut known = last.filter_map(|(time, value)| Some((time.as_millis(), (*value)?)));
        let ((end_ms, end), (start_ms, start)) = (known.next()?, known.next_back()?);
        let per_second =
            (end_ms > start_ms).then(|| (end - start) * 1_000.0 / (end_ms - start_ms) as f64)?;
        let zero_in = if end == 0.0 {
            Some(Duration::ZERO)
        } else {
            Duration::try_from_secs_f64(end / -per_second).ok()
        };
        Some(Trend {
            per_second,
            zero_in,
        })
    }
}

#[derive(Default)]
struct Collected {
    times: Vec<Timestamp>,
    /// The steps in which each metric was measured.
    measured: BTreeMap<String, Vec<usize>>,
    values: BTreeMap<(String, String), Vec<(usize, f64)>>,
    is_truncated: bool,
}

impl Collected {
    fn add(&mut self, at: Timestamp, point: HistoryPoint, query: &HistoryQuery) {
        let step = self.times.len();
        self.times.push(at);
        let is_wanted = |wanted: &Option<String>, text: &String| {
            wanted.as_ref().is_none_or(|wanted| wanted == text)
        };
        for HistoryMetric { metric, values } in point
            .metrics
            .into_iter()
            .filter(|one| is_wanted(&query.metric, &one.metric))
        {
            for (name, value) in values
                .into_iter()
                .filter(|(name, _)| is_wanted(&query.name, name))
            {
                let key = (metric.clone(), name);
                if self.values.len() < SERIES_MAX || self.values.contains_key(&key) {
                    self.values.entry(key).or_default().push((step, value));
                } else {
                    self.is_truncated = true;
                }
            }
            self.measured.entry(metric).or_default().push(step);
        }
    }

    fn into_history(self) -> History {
        let series = self.values.into_iter().map(|((metric, name), found)| {
            let mut values = vec![None; self.times.len()];
            let zeros = self.measured[&metric].iter().map(|step| (*step, 0.0));
            for (step, value) in zeros.chain(found) {
                values[step] = Some(value).filter(|value| !value.is_nan());
            }
            HistorySeries {
                metric,
                name,
                values,
            }
        });
        History {
            series: series.collect(),
            times: self.times,
            is_truncated: self.is_truncated,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One step a minute. `None` is a step in which the metric was not measured.
    fn history(lags: &[Option<f64>]) -> History {
        let (mut collected, all) = (
            Collected::default(),
            HistoryQuery {
                now: None,
                period: HISTORY_PERIOD,
                metric: None,
                name: None,
            },
        );
        for (minute, lag) in (0..).zip(lags) {
            let values = |lag: f64| {
                (lag != 0.0)
                    .then(|| ("billing".to_owned(), lag))
                    .into_iter()
                    .collect()
            };
            let metrics = lag.map(|lag| HistoryMetric {
                metric: "lag".to_owned(),
                values: values(lag),
            });
            collected.add(
                Timestamp::from_millis(minute * 60_000),
                HistoryPoint {
                    metrics: metrics.into_iter().collect(),
                },
                &all,
            );
        }
        collected.into_history()
    }

    #[test]
    fn history_distinguishes_zero_from_unknown() {
        let values = [Some(0.0), Some(5.0), None, Some(f64::NAN), Some(0.0)];
        assert_eq!(
            history(&values).series[0].values,
            [Some(0.0), Some(5.0), None, None, Some(0.0)]
        );
    }

    #[test]
    fn catch_up_time_is_estimated_only_for_a_falling_lag() {
        let trend = |lags: &[f64]| {
            let history = history(&lags.iter().copied().map(Some).collect::<Vec<_>>());
            history
                .trend(&history.series[0])
                .map(|trend| (trend.per_second, trend.zero_in.map(|time| time.as_secs())))
        };
        assert_eq!(
            trend(&[1.0, 900.0, 840.0, 780.0, 720.0, 660.0, 600.0]),
            Some((-1.0, Some(600)))
        );
        assert_eq!(trend(&[0.0, 120.0]), Some((2.0, None)));
        assert_eq!(trend(&[60.0, 60.0]), Some((0.0, None)));
        assert_eq!(trend(&[60.0]), None);
    }
}
