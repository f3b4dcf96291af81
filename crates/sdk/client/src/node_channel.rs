//! The transport for calls to a node: a network connection, or a direct call if the node runs in this process.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use flotilla_protocol::{ClusterOrigin, PacedByInterface, ReadMode};
use flotilla_types::Principal;
use tonic::body::Body;
use tonic::codegen::{Service, http};
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::transport::Channel;
use tower::util::BoxCloneSyncService;

use crate::{ClientConfig, Credentials};

const AUTHORIZATION: &str = "authorization";

type Request = http::Request<Body>;
type Response = http::Response<Body>;
type ResponseFuture =
    Pin<Box<dyn Future<Output = Result<Response, tonic::transport::Error>> + Send>>;

/// The gRPC services of a node in the same process.
pub type LocalNode = BoxCloneSyncService<Request, Response, Infallible>;

/// A channel to a node. Clones share the connection.
#[derive(Clone, Debug)]
pub struct NodeChannel {
    transport: Transport,
    caller: Caller,
    read_mode: ReadMode,
    expected_cluster: Option<ClusterOrigin>,
    is_paced_by_interface: bool,
}

#[derive(Clone, Debug)]
enum Transport {
    Connection(Channel),
    Local(LocalNode),
}

/// The identity under which calls are made.
#[derive(Clone, Debug, Default)]
pub(crate) enum Caller {
    /// The identity of the connection.
    #[default]
    Connection,
    /// The identity that these credentials prove.
    Credentials(MetadataValue<Ascii>),
    /// A principal that an interface of the same process has authenticated. Other nodes do not accept it.
    Principal(Principal),
}

impl NodeChannel {
    /// Calls services of this process directly. They trust the caller that the client specifies.
    pub fn local(node: LocalNode) -> Self {
        Self {
            transport: Transport::Local(node),
            caller: Caller::default(),
            read_mode: ReadMode::Copy,
            expected_cluster: None,
            is_paced_by_interface: false,
        }
    }

    pub(crate) const fn is_local(&self) -> bool {
        matches!(self.transport, Transport::Local(_))
    }

    pub(crate) fn on_behalf_of(self, caller: Caller) -> Self {
        Self { caller, ..self }
    }

    pub(crate) fn with_read_mode(self, read_mode: ReadMode) -> Self {
        Self { read_mode, ..self }
    }

    pub(crate) fn expecting(self, expected_cluster: Option<ClusterOrigin>) -> Self {
        Self {
            expected_cluster,
            ..self
        }
    }

    /// A node in the same process does not count these calls against quotas.
    pub(crate) fn paced_by_interface(self) -> Self {
        Self {
            is_paced_by_interface: true,
            ..self
        }
    }
}

impl From<Channel> for NodeChannel {
    fn from(channel: Channel) -> Self {
        Self {
            transport: Transport::Connection(channel),
            caller: Caller::default(),
            read_mode: ReadMode::Copy,
            expected_cluster: None,
            is_paced_by_interface: false,
        }
    }
}

impl Caller {
    pub(crate) fn of(config: &ClientConfig) -> Self {
        let credentials = config.credentials.as_ref();
        let header = credentials.and_then(Credentials::header);
        header.map_or(Self::Connection, Self::Credentials)
    }

    fn identify(&self, request: &mut Request) {
        match self {
            Self::Connection => {}
            Self::Credentials(credentials) => {
                let mut metadata = MetadataMap::new();
                metadata.insert(AUTHORIZATION, credentials.clone());
                request.headers_mut().extend(metadata.into_headers());
            }
            Self::Principal(principal) => {
                request.extensions_mut().insert(principal.clone());
            }
        }
    }
}

impl Service<Request> for NodeChannel {
    type Response = Response;
    type Error = tonic::transport::Error;
    type Future = ResponseFuture;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        match &mut self.transport {
            Transport::Connection(channel) => channel.poll_ready(context),
            Transport::Local(node) => node.poll_ready(context).map_err(|never| match never {}),
        }
    }

    fn call(&mut self, mut request: Request) -> Self::Future {
        self.caller.identify(&mut request);
        if let Some(cluster) = self.expected_cluster {
            cluster.write(request.headers_mut());
        }
        if self.is_paced_by_interface {
            request.extensions_mut().insert(PacedByInterface);
        }
        if self.read_mode == ReadMode::Confirmed {
            self.read_mode.write(request.headers_mut());
        }
        match &mut self.transport {
            Transport::Connection(channel) => Box::pin(channel.call(request)),
            Transport::Local(node) => {
                let response = node.call(request);
                Box::pin(async move { response.await.map_err(|never| match never {}) })
            }
        }
    }
}
