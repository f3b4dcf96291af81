//! The headers of the request for a message, apart from those with credentials.

use flotilla_client::admin::IdSuffix;
use flotilla_client::{ConsumerRecord, HeaderEncoding, MessageFormat};

use super::attributes::{MessageIds, rfc_3339};
use super::content_type::{CONTENT_TYPE, content_type};
use super::forwarding::is_forwarded;
use super::secret::Secret;
use super::signature::sign;
use super::{cloud_event, header_encoding};

/// The header that marks a test message.
const TEST: &str = "x-kb-test";

/// How a subscription writes its headers.
#[derive(Clone, Debug, Default)]
pub(super) struct HeaderRules {
    pub(super) format: MessageFormat,
    pub(super) encoding: HeaderEncoding,
    pub(super) signing_secrets: Vec<Secret>,
    /// Sent as they are. They include `Authorization`, unless it has an access token.
    pub(super) fixed: Vec<(String, Secret)>,
}

/// One attempt to deliver a message.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt<'a> {
    pub(super) record: &'a ConsumerRecord,
    pub(super) id_suffix: Option<IdSuffix>,
    /// From 1.
    pub(super) number: u32,
    pub(super) is_test: bool,
}

impl HeaderRules {
    pub(super) fn headers(&self, attempt: Attempt<'_>, now_s: i64) -> Vec<(String, Vec<u8>)> {
        let record = attempt.record;
        let ids = MessageIds::new(record, attempt.id_suffix);
        let text = |name: &str, value: String| (name.to_owned(), value.into_bytes());
        let mut headers = self.of_record(record);
        match self.format {
            MessageFormat::Plain => {
                headers.push((CONTENT_TYPE.to_owned(), content_type(record).to_vec()));
            }
            MessageFormat::CloudEvents => {
                headers.extend(cloud_event::headers(record, &ids.message))
            }
        }
        if !self.signing_secrets.is_empty() {
            let body = record.value.as_deref().unwrap_or_default();
            let signature = sign(&self.signing_secrets, &ids.webhook, now_s, body);
            headers.push(text("webhook-signature", signature));
        }
        headers.extend([
            ("x-kb-messageid".to_owned(), ids.message.to_vec()),
            text("x-kb-publishtime", rfc_3339(record.timestamp)),
            text("x-kb-topic", record.topic.to_string()),
            text("x-kb-partition", record.partition.to_string()),
            text("x-kb-offset", record.offset.to_string()),
            text("x-kb-attempt", attempt.number.to_string()),
            text("webhook-id", ids.webhook),
            text("webhook-timestamp", now_s.to_string()),
        ]);
        if attempt.is_test {
            headers.push(text(TEST, "true".to_owned()));
        }
        if record.value.is_none() {
            headers.push(text("x-kb-tombstone", "true".to_owned()));
        }
        if let Some(key) = &record.key {
            headers.push(("x-kb-key".to_owned(), key.to_vec()));
        }
        header_encoding::encode(&mut headers, self.encoding);
        let fixed = self.fixed.iter();
        headers.extend(fixed.map(|(name, value)| text(name, value.reveal().to_owned())));
        headers
    }

