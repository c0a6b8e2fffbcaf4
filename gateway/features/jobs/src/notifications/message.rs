//! The messages, in the format of AWS.
//!
//! `EventName` and `Key` beside the records are those of MinIO, which its webhooks rely on.

use bytes::Bytes;
use cairn_objects::settings::{ObjectEvent, encoded_key};
use cairn_objects::{Timestamp, VersionId};
use serde_json::{Value, json};

use super::notices::Notice;

impl Notice {
    /// Returns the version of the structure of the record, which depends on the event.
    fn version(&self) -> &'static str {
        match self.event.name().split_once(':') {
            Some(("ObjectTagging" | "ObjectAcl", _)) => "2.3",
            Some(("Replication", _)) => "2.2",
            _ => "2.1",
        }
    }

    /// Returns the message.
    #[must_use]
    pub(super) fn message(&self, region: &str) -> Bytes {
        let message = json!({
            "EventName": format!("s3:{}", self.event.name()),
            "Key": self.path(),
            "Records": [self.record(region)],
        });
        message.to_string().into()
    }

    /// Returns the record of the change.
    pub(super) fn record(&self, region: &str) -> Value {
        let change = &self.change;
        let key = String::from_utf8_lossy(&change.key);
        let name = change.bucket_name.as_str();
        let mut record = json!({
            "eventVersion": self.version(),
            "eventSource": "aws:s3",
            "awsRegion": region,
            "eventTime": Timestamp::from_millis(change.time_ms).to_iso8601(),
            "eventName": self.event.name(),
            "userIdentity": {"principalId": change.principal},
            // The change log does not have the address of the client.
            "requestParameters": {"sourceIPAddress": ""},
            // Nor the ID of the gateway. Strict readers expect the field.
            "responseElements": {"x-amz-request-id": change.request, "x-amz-id-2": ""},
            "s3": {
                "s3SchemaVersion": "1.0",
                "configurationId": self.rule,
                "bucket": {
                    "name": name,
                    "ownerIdentity": {"principalId": self.owner},
                    "arn": format!("arn:aws:s3:::{name}"),
                },
                "object": self.object(&key),
            },
        });
        if self.event == ObjectEvent::Moved {
            let class = change.storage_class.as_str();
            let data = json!({"transitionEventData": {"destinationStorageClass": class}});
            record
                .as_object_mut()
                .map(|record| record.insert("lifecycleEventData".to_owned(), data));
        }
        if self.event.name().starts_with("Replication:") {
            let data = json!({"replicationRuleId": change.name});
            record
                .as_object_mut()
                .map(|record| record.insert("replicationEventData".to_owned(), data));
        }
        record
    }

    fn object(&self, key: &str) -> Value {
        let change = &self.change;
        // Positions have a fixed length, so they can be compared as text.
        let sequencer = hex::encode_upper(&change.position);
        let mut fields: Vec<(&str, Value)> = vec![
            ("key", encoded_key(key).into()),
            ("sequencer", sequencer.into()),
        ];
        if change.versioned {
            let version = VersionId::of_row(true, &change.version);
            fields.push(("versionId", version.to_string().into()));
        }
        let is_removed = matches!(
            self.event,
            ObjectEvent::Deleted
                | ObjectEvent::MarkerCreated
                | ObjectEvent::Expired
                | ObjectEvent::ExpiredMarker
        );
        if !is_removed {
            fields.push(("size", change.length.into()));
            fields.push(("eTag", change.etag.as_str().into()));
        }
        let fields = fields.into_iter();
        fields
            .map(|(name, value)| (name.to_owned(), value))
            .collect()
    }
}

/// Returns the message that a target gets when a bucket begins to use it.
#[must_use]
pub(super) fn test_message(bucket: &str, request: &str, now_ms: u64) -> Bytes {
    let message = json!({
        "Service": "Amazon S3",
        "Event": "s3:TestEvent",
        "Time": Timestamp::from_millis(now_ms).to_iso8601(),
        "Bucket": bucket,
        "RequestId": request,
        "HostId": "",
    });
    message.to_string().into()
}

