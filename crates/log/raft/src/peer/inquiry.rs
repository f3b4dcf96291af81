//! The questions of a survivor of a lost majority: who runs at an address, and what another survivor has.
//!
//! An inquiry has a connection of its own, without a greeting, because the two nodes may belong to different clusters. It
//! changes nothing on the node that responds.

use std::io;
use std::time::Duration;

use bytes::{BufMut, Bytes};
use flotilla_storage::Storage;
use flotilla_types::{ClusterId, FoundingId, NodeId, RaftGroupId};
use futures::future::BoxFuture;
use tokio::time::timeout;

use super::connector::{ConnectError, Connector, Destination};
use super::frame::{Frame, FrameKind, OutgoingFrame};
use super::wire::{self, PeerStream, SILENCE_MAX, WireError, Writer};
use crate::codec::{DecodeError, FORMAT, Reader};
use crate::machine::read_row;
use crate::rows::{RECOVERY, inventory_key};

/// Maximum size of the part of an inventory in one response.
const PIECE_BYTES_MAX: usize = 1 << 20;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Inquiry {
    pub(crate) cluster: ClusterId,
    /// The founding ID of the cluster that the survivors form.
    pub(crate) founding: FoundingId,
    /// The position of the wanted part of the inventory.
    pub(crate) from: u32,
}

/// The response of a node whose cluster has the same name.
#[derive(Clone, Debug)]
pub(crate) struct Respondent {
    pub(crate) node: NodeId,
    /// Whether its replica of the metadata group has entries.
    pub(crate) has_data: bool,
    pub(crate) founding: Option<FoundingId>,
    /// Its row about its latest recovery. Empty if there is none.
    pub(crate) recovery: Bytes,
    /// The size of its inventory for this recovery, or 0.
    pub(crate) inventory_bytes: u32,
    pub(crate) piece: Bytes,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InquiryError {
    #[error(transparent)]
    Unreachable(ConnectError),
    /// Nodes of earlier releases close the connection.
    #[error("it accepts connections, but does not respond as a node of this release")]
    NoResponse,
    #[error("it is a node of a cluster with another name")]
    OtherCluster,
}

impl Inquiry {
    pub(crate) async fn send(
        self,
        connector: &dyn Connector,
        address: &str,
    ) -> Result<Respondent, InquiryError> {
        let to = Destination {
            node: None,
            address,
        };
        let stream = connector.dial(to).await.map_err(|error| match &error {
            // The TLS handshake has failed.
            ConnectError::Dial { source, .. } if source.kind() == io::ErrorKind::InvalidData => {
                InquiryError::NoResponse
            }
            _ => InquiryError::Unreachable(error),
        })?;
        let (mut reader, mut writer) = wire::split(stream, SILENCE_MAX);
        let exchange = async {
            let request = OutgoingFrame::notice(FrameKind::Inquiry, self.encode());
            writer.open(request).await?;
            reader.next().await
        };
        match timeout(RESPONSE_TIMEOUT, exchange).await {
            Ok(Ok(Some(reply))) if reply.kind == FrameKind::Reply => {
                let respondent =
                    Respondent::decode(reply.body).map_err(|_| InquiryError::NoResponse)?;
                respondent.ok_or(InquiryError::OtherCluster)
            }
            _ => Err(InquiryError::NoResponse),
        }
    }

    fn encode(self) -> Bytes {
        let mut out = vec![FORMAT];
        out.put_slice(&self.cluster.to_bytes());
        out.put_u64(self.founding.get());
        out.put_u32(self.from);
        out.into()
    }

