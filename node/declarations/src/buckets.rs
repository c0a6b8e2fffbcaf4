//! Creates the buckets that an option or the bootstrap file names, before the store takes requests.

pub mod anonymous;
mod entry;
mod rules;

use std::collections::BTreeSet;
use std::path::Path;

use cairn_dirs::identity::node_dir;
use cairn_dirs::layout::{self, INDEX, METADATA, SHARDS};
use cairn_host::Fatal;
use cairn_membership::startup_calls;
use cairn_model::typed;
use cairn_objects::BucketName;
use cairn_objects::settings::{BucketPolicy, Kind as SettingKind, Setting, Settings};
use cairn_rpc::MetadataService;
use cairn_service::settings::to_row;
use cairn_wire::metadata as wire;
use cairn_wire::metadata::answer::Answer as Kind;
use cairn_wire::metadata::entry::Command;
use cairn_wire::metadata::query::Query as Asked;
use cairn_wire::metadata::{GetBucket, Refusal};

pub use cairn_service::buckets::BucketDeclaration;
pub use entry::BucketEntry;
pub use rules::read_rules;

/// Reads the name of a bucket that a person has typed.
///
/// # Errors
/// A name that no bucket can have.
pub fn parse_name(text: &str) -> Result<BucketName, String> {
    let name = typed::trim(text);
    BucketName::parse(name).map_err(|_| {
        let rule = "a name has 3 to 63 lower-case letters, digits, hyphens and dots, begins and ends with a letter or digit, and is neither an IP address nor reserved, as cas is";
        format!("{name:?} is not a valid bucket name: {rule}")
    })
}

/// Removes the empty folders in a data directory that have the names of buckets, and returns these names. Scripts for
/// MinIO create buckets with `mkdir` before each start.
#[must_use]
pub fn take_folders(dir: &Path) -> Vec<BucketName> {
    const OWN: [&str; 5] = [INDEX, METADATA, SHARDS, node_dir::DIR, layout::TLS];
    // These folders are the empty buckets of a real MinIO. The start refuses its directory.
    if dir.join(cairn_dirs::identity::new_store::OF_MINIO).exists() {
        return Vec::new();
    }
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| BucketName::parse(entry.file_name().to_str()?).ok());
    names
        .filter(|name| !OWN.contains(&name.as_str()))
        .filter(|name| std::fs::remove_dir(dir.join(name.as_str())).is_ok())
        .collect()
}

/// Creates the missing buckets, after checking that the cluster accepts the settings of all of them.
pub async fn ensure(
    metadata: &dyn MetadataService,
    declared: &[BucketDeclaration],
) -> Result<(), Fatal> {
    if declared.is_empty() {
        return Ok(());
    }
    let cluster = startup_calls::cluster(metadata).await?;
    let mut defaults = cluster.extra.iter();
    let is_blocked = defaults.any(|one| one.name == BLOCK_PUBLIC_ACCESS && one.value == "true");
    let fail = |name: &str, why: &dyn std::fmt::Display| Fatal::new(format!("bucket {name}"), why);
    let (mut seen, mut missing) = (BTreeSet::new(), Vec::new());
    for bucket in declared {
        let name = bucket.name.as_str();
        // A store with full disks refuses the command even for an existing bucket, and must start.
        if seen.insert(name) && !exists(metadata, bucket, &cluster).await? {
            let create = bucket.creation(&cluster, is_blocked);
            missing.push((
                name,
                bucket.owner(),
                create.map_err(|why| fail(name, &why.message()))?,
            ));
        }
    }
    for (bucket, owner, create) in missing {
        let created = startup_calls::command_or(metadata, create, Refusal::LocalElsewhere).await;
        let reply = created.map_err(|error| fail(bucket, &error))?;
        if reply.refusal() == Refusal::LocalElsewhere {
            tracing::warn!(
                bucket,
                site = reply.detail,
                "the bucket is not created, because it is local at another site"
            );
        } else {
            tracing::debug!(bucket, owner, "created a bucket");
        }
    }
    Ok(())
}

