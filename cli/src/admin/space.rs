//! `cairn admin space` and `cairn admin bucket abort-uploads`.

use std::cmp::Reverse;

use cairn_api::routes;
use cairn_api::space::SpaceReport;
use cairn_objects::Timestamp;
use cairn_s3::client::Failure;
use cairn_transfer::{ObjectName, escaped};
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde_json::json;

use super::Client;
use crate::Fatal;
use crate::args::{AbortUploadsArgs, SizeArgs};
use crate::console::{self, printable};

/// Shows what holds the space.
pub(super) fn show(client: &Client, sizes: SizeArgs) -> Result<(), Fatal> {
    let report = client.request(routes::Space)?;
    console::report(&report, |report| print(report, sizes));
    Ok(())
}

fn print(report: &SpaceReport, sizes: SizeArgs) {
    console::columns(&["holder", "on disk", "object data"]);
    for holder in &report.holders {
        let objects = holder.object_bytes.map(|bytes| sizes.format(bytes));
        console::line(format_args!(
            "{}\t{}\t{}",
            console::either(&holder.title, &holder.kind),
            sizes.format(holder.disk_bytes),
            objects.as_deref().unwrap_or("-")
        ));
    }
    console::end_table();
    for note in &report.notes {
        console::notice(note);
    }
    let mut holders: Vec<_> = report.holders.iter().collect();
    holders.sort_by_key(|holder| Reverse(holder.freeable_bytes));
    for holder in holders {
        if let (Some(advice), Some(command)) = (&holder.advice, &holder.command) {
            console::notice("");
            console::notice(format_args!("To free {}: {advice}", holder.title));
            console::notice(format_args!("  {}", printable(command)));
        }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct UploadPage {
    is_truncated: bool,
    #[serde(default, rename = "Upload")]
    uploads: Vec<OpenUpload>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct OpenUpload {
    /// Percent-encoded.
    key: String,
    upload_id: String,
    initiated: String,
}

/// Aborts the open multipart uploads of a bucket.
pub(super) fn abort_uploads(client: &Client, args: &AbortUploadsArgs) -> Result<(), Fatal> {
    let time = |text: &str| {
        Timestamp::from_rfc3339(text).ok_or_else(|| Fatal::new(printable(text), "invalid time"))
    };
    let before = args.before.as_deref().map(time).transpose()?;
    let listing = format!("/{}?uploads=&encoding-type=url", escaped(&args.bucket));
    let (mut marker, mut count) = (String::new(), 0);
    console::columns(&["started", "key"]);
    loop {
        let text = client.call("GET", &format!("{listing}{marker}"), Vec::new())?;
        let page: UploadPage =
            quick_xml::de::from_str(&text).map_err(|why| Fatal::new("the list of uploads", why))?;
        for upload in &page.uploads {
            let key = percent_decode_str(&upload.key)
                .decode_utf8_lossy()
                .into_owned();
            let id = escaped(&upload.upload_id);
            marker = format!("&key-marker={}&upload-id-marker={id}", escaped(&key));
            let started = time(&upload.initiated)?;
            let object = ObjectName {
                bucket: args.bucket.clone(),
                key,
            };
            if before.is_some_and(|before| started >= before)
                || !(args.dry_run || abort(client, &object, &id)?)
            {
                continue;
            }
            count += 1;
            let row = json!({ "key": object.key, "upload_id": upload.upload_id, "started": upload.initiated, "aborted": !args.dry_run });
            console::report(&row, |_| {
                console::line(format_args!(
                    "{}\t{}",
                    upload.initiated,
                    printable(&object.key)
                ));
            });
        }
        if !page.is_truncated || page.uploads.is_empty() {
            break;
        }
    }
    let outcome = if args.dry_run {
        "nothing was changed; would abort"
    } else {
        "aborted"
    };
    console::notice(format_args!(
        "{outcome} {}",
        console::counted(count, "upload")
    ));
    Ok(())
}

/// Returns false if the upload has been completed or aborted since it was listed.
fn abort(client: &Client, object: &ObjectName, escaped_id: &str) -> Result<bool, Fatal> {
    let path = format!("{}?uploadId={escaped_id}", object.path());
    let mut response = client.send(client.sign("DELETE", &path, Vec::new())?, None)?;
    let text = response.body_mut().read_to_string().unwrap_or_default();
    let header = |name: &str| response.headers().get(name)?.to_str().ok();
    match Failure::find(response.status().as_u16(), header, text.as_bytes()) {
        None => Ok(true),
        Some(failure) if failure.is_absence() => Ok(false),
        Some(_) => Err(client.refusal(response.status(), &text)),
    }
}
