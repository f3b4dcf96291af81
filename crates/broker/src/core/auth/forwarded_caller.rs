//! The caller identity that nodes forward with a call.
//!
//! Only the peer port trusts it. The client port ignores these headers.

use flotilla_protocol::ApiError;
use flotilla_protocol::internal::v1::Caller;
use flotilla_types::kafka_acl::{AclPurpose, CallContext};
use flotilla_types::{ErrorCode, Principal, PrincipalKind, Timestamp};
use tonic::metadata::{MetadataMap, MetadataValue};

use super::valid_until::ValidUntil;

const CALLER: &str = "flotilla-caller-bin";
/// The number of times that the call was forwarded.
pub(crate) const HOPS: &str = "flotilla-hops";

/// Adds the caller to a request to another node. Nothing is added if the caller is this node itself.
pub(crate) fn write(caller: &Principal, valid_until: ValidUntil, headers: &mut MetadataMap) {
    if caller.kind() == PrincipalKind::Node {
        return;
    }
    let claims = caller.claims();
    let message = Caller {
        principal: caller.to_string(),
        scopes: caller.scopes().map(str::to_owned).collect(),
        claims: claims
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect(),
        valid_until_ms: valid_until.end().map(Timestamp::as_millis),
        address: caller.context().map(|context| context.address.to_string()),
        acl_purpose: caller
            .context()
            .map_or(0, |context| context.purpose.code().into()),
    };
    headers.insert_bin(CALLER, MetadataValue::from_bytes(&message.to_bytes()));
}

/// Reads the caller that another node has specified.
pub(crate) fn read(headers: &MetadataMap) -> Result<(Principal, ValidUntil), ApiError> {
    let Some(value) = headers.get_bin(CALLER) else {
        return Ok((Principal::node(), ValidUntil::FOREVER));
    };
    let refuse = || ApiError::new(ErrorCode::InvalidArgument, "invalid caller metadata");
    let bytes = value.to_bytes().map_err(|_| refuse())?;
    let message = Caller::from_bytes(&bytes).ok_or_else(refuse)?;
    let principal = Principal::parse(&message.principal).map_err(|_| refuse())?;
    let end = message.valid_until_ms.map(Timestamp::from_millis);
    let valid_until = end.map_or(ValidUntil::FOREVER, ValidUntil::at);
    let principal = principal.with_facts(message.scopes, message.claims);
    let Some(address) = message.address else {
        return Ok((principal, valid_until));
    };
    let purpose = i8::try_from(message.acl_purpose).map_err(|_| refuse())?;
    // A later release may have further purposes.
    let purpose = AclPurpose::with_code(purpose).unwrap_or(AclPurpose::Plain);
    let context = CallContext::new(address.parse().map_err(|_| refuse())?, purpose);
    Ok((principal.in_context(context), valid_until))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forwarded_caller_round_trips() {
        let caller = Principal::parse("token:weather").unwrap();
        let claims = [("client_id".to_owned(), "weather".to_owned())];
        let caller = caller.with_facts(["publish".to_owned()], claims);
        let mut headers = MetadataMap::new();
        for end in [
            ValidUntil::FOREVER,
            ValidUntil::at(Timestamp::from_millis(7)),
        ] {
            write(&caller, end, &mut headers);
            assert_eq!(read(&headers).unwrap(), (caller.clone(), end));
        }
    }

    #[test]
    fn missing_caller_header_means_node() {
        let mut headers = MetadataMap::new();
        write(&Principal::node(), ValidUntil::FOREVER, &mut headers);
        assert!(headers.is_empty());
        assert_eq!(read(&headers).unwrap().0, Principal::node());
    }

    #[test]
    fn malformed_caller_header_is_refused() {
        let mut headers = MetadataMap::new();
        headers.insert_bin(CALLER, MetadataValue::from_bytes(b"\xff\xff"));
        assert!(read(&headers).is_err());
        headers.insert_bin(CALLER, MetadataValue::from_bytes(b""));
        assert!(read(&headers).is_err(), "an empty caller is not the node");
    }
}
