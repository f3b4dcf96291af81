//! Surveys, history and traces: methods of [`Admin`](crate::Admin) that combine several calls and reads. The public
//! module `admin` exports their types.

mod assigned_id;
mod capture_trace;
mod delivery_trace;
mod group_progress;
mod history;
mod history_filter;
mod id_suffix;
mod message_position;
mod message_search;
mod service_trace;
mod survey;
mod timeline;
mod trace;

pub use capture_trace::CaptureTrace;
pub use delivery_trace::{
    AttemptOutcome, DeliveryState, DeliveryStep, DeliveryStepKind, DeliveryTrace,
};
pub use history::{History, HistoryQuery, HistorySeries, HistoryValues, Trend};
pub use id_suffix::IdSuffix;
pub use message_position::MessagePosition;
pub use message_search::{MessageSearch, Searched};
pub use service_trace::{ServiceDeadLetter, ServiceMessageState, ServiceTrace};
pub use survey::{ClusterSurvey, DeadLetters, GroupLag, Surveyor, TopicSurvey};
pub use timeline::{TimelineEvent, TimelineEventKind};
pub use trace::{FoundTraces, MessageTrace, ScheduledOrigin, StoredMessage, SubscriptionTrace};
