//! The part of the RabbitMQ stream protocol that the comparison needs, in the version of Debian's 3.10.
//!
//! ```text
//!   frame     size:u32  key:u16  version:u16  rest
//!   response  size:u32  0x8000|key:u16  version:u16  correlation:u32  code:u16  rest
//! ```

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BufMut, BytesMut};

use super::wire::Wire;

const VERSION: u16 = 1;
const RESPONSE: u16 = 0x8000;
const OK: u16 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u16)]
pub(super) enum Key {
    DeclarePublisher = 0x01,
    Publish = 0x02,
    PublishConfirm = 0x03,
    PublishError = 0x04,
    Subscribe = 0x07,
    Deliver = 0x08,
    Credit = 0x09,
    Create = 0x0d,
    Delete = 0x0e,
    Metadata = 0x0f,
    PeerProperties = 0x11,
    SaslHandshake = 0x12,
    SaslAuthenticate = 0x13,
    Tune = 0x14,
    Open = 0x15,
}

/// An authenticated connection to one node.
pub(super) struct Connection {
    wire: Wire,
}

impl Connection {
    pub(super) async fn open(port: u16) -> Result<Self> {
        const USER: &[u8] = b"\0guest\0guest";
        let wire = Wire::connect(port).await?;
        let mut connection = Self { wire };
        connection
            .call(Key::PeerProperties, |body| body.put_u32(0))
            .await?;
        connection.call(Key::SaslHandshake, |_| {}).await?;
        let authenticate = |body: &mut BytesMut| {
            put_string(body, "PLAIN");
            body.put_u32(USER.len() as u32);
            body.put_slice(USER);
        };
        connection.call(Key::SaslAuthenticate, authenticate).await?;
        // The server proposes a maximum frame size and a heartbeat interval. The client accepts the frame size and
        // disables heartbeats.
        let proposal = connection.next_frame(Key::Tune as u16).await?;
        let frame_bytes_max = (&proposal[..]).try_get_u32()?;
        connection.put_frame(Key::Tune, |body| {
            body.put_u32(frame_bytes_max);
            body.put_u32(0);
        });
        connection
            .call(Key::Open, |body| put_string(body, "/"))
            .await?;
        Ok(connection)
    }

    /// Sends a request and waits for the response. Returns the part after the response code, or an error if the
    /// request was refused.
    pub(super) async fn call(
        &mut self,
        key: Key,
        put_body: impl FnOnce(&mut BytesMut),
    ) -> Result<BytesMut> {
        const CORRELATION: u32 = 1;
        self.put_frame(key, |body| {
            body.put_u32(CORRELATION);
            put_body(body);
        });
        let mut response = self.next_frame(RESPONSE | key as u16).await?;
        ensure!(
            response.try_get_u32()? == CORRELATION,
            "the response is another's"
        );
        // The metadata response has a code per stream instead.
        if key != Key::Metadata {
            let code = response.try_get_u16()?;
            ensure!(code == OK, "{key:?} was refused with code {code}");
        }
        Ok(response)
    }

    /// Appends a frame to the output.
    pub(super) fn put_frame(&mut self, key: Key, put_body: impl FnOnce(&mut BytesMut)) {
        let output = self.wire.output();
        let start = output.len();
        output.put_u32(0);
        output.put_u16(key as u16);
        output.put_u16(VERSION);
        put_body(output);
        let bytes = (output.len() - start - 4) as u32;
        output[start..start + 4].copy_from_slice(&bytes.to_be_bytes());
    }

    pub(super) fn push(&mut self) -> Result<()> {
        self.wire.push()
    }

    pub(super) async fn relieve(&mut self) -> Result<()> {
        self.wire.relieve().await
    }