async fn exists(
    metadata: &dyn MetadataService,
    declared: &BucketDeclaration,
    cluster: &wire::ClusterAnswer,
) -> Result<bool, Fatal> {
    let (bucket, owner) = (declared.name.as_str(), declared.owner());
    let query = Asked::GetBucket(GetBucket {
        name: bucket.to_owned(),
        known_settings: Some(Vec::new().into()),
    });
    let Kind::Buckets(found) = startup_calls::ask(metadata, query).await? else {
        return Err(Fatal::new("metadata", "an unexpected response"));
    };
    if let Some(found) = found.buckets.iter().find(|found| found.owner != owner) {
        tracing::warn!(
            bucket,
            "the bucket exists and belongs to {}, not to {owner}",
            found.owner
        );
    }
    if let Some(command) = narrowing(declared, &found)? {
        startup_calls::command(metadata, command).await?;
        tracing::warn!(
            bucket,
            "the anonymous access to the bucket is lowered to the declared level"
        );
    } else if differs(declared, &found, cluster) {
        tracing::warn!(
            bucket,
            "the bucket exists and keeps its settings, which differ from the declared ones: change them with `cairn admin apply`"
        );
    }
    Ok(!found.buckets.is_empty())
}

/// Returns the command that lowers an existing bucket's level of anonymous access to the declared level. Other settings stay
/// as they are, but an operator who declares a bucket private must be able to rely on that.
fn narrowing(
    declared: &BucketDeclaration,
    found: &wire::BucketsAnswer,
) -> Result<Option<Command>, Fatal> {
    let (name, kind) = (declared.name.as_str(), SettingKind::BucketPolicy.number());
    let mut settings = Settings::default();
    let stored = found.settings.iter().find(|row| row.kind == kind);
    // The gateway denies everything in a bucket with an unreadable policy.
    let is_readable = stored.is_some_and(|row| settings.add(kind, &row.document).is_ok());
    let (Some(level), Some(bucket), Some(policy), true) = (
        declared.anonymous,
        found.buckets.first(),
        settings.policy,
        is_readable,
    ) else {
        return Ok(None);
    };
    let own = declared.settings.iter().find_map(|setting| match setting {
        Setting::BucketPolicy(own) => Some(own.text.as_str()),
        _ => None,
    });
    let Some(narrowed) = anonymous::narrowed(&policy.text, own, name, level) else {
        return Ok(None);
    };
    for statement in &narrowed.removed {
        tracing::warn!(bucket = name, %statement, "a statement exceeds the declared anonymous access");
    }
    let Some(text) = narrowed.text else {
        return Ok(Some(Command::DeleteBucketSetting(
            wire::DeleteBucketSetting {
                bucket: bucket.id,
                kind,
                origin: None,
            },
        )));
    };
    let row = to_row(&Setting::BucketPolicy(BucketPolicy { text }));
    Ok(Some(Command::PutBucketSetting(wire::PutBucketSetting {
        bucket: bucket.id,
        setting: Some(row.map_err(|why| Fatal::new(format!("bucket {name}"), why))?),
        ..Default::default()
    })))
}

/// Whether an existing bucket lacks a declared setting, or is still public because of an earlier declaration.
fn differs(
    declared: &BucketDeclaration,
    found: &wire::BucketsAnswer,
    cluster: &wire::ClusterAnswer,
) -> bool {
    let Some(bucket) = found.buckets.first() else {
        return false;
    };
    let Ok(Command::CreateBucket(wanted)) = declared.creation(cluster, false) else {
        return true;
    };
    let was_public = found
        .settings
        .iter()
        .any(|stored| String::from_utf8_lossy(&stored.document).contains(anonymous::SID_PREFIX));
    (was_public && !declared.is_public)
        || wanted
            .settings
            .iter()
            .any(|setting| !found.settings.contains(setting))
        || (wanted.versioning && bucket.versioning() != wire::Versioning::Enabled)
        || (wanted.object_lock && !bucket.object_lock)
        || (wanted.default_retention.is_some()
            && wanted.default_retention != bucket.default_retention)
}

