//! The operations of Kafka that stand for each action.
//!
//! Kafka has one check for a request. Here, a request takes several calls with checks of their own: to change a setting, the port
//! first describes the topic. Each call therefore has a [purpose](AclPurpose), and its check is the one of the request.

use flotilla_types::kafka_acl::AclOperation::{
    self, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, Read,
    Write,
};
use flotilla_types::kafka_acl::AclPurpose as Purpose;

use super::{AccessAction as Action, ResourceKind as Kind};

type Operations = &'static [AclOperation];

/// With the default, ACLs neither allow nor deny the action.
#[derive(Clone, Copy, Default)]
pub(super) struct Requirement {
    /// Each of these on the cluster suffices. As in Kafka, the ACLs of the resource are then not read.
    pub(super) on_cluster: Operations,
    /// So does this one, on any topic.
    pub(super) on_any_topic: Option<AclOperation>,
    /// Otherwise, all of these are needed.
    pub(super) on_resource: Operations,
    /// And none of these may be denied.
    pub(super) not_denied: Operations,
}

pub(super) fn requirement(purpose: Purpose, action: Action, kind: Kind) -> Requirement {
    let is_cluster = matches!(kind, Kind::Cluster | Kind::Access);
    let exists_in_kafka =
        is_cluster || matches!(kind, Kind::Topic | Kind::Group | Kind::Transaction);
    if !exists_in_kafka || !kind.takes(action) {
        return Requirement::default();
    }
    let usual = usual(action);
    // The right to the cluster covers whatever such a request touches.
    let cluster_wide = |operations| {
        if is_cluster {
            needs(operations)
        } else {
            Requirement {
                on_cluster: operations,
                not_denied: usual.on_resource,
                ..Requirement::default()
            }
        }
    };
    let or_on_cluster = |on_cluster, others| Requirement {
        on_cluster,
        ..others
    };
    // Kafka lets everybody choose the replicas of new partitions.
    let for_placement = |operation| Requirement {
        on_any_topic: Some(operation),
        ..usual
    };
    match (purpose, action, kind) {
        // Their descriptions include the settings.
        (
            Purpose::OtherInterface,
            Action::Describe,
            Kind::Topic | Kind::Group | Kind::Cluster | Kind::Access,
        ) => Requirement {
            not_denied: &[DescribeConfigs],
            ..usual
        },
        (Purpose::Read, Action::Describe, Kind::Topic | Kind::Group) => needs(&[Read]),
        (Purpose::Subscribe, Action::Consume, Kind::Topic) => needs(&[Describe]),
        (Purpose::CreateTopics, Action::Alter, Kind::Cluster) => {
            or_on_cluster(&[Create], for_placement(Create))
        }
        (Purpose::CreatePartitions, Action::Alter, Kind::Cluster) => for_placement(Alter),
        (Purpose::CreatePartitions, Action::Describe | Action::Alter, Kind::Topic) => {
            needs(&[Alter])
        }
        (Purpose::DeleteTopics, Action::Describe | Action::Delete, Kind::Topic) => {
            or_on_cluster(&[Delete], needs(&[Delete]))
        }
        (Purpose::DeleteRecords, Action::Describe, Kind::Topic) => needs(&[Delete]),
        (Purpose::DescribeConfigs, Action::Describe, _) => needs(&[DescribeConfigs]),
        (Purpose::AlterConfigs, Action::Describe | Action::Alter, Kind::Topic | Kind::Group) => {
            needs(&[AlterConfigs])
        }
        // In Kafka, a denial of `Delete` does not prevent a shorter retention, and readers do not see transactions.
        (Purpose::AlterConfigs | Purpose::AlterClusterConfigs, Action::Delete, _)
        | (Purpose::DescribeTransactions, Action::Consume | Action::Delete, _) => {
            Requirement::default()
        }
        (Purpose::ListGroups, Action::Describe, Kind::Group) => or_on_cluster(&[Describe], usual),
        (Purpose::OffsetForLeaderEpoch, Action::Describe, Kind::Topic) => {
            or_on_cluster(&[ClusterAction], usual)
        }
        (Purpose::AbortTransaction, ..) if !is_cluster => cluster_wide(&[Alter, ClusterAction]),
        (Purpose::DescribeCluster, Action::Describe, _) => cluster_wide(&[Describe]),
        (Purpose::AlterCluster, Action::Describe | Action::Alter, _) => cluster_wide(&[Alter]),
        (Purpose::DescribeClusterConfigs, Action::Describe, _) => cluster_wide(&[DescribeConfigs]),
        (Purpose::AlterClusterConfigs, Action::Describe | Action::Alter, _) => {
            cluster_wide(&[AlterConfigs])
        }
        _ => usual,
    }
}

/// For a call whose purpose changes nothing.
pub(super) fn usual(action: Action) -> Requirement {
    match action {
        Action::Publish => needs(&[Write]),
        Action::Consume => needs(&[Read]),
        Action::Describe => needs(&[Describe]),
        Action::Create => Requirement {
            on_cluster: &[Create],
            ..needs(&[Create])
        },
        Action::Alter => needs(&[Alter, AlterConfigs]),
        Action::Delete => needs(&[Delete]),
        Action::Own | Action::Use | Action::All => Requirement::default(),
    }
}

fn needs(on_resource: Operations) -> Requirement {
    Requirement {
        on_resource,
        ..Requirement::default()
    }
}
