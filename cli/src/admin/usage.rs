//! The usage and the quotas of buckets and accounts.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::Client;
use crate::args::{AccountQuotaArgs, BucketQuotaArgs, QuotaArgs};
pub(super) use crate::client::read;
use crate::{Fatal, console};

#[derive(Debug, Deserialize)]
struct Page {
    usages: Vec<Usage>,
    /// The name after which the next page begins.
    next: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Usage {
    name: String,
    account: String,
    objects: u64,
    versions: u64,
    delete_markers: u64,
    bytes: u64,
    #[serde(default)]
    leased_bytes: u64,
    open_uploads: Option<u64>,
    open_upload_bytes: Option<u64>,
    quota: Quota,
    counting: bool,
}

/// A quota. Without numbers it limits nothing.
#[derive(Debug, Default, Deserialize, Serialize)]
struct Quota {
    bytes: Option<u64>,
    versions: Option<u64>,
}

impl From<QuotaArgs> for Quota {
    fn from(args: QuotaArgs) -> Self {
        Self {
            bytes: args.bytes,
            versions: args.versions,
        }
    }
}

/// Shows the usage of a bucket, or of all buckets.
pub(super) fn buckets(client: &Client, bucket: Option<&str>) -> Result<(), Fatal> {
    show(client, "buckets", bucket)
}

/// Returns how many objects and how many versions a bucket has, with delete markers.
pub(super) fn of_bucket(client: &Client, bucket: &str) -> Result<(u64, u64), Fatal> {
    let path = format!("/v1/buckets/{}/usage", encoded(bucket));
    let usage: Usage = read(&client.call("GET", &path, Vec::new())?)?;
    Ok((usage.objects, usage.versions + usage.delete_markers))
}

/// Replaces the quota of a bucket.
pub(super) fn limit_bucket(client: &Client, args: BucketQuotaArgs) -> Result<(), Fatal> {
    limit(client, "buckets", &args.bucket, args.quota)
}

/// Shows the usage of an account, or of all accounts.
pub(super) fn accounts(client: &Client, account: Option<&str>) -> Result<(), Fatal> {
    show(client, "accounts", account)
}

/// Replaces the quota of an account.
pub(super) fn limit_account(client: &Client, args: AccountQuotaArgs) -> Result<(), Fatal> {
    limit(client, "accounts", &args.account, args.quota)
}

pub(super) fn encoded(name: &str) -> String {
    utf8_percent_encode(name, NON_ALPHANUMERIC).to_string()
}

fn show(client: &Client, holders: &str, name: Option<&str>) -> Result<(), Fatal> {
    if let Some(name) = name {
        let path = format!("/v1/{holders}/{}/usage", encoded(name));
        return print(&client.call("GET", &path, Vec::new())?);
    }
    for_all(client, holders, |usage| console::line(line(&usage)))
}

/// Returns the names of all buckets.
pub(super) fn bucket_names(client: &Client) -> Result<Vec<String>, Fatal> {
    let mut names = Vec::new();
    for_all(client, "buckets", |usage| names.push(usage.name)).map(|()| names)
}

fn for_all(client: &Client, holders: &str, mut see: impl FnMut(Usage)) -> Result<(), Fatal> {
    let mut after = String::new();
    loop {
        let path = format!("/v1/{holders}?after={}", encoded(&after));
        let Page { usages, next } = read(&client.call("GET", &path, Vec::new())?)?;
        usages.into_iter().for_each(&mut see);
        match next {
            Some(next) => after = next,
            None => return Ok(()),
        }
    }
}

fn limit(client: &Client, holders: &str, name: &str, args: QuotaArgs) -> Result<(), Fatal> {
    let quota = Quota::from(args);
    let body = serde_json::to_vec(&quota).map_err(|error| Fatal::new("quota", error))?;
    let path = format!("/v1/{holders}/{}/quota", encoded(name));
    print(&client.call("PUT", &path, body)?)
}

fn print(answer: &str) -> Result<(), Fatal> {
    console::line(line(&read(answer)?));
    Ok(())
}

fn line(usage: &Usage) -> String {
    let Usage {
        name,
        account,
        objects,
        versions,
        delete_markers,
        bytes,
        leased_bytes,
        open_uploads,
        open_upload_bytes,
        quota,
        counting,
    } = usage;
    let number = |limit: Option<u64>| limit.map_or_else(|| "-".to_owned(), |n| n.to_string());
    let quota = format!(
        "{} bytes, {} versions",
        number(quota.bytes),
        number(quota.versions)
    );
    let leased = match leased_bytes {
        0 => String::new(),
        bytes => format!("\t{bytes} bytes in chunks without an object"),
    };
    let open = match open_uploads.zip(*open_upload_bytes) {
        None | Some((0, _)) => String::new(),
        Some((count, bytes)) => format!("\t{bytes} bytes in {count} open uploads"),
    };
    let counting = if *counting { "\tstill counting" } else { "" };
    format!(
        "{name}\t{account}\t{objects} objects\t{versions} versions\t{delete_markers} delete markers\t{bytes} bytes\tquota {quota}{leased}{open}{counting}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_the_usage_and_the_quota() {
        let answer = r#"{"name":"photos","account":"alice","objects":2,"versions":3,"delete_markers":1,"bytes":70,
            "quota":{"bytes":100,"versions":null},"counting":false}"#;
        assert_eq!(
            line(&read(answer).unwrap()),
            "photos\talice\t2 objects\t3 versions\t1 delete markers\t70 bytes\tquota 100 bytes, - versions"
        );
        let open = answer.replace(
            "\"counting",
            r#""open_uploads":2,"open_upload_bytes":30,"counting"#,
        );
        let shown = line(&read(&open).unwrap());
        assert!(
            shown.ends_with("- versions\t30 bytes in 2 open uploads"),
            "{shown}"
        );
    }
}
