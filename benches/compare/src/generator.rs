//! The load generator. It uses the same loop for every system.
//!
//! ```text
//!   fill the window ─► flush ─► wait for acknowledgements ─┐
//!        ▲                                                 │ each one frees a place
//!        └─────────────────────────────────────────────────┘
//! ```
//!
//! The loop runs in its own task, separate from the client. Values are created in advance.

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Result, ensure};
use bytes::Bytes;
use flotilla_benches::payloads::Payloads;
use flotilla_benches::summary::quantile_of_sorted;
use serde::Serialize;
use tokio::time::{Instant, timeout};

/// Number of different values. They are used in rotation.
const VALUE_COUNT: usize = 4_096;
/// Timeout for the next acknowledgement or record.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(60);

/// Writes to one log: a topic, a stream or a queue.
pub(crate) trait Writer: Send + 'static {
    /// Accepts a record. The writer may buffer it until [`Self::flush`], to send it together with others. Records are
    /// numbered in the order of these calls, starting at 0.
    fn send(&mut self, value: &Bytes) -> impl Future<Output = Result<()>> + Send;

    /// Sends all buffered records.
    fn flush(&mut self) -> impl Future<Output = Result<()>> + Send;

    /// Waits for at least one acknowledgement, and adds the numbers of all records whose acknowledgements have
    /// arrived.
    fn acknowledged(&mut self, numbers: &mut Vec<u64>) -> impl Future<Output = Result<()>> + Send;
}

/// Reads one log from its start.
pub(crate) trait Reader: Send + 'static {
    /// Waits for at least one record, and returns the volume of all that have arrived.
    fn read(&mut self) -> impl Future<Output = Result<Volume>> + Send;
}

/// Number of records, and total size of their values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Volume {
    pub(crate) records: u64,
    pub(crate) bytes: u64,
}

/// Parameters of a write load.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct WriteLoad {
    pub(crate) record_bytes: usize,
    /// Maximum number of unacknowledged records.
    pub(crate) window: usize,
    /// Time before the measurement starts.
    pub(crate) warm_up: Duration,
    pub(crate) until: Until,
}

#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) enum Until {
    /// Stops after this time, counted from the end of the warm-up.
    Elapsed(Duration),
    /// Stops after this total number of records.
    Records(u64),
}

/// Results of a write load, without the warm-up.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Written {
    pub(crate) volume: Volume,
    pub(crate) seconds: f64,
    pub(crate) p50_us: u64,
    pub(crate) p99_us: u64,
}

/// Results of one or more replays from the start of the log.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Replayed {
    pub(crate) volume: Volume,
    pub(crate) seconds: f64,
}

impl Written {
    pub(crate) fn records_per_second(&self) -> f64 {
        self.volume.records as f64 / self.seconds
    }
}

impl Replayed {
    pub(crate) fn mb_per_second(&self) -> f64 {
        self.volume.bytes as f64 / self.seconds / 1e6
    }
}

impl std::ops::AddAssign for Volume {
    fn add_assign(&mut self, other: Self) {
        self.records += other.records;
        self.bytes += other.bytes;
    }
}

/// Writes with a window that is kept full.
pub(crate) async fn write(writer: impl Writer, load: WriteLoad) -> Result<Written> {
    let values = Payloads::new(1, load.record_bytes).pool(VALUE_COUNT);
    // A separate task is woken by the thread that reads the sockets. The main task would have to be woken across
    // threads.
    tokio::spawn(Writing::begin(load).run(writer, values)).await?
}

/// Reads exactly `expected` records.
pub(crate) async fn read(mut reader: impl Reader, expected: u64) -> Result<Replayed> {
    let reading = async move {
        let begun = Instant::now();
        let mut volume = Volume::default();
        while volume.records < expected {
            volume += timeout(SILENCE_TIMEOUT, reader.read()).await??;
        }
        let seconds = begun.elapsed().as_secs_f64();
        ensure!(
            volume.records == expected,
            "{} records came instead of {expected}",
            volume.records
        );
        Ok(Replayed { volume, seconds })
    };
    tokio::spawn(reading).await?
}

struct Writing {
    load: WriteLoad,
    begun: Instant,
    /// Send times of the records since the first unacknowledged one. `None` for acknowledged records.
    sent_at: VecDeque<Option<Instant>>,
    /// Number of the first record in `sent_at`.
    first: u64,
    open: usize,
    measured: Volume,
    measured_since: Option<Instant>,
    last_at: Instant,
    latencies_us: Vec<u64>,
}

impl Writing {
    fn begin(load: WriteLoad) -> Self {
        let now = Instant::now();
        Self {
            load,
            begun: now,
            sent_at: VecDeque::with_capacity(2 * load.window),
            first: 0,
            open: 0,
            measured: Volume::default(),
            measured_since: None,
            last_at: now,
            latencies_us: Vec::with_capacity(1 << 20),
        }
    }