    fn decode(body: Bytes) -> Result<Self, DecodeError> {
        const WHAT: &str = "an inquiry";
        let mut reader = Reader::new(body);
        reader.version()?;
        let mut cluster = [0; 16];
        cluster.copy_from_slice(&reader.take(16, WHAT)?);
        Ok(Self {
            cluster: ClusterId::new(cluster),
            founding: FoundingId::new(reader.u64(WHAT)?),
            from: reader.u32(WHAT)?,
        })
    }
}

/// Serves a connection to the peer port of a node that waits for the other survivors. Anything but an inquiry is ignored.
pub fn serve_inquiry(storage: Storage, stream: impl PeerStream) -> BoxFuture<'static, ()> {
    let (mut reader, mut writer) = wire::split(Box::new(stream), SILENCE_MAX);
    Box::pin(async move {
        let serving = async {
            if reader.preface().await?
                && let Some(first) = reader.greeting().await?
                && first.kind == FrameKind::Inquiry
            {
                respond(&storage, None, &first, &mut writer).await?;
            }
            Ok::<_, WireError>(())
        };
        let ended = timeout(RESPONSE_TIMEOUT, serving).await;
        tracing::debug!(?ended, "served a connection during a recovery");
    })
}

/// `founding` is that of the cluster in which this node runs.
pub(super) async fn respond(
    storage: &Storage,
    founding: Option<FoundingId>,
    request: &Frame,
    writer: &mut Writer,
) -> Result<(), WireError> {
    let respondent =
        Respondent::read(storage, founding, Inquiry::decode(request.body.clone())?).await?;
    let reply = request.reply_to(Respondent::encode(respondent.as_ref()));
    Ok(writer.send(reply.into()).await?)
}

impl Respondent {
    /// `None` if the inquiry is about another cluster.
    async fn read(
        storage: &Storage,
        founding: Option<FoundingId>,
        inquiry: Inquiry,
    ) -> io::Result<Option<Self>> {
        let identity = storage.identity();
        let Some(own) = identity.filter(|own| own.cluster == inquiry.cluster) else {
            return Ok(None);
        };
        let log = storage.group(RaftGroupId::METADATA);
        let log = log.map_err(io::Error::other)?;
        let inventory = read_row(&log, inventory_key(inquiry.founding, own.node)).await?;
        let inventory = inventory.unwrap_or_default();
        let from = inventory.len().min(inquiry.from as usize);
        Ok(Some(Self {
            node: own.node,
            has_data: log.bounds().last.is_some(),
            founding,
            recovery: read_row(&log, RECOVERY.to_vec()).await?.unwrap_or_default(),
            inventory_bytes: u32::try_from(inventory.len()).map_err(io::Error::other)?,
            piece: inventory.slice(from..inventory.len().min(from + PIECE_BYTES_MAX)),
        }))
    }

    fn encode(respondent: Option<&Self>) -> Bytes {
        let mut out = vec![FORMAT, respondent.is_some().into()];
        if let Some(respondent) = respondent {
            out.put_u64(respondent.node.get());
            out.put_u8(respondent.has_data.into());
            out.put_u8(respondent.founding.is_some().into());
            out.put_u64(respondent.founding.map_or(0, FoundingId::get));
            out.put_u32(respondent.recovery.len() as u32);
            out.put_slice(&respondent.recovery);
            out.put_u32(respondent.inventory_bytes);
            out.put_slice(&respondent.piece);
        }
        out.into()
    }

    fn decode(body: Bytes) -> Result<Option<Self>, DecodeError> {
        const WHAT: &str = "the response to an inquiry";
        let mut reader = Reader::new(body);
        reader.version()?;
        if !reader.bool(WHAT)? {
            return Ok(None);
        }
        let (node, has_data) = (NodeId::new(reader.u64(WHAT)?), reader.bool(WHAT)?);
        let (has_founding, founding) = (reader.bool(WHAT)?, reader.u64(WHAT)?);
        let recovery_bytes = reader.u32(WHAT)? as usize;
        Ok(Some(Self {
            node,
            has_data,
            founding: has_founding.then_some(FoundingId::new(founding)),
            recovery: reader.take(recovery_bytes, WHAT)?,
            inventory_bytes: reader.u32(WHAT)?,
            piece: reader.rest(),
        }))
    }
}