/// The setting by which new buckets begin with a public access block.
pub(crate) const BLOCK_PUBLIC_ACCESS: &str = "defaults.block_public_access";

#[cfg(test)]
mod tests {
    use cairn_policy::AnonymousLevel;

    use super::*;

    #[test]
    fn only_empty_folders_of_nobody_else_become_buckets() {
        let dir = tempfile::tempdir().unwrap();
        for folder in ["photos", "full/a", "metadata", "lost+found", ".minio.sys"] {
            std::fs::create_dir_all(dir.path().join(folder)).unwrap();
        }
        assert_eq!(take_folders(dir.path()), []);
        std::fs::remove_dir(dir.path().join(".minio.sys")).unwrap();
        assert_eq!(take_folders(dir.path()), [parse_name("photos").unwrap()]);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 3);
    }

    #[test]
    fn a_start_also_lowers_the_access_that_mc_has_given() {
        let grant = r#"{"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::media/*"]}"#;
        let policy = format!(r#"{{"Version": "2012-10-17", "Statement": [{grant}]}}"#);
        let narrowed = |declared, level| anonymous::narrowed(&policy, declared, "media", level);
        let (none, read) = (AnonymousLevel::None, AnonymousLevel::Read);
        assert_eq!(narrowed(None, none).unwrap().text, None);
        assert!(narrowed(None, read).is_none());
        assert!(narrowed(Some(&policy), none).is_none());
        // The declared level is an upper limit, so a start opens no uploads.
        assert_eq!(narrowed(None, AnonymousLevel::Upload).unwrap().text, None);
        let of_folder = policy.replace("media/*", "media/shared/*");
        let closed = anonymous::narrowed(&of_folder, None, "media", none);
        assert_eq!(closed.unwrap().text, None);
        let shared = policy.replace(r#"["*"]"#, r#"["*", "arn:aws:iam::000000000001:user/bob"]"#);
        let closed = anonymous::narrowed(&shared, None, "media", none);
        let left = closed.unwrap().text.unwrap();
        assert!(left.contains(r#"["arn:aws:iam::000000000001:user/bob"]"#));
        assert!(anonymous::narrowed(&left, None, "media", none).is_none());
    }

    #[test]
    fn a_changed_declaration_differs_from_its_bucket_and_only_lowers_the_access() {
        let cluster = wire::ClusterAnswer {
            feature_level: u32::MAX,
            ..Default::default()
        };
        let declared = |text| {
            BucketEntry::of_option(text)
                .unwrap()
                .declaration(None)
                .unwrap()
        };
        let all = ["media:none", "media:read", "media:public"];
        for first in all {
            let Ok(Command::CreateBucket(created)) = declared(first).creation(&cluster, false)
            else {
                panic!("{first} creates no bucket")
            };
            let found = wire::BucketsAnswer {
                buckets: vec![wire::Bucket::default()],
                settings: created.settings,
                ..Default::default()
            };
            assert_eq!(narrowing(&declared("media"), &found).unwrap(), None);
            for later in all {
                match (first, later, narrowing(&declared(later), &found).unwrap()) {
                    ("media:read" | "media:public", "media:none", command) => {
                        assert!(matches!(command, Some(Command::DeleteBucketSetting(_))));
                    }
                    ("media:public", "media:read", Some(Command::PutBucketSetting(put))) => {
                        let wanted = to_row(&declared(later).settings[0]).unwrap();
                        assert_eq!(put.setting, Some(wanted));
                    }
                    ("media:public", "media:read", other) => panic!("{other:?}"),
                    (_, _, command) => assert_eq!(command, None, "{first}, then {later}"),
                }
                assert_eq!(
                    differs(&declared(later), &found, &cluster),
                    first != later,
                    "{first}, then {later}"
                );
            }
        }
    }
}
