//! Events for clients of MinIO that listen. Their records are those of notifications, with the differences that MinIO has:
//!
//! | | notifications | here |
//! |---|---|---|
//! | name of the event | `ObjectCreated:Put` | `s3:ObjectCreated:Put` |
//! | keys | URL-encoded: `a+b/c` | as they are: `a b/c` |
//! | buckets | | `s3:BucketCreated:*`, `s3:BucketRemoved:*` |

use bytes::Bytes;
use cairn_objects::Timestamp;
use cairn_service::notifications::event_of;
use cairn_wire::metadata::{ChangeEvent, ChangeRecord};
use serde_json::{Value, json};

use super::notices::Notice;

/// An event with its record.
#[derive(Clone, Debug, PartialEq)]
pub struct Listened {
    /// The name, such as `s3:ObjectCreated:Put`.
    pub name: String,
    /// The record.
    pub record: Value,
}

impl Listened {
    /// Returns the event of a change. MinIO has none for the settings of buckets, and for nodes and disks.
    #[must_use]
    pub fn of(change: &ChangeRecord, region: &str) -> Option<Self> {
        let (name, mut record) = match event_of(change.event()) {
            Some(event) => {
                let notice = Notice {
                    change: change.clone(),
                    event,
                    rule: "Config".to_owned(),
                    owner: String::new(),
                    before: Bytes::new(),
                };
                (format!("s3:{}", event.name()), notice.record(region))
            }
            None => (
                bucket_event(change.event())?.to_owned(),
                of_bucket(change, region),
            ),
        };
        if let Some(members) = record.as_object_mut() {
            members.insert("eventName".to_owned(), json!(name));
        }
        if let Some(key) = record.pointer_mut("/s3/object/key") {
            *key = json!(String::from_utf8_lossy(&change.key));
        }
        Some(Self { name, record })
    }
}

fn bucket_event(event: ChangeEvent) -> Option<&'static str> {
    match event {
        ChangeEvent::BucketCreated => Some("s3:BucketCreated:*"),
        ChangeEvent::BucketDeleted => Some("s3:BucketRemoved:*"),
        _ => None,
    }
}

fn of_bucket(change: &ChangeRecord, region: &str) -> Value {
    let name = change.bucket_name.as_str();
    json!({
        "eventVersion": "2.0",
        "eventSource": "aws:s3",
        "awsRegion": region,
        "eventTime": Timestamp::from_millis(change.time_ms).to_iso8601(),
        "userIdentity": {"principalId": change.principal},
        "s3": {
            "s3SchemaVersion": "1.0",
            "configurationId": "Config",
            "bucket": {
                "name": name,
                "ownerIdentity": {"principalId": ""},
                "arn": format!("arn:aws:s3:::{name}"),
            },
            "object": {"key": "", "sequencer": hex::encode_upper(&change.position)},
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(event: ChangeEvent, key: &'static str) -> Option<Listened> {
        let change = ChangeRecord {
            event: event.into(),
            bucket_name: "photos".to_owned(),
            key: key.into(),
            length: 7,
            ..ChangeRecord::default()
        };
        Listened::of(&change, "us-east-1")
    }

    #[test]
    fn records_have_the_names_and_keys_of_minio() {
        let put = event(ChangeEvent::ObjectPut, "a b/c.jpg").unwrap();
        assert_eq!(put.name, "s3:ObjectCreated:Put");
        assert_eq!(put.record["eventName"], "s3:ObjectCreated:Put");
        assert_eq!(put.record["s3"]["object"]["key"], "a b/c.jpg");
        assert_eq!(put.record["s3"]["object"]["size"], 7);
        let created = event(ChangeEvent::BucketCreated, "").unwrap();
        assert_eq!(created.record["eventName"], "s3:BucketCreated:*");
        assert_eq!(created.record["s3"]["bucket"]["name"], "photos");
        assert_eq!(event(ChangeEvent::DiskLost, ""), None);
    }
}
