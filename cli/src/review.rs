//! The reports about all accounts: their access keys, their public buckets, and the bucket policies that name a user.
//!
//! A report goes on after a part that it cannot read, names that part, and then fails.

use cairn_api::accounts::AccountKey;
use cairn_api::route::Route as _;
use cairn_api::routes::{BucketUsages, ListUsers};
use cairn_api::usage::AccessReview;
use serde_json::json;

use crate::Fatal;
use crate::bucket_settings::anonymous::summary;
use crate::client::Client;
use crate::console::{self, printable};

/// A server of the previous release ignores the parameters of these reports.
fn unsupported() -> Fatal {
    Fatal::new(
        "the server cannot make this report",
        "it needs Cairn 0.6.0 or later",
    )
}

/// Fails if a report lacks some accounts or buckets. `reason` introduces their names.
pub(crate) fn conclude(
    reason: &str,
    missing: impl IntoIterator<Item = String>,
) -> Result<(), Fatal> {
    let names: Vec<String> = missing.into_iter().collect();
    if names.is_empty() {
        return Ok(());
    }
    console::end_table();
    let why = format!("{reason}: {}", printable(&names.join(", ")));
    Err(Fatal::new("the report is incomplete", why))
}

/// Prints the access keys of all accounts.
pub(crate) fn access_keys(client: &Client) -> Result<(), Fatal> {
    let accounts = client.request(ListUsers::new())?.users;
    let headings = [
        "access key",
        "account",
        "kind",
        "status",
        "created",
        "expires",
        "last used",
        "owner",
    ];
    console::columns(&headings);
    let mut unread = Vec::new();
    for account in accounts {
        if let Err(why) = keys_of_account(client, &account.id) {
            console::notice(format_args!("account {}: {why}", printable(&account.id)));
            unread.push(account.id);
        }
    }
    console::end_table();
    console::notice(
        "The last use is accurate to about an hour. It omits requests to other sites, and can omit requests in the last minute, or shortly before a crash or an outage.",
    );
    conclude("the keys of these accounts could not be read", unread)
}

fn keys_of_account(client: &Client, account: &str) -> Result<(), Fatal> {
    let mut next = Some(String::new());
    while let Some(after) = next {
        let response = client.request(ListUsers::new().keys_of(account).after(&after))?;
        let page = response.keys.ok_or_else(unsupported)?;
        for key in &page.keys {
            console::report(key, print_key);
        }
        next = page.next;
    }
    Ok(())
}

fn print_key(key: &AccountKey) {
    print_row(&[
        &key.access_key,
        &key.account,
        &key.kind,
        key.status.name(),
        key.created.as_deref().unwrap_or("-"),
        key.expires.as_deref().unwrap_or("-"),
        key.last_used.as_deref().unwrap_or("never"),
        key.owner.as_deref().unwrap_or("-"),
    ]);
}

fn print_row(cells: &[&str]) {
    let cells: Vec<String> = cells.iter().copied().map(printable).collect();
    console::line(cells.join("\t"));
}

/// Passes the findings about each page of buckets to `print`.
fn review_buckets(
    client: &Client,
    query: &BucketUsages,
    print: impl Fn(&AccessReview),
) -> Result<(), Fatal> {
    let mut unreadable = Vec::new();
    let mut next = Some(String::new());
    while let Some(after) = next {
        let page = client.request(query.clone().after(&after))?;
        let review = page.access.ok_or_else(unsupported)?;
        print(&review);
        unreadable.extend(review.unreadable);
        next = page.next;
    }
    conclude("a setting of these buckets cannot be read", unreadable)
}

/// Prints the buckets that anonymous clients may be able to use.
pub(crate) fn public_buckets(client: &Client) -> Result<(), Fatal> {
    console::table(
        &["bucket", "account", "access", "grants"],
        "All buckets are private.",
    );
    review_buckets(client, &BucketUsages::new().public(true), |review| {
        for bucket in &review.public {
            console::report(bucket, |bucket| {
                let grants = bucket.report.grants.iter();
                let grants: Vec<&str> = grants.map(|grant| grant.description.as_str()).collect();
                let name = format!("s3://{}", bucket.report.bucket);
                print_row(&[
                    &name,
                    &bucket.account,
                    &summary(&bucket.report),
                    &grants.join("; "),
                ]);
            });
        }
    })
}

/// Prints the statements of bucket policies that name users. Each user has an ARN, and its unique ID if that is known.
pub(crate) fn bucket_policies(
    client: &Client,
    users: &[(&str, Option<&str>)],
) -> Result<(), Fatal> {
    let headings = [
        "bucket",
        "account",
        "statement",
        "named by",
        "user",
        "document",
    ];
    console::table(&headings, "No bucket policy names the user or its account.");
    let mut outcome = Ok(());
    for (arn, id) in users {
        let query = BucketUsages::new()
            .naming(arn)
            .with(*id, BucketUsages::user_id);
        let reviewed = review_buckets(client, &query, |review| {
            for found in &review.statements {
                let row = json!({
                    "bucket": found.bucket, "account": found.account, "statement": found.statement, "named_by": found.named_by,
                    "user": arn, "document": serde_json::from_str::<serde_json::Value>(&found.document).ok(),
                });
                console::report(&row, |_| {
                    let (name, number) = (
                        format!("s3://{}", found.bucket),
                        found.statement.to_string(),
                    );
                    print_row(&[
                        &name,
                        &found.account,
                        &number,
                        &found.named_by,
                        arn,
                        &found.document,
                    ]);
                });
            }
        });
        outcome = outcome.and(reviewed);
    }
    outcome
}
