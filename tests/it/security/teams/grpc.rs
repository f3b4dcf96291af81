//! Makes any gRPC call from its name and a request in the text format of Protocol Buffers.

use bytes::{Buf, BufMut, Bytes};
use flotilla_protocol::v1;
use prost::Message;
use protox::prost_reflect::{DescriptorPool, DynamicMessage};
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Request, Status};

const PACKAGE: &str = "flotilla.v1";

pub(super) struct Grpc {
    channel: Channel,
    descriptors: DescriptorPool,
}

/// Passes messages on as they are.
struct Encoded;

impl Grpc {
    pub(super) fn new(channel: Channel) -> Self {
        let descriptors = DescriptorPool::decode(v1::FILE_DESCRIPTOR_SET).unwrap();
        Self {
            channel,
            descriptors,
        }
    }

    /// All calls that a node serves, as `Service/Method`.
    pub(super) fn calls(&self) -> Vec<String> {
        let mut calls = Vec::new();
        for service in self.descriptors.services() {
            // Instances of services implement it.
            if service.package_name() == PACKAGE && service.name() != "DirectCalls" {
                let methods = service.methods();
                calls.extend(methods.map(|method| format!("{}/{}", service.name(), method.name())));
            }
        }
        calls
    }

    /// The first response, in the text format. ` | ` separates the messages of a stream.
    pub(super) async fn call(
        &self,
        key: Option<&str>,
        call: &str,
        request: &str,
    ) -> Result<String, Status> {
        let (service, method) = call.split_once('/').unwrap();
        let service = self
            .descriptors
            .get_service_by_name(&format!("{PACKAGE}.{service}"))
            .unwrap();
        let method = service.methods().find(|one| one.name() == method).unwrap();
        let messages = request.split(" | ").map(|text| {
            let message = DynamicMessage::parse_text_format(method.input(), text);
            Bytes::from(
                message
                    .unwrap_or_else(|error| panic!("{call}: {error}"))
                    .encode_to_vec(),
            )
        });
        let mut request = Request::new(futures::stream::iter(messages.collect::<Vec<_>>()));
        if let Some(key) = key {
            let value = format!("Bearer {key}").parse().unwrap();
            request.metadata_mut().insert("authorization", value);
        }
        let mut client = tonic::client::Grpc::new(self.channel.clone());
        client.ready().await.unwrap();
        let path = format!("/{PACKAGE}.{call}").parse().unwrap();
        let mut responses = client.streaming(request, path, Encoded).await?.into_inner();
        let first = responses.message().await?.unwrap_or_default();
        Ok(DynamicMessage::decode(method.output(), first)
            .unwrap()
            .to_text_format())
    }
}

impl Codec for Encoded {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self
    }

    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put_slice(&message);
        Ok(())
    }
}

impl Decoder for Encoded {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
