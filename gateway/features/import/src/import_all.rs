//! Lists the buckets of another store, so that all of them can be imported.

use std::collections::BTreeSet;

use cairn_api::imports::{
    Omission, OmissionKind, OmissionState, OtherBuckets, OtherStore, usual_region,
};
use cairn_api::shell_word;
use cairn_api::usage::{Usage, UsagePage};
use cairn_boxed::boxed;
use cairn_identity::ForeignKeys;
use cairn_remote::s3::{Address, Ask, Store};
use cairn_s3::client::{Software, complete_root};
use cairn_s3::sigv4::SecretKey;
use cairn_s3::{BucketName, Code, S3Error};
use cairn_service::Service;
use http::header::ACCESS_CONTROL_ALLOW_ORIGIN;

use super::record::{ImportRecord, SourceId};
use super::{Import, MINIO_VOLUME, may_pass, thumbprint};

const ALL_ORIGINS: &str = "This MinIO allows browser requests from every origin. To allow them in Cairn too, run `cairn admin cors set '*'`";
const SOME_ORIGINS: &str = "This MinIO allows browser requests from the origins in its setting cors_allow_origin. To allow them in Cairn too, run `cairn admin cors set ORIGIN...`";

/// The pages that are read from the list of all buckets of another Cairn.
const PAGES_MAX: usize = 1_000;

/// Which buckets of another store are to be moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MovedBuckets {
    /// Those that the operator names.
    Named,
    /// All buckets, including those of other accounts.
    All,
}

/// Returns the command that imports a bucket.
pub(crate) fn command(from: &str, region: &str, thumbprints: &[String], bucket: &str) -> String {
    let mut words = vec!["cairn admin import".to_owned()];
    let mut add =
        |option: &str, value: &str| words.push(format!("--{option} {}", shell_word(value)));
    add("from", from);
    if region != usual_region() {
        add("region", region);
    }
    for thumbprint in thumbprints {
        add("thumbprint", thumbprint);
    }
    add("bucket", bucket);
    words.join(" ")
}

impl Import {
    /// Returns the names of the buckets that a store shows to the key, in their order.
    ///
    /// # Errors
    /// As [`Store::ask`].
    #[boxed]
    pub async fn buckets(
        &self,
        service: &Service,
        other: &OtherStore,
        moved: MovedBuckets,
    ) -> Result<OtherBuckets, S3Error> {
        if other.from == MINIO_VOLUME {
            return Ok(OtherBuckets {
                buckets: self.volume()?.buckets().await?,
                ..OtherBuckets::default()
            });
        }
        let thumbprints = other.thumbprints.iter().map(|text| thumbprint(text));
        let thumbprints: Vec<String> = thumbprints.collect::<Result<_, _>>()?;
        let keys = ForeignKeys::new(&other.secret_key, other.session_token.as_deref())?;
        let address = Address {
            url: &other.from,
            region: &other.region,
            access_key: &other.access_key,
            session_token: keys.session_token(),
            thumbprints: &thumbprints,
        };
        let secret = SecretKey::new(keys.secret_key());
        let store = Store::new(address, secret, self.settings.allows_private, self.clock())?;
        // A store that admits this origin admits every origin.
        let response = store
            .document_with_headers(Ask {
                headers: &[("origin", "https://any-origin.invalid")],
                ..Ask::default()
            })
            .await?;
        let mut buckets = names(&String::from_utf8_lossy(&response.body));
        if buckets.is_empty()
            && complete_root(&response.body).as_deref() != Some("ListAllMyBucketsResult")
        {
            let message = "The source has not returned a list of buckets. Its URL must not include the name of a bucket.";
            return Err(S3Error::because(Code::InvalidArgument, message));
        }
        let mut advice = None;
        if store.is_minio() && service.cluster().cors_origins().await?.is_empty() {
            let admits_all = response.headers.contains_key(ACCESS_CONTROL_ALLOW_ORIGIN);
            advice = Some(
                if admits_all {
                    ALL_ORIGINS
                } else {
                    SOME_ORIGINS
                }
                .to_owned(),
            );
        }
        let imported = ImportRecord::buckets_from(service, &other.from).await?;
        let omissions = match moved {
            MovedBuckets::All => {
                let mut omissions = unlisted(&store, other, &imported, &mut buckets).await?;
                omissions.extend(crate::encryption::automatic::omission(service, &store).await?);
                omissions
            }
            MovedBuckets::Named => Vec::new(),
        };
        let mut withdrawn = Vec::new();
        for (here, sources) in imported {
            let mut is_withdrawn = true;
            for source in sources {
                // The listing also lacks the buckets that this key may not see.
                is_withdrawn &=
                    !buckets.contains(&source.bucket) && is_deleted(&store, &source.bucket).await?;
            }
            if is_withdrawn {
                withdrawn.push(here.as_str().to_owned());
            }
        }
        Ok(OtherBuckets {
            buckets,
            withdrawn,
            advice,
            omissions,
        })
    }
}

