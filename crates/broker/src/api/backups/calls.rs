//! The access rule, the route and the audit entry of each call.

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::v1;
use flotilla_state::access::Resource;

use super::BackupService;
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, ToCoordinator};

macro_rules! calls {
    ($($request:ty => $response:ty, $access:ident, $route:ty, $audit:expr;)*) => {
        $(impl Call for $request {
            type Service = BackupService;
            type Response = $response;
            type Route = $route;

            fn access(&self) -> Access<'_> {
                Access::$access
            }

            fn audit(&self) -> Audit {
                let change: fn(&Self) -> Option<Change> = $audit;
                change(self).into()
            }
        })*
    };
}

calls! {
    v1::TakeCutRequest => v1::Cut, Administrator, Local, |_| Some(change("TakeCut"));
    v1::ReadStoredRequest => v1::ReadStoredResponse, Administrator, Local, |_| None;
    v1::LoadMetadataRequest => v1::RestoreStepResponse, Administrator, Local, |_| None;
    v1::BeginRestoreRequest => v1::BeginRestoreResponse, Administrator, Local, |call| Some(begin(call));
    v1::LoadPartitionRequest => v1::RestoreStepResponse, Administrator, Local, |_| None;
    v1::LoadCoordinatorRequest => v1::RestoreStepResponse, Administrator, ToCoordinator, |_| None;
    v1::FinishRestoreRequest => v1::RestoreStepResponse, Administrator, Local, |_| Some(change("FinishRestore"));
    v1::CancelRestoreRequest => v1::RestoreStepResponse, Administrator, Local, |_| Some(change("CancelRestore"));
    internal::SampleRequest => internal::SampleResponse, PeerPort, Local, |_| None;
    internal::ProbeArchiveRequest => internal::ProbeArchiveResponse, PeerPort, Local, |_| None;
}

fn change(action: &'static str) -> Change {
    Change::new(action, Resource::Cluster)
}

fn begin(call: &v1::BeginRestoreRequest) -> Change {
    let topics = call.topics.iter().map(|topic| &topic.name);
    change("BeginRestore")
        .with("scope", call.scope().as_str_name())
        .with("point", call.point_number)
        .with_list("topics", topics)
}