    async fn run(mut self, mut writer: impl Writer, values: Vec<Bytes>) -> Result<Written> {
        let mut values = values.iter().cycle();
        let mut numbers = Vec::with_capacity(self.load.window);
        loop {
            while self.open < self.load.window {
                let now = Instant::now();
                if !self.wants_more(now) {
                    break;
                }
                self.sent_at.push_back(Some(now));
                self.open += 1;
                let value = values.next().expect("a cycle has no end");
                writer.send(value).await?;
            }
            if self.open == 0 {
                return self.finish();
            }
            writer.flush().await?;
            timeout(SILENCE_TIMEOUT, writer.acknowledged(&mut numbers)).await??;
            let now = Instant::now();
            for number in numbers.drain(..) {
                self.on_acknowledged(number, now)?;
            }
            while let Some(None) = self.sent_at.front() {
                self.sent_at.pop_front();
                self.first += 1;
            }
        }
    }

    fn wants_more(&self, now: Instant) -> bool {
        match self.load.until {
            Until::Elapsed(time) => now < self.begun + self.load.warm_up + time,
            Until::Records(count) => self.first + (self.sent_at.len() as u64) < count,
        }
    }

    fn on_acknowledged(&mut self, number: u64, now: Instant) -> Result<()> {
        let position = number.checked_sub(self.first).map(|at| at as usize);
        let sent_at = position.and_then(|at| self.sent_at.get_mut(at)?.take());
        let Some(sent_at) = sent_at else {
            anyhow::bail!("record {number} was acknowledged twice, or before it was sent");
        };
        self.open -= 1;
        let since = *self
            .measured_since
            .get_or_insert_with(|| match self.load.warm_up {
                Duration::ZERO => self.begun,
                warm_up => self.begun + warm_up,
            });
        if now >= since {
            self.measured.records += 1;
            self.measured.bytes += self.load.record_bytes as u64;
            self.last_at = now;
            let latency = now.duration_since(sent_at).as_micros();
            self.latencies_us.push(u64::try_from(latency)?);
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Written> {
        ensure!(
            self.measured.records > 0,
            "nothing was acknowledged in time"
        );
        let since = self.measured_since.unwrap_or(self.begun);
        self.latencies_us.sort_unstable();
        let quantile = |share| quantile_of_sorted(&self.latencies_us, share).unwrap_or_default();
        Ok(Written {
            volume: self.measured,
            seconds: (self.last_at - since).as_secs_f64(),
            p50_us: quantile(0.5),
            p99_us: quantile(0.99),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Acknowledges every second record first.
    #[derive(Default)]
    struct Odd {
        next: u64,
        open: Vec<u64>,
        open_max: usize,
    }

    impl Writer for Odd {
        async fn send(&mut self, _: &Bytes) -> Result<()> {
            self.open.push(self.next);
            self.next += 1;
            self.open_max = self.open_max.max(self.open.len());
            assert!(self.open_max <= 7);
            Ok(())
        }

        async fn flush(&mut self) -> Result<()> {
            Ok(())
        }

        async fn acknowledged(&mut self, numbers: &mut Vec<u64>) -> Result<()> {
            let odd = self.open.iter().position(|number| number % 2 == 1);
            numbers.push(self.open.remove(odd.unwrap_or(0)));
            Ok(())
        }
    }

    fn load(until: Until) -> WriteLoad {
        WriteLoad {
            record_bytes: 100,
            window: 7,
            warm_up: Duration::ZERO,
            until,
        }
    }

    #[tokio::test]
    async fn records_acknowledged_out_of_order_are_counted() {
        let written = write(Odd::default(), load(Until::Records(100)))
            .await
            .unwrap();
        let volume = Volume {
            records: 100,
            bytes: 10_000,
        };
        assert_eq!(written.volume, volume);
    }

    #[tokio::test]
    async fn duplicate_acknowledgement_is_an_error() {
        let mut writing = Writing::begin(load(Until::Records(2)));
        writing.sent_at.push_back(Some(Instant::now()));
        writing.open = 1;
        let now = Instant::now();
        writing.on_acknowledged(0, now).unwrap();
        assert!(writing.on_acknowledged(0, now).is_err());
        assert!(writing.on_acknowledged(1, now).is_err());
    }

    #[tokio::test]
    async fn surplus_records_are_an_error() {
        struct Threes;
        impl Reader for Threes {
            async fn read(&mut self) -> Result<Volume> {
                Ok(Volume {
                    records: 3,
                    bytes: 30,
                })
            }
        }
        assert_eq!(read(Threes, 6).await.unwrap().volume.bytes, 60);
        assert!(read(Threes, 7).await.is_err());
    }
}
