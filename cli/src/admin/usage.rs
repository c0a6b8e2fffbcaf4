//! The usage and the quotas of buckets and accounts.

use cairn_api::routes;
use cairn_api::usage::{NewQuota, Usage, UsagePage};
use cairn_model::quota::QuotaHolder;

use super::Client;
use crate::args::{AccountQuotaArgs, BucketQuotaArgs, QuotaArgs, SizeArgs};
use crate::{Fatal, console};

const HEADINGS: [&str; 7] = [
    "name",
    "account",
    "objects",
    "versions",
    "delete markers",
    "size",
    "quota",
];

/// Shows the usage of a bucket, or of all buckets.
pub(super) fn buckets(client: &Client, bucket: Option<&str>, sizes: SizeArgs) -> Result<(), Fatal> {
    show(client, QuotaHolder::Bucket, bucket, sizes)
}

/// Returns how many objects and how many versions a bucket has, with delete markers.
pub(super) fn of_bucket(client: &Client, bucket: &str) -> Result<(u64, u64), Fatal> {
    let usage = client.request(routes::BucketUsage::new(bucket))?;
    Ok((usage.objects, usage.versions + usage.delete_markers))
}

/// Replaces the quota of a bucket.
pub(super) fn limit_bucket(client: &Client, args: BucketQuotaArgs) -> Result<(), Fatal> {
    limit(client, QuotaHolder::Bucket, &args.bucket, args.quota)
}

/// Shows the usage of an account, or of all accounts.
pub(super) fn accounts(
    client: &Client,
    account: Option<&str>,
    sizes: SizeArgs,
) -> Result<(), Fatal> {
    show(client, QuotaHolder::Account, account, sizes)
}

/// Replaces the quota of an account.
pub(super) fn limit_account(client: &Client, args: AccountQuotaArgs) -> Result<(), Fatal> {
    limit(client, QuotaHolder::Account, &args.account, args.quota)
}

fn show(
    client: &Client,
    holder: QuotaHolder,
    name: Option<&str>,
    sizes: SizeArgs,
) -> Result<(), Fatal> {
    console::table(&HEADINGS, &format!("There are no {}s.", holder.name()));
    if let Some(name) = name {
        let usage = match holder {
            QuotaHolder::Bucket => client.request(routes::BucketUsage::new(name))?,
            QuotaHolder::Account => client.request(routes::AccountUsage::new(name))?,
        };
        print(&usage, sizes);
        return Ok(());
    }
    for_all(client, holder, |usage| print(&usage, sizes))
}

/// Returns the names of all buckets.
pub(super) fn bucket_names(client: &Client) -> Result<Vec<String>, Fatal> {
    let mut names = Vec::new();
    for_all(client, QuotaHolder::Bucket, |usage| names.push(usage.name)).map(|()| names)
}

pub(super) fn for_all(
    client: &Client,
    holder: QuotaHolder,
    mut see: impl FnMut(Usage),
) -> Result<(), Fatal> {
    let mut after = String::new();
    loop {
        let UsagePage { usages, next, .. } = match holder {
            QuotaHolder::Bucket => client.request(routes::BucketUsages::new().after(&after))?,
            QuotaHolder::Account => client.request(routes::AccountUsages::new().after(&after))?,
        };
        usages.into_iter().for_each(&mut see);
        match next {
            Some(next) => after = next,
            None => return Ok(()),
        }
    }
}

fn limit(client: &Client, holder: QuotaHolder, name: &str, args: QuotaArgs) -> Result<(), Fatal> {
    let quota = NewQuota {
        bytes: args.bytes,
        versions: args.versions,
    };

    console::columns(&HEADINGS);
    let usage = match holder {
        QuotaHolder::Bucket => client.submit(routes::SetBucketQuota::new(name), &quota)?,
        QuotaHolder::Account => client.submit(routes::SetAccountQuota::new(name), &quota)?,
    };
    print(&usage, SizeArgs::default());
    Ok(())
}

fn print(usage: &Usage, sizes: SizeArgs) {
    console::report(usage, |usage| console::line(line(usage, sizes)));
}

fn line(usage: &Usage, sizes: SizeArgs) -> String {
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
        importing,
        ..
    } = usage;
    let bytes = sizes.with_unit(*bytes);
    let quota = format!(
        "{}, {} versions",
        quota
            .bytes
            .map_or_else(|| "- bytes".to_owned(), |n| sizes.with_unit(n)),
        quota
            .versions
            .map_or_else(|| "-".to_owned(), |n| n.to_string())
    );
    let leased = match leased_bytes {
        0 => String::new(),
        bytes => format!("\t{} in chunks without an object", sizes.with_unit(*bytes)),
    };
    let open = match open_uploads.zip(*open_upload_bytes) {
        None | Some((0, _)) => String::new(),
        Some((count, bytes)) => format!("\t{} in {count} open uploads", sizes.with_unit(bytes)),
    };
    let counting = match (importing, counting) {
        (true, _) => "\timport unfinished",
        (false, true) => "\tstill counting",
        (false, false) => "",
    };
    if console::is_for_people() {
        let quota = [
            usage.quota.bytes.map(|most| sizes.with_unit(most)),
            usage.quota.versions.map(|most| format!("{most} versions")),
        ]
        .into_iter()
        .flatten()
        .reduce(|size, versions| format!("{size}, {versions}"));
        let quota = quota.as_deref().unwrap_or("-");
        return format!(
            "{name}\t{account}\t{objects}\t{versions}\t{delete_markers}\t{bytes}\t{quota}{leased}{open}{counting}"
        );
    }
    format!(
        "{name}\t{account}\t{objects} objects\t{versions} versions\t{delete_markers} delete markers\t{bytes}\tquota {quota}{leased}{open}{counting}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::read;

    #[test]
    fn a_line_has_the_usage_and_the_quota() {
        let answer = r#"{"name":"photos","account":"alice","objects":2,"versions":3,"delete_markers":1,"bytes":70,
            "quota":{"bytes":100,"versions":null},"counting":false}"#;
        assert_eq!(
            line(&read(answer).unwrap(), SizeArgs::default()),
            "photos\talice\t2 objects\t3 versions\t1 delete markers\t70 bytes\tquota 100 bytes, - versions"
        );
        let large = read(&answer.replace(":70,", ":1610612736,")).unwrap();
        let readable = line(
            &large,
            SizeArgs {
                human_readable: true,
            },
        );
        assert!(
            readable.ends_with("\t1.5 GiB\tquota 100 B, - versions"),
            "{readable}"
        );
        let open = answer.replace(
            "\"counting",
            r#""open_uploads":2,"open_upload_bytes":30,"counting"#,
        );
        let shown = line(&read(&open).unwrap(), SizeArgs::default());
        assert!(
            shown.ends_with("- versions\t30 bytes in 2 open uploads"),
            "{shown}"
        );
    }
}
