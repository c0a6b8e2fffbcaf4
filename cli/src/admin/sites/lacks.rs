//! What this site lacks of the others.

use cairn_api::sites::{IncompleteBucket, MissingChanges, OwedReason, PeerReport, Report};

use super::printable;
use crate::console;

/// The buckets that the line of a site names.
const NAMED_IN_LINE: usize = 3;

fn until(time: Option<&str>) -> String {
    match time {
        Some(time) => format!("complete up to {time}"),
        None => "not known to be complete up to any time".to_owned(),
    }
}

fn name_of(bucket: &IncompleteBucket) -> String {
    if bucket.name.is_empty() {
        return format!("the users and policies of {}", printable(&bucket.owner));
    }
    printable(&bucket.name)
}

fn at_least(missing: &MissingChanges) -> &'static str {
    if missing.is_truncated {
        "at least "
    } else {
        ""
    }
}

/// Returns the end of the line of a site.
pub(super) fn summary(peer: &PeerReport) -> String {
    let Some(missing) = &peer.missing else {
        return String::new();
    };
    let mut parts = vec![format!(
        "this site is {}",
        until(missing.all_complete_until())
    )];
    if missing.bytes > 0 || !missing.buckets.is_empty() {
        let named = missing.buckets.iter().take(NAMED_IN_LINE);
        let mut names: Vec<String> = named.map(name_of).collect();
        names.extend((missing.buckets.len() > NAMED_IN_LINE).then(|| "...".to_owned()));
        let place = if names.is_empty() { "" } else { " of " };
        let what = match missing.bytes {
            0 => "changes".to_owned(),
            bytes => format!("at least {bytes} bytes"),
        };
        parts.push(format!("it lacks {what}{place}{}", names.join(", ")));
    }
    let unreadable = missing.buckets.iter().flat_map(|bucket| {
        let owed = bucket.owed.iter();
        owed.filter(|one| one.reason == OwedReason::Unreadable)
            .map(move |one| (bucket, one))
    });
    if let Some((bucket, first)) = unreadable.clone().next() {
        parts.push(format!(
            "owed versions: {}{}, such as {}/{}",
            at_least(missing),
            unreadable.count(),
            name_of(bucket),
            printable(&first.key)
        ));
    }
    if peer.held_versions > 0 {
        parts.push(format!(
            "it keeps {} old versions with {} bytes for that site",
            peer.held_versions, peer.held_bytes
        ));
    }
    format!("; {}", parts.join("; "))
}

fn describe_bucket(bucket: &IncompleteBucket, lines: &mut Vec<String>) {
    let name = name_of(bucket);
    let later = if bucket.is_merging {
        ". Later changes are being merged, which needs no other site, so the bucket will reach a later moment"
    } else if bucket.owed.is_empty() {
        ""
    } else {
        ", and has only a part of the later changes"
    };
    let size = match bucket.missing_bytes {
        0 => String::new(),
        bytes => format!("; at least {bytes} bytes are missing"),
    };
    let time = until(bucket.complete_until.as_deref());
    lines.push(format!("  {name}: {time}{later}{size}"));
    for owed in &bucket.owed {
        let why = match owed.reason {
            OwedReason::Unreadable => "unreadable at its site",
            OwedReason::Overwrite => "an overwrite that was not applied; the older object is kept",
            OwedReason::Deletion => "a deletion that was not applied; the object is kept",
        };
        lines.push(format!(
            "    {name}/{} (version {}): {why}",
            printable(&owed.key),
            owed.version_id
        ));
    }
}

/// `peers` is the number of other sites. With several, each passes on the changes of the others.
fn describe(site: &str, missing: &MissingChanges, peers: usize) -> Vec<String> {
    let mut lines = vec![if peers > 1 {
        format!(
            "The changes from or through {site} at this site. Later ones may have come through another site:"
        )
    } else {
        format!("The changes from {site} at this site:")
    }];
    for bucket in &missing.buckets {
        describe_bucket(bucket, &mut lines);
    }
    if missing.is_truncated {
        lines.push("  There are more buckets or versions than this list shows.".to_owned());
    }
    let rest = if missing.buckets.is_empty() {
        "all buckets"
    } else {
        "all other buckets"
    };
    lines.push(format!(
        "  {rest}: {}",
        until(missing.complete_until.as_deref())
    ));
    lines
}

/// Lists the buckets that are behind or incomplete.
pub(super) fn show(report: &Report) {
    let mut lines = Vec::new();
    for peer in &report.peers {
        if let Some(missing) = peer.missing.as_ref().filter(|one| !one.buckets.is_empty()) {
            lines.extend(describe(&peer.site.name, missing, report.peers.len()));
        }
    }
    for lost in &report.lost {
        lines.push(format!(
            "These changes from the removed site {} are lost, unless another site has them:",
            lost.site
        ));
        for bucket in &lost.buckets {
            describe_bucket(bucket, &mut lines);
        }
    }
    lines.into_iter().for_each(console::notice);
}

/// Says what will never arrive from the sites that are in `before`, but not among the `remaining` ones.
pub(super) fn show_parted(before: &Report, remaining: &[PeerReport]) {
    for peer in &before.peers {
        let remains = remaining.iter().any(|one| one.site.id == peer.site.id);
        if let Some(missing) = peer.missing.as_ref().filter(|_| !remains) {
            describe(&peer.site.name, missing, before.peers.len())
                .into_iter()
                .for_each(console::notice);
            let is_open =
                |one: &IncompleteBucket| one.waiting_changes > 0 && one.missing_bytes == 0;
            if missing.buckets.iter().any(is_open) {
                console::notice(
                    "Changes that have arrived with all their data may still be merged, so their buckets can reach a later moment than shown.",
                );
            }
            let known = match missing.bytes {
                0 => String::new(),
                bytes => format!(" They have at least {bytes} bytes."),
            };
            console::notice(format_args!(
                "Changes from {} that have not arrived stay missing.{known}",
                peer.site.name
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_api::sites::OwedChange;

    use super::*;

    #[test]
    fn the_line_and_the_list_name_bytes_buckets_times_and_keys_as_text() {
        let bucket = IncompleteBucket {
            name: "data".to_owned(),
            complete_until: Some("10:00".to_owned()),
            missing_bytes: 7,
            owed: vec![OwedChange {
                key: "bad\u{1b}".to_owned(),
                version_id: "null".to_owned(),
                reason: OwedReason::Unreadable,
            }],
            ..IncompleteBucket::default()
        };
        let missing = MissingChanges {
            complete_until: Some("11:00".to_owned()),
            bytes: 7,
            owed_versions: 1,
            buckets: vec![bucket],
            is_truncated: false,
        };
        assert_eq!(
            describe("east", &missing, 1)[3],
            "  all other buckets: complete up to 11:00"
        );
        let peer = PeerReport {
            missing: Some(missing),
            ..PeerReport::default()
        };
        assert_eq!(
            summary(&peer),
            r"; this site is complete up to 10:00; it lacks at least 7 bytes of data; owed versions: 1, such as data/bad\u{1b}"
        );
    }
}