    /// Waits for input, and passes every complete frame to `on_frame`: its key, and the part after the version.
    pub(super) async fn receive(
        &mut self,
        mut on_frame: impl FnMut(u16, &[u8]) -> Result<()>,
    ) -> Result<()> {
        self.wire.receive().await?;
        while let Some((key, end)) = whole_frame(self.wire.input()) {
            on_frame(key, &self.wire.input()[8..end])?;
            self.wire.input().advance(end);
        }
        Ok(())
    }

    /// Waits for a frame with the given key and discards others. Only for connections without publishers and
    /// subscriptions.
    async fn next_frame(&mut self, wanted: u16) -> Result<BytesMut> {
        loop {
            if let Some((key, end)) = whole_frame(self.wire.input()) {
                let mut frame = self.wire.input().split_to(end);
                if key == wanted {
                    frame.advance(8);
                    return Ok(frame);
                }
                continue;
            }
            self.wire.push()?;
            self.wire.receive().await?;
        }
    }
}

/// Returns the key and the end of the first frame, if it is complete.
fn whole_frame(input: &[u8]) -> Option<(u16, usize)> {
    let mut head = input;
    let end = head.try_get_u32().ok()? as usize + 4;
    let key = head.try_get_u16().ok()?;
    (input.len() >= end).then_some((key, end))
}

pub(super) fn put_string(output: &mut BytesMut, text: &str) {
    output.put_u16(text.len() as u16);
    output.put_slice(text.as_bytes());
}

pub(super) fn put_arguments(output: &mut BytesMut, arguments: &[(&str, &str)]) {
    output.put_u32(arguments.len() as u32);
    for (key, value) in arguments {
        put_string(output, key);
        put_string(output, value);
    }
}

/// Nodes that host a stream.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct StreamLocation {
    pub(super) leader_port: u16,
    /// Number of replicas, not counting the leader.
    pub(super) replica_count: usize,
}

/// Parses the metadata response for one stream.
pub(super) fn parse_metadata(mut response: &[u8]) -> Result<StreamLocation> {
    let mut nodes = Vec::new();
    for _ in 0..response.try_get_u32()? {
        let reference = response.try_get_u16()?;
        skip_string(&mut response)?;
        nodes.push((reference, response.try_get_u32()?));
    }
    if response.try_get_u32()? != 1 {
        bail!("not one stream was asked for");
    }
    skip_string(&mut response)?;
    let code = response.try_get_u16()?;
    ensure!(code == OK, "the stream cannot be used, for code {code}");
    let leader = response.try_get_u16()?;
    let leader = nodes.iter().find(|(reference, _)| *reference == leader);
    let (_, port) = leader.context("the stream has no leader yet")?;
    Ok(StreamLocation {
        leader_port: u16::try_from(*port)?,
        replica_count: response.try_get_u32()? as usize,
    })
}

fn skip_string(input: &mut &[u8]) -> Result<()> {
    let bytes = input.try_get_u16()? as usize;
    ensure!(input.len() >= bytes, "a string ends early");
    input.advance(bytes);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_found_when_it_is_whole() {
        let frame = [0, 0, 0, 5, 0x80, 0x0d, 0, 1, 9, 7];
        assert_eq!(whole_frame(&frame), Some((0x800d, 9)));
        assert_eq!(whole_frame(&frame[..8]), None);
        assert_eq!(whole_frame(&[]), None);
    }

    #[test]
    fn metadata_names_the_leader() {
        let mut response = BytesMut::new();
        response.put_u32(2);
        for (reference, port) in [(0, 4_000), (1, 5_000)] {
            response.put_u16(reference);
            put_string(&mut response, "127.0.0.1");
            response.put_u32(port);
        }
        response.put_u32(1);
        put_string(&mut response, "log");
        response.put_u16(OK);
        response.put_u16(1);
        response.put_u32(2);
        let expected = StreamLocation {
            leader_port: 5_000,
            replica_count: 2,
        };
        assert_eq!(parse_metadata(&response).unwrap(), expected);
        assert!(parse_metadata(&response[..20]).is_err());
    }
}