/// Returns what a store has, or may have, besides the listed `buckets`. A bucket of another account is not copied unasked,
/// because it would change its owner. Once the operator has imported such a bucket, it is added to `buckets`.
async fn unlisted(
    store: &Store,
    other: &OtherStore,
    imported: &[(BucketName, BTreeSet<SourceId>)],
    buckets: &mut Vec<String>,
) -> Result<Vec<Omission>, S3Error> {
    let unknown = |kind, reason, remedy| Omission {
        state: OmissionState::Unknown,
        ..Omission::new(kind, "*", reason, remedy)
    };
    let mut omissions = vec![unknown(
        OmissionKind::User,
        "S3 does not show users, policies, access keys, identity providers and the other settings of a store.",
        "Create them in Cairn. For MinIO, run `mc admin cluster iam export` and `cairn admin import-iam`.",
    )];
    let Some(all) = buckets_of_cairn(store, buckets).await? else {
        omissions.push(unknown(
            OmissionKind::Bucket,
            "The source may have buckets that it does not list for this key, such as those of other accounts.",
            "Compare with the source's own list of all buckets, and repeat the command with a key of each account.",
        ));
        return Ok(omissions);
    };
    let listed: BTreeSet<String> = buckets.iter().cloned().collect();
    for Usage { name, account, .. } in all.into_iter().filter(|one| !listed.contains(&one.name)) {
        let source = SourceId::new(&other.from, &name);
        match imported
            .iter()
            .find(|(_, sources)| sources.contains(&source))
        {
            Some((here, _)) if here.as_str() == name => buckets.push(name),
            // The operator has chosen another name.
            Some(_) => {}
            None => {
                let import = command(&other.from, &other.region, &other.thumbprints, &name);
                let reason = format!("The bucket belongs to the account {account}.");
                let remedy = format!(
                    "Create the bucket with a key of its new owner, unless it should belong to root, and run `{import}`."
                );
                omissions.push(Omission::new(OmissionKind::Bucket, &name, &reason, &remedy));
            }
        }
    }
    Ok(omissions)
}

/// Returns the buckets of all accounts, if the store is a Cairn that shows them to the key.
async fn buckets_of_cairn(store: &Store, listed: &[String]) -> Result<Option<Vec<Usage>>, S3Error> {
    let software = store.software(listed.first().map(String::as_str));
    if software.await? != Some(Software::Cairn) {
        return Ok(None);
    }
    let (mut all, mut after) = (Vec::new(), String::new());
    for _ in 0..PAGES_MAX {
        let query = [("after", after.as_str())];
        let ask = Ask::get_object("v1", "buckets", &query);
        let document = store.admin_document(ask).await?;
        let Ok(UsagePage { usages, next, .. }) = serde_json::from_slice(&document) else {
            break;
        };
        all.extend(usages);
        let Some(next) = next else {
            return Ok(Some(all));
        };
        after = next;
    }
    Ok(None)
}

async fn is_deleted(store: &Store, bucket: &str) -> Result<bool, S3Error> {
    match store.check(bucket).await {
        Ok(()) => Ok(false),
        Err(error) if may_pass(&error) => Err(error),
        Err(error) => Ok(error.code() == Code::NoSuchKey),
    }
}

/// Returns the names in a list of buckets.
fn names(document: &str) -> Vec<String> {
    let buckets = document.split("<Bucket>").skip(1);
    let name = |bucket: &str| {
        let (_, rest) = bucket.split_once("<Name>")?;
        let (name, _) = rest.split_once("</Name>")?;
        Some(name.to_owned())
    };
    buckets.filter_map(name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_buckets_are_found_in_any_order_of_elements() {
        let document = "<ListAllMyBucketsResult><Owner><ID>1</ID><DisplayName>o</DisplayName></Owner><Buckets>\
            <Bucket><Name>a</Name><CreationDate>1</CreationDate></Bucket>\
            <Bucket><CreationDate>1</CreationDate><Name>b.c</Name></Bucket></Buckets></ListAllMyBucketsResult>";
        assert_eq!(names(document), ["a", "b.c"]);
        assert!(names("<html>").is_empty());
    }
}
