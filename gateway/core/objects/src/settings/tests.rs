use std::collections::BTreeSet;

use super::*;

/// A document in JSON, with a value for every field.
pub(super) struct Json(pub(super) serde_json::Value);

impl Document for Json {
    fn read<T: DeserializeOwned>(&self, _root: &str) -> Result<T, S3Error> {
        serde_json::from_value(self.0.clone()).map_err(malformed)
    }
}

fn inventories() -> serde_json::Value {
    serde_json::json!({"Inventory": [{"StoredMs": 1, "Configuration": {
        "Destination": {"S3BucketDestination": {
            "AccountId": "000000000002", "Bucket": "arn:aws:s3:::reports", "Encryption": {"SSE-S3": {}},
            "Format": "CSV", "Prefix": "a",
        }},
        "Filter": {"Prefix": "b/"}, "Id": "c", "IncludedObjectVersions": "All", "IsEnabled": "true",
        "OptionalFields": {"Field": ["Size", "ETag"]}, "Schedule": {"Frequency": "Daily"},
    }}]})
}

fn logging() -> serde_json::Value {
    serde_json::json!({"LoggingEnabled": {
        "TargetBucket": "logs", "TargetPrefix": "photos/",
        "TargetGrants": {"Grant": [
            {"Grantee": {"@type": "CanonicalUser", "ID": "a"}, "Permission": "READ"},
        ]},
        "TargetObjectKeyFormat": {"PartitionedPrefix": {"PartitionDateSource": "DeliveryTime"}},
    }})
}

fn example(kind: Kind) -> serde_json::Value {
    match kind {
        Kind::Cors => serde_json::json!({"CORSRule": [{
            "ID": "a", "AllowedHeader": ["*"], "AllowedMethod": ["GET"], "AllowedOrigin": ["*"],
            "ExposeHeader": ["ETag"], "MaxAgeSeconds": "7",
        }]}),
        Kind::Tagging => serde_json::json!({"TagSet": {"Tag": [{"Key": "a", "Value": " b "}]}}),
        Kind::OwnershipControls => {
            serde_json::json!({"Rule": {"ObjectOwnership": "BucketOwnerEnforced"}})
        }
        Kind::PublicAccessBlock => serde_json::json!({
            "BlockPublicAcls": "true", "IgnorePublicAcls": "false",
            "BlockPublicPolicy": "true", "RestrictPublicBuckets": "false",
        }),
        Kind::BucketPolicy => serde_json::json!({"Policy": "{}"}),
        Kind::BucketAcl => serde_json::json!({"Grant": [
            {"ID": "a", "Permission": "READ"}, {"URI": "b", "Permission": "WRITE"},
        ]}),
        Kind::Website => serde_json::json!({
            "IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "error.html"},
            "RoutingRules": {"RoutingRule": [{
                "Condition": {"KeyPrefixEquals": "a", "HttpErrorCodeReturnedEquals": "404"},
                "Redirect": {"HostName": "b.example", "HttpRedirectCode": "307", "Protocol": "https", "ReplaceKeyWith": ""},
            }, {"Redirect": {"ReplaceKeyPrefixWith": ""}}]},
        }),
        Kind::Notification => serde_json::json!({
            "CloudFunctionConfiguration": [{"Id": "a", "CloudFunction": "b", "Event": ["s3:ObjectTagging:*"]}],
            "QueueConfiguration": [{
                "Id": "b", "Queue": "c", "Event": ["s3:ObjectCreated:Put", "s3:ObjectCreated:Copy"],
                "Filter": {"S3Key": {"FilterRule": [{"Name": "Prefix", "Value": " a/"}]}},
            }],
            "TopicConfiguration": [{"Id": "c", "Topic": "d", "Event": ["s3:ObjectRemoved:*"]}],
        }),
        Kind::Lifecycle => serde_json::json!({"Rule": [{
            "ID": "a", "Status": "Enabled",
            "Filter": {"And": {
                "Prefix": "b", "Tag": [{"Key": "c", "Value": "d"}], "ObjectSizeGreaterThan": "1",
                "ObjectSizeLessThan": "9",
            }},
            "Expiration": {"Date": "2030-01-01T00:00:00Z"},
            "Transition": [{"Date": "2029-01-01T00:00:00Z", "StorageClass": "GLACIER"}],
            "NoncurrentVersionExpiration": {"NoncurrentDays": "9", "NewerNoncurrentVersions": "2"},
            "NoncurrentVersionTransition": [{"NoncurrentDays": "8", "StorageClass": "GLACIER"}],
        }, {
            "ID": "b", "Status": "Disabled", "Filter": {},
            "Expiration": {"ExpiredObjectDeleteMarker": "true"},
            "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": "1"},
        }]}),
        Kind::DefaultStorageClass => {
            serde_json::json!({"DefaultStorageClass": "INTELLIGENT_TIERING"})
        }
        Kind::Inventories => inventories(),
        Kind::BucketLogging => logging(),
        Kind::Replication => replication::tests::complete(),
        Kind::ImportSource => serde_json::json!({"Job": "import-1", "Versioning": "None"}),
        Kind::BucketEncryption => serde_json::json!({"Rule": {
            "ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "aws:kms", "KMSMasterKeyID": "a"},
            "BucketKeyEnabled": "true", "BlockedEncryptionTypes": {"EncryptionType": ["SSE-C"]},
        }}),
    }
}

