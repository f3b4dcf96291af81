//! ListConfigResources: the things that have settings, as far as the caller may describe them.

use flotilla_client::Client;
use flotilla_local::AclTarget;
use flotilla_types::kafka_acl::AclOperation;

use super::group_settings::{self, GROUP};
use crate::codec::errors::KafkaError;
use crate::codec::reader::Reader;
use crate::codec::writer::Writer;
use crate::handlers::acl_checks;
use crate::handlers::cluster::Brokers;
use crate::handlers::configs::{BROKER, TOPIC};
use crate::handlers::repeats::distinct;
use crate::handlers::response_error::{ResponseError, code_of};
use crate::handlers::{Call, Handled};

/// Kinds of which there are none here.
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;

pub(super) async fn list(
    call: &Call,
    client: &Client,
    request: &mut Reader,
    response: &mut Writer,
) -> Handled {
    let mut kinds = match call.version {
        0 => vec![CLIENT_METRICS],
        _ => distinct(request.array(Reader::i8)?),
    };
    if kinds.is_empty() {
        kinds = vec![TOPIC, BROKER, GROUP];
    }
    let resources = find(call, client, kinds).await;
    response.throttle_time();
    response.i16(code_of(&resources));
    response.array(resources.unwrap_or_default(), |response, (name, kind)| {
        response.string(&name);
        if call.version >= 1 {
            response.i8(kind);
        }
        response.end();
    });
    response.end();
    Ok(())
}

async fn find(
    call: &Call,
    client: &Client,
    kinds: Vec<i8>,
) -> Result<Vec<(String, i8)>, ResponseError> {
    acl_checks::require(call, AclOperation::DescribeConfigs, AclTarget::Cluster)?;
    let mut resources = Vec::new();
    for kind in kinds {
        let names: Vec<String> = match kind {
            TOPIC => {
                let topics = client.admin().list_topics().await?;
                topics.iter().map(|topic| topic.name.to_string()).collect()
            }
            BROKER => {
                let brokers = Brokers::read(call, client).await?.brokers;
                brokers.iter().map(|broker| broker.id.to_string()).collect()
            }
            GROUP => group_settings::configured_groups(client).await?,
            BROKER_LOGGER | CLIENT_METRICS => Vec::new(),
            _ => {
                return Err(ResponseError::new(
                    KafkaError::UNSUPPORTED_VERSION,
                    "unknown kind of resource",
                ));
            }
        };
        resources.extend(names.into_iter().map(|name| (name, kind)));
    }
    Ok(resources)
}
