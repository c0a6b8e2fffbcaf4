//! `cairn site compare`.

use std::time::Duration;

use cairn_api::routes;
use cairn_api::sites::{DataFault, Difference, RepairRequest, Report};
use serde_json::json;

use crate::Fatal;
use crate::admin::Client;
use crate::admin::usage;
use crate::args::{WaitArgs, Waiting};
use crate::console::{self, printable};

/// How often the end of a repair is looked for.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// For how many looks in a row a line may have a problem, or no chunk may be healed.
const FAILED_LOOKS_MAX: u32 = 30;

/// What the comparisons have found, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Finding {
    Equal,
    /// The rows are equal, and a site does not tell what it cannot read.
    EqualMetadata,
    Differences,
    /// The differences can be changes that are on their way.
    DifferencesInTransit,
    OwedVersions,
    UnreadableData,
}

pub(super) fn run(
    client: &Client,
    mut buckets: Vec<String>,
    with: Option<String>,
    repair: Option<WaitArgs>,
) -> Result<(), Fatal> {
    let sites: Vec<String> = match with {
        Some(site) => vec![site],
        None => client
            .request(routes::Sites)?
            .peers
            .into_iter()
            .map(|peer| peer.site.name)
            .collect(),
    };
    if sites.is_empty() {
        return Err(Fatal::new("compare", "there is no other site"));
    }
    if let Some(waiting) = repair {
        let report = order_repair(client, &sites, &buckets)?;
        if !waiting.waits(Waiting::Wait) {
            console::report(&report, |_| {});
            return Ok(());
        }
        await_repair(client)?;
        await_healing(client)?;
    }
    if buckets.is_empty() {
        buckets = usage::bucket_names(client)?;
    }
    console::columns(&["bucket", "site", "result", "key", "version"]);
    let mut worst = Finding::Equal;
    for bucket in &buckets {
        for site in &sites {
            worst = worst.max(compare_one(client, bucket, site)?);
        }
    }
    let bucket = match buckets.as_slice() {
        [only] => only.as_str(),
        _ => "BUCKET",
    };
    let check = format!(
        "To read all data, run `cairn admin job submit verify s3://{bucket} --versions all --wait` at each site."
    );
    let why = match worst {
        Finding::Equal => {
            console::notice(format_args!(
                "The comparison covers the metadata, and the damage that reads and scrubs have found. {check}"
            ));
            return Ok(());
        }
        Finding::EqualMetadata => {
            console::notice(format_args!(
                "A site has not told whether it can read its data, because it has only just connected. {check}"
            ));
            return Ok(());
        }
        Finding::Differences => "the sites differ",
        Finding::DifferencesInTransit => "the sites differ, but changes are still on their way",
        Finding::OwedVersions => {
            "a site lacks versions that no other site has been able to send. `cairn site list` at that site names them"
        }
        Finding::UnreadableData => {
            "a site cannot read data. It fetches lost data by itself if another site can read it. At the affected site, \
             `cairn admin lost` lists the lost objects, and `cairn admin repair` the offline disks"
        }
    };
    Err(Fatal::new("compare", why))
}

/// Orders a repair with each site.
fn order_repair(client: &Client, sites: &[String], buckets: &[String]) -> Result<Report, Fatal> {
    let (buckets, mut report) = (buckets.to_vec(), Report::default());
    let request = RepairRequest { buckets };
    for site in sites {
        report = client.submit(routes::RepairSite::new(site), &request)?;
    }
    console::notice("The sites read all rows of each other. They go on if this command ends.");
    Ok(report)
}

fn await_repair(client: &Client) -> Result<(), Fatal> {
    let mut failed_looks = 0;
    loop {
        let report = client.request(routes::Sites)?;
        let progress = super::progress(&report);
        let mut peers = report.peers;
        console::status("");
        peers.retain(|peer| peer.repairing);
        if peers.is_empty() {
            return Ok(());
        }
        let failing = peers.into_iter().find(|peer| peer.problem.is_some());
        failed_looks = if failing.is_some() {
            failed_looks + 1
        } else {
            0
        };
        if let Some(peer) = failing
            && failed_looks >= FAILED_LOOKS_MAX
        {
            let why = format!(
                "it waits for {}: {}",
                peer.site.name,
                peer.problem.unwrap_or_default()
            );
            return Err(Fatal::new("repair", why));
        }
        console::status(progress);
        std::thread::sleep(LOOK_EVERY);
    }
}