#[test]
fn a_stored_setting_is_read_again() {
    let mut settings = Settings::default();
    for kind in Kind::ALL {
        assert_eq!(settings.get(*kind), None);
        let json = example(*kind);
        let setting = kind.read(&Json(json.clone())).unwrap();
        assert_eq!(setting.kind(), *kind);
        assert_eq!(setting.to_json().unwrap(), json);
        settings
            .add(kind.number(), json.to_string().as_bytes())
            .unwrap();
        assert_eq!(settings.get(*kind), Some(setting));
    }
}

#[test]
fn a_field_or_kind_of_a_newer_build_is_refused() {
    let mut settings = Settings::default();
    for kind in Kind::ALL {
        let mut json = example(*kind);
        json["Newer"] = "1".into();
        let refused = settings.add(kind.number(), json.to_string().as_bytes());
        let refused = refused.unwrap_err().to_string();
        assert!(refused.contains("unknown field `Newer`"), "{refused}");
        assert!(kind.read(&Json(json)).is_err());
    }
    assert!(settings.add(99, b"{}").is_err());
    assert_eq!(settings, Settings::default());
}

#[test]
fn numbers_and_parameters_are_unique() {
    let numbers: BTreeSet<u32> = Kind::ALL.iter().map(|kind| kind.number()).collect();
    let parameters: BTreeSet<&str> = Kind::ALL.iter().map(|kind| kind.parameter()).collect();
    assert_eq!(numbers.len(), Kind::ALL.len());
    assert_eq!(parameters.len(), Kind::ALL.len());
    let most = u32::try_from(cairn_model::limits::BUCKET_SETTINGS_MAX).unwrap();
    assert!(numbers.iter().all(|number| (1..=most).contains(number)));
}

#[test]
fn flags_and_ownership_are_forgiving_about_case_and_blanks() {
    let block = serde_json::json!({"BlockPublicAcls": "\n TRUE ", "IgnorePublicAcls": "0"});
    let read = Kind::PublicAccessBlock.read(&Json(block)).unwrap();
    let json = read.to_json().unwrap();
    assert_eq!(json["BlockPublicAcls"], "true");
    assert_eq!(json["RestrictPublicBuckets"], "false");
    let yes = serde_json::json!({"BlockPublicAcls": "yes"});
    assert!(Kind::PublicAccessBlock.read(&Json(yes)).is_err());
    for (value, accepted) in [
        (" ObjectWriter\r\n", true),
        ("objectwriter", false),
        ("", false),
    ] {
        let controls = serde_json::json!({"Rule": {"ObjectOwnership": value}});
        let read = Kind::OwnershipControls.read(&Json(controls));
        assert_eq!(read.is_ok(), accepted, "{value:?}");
    }
}
