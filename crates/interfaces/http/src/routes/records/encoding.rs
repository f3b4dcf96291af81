//! `encode=true`: published JSON is encoded with the subjects of the topic.

use flotilla_client::internal::compute_share;
use flotilla_client::{Client, ErrorCode, Publication, TopicName};
use flotilla_codec::{EncoderError, RecordEncoder};
use flotilla_compute::Share;
use flotilla_types::ErrorChain;
use serde::Deserialize;
use utoipa::IntoParams;

use crate::problem::Problem;

/// These routes have always ignored unknown parameters.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct EncodeQuery {
    /// Values are JSON, and are encoded with the latest version of the subject `TOPIC-value`. Keys are encoded if the subject
    /// `TOPIC-key` exists.
    encode: Option<bool>,
    /// With `encode`: the full name of the Protobuf message of the values. By default the first one.
    message: Option<String>,
}

impl EncodeQuery {
    /// For a route that cannot encode. It would store the JSON as it is.
    pub(crate) fn refuse(&self) -> Result<(), Problem> {
        if self.encode == Some(true) {
            return Err(Problem::invalid(
                "transactions and scheduled messages are not encoded: remove encode, and send the encoded bytes",
            ));
        }
        Ok(())
    }
}

/// Does nothing unless the request has asked for it.
pub(super) struct Encoding(Option<(RecordEncoder, Share)>);

impl Encoding {
    pub(super) async fn prepare(
        query: &EncodeQuery,
        client: &Client,
        topic: &TopicName,
    ) -> Result<Self, Problem> {
        if query.encode != Some(true) {
            return Ok(Self(None));
        }
        match RecordEncoder::for_topic(client, topic, query.message.as_deref()).await {
            Ok(encoder) => Ok(Self(Some((encoder, compute_share(client))))),
            Err(EncoderError::Subject(error)) => Err(error.into()),
            Err(error) => Err(Problem::of_code(error.code(), error.to_string())),
        }
    }

    pub(super) const fn is_on(&self) -> bool {
        self.0.is_some()
    }

    pub(super) async fn apply(&self, mut publication: Publication) -> Result<Publication, Problem> {
        let Some((encoder, share)) = &self.0 else {
            return Ok(publication);
        };
        // It describes the JSON, and receivers of the stored bytes would trust it.
        publication
            .record
            .headers
            .retain(|header| !header.key.eq_ignore_ascii_case("content-type"));
        let encoder = encoder.clone();
        let encoded = flotilla_compute::run(share, move || {
            encoder
                .encode(&mut publication.record)
                .map(|()| publication)
        });
        encoded.await?.map_err(|error| {
            Problem::of_code(ErrorCode::RecordInvalid, ErrorChain(&error).to_string())
        })
    }
}