/// Waits until all sites can read their data, or the healing makes no more progress.
fn await_healing(client: &Client) -> Result<(), Fatal> {
    let (mut least, mut failed_looks) = (u64::MAX, 0);
    while failed_looks < FAILED_LOOKS_MAX {
        let report = client.request(routes::Sites)?;
        let there = report.peers.iter().map(|peer| peer.unreadable_chunks);
        let chunks: u64 = there.chain([report.unreadable_chunks]).flatten().sum();
        if chunks == 0 {
            break;
        }
        if least == u64::MAX {
            console::notice(format_args!(
                "The sites ask each other for the chunks that they cannot read: {chunks}."
            ));
        }
        failed_looks = if chunks < least { 0 } else { failed_looks + 1 };
        least = least.min(chunks);
        std::thread::sleep(LOOK_EVERY);
    }
    Ok(())
}

fn result_of(one: &Difference) -> &'static str {
    match (one.fault, one.here, one.there) {
        (Some(DataFault::Unreadable), false, _) => "unreadable here",
        (Some(DataFault::Unreadable), true, _) => "unreadable there",
        (Some(DataFault::Owed), false, _) => "incomplete here",
        (Some(DataFault::Owed), true, _) => "incomplete there",
        (None, true, true) => "other attributes",
        (None, true, false) => "only here",
        (None, false, _) => "only there",
    }
}

/// Prints a result for a whole bucket, or for one version.
fn print_row(bucket: &str, site: &str, result: &str, version: Option<&Difference>) {
    let row = json!({
        "bucket": bucket, "site": site, "result": result,
        "key": version.map(|one| &one.key), "version_id": version.map(|one| &one.version_id),
    });
    console::report(&row, |_| {
        let rest = version.map(|one| format!("\t{}\t{}", printable(&one.key), one.version_id));
        console::line(format_args!(
            "{bucket}\t{site}\t{result}{}",
            rest.unwrap_or_default()
        ));
    });
}

/// Lists the differences of a bucket.
fn compare_one(client: &Client, bucket: &str, site: &str) -> Result<Finding, Fatal> {
    let show = |result: &str| print_row(bucket, site, result, None);
    let route = routes::BucketDifferences::new(bucket, site);
    let mut page = client.request(route.clone())?;
    if page.local {
        show("local");
        return Ok(Finding::Equal);
    }
    let of_whole = match (&page.here, &page.there) {
        (Some(here), Some(there)) => (here.settings != there.settings).then_some("other settings"),
        _ => Some("no such bucket there"),
    };
    if let Some(result) = of_whole {
        show(result);
    }
    let (mut differs, mut in_step) = (of_whole.is_some(), page.in_step);
    let (mut is_owed, mut is_unreadable) = (false, false);
    let (mut unavailable_here, mut unavailable_there) = (false, false);
    while page.there.is_some() {
        differs |= !page.differences.is_empty();
        in_step &= page.in_step;
        unavailable_here |= page.unavailable_here;
        unavailable_there |= page.unavailable_there;
        for one in &page.differences {
            is_owed |= one.fault == Some(DataFault::Owed);
            is_unreadable |= one.fault == Some(DataFault::Unreadable);
            print_row(bucket, site, result_of(one), Some(one));
        }
        let Some(next) = &page.next else { break };
        page = client.request(route.clone().after(next))?;
    }
    // The bucket may have been deleted there meanwhile.
    differs |= page.there.is_none();
    if unavailable_here {
        show("may be unreadable here");
    }
    if unavailable_there {
        show("may be unreadable there");
    }
    Ok(if is_unreadable || unavailable_here || unavailable_there {
        Finding::UnreadableData
    } else if is_owed {
        Finding::OwedVersions
    } else if differs && in_step {
        Finding::Differences
    } else if differs {
        Finding::DifferencesInTransit
    } else if page.covers_data {
        show("equal");
        Finding::Equal
    } else {
        show("equal metadata");
        Finding::EqualMetadata
    })
}