#[cfg(test)]
mod tests {
    use cairn_model::RowVersion;
    use cairn_wire::metadata::ChangeRecord;

    use super::*;

    fn notice(event: ObjectEvent) -> Notice {
        let version = RowVersion {
            generation: 1,
            sequence: 0xabc,
            ordinal: 2,
        };
        let version = Bytes::copy_from_slice(&version.to_bytes());
        Notice {
            change: ChangeRecord {
                position: version.clone(),
                time_ms: 1_795_000_000_123,
                bucket_name: "photos".to_owned(),
                key: "a b/ü.jpg".into(),
                version,
                versioned: true,
                length: 7,
                etag: "e".to_owned(),
                principal: "arn:aws:iam::000000000001:root".to_owned(),
                request: "R".to_owned(),
                ..ChangeRecord::default()
            },
            event,
            rule: "rule-1".to_owned(),
            owner: "alice".to_owned(),
            before: Bytes::new(),
        }
    }

    #[test]
    fn a_message_has_the_fields_of_aws_and_minio() {
        let message = notice(ObjectEvent::Put).message("us-east-1");
        let message: Value = serde_json::from_slice(&message).unwrap();
        let expected = json!({
            "EventName": "s3:ObjectCreated:Put",
            "Key": "photos/a b/ü.jpg",
            "Records": [{
                "eventVersion": "2.1",
                "eventSource": "aws:s3",
                "awsRegion": "us-east-1",
                "eventTime": "2026-11-18T11:06:40.123Z",
                "eventName": "ObjectCreated:Put",
                "userIdentity": {"principalId": "arn:aws:iam::000000000001:root"},
                "requestParameters": {"sourceIPAddress": ""},
                "responseElements": {"x-amz-request-id": "R", "x-amz-id-2": ""},
                "s3": {
                    "s3SchemaVersion": "1.0",
                    "configurationId": "rule-1",
                    "bucket": {
                        "name": "photos",
                        "ownerIdentity": {"principalId": "alice"},
                        "arn": "arn:aws:s3:::photos",
                    },
                    "object": {
                        "key": "a+b/%C3%BC.jpg",
                        "size": 7,
                        "eTag": "e",
                        "versionId": "00010000000000000abc0002",
                        "sequencer": "00010000000000000ABC0002",
                    },
                },
            }],
        });
        assert_eq!(message, expected);
    }

    #[test]
    fn records_about_tags_and_lists_have_a_newer_version() {
        for (event, version) in [
            (ObjectEvent::Tagged, "2.3"),
            (ObjectEvent::AclPut, "2.3"),
            (ObjectEvent::Copied, "2.1"),
        ] {
            let message = notice(event).message("");
            let message: Value = serde_json::from_slice(&message).unwrap();
            assert_eq!(message["Records"][0]["eventVersion"], version);
        }
    }

    #[test]
    fn a_moved_object_names_its_new_class() {
        let mut notice = notice(ObjectEvent::Moved);
        notice.change.storage_class = "GLACIER".to_owned();
        let message: Value = serde_json::from_slice(&notice.message("")).unwrap();
        let record = &message["Records"][0];
        assert_eq!(record["eventName"], "LifecycleTransition");
        let class = &record["lifecycleEventData"]["transitionEventData"]["destinationStorageClass"];
        assert_eq!(class, "GLACIER");
    }

    #[test]
    fn a_deleted_object_has_neither_size_nor_etag() {
        let mut notice = notice(ObjectEvent::Deleted);
        notice.change.versioned = false;
        let message: Value = serde_json::from_slice(&notice.message("")).unwrap();
        let object = &message["Records"][0]["s3"]["object"];
        let fields: Vec<&String> = object.as_object().unwrap().keys().collect();
        assert_eq!(fields, ["key", "sequencer"]);
    }
}