    /// The headers of the record that are passed on unchanged.
    fn of_record(&self, record: &ConsumerRecord) -> Vec<(String, Vec<u8>)> {
        let is_event = self.format == MessageFormat::CloudEvents;
        let is_passed_on = |name: &str| {
            let is_rewritten = name.eq_ignore_ascii_case(CONTENT_TYPE)
                || (is_event && cloud_event::attribute_of(name).is_some());
            !is_rewritten && is_forwarded(name, self.fixed.iter().map(|(name, _)| name.as_str()))
        };
        let headers = record
            .headers
            .iter()
            .filter(|header| is_passed_on(&header.key));
        headers
            .map(|header| {
                let value = header.value.as_deref().unwrap_or_default();
                (header.key.clone(), value.to_vec())
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use flotilla_client::{Header, Offset, PartitionIndex, Timestamp, TopicId, TopicName};

    use super::*;

    const FORM: &str = "application/x-www-form-urlencoded";

    fn record(body: &str, headers: &[(&str, &str)]) -> ConsumerRecord {
        let headers = headers.iter().map(|(key, value)| Header {
            key: (*key).to_owned(),
            value: Some((*value).to_owned().into()),
        });
        ConsumerRecord {
            topic: TopicName::parse("orders.v1").unwrap(),
            partition: PartitionIndex::new(2),
            offset: Offset::new(7),
            timestamp: Timestamp::from_millis(1_700_000_000_123),
            key: None,
            value: Some(body.to_owned().into()),
            headers: headers.collect(),
        }
    }

    /// No name occurs twice.
    fn sent(
        rules: &HeaderRules,
        record: &ConsumerRecord,
        id_suffix: Option<IdSuffix>,
    ) -> BTreeMap<String, String> {
        let attempt = Attempt {
            record,
            id_suffix,
            number: 3,
            is_test: false,
        };
        let mut sent = BTreeMap::new();
        for (name, value) in rules.headers(attempt, 0) {
            let value = String::from_utf8(value).unwrap();
            assert_eq!(
                sent.insert(name.to_ascii_lowercase(), value),
                None,
                "{name}"
            );
        }
        sent
    }

    #[test]
    fn headers_contain_the_id_and_metadata_of_the_message() {
        let (rules, record) = (
            HeaderRules::default(),
            record("{}", &[("traceparent", "00-1")]),
        );
        let suffix = IdSuffix::new(TopicId::new(0xabc), Timestamp::from_millis(0x1f), 0);
        let headers = sent(&rules, &record, Some(suffix));
        for (name, value) in [
            ("x-kb-messageid", "orders.v1/2/7/abc-1f"),
            ("x-kb-publishtime", "2023-11-14T22:13:20.123Z"),
            ("x-kb-attempt", "3"),
            ("webhook-id", "orders_v1_2_7_abc-1f"),
            ("traceparent", "00-1"),
        ] {
            assert_eq!(headers[name], value);
        }
        let former = sent(&rules, &record, None);
        assert_eq!(former["x-kb-messageid"], "orders.v1/2/7");
        assert_eq!(former["webhook-id"], "orders_v1_2_7");
    }

    #[test]
    fn only_json_without_a_chosen_type_is_relabelled() {
        let cases: [(&str, &[&str], &str); 11] = [
            (r#"{"a":1}"#, &[FORM], "application/json"),
            (" [1]\n", &["text/plain;charset=UTF-8"], "application/json"),
            (" {}", &[], "application/json"),
            ("{}", &[""], "application/json"),
            ("{}", &["text/plain"], "text/plain"),
            (
                "{}",
                &["text/plain; charset=utf-8"],
                "text/plain; charset=utf-8",
            ),
            ("{}", &["text/xml", FORM], "text/xml"),
            ("a=1&b=2", &[FORM], FORM),
            ("17", &[FORM], FORM),
            (r#"{"a":1"#, &[FORM], FORM),
            ("[INFO] a log line", &[], "application/octet-stream"),
        ];
        for (body, given, expected) in cases {
            let given: Vec<_> = given.iter().map(|value| ("Content-Type", *value)).collect();
            let headers = sent(&HeaderRules::default(), &record(body, &given), None);
            assert_eq!(headers["content-type"], expected, "{body} {given:?}");
        }
    }

    #[test]
    fn records_cannot_set_headers_of_the_sender() {
        let rules = HeaderRules {
            fixed: vec![("X-Api-Key".to_owned(), Secret::from("key"))],
            ..HeaderRules::default()
        };
        let forged = "Host X-KB-Attempt x_kb_key Webhook-Signature Authorization Transfer-Encoding Cookie Forwarded \
                      X-Forwarded-User X_Forwarded_For X-Real-IP Proxy x-api-key x_api_key";
        let mut given: Vec<_> = forged.split(' ').map(|name| (name, "forged")).collect();
        given.extend([("message-id", "order-1"), ("message_id", "own")]);
        let headers = sent(&rules, &record("", &given), None);
        assert!(
            headers.values().all(|value| value != "forged"),
            "{headers:?}"
        );
        for (name, value) in [
            ("x-kb-messageid", "order-1"),
            ("message_id", "own"),
            ("x-api-key", "key"),
        ] {
            assert_eq!(headers[name], value);
        }
    }
}
