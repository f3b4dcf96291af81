//! The access rule, the route and the audit entry of each call.

use flotilla_protocol::internal::v1 as internal;
use flotilla_protocol::v1;
use flotilla_state::access::Resource;

use super::BackupService;
use crate::core::audit::Change;
use crate::core::call::{Access, Audit, Call, Local, ToCoordinator};

macro_rules! calls {
    ($($request:ty, $access:ident, $route:ty, $audit:expr;)*) => {
        $(impl Call for $request {
            type Service = BackupService;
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
    v1::TakeCutRequest, Administrator, Local, |_| Some(change("TakeCut"));
    v1::ReadStoredRequest, Administrator, Local, |_| None;
    v1::LoadMetadataRequest, Administrator, Local, |_| None;
    v1::BeginRestoreRequest, Administrator, Local, |call| Some(begin(call));
    v1::BeginImportRequest, Administrator, Local, |call| (!call.dry_run).then(|| begin_import(call));
    v1::LoadPartitionRequest, Administrator, Local, |_| None;
    v1::LoadCoordinatorRequest, Administrator, ToCoordinator, |_| None;
    v1::FinishRestoreRequest, Administrator, Local, |_| Some(change("FinishRestore"));
    v1::CancelRestoreRequest, Administrator, Local, |_| Some(change("CancelRestore"));
    v1::DescribeRestoreRequest, Administrator, Local, |_| None;
    v1::DescribeTakeoverRequest, Administrator, Local, |_| None;
    internal::DescribeActivityRequest, PeerPort, Local, |_| None;
    internal::CloseForStopRequest, PeerPort, Local, |_| None;
    internal::SampleRequest, PeerPort, Local, |_| None;
    internal::ProbeArchiveRequest, PeerPort, Local, |_| None;
    internal::SavePointRequest, PeerPort, Local, |_| None;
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

fn begin_import(call: &v1::BeginImportRequest) -> Change {
    change("BeginImport").with_list("topics", call.topics.iter().map(|topic| &topic.name))
}
