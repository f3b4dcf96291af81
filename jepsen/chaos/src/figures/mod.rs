//! The measurements for the guarantees. Each one is a scripted run with its own faults. It measures, for example,
//! the number of lost records or a duration, and compares it with a limit.
//!
//! ```text
//!   figure ── faults ──► FigureCluster: nodes and a stream ── history ──► judge ──┐
//!      └─────────────── what was acknowledged when ◄───────────┘                  ▼
//!                                   └──────────────────────────────────────► Measured
//! ```
//!
//! Times are taken from the history that the checker has verified. If a run is aborted, its limits count as missed.

mod acknowledged;
mod alerts;
mod corruption_live;
mod corruption_offline;
mod corruption_single;
mod figure_cluster;
mod leader_kills;
mod lost_majority;
mod measured;
mod one_way;
mod planned_move;
mod power_cuts;
mod prometheus;
mod repair;
mod rolling_restart;
mod slow_leader_disk;
mod soak;

use std::fs;
use std::path::PathBuf;
use std::str::FromStr;

use anyhow::Context;

pub use measured::{Measure, Measured};

/// Reports progress.
pub(crate) type ReportProgress<'a> = &'a (dyn Fn(&str) + Send + Sync);

/// The available figures, the fast ones first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Figure {
    PlannedMove,
    OneWay,
    SlowLeaderDisk,
    Alerts,
    PowerCuts,
    LeaderKills,
    RollingRestart,
    LostMajority,
    CorruptionLive,
    CorruptionSingle,
    CorruptionOffline,
    Soak,
}

/// The parameters of a measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FigureOptions {
    /// Seed of all random decisions.
    pub seed: u64,
    /// Number of times that the fault is injected; for `one-way`, `slow-leader-disk` and `soak`, the duration in
    /// seconds; for `alerts`, the seconds without faults; for `rolling-restart` and `lost-majority`, the backlog in MiB.
    /// `None`: the number that the figure requires.
    pub rounds: Option<u32>,
    /// Directory for the history, the node logs and `figure.json`, with one subdirectory per figure.
    pub out: PathBuf,
    /// The path of the broker binary.
    pub binary: PathBuf,
}

/// The error for a string that is not the name of a figure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownFigureError {
    text: String,
}

impl Figure {
    pub const ALL: [Self; 12] = [
        Self::PlannedMove,
        Self::OneWay,
        Self::SlowLeaderDisk,
        Self::Alerts,
        Self::PowerCuts,
        Self::LeaderKills,
        Self::RollingRestart,
        Self::LostMajority,
        Self::CorruptionLive,
        Self::CorruptionSingle,
        Self::CorruptionOffline,
        Self::Soak,
    ];

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::PlannedMove => "planned-move",
            Self::OneWay => "one-way",
            Self::SlowLeaderDisk => "slow-leader-disk",
            Self::Alerts => "alerts",
            Self::PowerCuts => "power-cuts",
            Self::LeaderKills => "leader-kills",
            Self::RollingRestart => "rolling-restart",
            Self::LostMajority => "lost-majority",
            Self::CorruptionLive => "corruption-live",
            Self::CorruptionSingle => "corruption-single",
            Self::CorruptionOffline => "corruption-offline",
            Self::Soak => "soak",
        }
    }

    /// Runs the measurement on its own cluster. `say` receives progress messages.
    ///
    /// # Errors
    ///
    /// If the measurement cannot start, or if its results cannot be saved.
    pub async fn measure(
        self,
        options: &FigureOptions,
        say: &(dyn Fn(&str) + Send + Sync),
    ) -> anyhow::Result<Measured> {
        let mut options = options.clone();
        options.out = options.out.join(self.name());
        fs::create_dir_all(&options.out).context("the results cannot be kept")?;
        let measured = match self {
            Self::PlannedMove => Box::pin(planned_move::measure(&options, say)).await,
            Self::OneWay => Box::pin(one_way::measure(&options, say)).await,
            Self::SlowLeaderDisk => Box::pin(slow_leader_disk::measure(&options, say)).await,
            Self::Alerts => Box::pin(alerts::measure(&options, say)).await,
            Self::PowerCuts => Box::pin(power_cuts::measure(&options, say)).await,
            Self::LeaderKills => Box::pin(leader_kills::measure(&options, say)).await,
            Self::RollingRestart => Box::pin(rolling_restart::measure(&options, say)).await,
            Self::LostMajority => Box::pin(lost_majority::measure(&options, say)).await,
            Self::CorruptionLive => Box::pin(corruption_live::measure(&options, say)).await,
            Self::CorruptionSingle => Box::pin(corruption_single::measure(&options, say)).await,
            Self::CorruptionOffline => Box::pin(corruption_offline::measure(&options, say)).await,
            Self::Soak => Box::pin(soak::measure(&options, say)).await,
        };
        let measured = measured?;
        let json = serde_json::to_string_pretty(&measured.to_json())?;
        fs::write(options.out.join("figure.json"), json)?;
        Ok(measured)
    }
}

impl FromStr for Figure {
    type Err = UnknownFigureError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|figure| figure.name() == text);
        found.ok_or_else(|| UnknownFigureError {
            text: text.to_owned(),
        })
    }
}

impl std::fmt::Display for Figure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}

impl std::fmt::Display for UnknownFigureError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names: Vec<_> = Figure::ALL.into_iter().map(Figure::name).collect();
        write!(f, "{:?} is no figure: all, {}", self.text, names.join(", "))
    }
}

impl std::error::Error for UnknownFigureError {}
