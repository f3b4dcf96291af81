//! The authenticated caller of a connection, with the facts that ACLs need: its address, and the purpose of each call.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use flotilla_client::{Client, Principal};
use flotilla_ingress::CallerClient;
use flotilla_types::kafka_acl::{AclPurpose, CallContext};
use parking_lot::Mutex;

pub(crate) struct Caller {
    /// With the address of the connection.
    pub(crate) principal: Principal,
    address: IpAddr,
    shared: Arc<CallerClient>,
    by_purpose: Mutex<BTreeMap<AclPurpose, Client>>,
}

impl Caller {
    pub(super) fn new(shared: Arc<CallerClient>, address: IpAddr) -> Self {
        let context = CallContext::new(address, AclPurpose::Plain);
        Self {
            principal: shared.principal.in_context(context),
            address,
            shared,
            by_purpose: Mutex::default(),
        }
    }

    /// The client of all connections of the principal. It suffices for a cluster without ACLs.
    pub(super) fn shared_client(&self) -> Client {
        self.shared.client.clone()
    }

    pub(super) fn client_for(&self, purpose: AclPurpose) -> Client {
        let context = CallContext::new(self.address, purpose);
        let mut clients = self.by_purpose.lock();
        clients
            .entry(purpose)
            .or_insert_with(|| self.shared.client_in(context))
            .clone()
    }
}
